package model

//go:generate go run ../cmd/msgpgen sagas.go
//msgp:replace job.Fence with:uint64

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// SagaLedger is the part of a job's sagas that clients do not see.
type SagaLedger struct {
	// Compensations holds the admitted jobs that undo the steps in job.Sagas.Steps.
	Compensations []Compensation `msg:"c,omitempty"`
	// LeftBy is the latest attempt in which an error left a block that had steps.
	LeftBy job.Fence `msg:"l,omitempty"`
	// Overtaken names the blocks that ended after the job's cancellation, and keep their steps for its rollback.
	Overtaken []string `msg:"ov,omitempty"`

	// The remaining fields describe how the latest rollback began.

	// CausedBy is the attempt whose outcome the rollback postponed, or zero.
	CausedBy job.Fence `msg:"f,omitempty"`
	// ErrorPattern is that of job.Rollback.Error.
	ErrorPattern string `msg:"p,omitempty"`
	// Seen is the number of the last outcome after which the handler is known to have stayed in its blocks.
	Seen int `msg:"n,omitempty"`
	// Outside is set if the handler ended the job, but not through an error that left a block.
	Outside bool `msg:"o,omitempty"`
}

// Compensation is the job that undoes a step.
type Compensation struct {
	Step string `msg:"n"`
	Spec *Spec  `msg:"s"`
}

// Compensation returns the job that undoes the named step, or nil.
func (l SagaLedger) Compensation(step string) *Spec {
	if i := slices.IndexFunc(l.Compensations, func(c Compensation) bool { return c.Step == step }); i >= 0 {
		return l.Compensations[i].Spec
	}
	return nil
}

// CompensationBytes returns the size that counts toward job.MaxCompensationBytes.
func (l SagaLedger) CompensationBytes() (size int) {
	for _, c := range l.Compensations {
		size += stepOverheadBytes + len(c.Step) + SpecSize(c.Spec)
	}
	return size
}

// Sagas returns the state of j's saga blocks, whose lists must not be modified.
func (j *Job) Sagas() job.Sagas { return j.Steps.SagaState() }

// SagaLedger returns j.Ledger.Sagas, or the zero value if there is none.
func (j *Job) SagaLedger() SagaLedger {
	if j.Ledger == nil || j.Ledger.Sagas == nil {
		return SagaLedger{}
	}
	return *j.Ledger.Sagas
}

// EditSagas replaces j.Steps.Sagas and j.Ledger.Sagas with copies, and returns the former. The caller may then modify
// the steps and the rollback, and append to the other lists. Call it only after EditSteps.
func (j *Job) EditSagas() *job.Sagas {
	sagas := j.Sagas()
	sagas.Steps = slices.Clone(sagas.Steps)
	sagas.Abandoned = slices.Clip(sagas.Abandoned)
	sagas.RolledBack = slices.Clip(sagas.RolledBack)
	sagas.Closed = slices.Clip(sagas.Closed)
	if sagas.Rollback != nil {
		sagas.Rollback = new(*sagas.Rollback)
	}

	j.Steps.Sagas = &sagas
	j.Ledger.Sagas = new(j.SagaLedger())
	return &sagas
}

// InSaga reports whether j has steps in a saga block that has neither ended normally nor been rolled back.
func (j *Job) InSaga() bool { return len(j.Sagas().Steps) > 0 }

// IsRollingBack reports whether the job is scheduled because the cluster runs the compensations of its saga.
//
//apigen:public
func (j *Job) IsRollingBack() bool { return j.Steps.SagaState().Rollback != nil && !j.State.Terminal() }

// OwesRollback reports whether the job is a dead letter whose saga is undecided or has a failed compensation.
//
//apigen:public
func (j *Job) OwesRollback() bool { return j.Steps.SagaState().Rollback != nil && j.State.DeadLetter() }

// HasUndecidedSaga reports whether the job is a dead letter whose saga an operator must continue or roll back.
//
//apigen:public
func (j *Job) HasUndecidedSaga() bool { return j.OwesRollback() && !j.Steps.Sagas.Rollback.Decided }

// HasCancelledSaga reports whether the job was cancelled during a saga that is still undecided. A bulk retry skips it.
//
//apigen:public
func (j *Job) HasCancelledSaga() bool {
	return j.HasUndecidedSaga() && (j.Steps.Sagas.Rollback.State == job.Cancelled || j.Steps.CleanupDeadline() != 0)
}

// HasUnsettledSaga reports whether j owes a rollback, or has compensations that a forced cancellation skipped.
func (j *Job) HasUnsettledSaga() bool {
	return j.OwesRollback() || j.State.Terminal() && len(j.Sagas().Owed()) > 0
}

// ResumesRollback reports whether a retry of j continues its rollback instead of its handler.
func (j *Job) ResumesRollback() bool {
	rollback := j.Sagas().Rollback
	return rollback != nil && rollback.Decided
}

// OwnError returns the job's error, apart from the one with which its rollback has stopped.
func (j *Job) OwnError() *job.Failure {
	if rollback := j.Sagas().Rollback; rollback != nil {
		return rollback.Error
	}
	return j.Error
}

// Unwinding reports whether j is reversing its work, and must continue even if its parent or run has stopped.
func (j *Job) Unwinding() bool {
	return j.CleaningUp() || j.IsRollingBack() || j.Sagas().CancelRequested
}

// HasLiveBytes reports whether j, which may be nil, is exempt from retention as unfinished work.
func (j *Job) HasLiveBytes() bool { return j != nil && (!j.State.Terminal() || j.OwesRollback()) }

// sagasSize returns the approximate size of s, which may be nil, in bytes.
func sagasSize(s *job.Sagas) int {
	if s == nil {
		return 0
	}

	size := stringsSize(s.Abandoned)
	for i := range s.Steps {
		step := &s.Steps[i]
		size += childCountsBytes + len(step.Name) + len(step.Saga) + len(step.Compensation) + len(step.CompensationStep)
	}
	for _, saga := range s.RolledBack {
		size += stepOverheadBytes + len(saga.Name) + stringsSize(saga.Steps) + stringsSize(saga.Undone)
	}
	for _, saga := range s.Closed {
		size += stepOverheadBytes + len(saga.Name) + stringsSize(saga.Standing) + stringsSize(saga.Unknown)
	}
	if s.Rollback != nil {
		size += stepOverheadBytes + failureSize(s.Rollback.Error)
	}
	return size
}

// RolledBackStep returns the rolled-back block that a step or its compensation belongs to, or nil.
func RolledBackStep(s job.Sagas, step string) *job.RolledBackSaga {
	if i := slices.IndexFunc(s.RolledBack, func(saga job.RolledBackSaga) bool { return slices.Contains(saga.Steps, step) }); i >= 0 {
		return &s.RolledBack[i]
	}
	return nil
}

// EndedByRollback returns the rolled-back block with which j has finished, or nil.
func (j *Job) EndedByRollback() *job.RolledBackSaga {
	sagas := j.Sagas().RolledBack
	if i := slices.IndexFunc(sagas, func(saga job.RolledBackSaga) bool { return !saga.Caught }); i >= 0 {
		return &sagas[i]
	}
	return nil
}
