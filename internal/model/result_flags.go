package model

// ResultFlags describes the result of a run, or of one execution of a step.
type ResultFlags uint16

// Result flags. The numeric values are stored and must not change.
const (
	// NeedsCompensation means that a rollback must run the compensation that is defined in the
	// step's "compensate" field.
	NeedsCompensation ResultFlags = 1 << 0
	// HasUncompensatedWork means that a rollback must ask the child run to compensate its own steps.
	HasUncompensatedWork ResultFlags = 1 << 1
	// RolledBack means that the run has compensated its steps, and so cannot be resumed.
	RolledBack ResultFlags = 1 << 2
	// Resumable means that a retry resumes the child run instead of starting a new one.
	Resumable ResultFlags = 1 << 3
	// SucceededEarly means that a succeed step ran. The output is that step's value.
	SucceededEarly ResultFlags = 1 << 4
	// RollbackIncomplete means that a compensation failed in the run or in one of its descendants,
	// and has not completed since.
	RollbackIncomplete ResultFlags = 1 << 5
	// JobNeverStarted means that the step's job ended before any agent had started it.
	JobNeverStarted ResultFlags = 1 << 6
	// ContainsApproval means that an approval was granted in the run or in one of its descendants.
	ContainsApproval ResultFlags = 1 << 7
	// HasDurableWork means that a job may have completed durable steps or child jobs, which a new job would repeat.
	// In the result of a step or run, it refers to an unsuccessful job, even if the failure was handled. In a loop
	// step, the flag means that an item has had it.
	HasDurableWork ResultFlags = 1 << 8
	// HasSuccessfulWork is like HasDurableWork for a job that succeeded. It does not prevent an automatic retry.
	HasSuccessfulWork ResultFlags = 1 << 9
	// HadDurableWork means that a completed repetition of the step had HasDurableWork.
	HadDurableWork ResultFlags = 1 << 10
	// HadSuccessfulWork means that a completed repetition of the step had HasSuccessfulWork.
	HadSuccessfulWork ResultFlags = 1 << 11
)

// Has reports whether any of the given flags is set.
func (f ResultFlags) Has(flags ResultFlags) bool { return f&flags != 0 }
