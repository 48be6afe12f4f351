package job

// Retention sets how long finished jobs are kept, by terminal state. Retention can be set at
// several levels. They are checked in this order: job, job type, queue, namespace, cluster
// settings. The first nonzero duration applies.
type Retention struct {
	// Completed is how long to keep jobs in the completed state. If omitted, the period is inherited from a
	// broader retention policy.
	Completed Duration `json:"completed,omitempty" msg:"co,omitempty"`
	// Failed is how long to keep jobs in the failed state. If omitted, the period is inherited from a broader
	// retention policy.
	Failed Duration `json:"failed,omitempty" msg:"fa,omitempty"`
	// TimedOut is how long to keep jobs in the timed_out state. If omitted, the period is inherited from a
	// broader retention policy.
	TimedOut Duration `json:"timed_out,omitempty" msg:"to,omitempty"`
	// Cancelled is how long to keep jobs in the cancelled state. If omitted, the period is inherited from a
	// broader retention policy.
	Cancelled Duration `json:"cancelled,omitempty" msg:"ca,omitempty"`
	// Expired is how long to keep jobs in the expired state. If omitted, the period is inherited from a
	// broader retention policy.
	Expired Duration `json:"expired,omitempty" msg:"ex,omitempty"`
}

// FieldForState returns a pointer to the field for a terminal state, or nil for any other state.
func (r *Retention) FieldForState(s State) *Duration {
	switch s {
	case Completed:
		return &r.Completed
	case Failed:
		return &r.Failed
	case TimedOut:
		return &r.TimedOut
	case Cancelled:
		return &r.Cancelled
	case Expired:
		return &r.Expired
	default:
		return nil
	}
}

// ForState returns the retention for jobs that finished in state s, or zero if it is not set. r may
// be nil.
func (r *Retention) ForState(s State) Duration {
	if r == nil {
		return 0
	}
	if d := r.FieldForState(s); d != nil {
		return *d
	}
	return 0
}

// OrNil returns r, or nil if r sets no durations.
func (r *Retention) OrNil() *Retention {
	if r == nil || *r == (Retention{}) {
		return nil
	}
	return r
}
