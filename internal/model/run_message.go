package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen run_message.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64
//msgp:replace job.JSON with:[]byte
//msgp:replace job.RunStepState with:uint8
//msgp:replace RunMessageKind with:uint8
//msgp:replace ResultFlags with:uint16

// RunMessageKind is the kind of a RunMessage.
type RunMessageKind uint8

// Run message kinds. The numeric values are stored and must not change.
const (
	// RunStepEnded reports that the job, child run or call for a step or item has finished.
	RunStepEnded RunMessageKind = 1
	// RunSignal delivers the signal Name, with a Payload for the step that waits for it.
	RunSignal RunMessageKind = 2
	// RunVote is a vote on an approval step. The message holds the decision in Approve, the reason
	// in Text, the submitted form in Payload and the ID of the request, if any, in Name.
	RunVote RunMessageKind = 3
	// RunPause, RunResume and RunCancel carry a reason in Text.
	RunPause  RunMessageKind = 4
	RunResume RunMessageKind = 5
	RunCancel RunMessageKind = 6
	// RunRetry resumes an unsuccessful run from the point of failure. If Step is set, that step
	// and the steps after it run again.
	RunRetry RunMessageKind = 7
	// RunCompensate rolls back a finished child run because its parent is compensating. For a top-level
	// run, it is a user's request, which first cancels the run if it is unfinished.
	RunCompensate RunMessageKind = 8
	// RunEvent delivers, in Payload, an event that a step was waiting for. If Error is set, the
	// step fails instead.
	RunEvent RunMessageKind = 9
	// RunAdmit allows a pending run to start. If Error is set, the run fails instead.
	RunAdmit RunMessageKind = 10
	// RunDrain asks a loop iteration to start no new steps and let its running work finish (see
	// StopDrain). Text is the reason.
	RunDrain RunMessageKind = 11
	// RunAwaitSignal notifies a run that one of its loop iterations is waiting for a signal. The
	// message's Run field identifies the iteration, and its Name field identifies the signal.
	RunAwaitSignal RunMessageKind = 12
	// RunAbandonSignal notifies a run that one of its loop iterations has stopped waiting for the
	// signal Name without receiving it.
	RunAbandonSignal RunMessageKind = 13
	// RunSignalSync is sent by a loop iteration after one of its steps has started or stopped
	// waiting for a signal. The run that holds the signals sends it back, after any signals that it
	// has for the iteration.
	RunSignalSync RunMessageKind = 14
	// RunRecover asks a finished child run to repeat its failed compensations and those of its
	// descendants. Unlike RunCompensate, it does not start a rollback.
	RunRecover RunMessageKind = 15
	// RunTargetOnline reports that the agent of a rollout's waiting target, identified by Item, has connected.
	RunTargetOnline RunMessageKind = 16
)

// RunMessage is a message in a run's inbox, such as a step result, a signal or a command.
type RunMessage struct {
	Kind RunMessageKind `msg:"w"`
	At   job.Time       `msg:"a"`
	By   string         `msg:"b,omitempty"`
	// Step and Item identify the target step and item. Step is "" if the message is not for a
	// particular step.
	Step string `msg:"s,omitempty"`
	Item int64  `msg:"i,omitempty"`
	// In a RunStepEnded message, Job or Run identifies the job or child run that finished, and
	// State is its outcome. In other messages, Run identifies the sender if a workflow run sent the
	// message.
	Job   job.ID           `msg:"j,omitempty"`
	Run   job.ID           `msg:"r,omitempty"`
	State job.RunStepState `msg:"st,omitempty"`
	// AttemptID identifies the attempt that the message applies to. It is compared with
	// RunStep.AttemptID.
	//
	// Only steps without a job or child run need this field. For other steps, the ID of the job or
	// child run identifies the attempt.
	AttemptID int `msg:"ts,omitempty"`
	// OutputOmitted, Flags and EventCursor are copied from the RunStatus of the finished child run.
	OutputOmitted bool         `msg:"oo,omitempty"`
	Flags         ResultFlags  `msg:"f,omitempty"`
	EventCursor   *EventCursor `msg:"ec,omitempty"`
	// The meaning of Name, Payload, Text and Approve depends on Kind. For RunStepEnded, Payload is
	// the step's output.
	Name    string        `msg:"n,omitempty"`
	Payload job.JSON      `msg:"p,omitempty"`
	Text    string        `msg:"t,omitempty"`
	Approve bool          `msg:"y,omitempty"`
	Error   *job.RunError `msg:"e,omitempty"`
	// Terminate is set in a RunCancel message that ends the run immediately, without compensations
	// or finally steps.
	Terminate bool `msg:"tm,omitempty"`
	// Force is set in a RunCompensate message that may overwrite the work of newer rollouts, and in a
	// RunRetry message that may repeat completed durable steps.
	Force bool `msg:"fc,omitempty"`
	// JobSteps lists the durable steps of the finished job, or is nil if there are none.
	JobSteps *job.Steps `msg:"in,omitempty"`
	// Warnings holds the warning of the finished job, or those of the finished child run.
	Warnings []RunWarning `msg:"wa,omitempty"`
	// Traceparent identifies the span of the step that sent a RunRetry message to its child run.
	Traceparent string `msg:"tp,omitempty"`
	// SpilledPayloadRow is nonzero if Payload is stored in a separate row. See
	// [SpilledPayloadItemRef].
	SpilledPayloadRow int64 `msg:"sl,omitempty"`
}
