package job

//go:generate go run ../../internal/msgpgen retention.go

//msgp:replace Duration with:int64

// Retention is how long jobs are kept after they ended, by how that was. Types, queues and
// namespaces may have one. Zero leaves it to what is less specific: a job's own retention
// comes first, then that of its type, its queue, its namespace, and the settings of the
// cluster.
type Retention struct {
	Completed Duration `json:"completed,omitempty" msg:"co,omitempty"`
	Failed    Duration `json:"failed,omitempty" msg:"fa,omitempty"`
	TimedOut  Duration `json:"timed_out,omitempty" msg:"to,omitempty"`
	Cancelled Duration `json:"cancelled,omitempty" msg:"ca,omitempty"`
	Expired   Duration `json:"expired,omitempty" msg:"ex,omitempty"`
}

// FieldForState returns where the duration for an end state is, nil for another state.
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

// ForState returns how long jobs are kept that ended in a state; zero says nothing. It is safe
// for a nil r.
func (r *Retention) ForState(s State) Duration {
	if r == nil {
		return 0
	}
	if d := r.FieldForState(s); d != nil {
		return *d
	}
	return 0
}

// OrNil returns r, and nil when it says nothing.
func (r *Retention) OrNil() *Retention {
	if r == nil || *r == (Retention{}) {
		return nil
	}
	return r
}
