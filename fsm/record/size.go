package record

import "github.com/orrery-io/orrery/internal/model"

// JobSize estimates the memory that a job uses, in bytes.
func JobSize(j *model.Job) int { return SpecSize(j.Spec) + JobVersionSize(j) }

// SpecSize estimates the memory that a job's spec uses, in bytes. All versions of a job share this
// memory.
func SpecSize(s *model.Spec) int { return 500 + model.SpecSize(s) }

// JobVersionSize estimates the memory of one version of a job, without its spec.
func JobVersionSize(j *model.Job) int {
	n := 500 + model.JobHistorySize(j) + len(j.InlineLogs)
	if j.Checkpoint != nil {
		n += 100 + len(j.Checkpoint.Data)
	}
	if j.Relations != nil {
		n += 100 + 8*(len(j.Relations.Dependents)+len(j.Relations.DependentsAwaitingRetry))
	}
	return n
}

// BatchSize estimates the memory that a batch uses, in bytes.
func BatchSize(b *model.Batch) int { return 500 + b.Msgsize() }

// RunSize estimates the bytes of a run in memory, including its steps, signals and inbox.
func RunSize(r *model.Run) int {
	n := 1000 + len(r.Input) + len(r.Output) + 400*len(r.Steps) + model.BufferedSignalBytes(&r.RunStatus)
	n += len(r.Reason) + len(r.StopReason) + model.RunErrorSize(r.Error) + model.RunErrorSize(r.ErrorBeforeRollback) + 64*len(r.Signals)
	n += model.RunWarningsSize(r.Warnings)
	if q := r.QueuedRetry; q != nil {
		n += len(q.From) + model.RunErrorSize(q.Error)
	}
	for _, name := range r.Initiators {
		n += 16 + len(name)
	}
	for _, tag := range r.Tags {
		n += 16 + len(tag)
	}
	if r.Chain != nil {
		for _, name := range r.Chain.AncestorWorkflows {
			n += 16 + len(name)
		}
	}
	for i := range r.Steps {
		n += len(r.Steps[i].ID) + model.RunStepSize(&r.Steps[i])
	}
	for i := range r.Inbox {
		n += InboxMessageSize(&r.Inbox[i])
	}
	return n
}

// InboxMessageSize returns the bytes that a message in a run's inbox adds to RunSize.
func InboxMessageSize(m *model.RunMessage) int { return 256 + model.RunMessageSize(m) }
