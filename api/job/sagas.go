package job

import "slices"

// Limits on a job's saga blocks.
const (
	// MaxSagaSteps is the maximum number of steps in the unfinished saga blocks of a job.
	MaxSagaSteps = 1000
	// MaxCompensationBytes is the maximum combined size of the compensations of those steps.
	MaxCompensationBytes = 2 << 20
)

// CompensationStepPrefix starts the name of the step whose child undoes a step of a saga.
const CompensationStepPrefix = "compensate: "

// The kinds of errors with which a rollback stops. Retention never deletes such a dead letter.
const (
	// SagaUndecidedKind marks a job whose saga an operator must either continue or roll back.
	SagaUndecidedKind = "saga_undecided"
	// CompensationFailedKind marks a job whose rollback has stopped at a compensation that did not complete.
	CompensationFailedKind = "compensation_failed"
)

// Sagas is the state of a job's saga blocks.
type Sagas struct {
	// Steps holds the function and child steps of the unfinished blocks, in the order in which they began.
	Steps []SagaStep `json:"steps,omitempty" msg:"s,omitempty"`
	// Abandoned names the blocks whose errors the handler has caught. They are rolled back before it continues.
	Abandoned []string `json:"abandoned,omitempty" msg:"a,omitempty"`
	// CancelRequested is true while a cancellation waits for the running steps to finish.
	CancelRequested bool `json:"cancel_requested,omitempty" msg:"c,omitempty"`
	// Rollback is present from the start of a rollback to its end. If the job has finished, the rollback has stopped.
	Rollback *Rollback `json:"rollback,omitempty" msg:"r,omitempty"`
	// RolledBack holds the blocks whose rollbacks are complete.
	RolledBack []RolledBackSaga `json:"rolled_back,omitempty" msg:"b,omitempty"`
	// Closed holds the finished and rolled-back blocks that have left work in place, or may have. It is limited to the
	// latest 100 blocks and 1,000 steps.
	Closed []ClosedSaga `json:"closed,omitempty" msg:"cl,omitempty"`
	// MoreClosed is the number of earlier blocks that `closed` and `outcome` omit.
	MoreClosed int `json:"more_closed,omitempty" msg:"mc,omitempty"`
	// Outcome lists the steps of all blocks by what has become of their work. Omitted if its lists would be empty.
	//
	// It is derived from the other fields for each response, and is never stored.
	Outcome *SagaOutcome `json:"outcome,omitempty" msg:"o,omitempty"`
}

// SagaOutcome names the steps of a job's saga blocks. It omits the steps that are known to have had no effect.
type SagaOutcome struct {
	// Undone names the steps whose compensations have completed, in that order.
	Undone []string `json:"undone,omitempty" msg:"u,omitempty"`
	// Standing names the steps whose work is done and has not been undone. It includes a step that has completed only
	// some of its children.
	Standing []string `json:"standing,omitempty" msg:"s,omitempty"`
	// Unknown names the steps that have not completed, but may have done their work.
	Unknown []string `json:"unknown,omitempty" msg:"k,omitempty"`
	// Running names the other steps whose functions or children have not finished.
	Running []string `json:"running,omitempty" msg:"r,omitempty"`
}

// ClosedSaga is what remains of a saga block that has finished or has been rolled back.
type ClosedSaga struct {
	// Name is the name of the block.
	Name string `json:"name" msg:"n"`
	// Finished reports whether the block ended normally.
	Finished bool `json:"finished,omitempty" msg:"f,omitempty"`
	// Standing names the steps whose work was not undone.
	Standing []string `json:"standing,omitempty" msg:"s,omitempty"`
	// Unknown names the steps that did not complete, but may have done their work.
	Unknown []string `json:"unknown,omitempty" msg:"k,omitempty"`
}

