package job

// stringOverhead is the size of a string header, which is also about what a list entry needs in JSON.
const stringOverhead = 16

func stringsSize(list []string) (n int) {
	for _, s := range list {
		n += stringOverhead + len(s)
	}
	return n
}

// VariableSize estimates the bytes of all variable-length fields of the spec.
func (s *Spec) VariableSize() int {
	n := len(s.Type) + len(s.Queue) + len(s.Payload) + len(s.PayloadBytes) + len(s.CorrelationID) + len(s.IdempotencyKey) +
		len(s.FairnessKey) + len(s.Requires) + len(s.Placement) + 8*len(s.Retry.Delays) + stringsSize(s.Tags) + stringsSize(s.KeyExpressions)
	for i := range s.Metadata {
		n += 2*stringOverhead + len(s.Metadata[i].Key) + len(s.Metadata[i].Value)
	}
	for i := range s.Concurrency {
		n += 64 + len(s.Concurrency[i].Key)
	}
	for i := range s.Rate {
		n += 64 + len(s.Rate[i].Key)
	}
	if s.Unique != nil {
		n += stringsSize(s.Unique.By)
	}
	if s.DependsOn != nil {
		n += 8 * len(s.DependsOn.Jobs)
	}
	return n
}

// HistorySize estimates the bytes of the variable-length fields that a job acquires after its
// submission. It omits the checkpoint and the dependents.
func (j *Job) HistorySize() int {
	n := len(j.Result) + len(j.ResultBytes) + len(j.CancelReason) + j.Error.size() + 8*(len(j.WaitingFor)+len(j.EventIndexes))
	for i := range j.Attempts {
		at := &j.Attempts[i]
		n += 100 + len(at.Agent) + len(at.Node) + at.Error.size()
	}
	if j.Progress != nil {
		n += len(j.Progress.Message)
	}
	if j.Paused != nil {
		n += len(j.Paused.Reason)
	}
	if j.Steps != nil {
		n += 200 + 80*(len(j.Steps.Done)+len(j.Steps.Signals)) + j.Steps.Size()
	}
	if j.Collected != nil {
		n += j.Collected.Bytes + 24*len(j.Collected.Payloads)
	}
	return n
}

func (f *Failure) size() int {
	if f == nil {
		return 0
	}
	return len(f.Kind) + len(f.Message) + len(f.Stack)
}

// Size returns the bytes of the error's strings, or zero if e is nil.
func (e *RunError) Size() int {
	if e == nil {
		return 0
	}
	return len(e.Step) + len(e.Kind) + len(e.Message)
}

// Size returns the bytes of the message's variable-length fields.
func (m *RunMessage) Size() int {
	return len(m.By) + len(m.Step) + len(m.Name) + len(m.Payload) + len(m.Text) + m.Error.Size() + m.JobSteps.summarySize()
}
