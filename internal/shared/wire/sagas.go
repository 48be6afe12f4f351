package wire

//go:generate go run ../../cmd/msgpgen sagas.go
//msgp:replace job.JSON with:[]byte

import "github.com/orrery-io/orrery/api/job"

// The actions of a StepSaga.
const (
	SagaBegin      = "begin"      // a step's function or children are about to start
	SagaCompensate = "compensate" // the step has succeeded, and Job undoes it
	SagaFinish     = "finish"     // the block has ended normally
	SagaLeave      = "leave"      // an error has left the block
	SagaAbandon    = "abandon"    // the handler has caught that error, and continues after the rollback
)

// StepSaga reports an event in a saga block. Repeating it has no effect.
type StepSaga struct {
	Action string `json:"action" msg:"action"`
	// Name is the name of the block.
	Name string `json:"name" msg:"name"`

	// The remaining fields apply to SagaBegin and SagaCompensate.
	Step string `json:"step,omitempty" msg:"step,omitempty"`
	// Attempt is as in Step, or zero for a child step.
	Attempt int `json:"attempt,omitempty" msg:"attempt,omitempty"`
	// Expected promises a SagaCompensate if the step succeeds.
	Expected bool `json:"expected,omitempty" msg:"expected,omitempty"`
	// Always runs the compensation even if the step does not succeed. SagaBegin must then have a Job.
	Always bool `json:"always,omitempty" msg:"always,omitempty"`
	// NoEffect declares that the step changes nothing, so that its outcome need not be known.
	NoEffect bool `json:"no_effect,omitempty" msg:"no_effect,omitempty"`
	// Job is the compensation, as a body for POST /v1/jobs.
	Job job.JSON `json:"job,omitempty" msg:"job,omitempty"`
}
