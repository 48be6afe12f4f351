package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// Env provides the state that Advance reads in addition to the run. It returns committed state,
// which must not change during a transition.
type Env interface {
	// Now returns the leader's current time.
	Now() job.Time
	// Run returns another run and its Env, or nil if there is no such run. Advance calls it only to
	// get a child run from its parent run, or the parent run from a loop iteration.
	Run(id job.ID) (*model.Run, Env)
	// Item returns one of the run's model.RunItem rows, or nil if there is no such row.
	Item(step string, item int64) *model.RunItem
	// EachItem calls f for each row of a step, in ascending order of item number, until f returns
	// false. It skips row 0. If state is not zero, it visits only the rows in that state.
	EachItem(step string, state job.RunStepState, f func(*model.RunItem) bool)
	// LastEvent returns the ID of the latest event in the feed.
	LastEvent() job.EventID
	// NewSeed returns at least 16 random bytes.
	NewSeed() []byte
	// LoopCache returns the cache that holds the run's item lists between transitions. It may
	// return an empty cache or nil at any time.
	LoopCache() *LoopCache
	AgentDirectory
}

// ClusterEnv is the Env of a real cluster. Any other Env allows every effect, has no quotas and delivers events
// without delay.
type ClusterEnv interface {
	Env
	// InlineBudget returns nil, or a small work budget for a caller that must not be delayed. Advance uses it for all
	// expressions and schemas, and exhausts it instead of waiting. The caller must then discard the transition.
	InlineBudget() *budget.Budget
	// Authorize returns an error unless the run may cause the effect. The step then fails without a retry. Jobs are
	// authorized when they are admitted instead.
	Authorize(r *model.Run, e Effect) *job.Error
	// PendingJobsQuota returns the quota of the run's namespace, or zero if it is not set.
	PendingJobsQuota() int64
	// CheckStorage returns an error if the run's namespace has no room for the output of any step.
	CheckStorage() *job.Error
	// MayTimeOut reports whether it is certain that no event up to the deadline, which has passed, matches the
	// waiting step st.
	MayTimeOut(st *model.RunStep, deadline job.Time) bool
	// RunWithDefinition is like Run, but also returns the definition that the run executes. It
	// returns nil if the run or its definition no longer exists.
	RunWithDefinition(id job.ID) (*Definition, *model.Run, ClusterEnv)
	// IsOfDeletedWorkflow reports whether the workflow of the given run was deleted. A new workflow
	// with the same name makes no difference.
	IsOfDeletedWorkflow(run job.ID) bool
}

// AgentDirectory looks up the agents of one namespace.
type AgentDirectory interface {
	// MatchingAgentIDs returns the IDs of the agents that match a selector. They include offline
	// agents, and IDs that the selector names but that are not registered. undecided holds the sorted
	// IDs of the agents whose match depends on gauges or attributes that are not known.
	MatchingAgentIDs(selector string) (ids, undecided []string)
	// Agent returns the current state of an agent, or nil if it is not registered.
	Agent(id string) *model.Agent
}

// Transition is the result of Advance. It holds the changes to a run. It also lists the jobs and
// child runs to start or stop. The whole Transition is committed atomically in one log entry.
//
// The state machine creates the jobs and child runs, and records their IDs:
//   - For a loop item (Item > 0), it stores a job.RunItem in the state job.StepRunning.
//   - For any other step, it sets RunStep.Job or RunStep.Run.
//
// When a job or child run finishes, the run that started it receives a model.RunStepEnded message.
type Transition struct {
	model.RunTransition
	JobsToSubmit []StepJob
	RunsToStart  []ChildRun
	// RunsToReopen are the finished child runs to retry or compensate.
	RunsToReopen []ReopenedRun
	// Cancellations are the jobs and child runs to cancel.
	Cancellations []Cancellation
	// MessageForChildRuns is a message to forward to every child run that this run is waiting for.
	// It is model.RunPause, model.RunResume, or zero for no message.
	MessageForChildRuns model.RunMessageKind
	// Messages pass signals between a run and its loop iterations. Each must be delivered exactly
	// once, and in order.
	Messages []AddressedMessage
	// Events are the custom events to add to the feed.
	Events []model.CustomEvent
	// Actions lists the work that the leader itself must do for the run after this transition. See
	// LeaderActions.
	Actions []LeaderAction
}

// AddressedMessage is a message for the inbox of another run.
type AddressedMessage struct {
	Run     job.ID
	Message model.RunMessage
}

// StepJob is a job to submit for a step or a loop item.
type StepJob struct {
	Step string
	// Item is the 1-based item number, or zero if the step is not a loop.
	Item int64
	// Template is shared with other runs and must not be modified.
	Template *model.Template
	// Computed is set if an expression chose the job's type or queue.
	Computed bool
	// RestoresAgent is copied to the job's model.Spec.
	RestoresAgent string
	// UnreachableAfter is the shortest unreachable_after of the rollouts that enclose the job, or zero.
	UnreachableAfter job.Duration
}

