package command

//go:generate go run ../../internal/cmd/msgpgen sagas.go

//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64

import "github.com/orrery-io/orrery/api/job"

// SagaAction is an event in a saga block.
type SagaAction uint8

// The actions are explained in package wire.
const (
	SagaBegin      SagaAction = 1
	SagaCompensate SagaAction = 2
	SagaFinish     SagaAction = 3
	SagaLeave      SagaAction = 4
	SagaAbandon    SagaAction = 5
)

// UpdateSaga records an event in a saga block of the current attempt. Its fields are explained in wire.StepSaga.
type UpdateSaga struct {
	Job      job.ID     `msg:"j"`
	Fence    job.Fence  `msg:"f"`
	Action   SagaAction `msg:"a"`
	Saga     string     `msg:"s"`
	Step     string     `msg:"n,omitempty"`
	Attempt  int        `msg:"t,omitempty"`
	Expected bool       `msg:"e,omitempty"`
	NoEffect bool       `msg:"ne,omitempty"`
	// Compensation is an admitted job. A rollback runs it whatever the step's outcome.
	Compensation *Submit `msg:"c,omitempty"`
}

// Kind implements Command.
func (*UpdateSaga) Kind() Kind { return KindUpdateSaga }

// RollBackJob rolls back the unfinished saga blocks of a finished job.
type RollBackJob struct {
	Job job.ID `msg:"j"`
	// ExpectedRev, if nonzero, rejects the command unless the job has this revision.
	ExpectedRev uint64 `msg:"v,omitempty"`
}

// Kind implements Command.
func (*RollBackJob) Kind() Kind { return KindRollBackJob }
