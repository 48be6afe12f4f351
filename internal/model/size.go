package model

import "github.com/orrery-io/orrery/api/job"

// The stored_bytes quota keeps totals of these sizes, so the size of an existing row must never
// change. A new field must add nothing while it is empty.

// stringOverheadBytes is the size of a string header. It also approximates the overhead of a list
// entry in JSON.
const stringOverheadBytes = 16

func stringsSize(list []string) (n int) {
	for _, s := range list {
		n += stringOverheadBytes + len(s)
	}
	return n
}

// SpecSize estimates the size in bytes of the spec's variable-length fields.
func SpecSize(s *Spec) int {
	n := len(s.Type) + len(s.Queue) + len(s.Payload) + len(s.PayloadBytes) + len(s.CorrelationID) + len(s.IdempotencyKey) +
		len(s.CreatedBy) + len(s.DisplacementScope) + len(s.FairnessKey) + len(s.Requires) + len(s.RestoresAgent) + len(s.Placement) + 8*len(s.Retry.Delays) + stringsSize(s.Tags) + stringsSize(s.KeyExpressions) +
		stringsSize(s.Retry.On) + stringsSize(s.Retry.Except) + stringsSize(s.Secrets) + len(s.OnFailure)
	for i := range s.Metadata {
		n += 2*stringOverheadBytes + len(s.Metadata[i].Key) + len(s.Metadata[i].Value)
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

// JobHistorySize estimates the size in bytes of the variable-length fields that are filled in after
// a job is submitted, such as its attempts and result. It omits the checkpoint and the dependents.
func JobHistorySize(j *Job) int {
	n := len(j.Result) + len(j.ResultBytes) + len(j.Warning) + len(j.CancelReason) + failureSize(j.Error) + 8*(len(j.WaitingFor)+len(j.EventIndexes))
	for i := range j.Attempts {
		at := &j.Attempts[i]
		n += 100 + len(at.Agent) + len(at.Node) + failureSize(at.Error)
	}
	if j.Progress != nil {
		n += len(j.Progress.Message)
	}
	if j.Paused != nil {
		n += len(j.Paused.Reason)
	}
	if j.Steps != nil {
		n += 200 + 80*(DurableStepCount(j.Steps)-j.Steps.More+len(j.Steps.Signals)) + DurableStepsSize(j.Steps)
	}
	if j.Ledger != nil && j.Ledger.Next != nil {
		n += len(j.Ledger.Next.Payload) + len(j.Ledger.Next.PayloadBytes)
	}
	if j.Parent != nil {
		n += 64 + len(j.Parent.Step)
	}
	if j.FailureOf != nil {
		n += 32 + failureSize(j.FailureOf.Error)
	}
	if j.Collected != nil {
		n += j.Collected.Bytes + 24*len(j.Collected.Payloads)
	}
	return n
}

func failureSize(f *job.Failure) int {
	if f == nil {
		return 0
	}
	return len(f.Kind) + stringsSize(f.BaseKinds) + len(f.Message) + len(f.Stack) + len(f.Step)
}

// RunErrorSize returns the total length of the error's strings, or zero if e is nil.
func RunErrorSize(e *job.RunError) int {
	if e == nil {
		return 0
	}
	return len(e.Step) + len(e.Kind) + stringsSize(e.BaseKinds) + len(e.Message)
}

// RunMessageSize returns the size in bytes of the message's variable-length fields.
func RunMessageSize(m *RunMessage) int {
	return len(m.By) + len(m.Step) + len(m.Name) + len(m.Payload) + len(m.Text) + RunErrorSize(m.Error) + stepSummarySize(m.JobSteps) + RunWarningsSize(m.Warnings)
}

// RunStepSize returns the size in bytes of the step's variable-length data, which counts toward
// MaxRunSize.
func RunStepSize(s *RunStep) int {
	n := len(s.Output) + len(s.Reason) + len(s.Signal) + RunErrorSize(s.CaughtError) + stepSummarySize(s.JobSteps)
	if s.Error != nil {
		n += len(s.Error.Message)
	}
	for i := range s.Votes {
		n += len(s.Votes[i].By) + len(s.Votes[i].Reason) + len(s.Votes[i].Form)
	}
	return n
}

// BufferedSignalBytes returns the total payload size of a run's buffered signals. A signal is
// buffered until a step waits for it.
func BufferedSignalBytes(s *RunStatus) (n int) {
	for i := range s.Signals {
		n += len(s.Signals[i].Payload)
	}
	return n
}
