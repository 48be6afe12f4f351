package command

//go:generate go run ../../internal/cmd/msgpgen run.go
//msgp:replace job.Time with:int64

//msgp:replace job.ID with:int64
//msgp:replace job.JSON with:[]byte
//msgp:replace job.Duration with:int64
//msgp:replace model.Key with:string

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// SetWorkflow stores a workflow definition, which the proposer must have validated. If the source
// is identical to that of the latest version, no new version is created.
type SetWorkflow struct {
	Name        string `msg:"n"`
	Description string `msg:"d,omitempty"`
	// Source is the definition exactly as it was submitted.
	Source []byte `msg:"s"`
	// HasTriggers reports whether the workflow has event triggers.
	HasTriggers bool `msg:"t,omitempty"`
	// Precondition is checked against the workflow's revision.
	Precondition Precondition `msg:"w,omitempty"`
	// RunAs is copied to model.WorkflowVersion.RunAs.
	RunAs string `msg:"ru,omitempty"`
}

// Kind implements Command.
func (*SetWorkflow) Kind() Kind { return KindSetWorkflow }

// DeleteWorkflow deletes a workflow and all of its versions. It is rejected while the workflow has
// active runs. Finished runs are kept.
type DeleteWorkflow struct {
	Name         string       `msg:"n"`
	Precondition Precondition `msg:"w,omitempty"`
}

// Kind implements Command.
func (*DeleteWorkflow) Kind() Kind { return KindDeleteWorkflow }

// StartRun starts a run. The proposer must have validated the input against the workflow version in
// Spec.
type StartRun struct {
	Spec model.RunSpec `msg:"s"`
	// IdempotencyKey prevents duplicate workflow runs. A command that repeats the key returns the
	// existing run instead of starting a new run. BodyHash detects reuse of the key for a different
	// request.
	IdempotencyKey string `msg:"k,omitempty"`
	BodyHash       []byte `msg:"h,omitempty"`
	// TriggeringRunID is set when an event triggers the new run, and that event came from another
	// workflow run or from one of that run's jobs. It is the ID of the other run. The new run joins
	// the other run's chain (see model.RunChain).
	TriggeringRunID job.ID `msg:"o,omitempty"`
	// AfterTriggerError is true if the run is a consequence of a workflow.trigger_failed event. See
	// model.RunChain.AfterTriggerError.
	AfterTriggerError bool `msg:"af,omitempty"`
	// FirstTransition is the run's first transition. The state machine fills in the run ID. If
	// FirstTransition is nil, a later entry advances the run.
	FirstTransition *AdvanceRun `msg:"f,omitempty"`
	// CreatedBy, if set, is recorded as the run's creator instead of the command's actor.
	CreatedBy string `msg:"cb,omitempty"`
	// Initiator is the identity that caused the triggering event, if any. See model.Event.Initiator.
	Initiator string `msg:"it,omitempty"`
	// Failure, if set, makes the run fail without starting. The run holds Event, which its trigger could not
	// handle. Of the quotas, only stored_bytes applies.
	Failure *job.RunError `msg:"e,omitempty"`
	Event   job.JSON      `msg:"ev,omitempty"`
}

// MinSchemaVersion implements VersionGated.
func (r *StartRun) MinSchemaVersion() int {
	if r.Failure != nil {
		return gate.FailedRuns
	}
	return 0
}

// Kind implements Command.
func (*StartRun) Kind() Kind { return KindStartRun }

// ClearPrepared implements Preparable.
func (r *StartRun) ClearPrepared() { r.FirstTransition = nil }

// SendRunMessage sends a message to a run. The sender and time are taken from the log entry.
type SendRunMessage struct {
	Run     job.ID           `msg:"r"`
	Message model.RunMessage `msg:"m"`
}

// Kind implements Command.
func (*SendRunMessage) Kind() Kind { return KindSendRunMessage }

// MinSchemaVersion implements VersionGated.
func (c *SendRunMessage) MinSchemaVersion() int {
	if e := c.Message.Error; e != nil && e.RetryAfter != 0 {
		return gate.RetryAfter
	}
	return 0
}

// ClaimRequest records that the leader is about to send the request of a call or notify step. It
// clears model.RunStep.Unsent, and is rejected unless that flag is set for the given attempt. An
// attempt therefore has at most one claim. The command is not a transition and emits no event.
type ClaimRequest struct {
	Run       job.ID `msg:"r"`
	Step      string `msg:"s"`
	AttemptID int    `msg:"a"`
	// Release reverses a claim. Only the leader that holds the claim and has sent nothing may set it.
	Release bool `msg:"u,omitempty"`
}

// Kind implements Command.
func (*ClaimRequest) Kind() Kind { return KindClaimRequest }