// SagaStep is a step that has begun in a saga block.
type SagaStep struct {
	// Name is the name of the step.
	Name string `json:"name" msg:"n"`
	// Saga is the name of the block.
	Saga string `json:"saga" msg:"s"`
	// After is the number of steps that had finished when this one began.
	After int `json:"after,omitempty" msg:"af,omitempty"`
	// Compensation is the job type of the stored compensation. Omitted if there is none.
	Compensation string `json:"compensation,omitempty" msg:"c,omitempty"`
	// AwaitsCompensation is true until the compensation that the handler builds from the step's result is stored.
	AwaitsCompensation bool `json:"awaits_compensation,omitempty" msg:"e,omitempty"`
	// NoEffect reports whether the handler has declared that the step changes nothing.
	NoEffect bool `json:"no_effect,omitempty" msg:"ne,omitempty"`
	// Fence is the fencing token of the attempt whose call of the step's function has not reported yet.
	Fence Fence `json:"fence,omitempty" msg:"f,omitempty"`
	// Call is the number of that call.
	Call int `json:"call,omitempty" msg:"t,omitempty"`
	// Completed reports whether the step's function, or the children that it needed, have succeeded.
	Completed bool `json:"completed,omitempty" msg:"d,omitempty"`
	// Interrupted reports whether a call or a child may have done its work without succeeding: it crashed, timed out,
	// was cancelled while it ran, or failed with an error that is not permanent.
	Interrupted bool `json:"interrupted,omitempty" msg:"i,omitempty"`
	// UnfinishedChildren is the number of the step's children that have not finished.
	UnfinishedChildren int `json:"unfinished_children,omitempty" msg:"uc,omitempty"`
	// HasCompletedChild reports whether one of the step's children has completed.
	HasCompletedChild bool `json:"has_completed_child,omitempty" msg:"cc,omitempty"`
	// CompensationStep is the name of the step whose child is the compensation. Omitted until it starts.
	CompensationStep string `json:"compensation_step,omitempty" msg:"cs,omitempty"`
	// Undone reports whether the compensation has completed.
	Undone bool `json:"undone,omitempty" msg:"u,omitempty"`
}

// Rollback is the phase in which the cluster runs a job's compensations instead of its handler.
type Rollback struct {
	// State is the job's state after the rollback. If it is pending, only the abandoned blocks are rolled back.
	State State `json:"state" msg:"s"`
	// Error is the job's error after the rollback.
	Error *Failure `json:"error,omitempty" msg:"e,omitempty"`
	// Decided is true once the outcome of every step is known, or an operator has ordered the rollback. The
	// blocks can then no longer continue.
	Decided bool `json:"decided,omitempty" msg:"d,omitempty"`
}

// RolledBackSaga is a saga block whose rollback is complete. No further step starts in it, unless a retry
// from a step starts it again.
type RolledBackSaga struct {
	// Name is the name of the block.
	Name string `json:"name" msg:"n"`
	// Steps names the block's steps in the order in which they began, and then the steps of their compensations.
	Steps []string `json:"steps,omitempty" msg:"s,omitempty"`
	// Undone names the steps whose compensations ran, in the order in which they ran.
	Undone []string `json:"undone,omitempty" msg:"u,omitempty"`
	// After is the number of steps that had finished when the rollback ended.
	After int `json:"after,omitempty" msg:"af,omitempty"`
	// Caught reports whether the handler caught the block's error and continued.
	Caught bool `json:"caught,omitempty" msg:"c,omitempty"`
}

// SagaState returns s.Sagas, or the zero value if s or s.Sagas is nil.
func (s *Steps) SagaState() Sagas {
	if s == nil || s.Sagas == nil {
		return Sagas{}
	}
	return *s.Sagas
}

// Step returns the element of s.Steps with the given name, or nil.
func (s Sagas) Step(name string) *SagaStep {
	if i := slices.IndexFunc(s.Steps, func(step SagaStep) bool { return step.Name == name }); i >= 0 {
		return &s.Steps[i]
	}
	return nil
}

// HasSteps reports whether s.Steps holds a step of the named block.
func (s Sagas) HasSteps(saga string) bool {
	return slices.ContainsFunc(s.Steps, func(step SagaStep) bool { return step.Saga == saga })
}

// Covers reports whether the rollback includes the named block. Without a rollback, it reports true.
func (s Sagas) Covers(saga string) bool {
	return s.Rollback == nil || s.Rollback.State != Pending || slices.Contains(s.Abandoned, saga)
}

// Owed names the steps whose stored compensations a rollback has yet to complete, in the order in which they run.
func (s Sagas) Owed() (names []string) {
	for _, step := range slices.Backward(s.Steps) {
		if s.Covers(step.Saga) && step.Compensation != "" && !step.Undone {
			names = append(names, step.Name)
		}
	}
	return names
}

// Undone names the steps whose compensations the current rollback has completed, in the order in which they ran.
func (s Sagas) Undone() (names []string) {
	for _, step := range slices.Backward(s.Steps) {
		if step.Undone {
			names = append(names, step.Name)
		}
	}
	return names
}
