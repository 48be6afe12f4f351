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
func BatchSize(b *model.Batch) int { return 500 + b.Msgsize() - b.AddedFieldBytes() }

// RunSize estimates the bytes of a run in memory, including its steps, signals and inbox.
func RunSize(run *model.Run) int {
	size := 1000 + len(run.Input) + len(run.Output) + 400*len(run.Steps) + model.BufferedSignalBytes(&run.RunStatus)
	size += len(run.Reason) + len(run.StopReason) +
		model.RunErrorSize(run.Error) + model.RunErrorSize(run.ErrorBeforeRollback) + 64*len(run.Signals)
	size += model.RunWarningsSize(run.Warnings)
	if retry := run.QueuedRetry; retry != nil {
		size += len(retry.From) + model.RunErrorSize(retry.Error)
	}

	for _, name := range run.Initiators {
		size += 16 + len(name)
	}
	for _, tag := range run.Tags {
		size += 16 + len(tag)
	}
	if run.Chain != nil {
		for _, name := range run.Chain.AncestorWorkflows {
			size += 16 + len(name)
		}
	}

	for i := range run.Steps {
		size += len(run.Steps[i].ID) + model.RunStepSize(&run.Steps[i])
	}
	for i := range run.Inbox {
		size += InboxMessageSize(&run.Inbox[i])
	}
	return size
}

// InboxMessageSize returns the bytes that a message in a run's inbox adds to RunSize.
func InboxMessageSize(m *model.RunMessage) int { return 256 + model.RunMessageSize(m) }