// AdvanceRun records a transition of a run, including the jobs and child runs that the transition
// starts and stops.
type AdvanceRun struct {
	Run job.ID `msg:"r"`
	// ExpectedTransitionCount is the number of transitions the run had when this transition was
	// computed. The command is rejected if the number has changed.
	ExpectedTransitionCount uint64              `msg:"t,omitempty"`
	Transition              model.RunTransition `msg:"c"`
	// JobsToSubmit and RunsToStart are the jobs and child runs that the transition starts. Each
	// job's RunStep field and each child run's Parent field identify the workflow step that it
	// executes.
	JobsToSubmit []Submit        `msg:"j,omitempty"`
	RunsToStart  []model.RunSpec `msg:"rs,omitempty"`
	// StepEndedMessages holds step results to add to the run's inbox in this log entry. Normally a
	// job or child run reports a step's result. The leader supplies the result itself in two cases:
	//   - A step or loop item failed to start.
	//   - A step or loop item started a detached workflow run, which it does not wait for.
	StepEndedMessages []model.RunMessage `msg:"e,omitempty"`
	// JobsToCancel lists the jobs that the transition cancels. MessagesToRuns lists the messages
	// that it sends to its child runs or ancestors.
	JobsToCancel   []job.ID       `msg:"sj,omitempty"`
	MessagesToRuns []MessageToRun `msg:"sr,omitempty"`
	// Events are the custom events that the transition's "emit" steps add to the feed. The leader must
	// have validated them.
	Events []model.CustomEvent `msg:"ev,omitempty"`
	// OutputRefs refers to step outputs that are already stored in the run's inbox. The Transition
	// field leaves these outputs out to keep the log entry small. The state machine copies them
	// from the inbox.
	OutputRefs []InboxOutputRef `msg:"o,omitempty"`
}

// InboxOutputRef tells the state machine to copy the payload of an inbox message into the output of a
// step or loop item.
type InboxOutputRef struct {
	// InboxIndex is the position of the message in the run's inbox.
	InboxIndex int `msg:"m,omitempty"`
	// TargetIndex is an index into Transition.ChangedItems if TargetIsItem is set, and into
	// Transition.ChangedSteps otherwise.
	TargetIndex  int  `msg:"i,omitempty"`
	TargetIsItem bool `msg:"t,omitempty"`
}

// MessageToRun is a message from one run to another, such as a request to cancel or compensate a
// child run.
type MessageToRun struct {
	Run     job.ID           `msg:"r"`
	Message model.RunMessage `msg:"m"`
	// NewParentStep may be set if the recipient is a finished child run. The child is then attached
	// to this step of its parent, so that it can be compensated or retried.
	NewParentStep *job.StepRef `msg:"of,omitempty"`
}

// Kind implements Command.
func (*AdvanceRun) Kind() Kind { return KindAdvanceRun }

// ClearPrepared implements Preparable.
func (r *AdvanceRun) ClearPrepared() {
	for i := range r.JobsToSubmit {
		r.JobsToSubmit[i].ClearPrepared()
	}
}

// DeleteRuns deletes finished runs and their items, but not their jobs. Unfinished runs are skipped
// and are not counted in the Result.
type DeleteRuns struct {
	Runs []job.ID `msg:"r"`
	// OldestRun, if set, is a lower bound for the IDs of all runs. It allows old rollout locks to be deleted.
	OldestRun job.ID `msg:"o,omitempty"`
	// AllNamespaces allows the runs to be in any namespace; see DeleteBatches.AllNamespaces.
	AllNamespaces bool `msg:"a,omitempty"`
	// FinishedBy, if nonzero, skips runs that finished after this time.
	FinishedBy job.Time `msg:"f,omitempty"`
}

// Kind implements Command.
func (*DeleteRuns) Kind() Kind { return KindDeleteRuns }

// AdvanceTriggerCursor records how far workflow triggers have read the event feed, and which triggers failed
// to start a run.
type AdvanceTriggerCursor struct {
	// ThroughIndex is the index of the last entry whose events have been processed.
	ThroughIndex uint64         `msg:"t"`
	Errors       []TriggerError `msg:"f,omitempty"`
}

// TriggerError describes a trigger that matched an event but failed to start a run.
type TriggerError struct {
	Workflow model.Key `msg:"w"`
	Text     string    `msg:"t"`
	// SuppressEvent makes the command record the error without emitting a workflow.trigger_failed
	// event. It is set when that event could cause an endless loop of such events. See
	// model.RunChain.AfterTriggerError for an example.
	SuppressEvent bool `msg:"q,omitempty"`
}

// Kind implements Command.
func (*AdvanceTriggerCursor) Kind() Kind { return KindAdvanceTriggerCursor }
