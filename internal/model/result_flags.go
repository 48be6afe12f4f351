package model

// ResultFlags describes the result of a run, or of one execution of a step.
type ResultFlags uint16

// Result flags. The numeric values are stored and must not change.
const (
	// NeedsCompensation means that a rollback must run the compensation that is defined in the
	// step's "compensate" field.
	NeedsCompensation ResultFlags = 1 << iota
	// HasUncompensatedWork means that a rollback must ask the child run to compensate its own steps.
	HasUncompensatedWork
	// RolledBack means that the run has compensated its steps, and so cannot be resumed.
	RolledBack
	// Resumable means that a retry resumes the child run instead of starting a new one.
	Resumable
	// SucceededEarly means that a succeed step ran. The output is that step's value.
	SucceededEarly
	// RollbackIncomplete means that a compensation failed in the run or in one of its descendants,
	// and has not completed since.
	RollbackIncomplete
	// JobNeverStarted means that the step's job ended before any agent had started it.
	JobNeverStarted
	// ContainsApproval means that an approval was granted in the run or in one of its descendants.
	ContainsApproval
	// HasDurableWork means that a job may have completed durable steps or child jobs, which a new job would repeat.
	// In the result of a step or run, it refers to an unsuccessful job, even if the failure was handled. In a loop
	// step, the flag means that an item has had it.
	HasDurableWork
	// HasSuccessfulWork is like HasDurableWork for a job that succeeded. It does not prevent an automatic retry.
	HasSuccessfulWork
	// HadDurableWork means that a completed repetition of the step had HasDurableWork.
	HadDurableWork
	// HadSuccessfulWork means that a completed repetition of the step had HasSuccessfulWork.
	HadSuccessfulWork
)

// Has reports whether any of the given flags is set.
func (f ResultFlags) Has(flags ResultFlags) bool { return f&flags != 0 }