// ChildRun is a run to start for a step or a loop item.
type ChildRun struct {
	Step string
	Item int64
	// LoopBodyStepID is set if the child run executes a loop body. It is the ID of the loop step in
	// the parent's workflow version.
	//
	// If LoopBodyStepID is "", the child run executes the workflow named by the Workflow field. A
	// Version of zero selects that workflow's latest version.
	LoopBodyStepID string
	Workflow       string
	Version        int
	// These fields apply to a child run that executes a loop iteration. They are copied to the
	// run's model.RunSpec, where BodyStepCount is named StepCount.
	BodyStepCount, LoopIndex int64
	EventCursor              *model.EventCursor
	// Input is the child run's input. It has not yet been validated against the child workflow's
	// schema. If the input is invalid, or the child cannot start for another reason, the step
	// receives a failure.
	Input job.JSON
	// Agent is the target that the child works on, or nil. Lock is the concurrency key of a loop
	// iteration, or "".
	Agent *model.RunAgent
	Lock  string
	// Detached is set if the step does not wait for the child. The step then completes as soon as
	// the child has been created.
	Detached bool
	// Fanout and UnreachableAfter are copied to the child's model.RunSpec.
	Fanout           int64
	UnreachableAfter job.Duration
}

// ReopenedRun is a finished child run to compensate (model.RunCompensate), recover
// (model.RunRecover) or retry (model.RunRetry). When it finishes again, it sends its parent another result.
type ReopenedRun struct {
	Step        string
	Item        int64
	Run         job.ID
	MessageKind model.RunMessageKind
}

// Cancellation is a request to stop a step's job or child run. The step stays unfinished until
// the job or run has stopped.
type Cancellation struct {
	Step string
	// MessageKind is model.RunCancel or model.RunDrain. RunDrain is used only for a loop step that
	// executes its iterations as child runs.
	MessageKind model.RunMessageKind
	// Job or Run identifies the target. If both are zero, all running items of the step are
	// cancelled.
	Job, Run job.ID
	// Reason is the cancellation reason that the job or run receives.
	Reason string
	// Terminate is set if a child run must skip its compensations and "finally" steps.
	Terminate bool
}

// LeaderAction is a task that the leader performs for an unfinished step, such as calling an agent or
// watching for an event. The leader reports the result of a call or request with a
// model.RunStepEnded message. It reports a matching event with a model.RunEvent message.
type LeaderAction struct {
	Step string
	// Attempt identifies the attempt of the step. Each attempt is executed at most once.
	Attempt int
	Kind    LeaderActionKind
	// Unsent is a copy of model.RunStep.Unsent. If it is not set for a call or notify step that
	// started before the current leader was elected, the previous leader may have sent the request.
	// The current leader then fails the attempt with the error kind "unknown".
	Unsent bool
	// Stopping is set if the step is being cancelled, but waits for the action's result because it
	// has a compensation. A request that is in flight continues. If the request has not been sent,
	// the leader must not send it, and reports the result job.StepCancelled with CancelledBeforeSendError instead.
	Stopping bool
	// Event is the filter of an EventAction. For the other kinds, Definition.RenderAction returns
	// the data that the action needs.
	Event *EventFilter
}

// LeaderActionKind is the type of an Action.
type LeaderActionKind uint8

// The kinds of actions.
const (
	CallAction   LeaderActionKind = iota + 1 // calls an agent
	NotifyAction                             // sends an HTTP request
	EventAction                              // waits for an event
	WatchAction                              // watches the target agents of a step; see AgentTargets
)

// RenderedAction is the data of an Action, which can be large. Exactly one field is set.
type RenderedAction struct {
	Call         *Call
	Notify       *NotifyRequest
	AgentTargets *AgentTargets
	// Error is set if the step's templates failed to evaluate, although they evaluated successfully
	// when the step started. The step fails with this error.
	Error *job.RunError
}

// AgentTargets is an action that tells the leader to watch the agents that a step runs on. If an
// agent stays disconnected, the leader cancels the target's jobs for that agent. If the agent of a waiting
// target connects, the leader sends model.RunTargetOnline.
//
// Unlike a call, this action does not end the step. After a failover, the new leader can continue
// the action.
type AgentTargets struct {
	// AgentIDs holds the ID of each item's agent.
	AgentIDs []string
	// UnreachableAfter is how long an agent may be disconnected before its job is cancelled.
	UnreachableAfter job.Duration
}

// Call is the agent call that a call step makes.
type Call struct {
	Type    string
	Payload job.JSON
	// AgentSelector selects the candidate agents, one of which is called. If it is "", any agent
	// that handles Type is a candidate.
	AgentSelector string
	// RunAs is the identity that makes the call.
	RunAs string
	// Audit attributes the call in the audit log.
	Audit model.AuditEntry
	// Timeout is never zero.
	Timeout job.Duration
	// Traceparent is the trace context to send, or "". The leader sets it.
	Traceparent string
}

// NotifyRequest is the HTTP request or the message that a notify step sends.
type NotifyRequest struct {
	// If Message is set, its channel replaces the fields from URL to SigningSecret.
	Message *ChannelMessage
	URL     string
	Method  string
	Headers job.Labels
	Body    job.JSON
	// SecretHeaders maps the names of further headers to values in the format of payloads.SecretHeader.
	// SigningSecret names the secret that signs the body, or is "".
	SecretHeaders job.Labels
	SigningSecret string
	// SecretValues holds the values of those secrets by name. The leader sets it after it has checked
	// that RunAs, the identity of the named Workflow, may use them.
	SecretValues    map[string]string
	Workflow, RunAs string
	// Audit attributes the use of the secrets in the audit log.
	Audit model.AuditEntry
	// Timeout is never zero.
	Timeout job.Duration
	// Traceparent is the trace context to send, or "". The leader sets it.
	Traceparent string
}
