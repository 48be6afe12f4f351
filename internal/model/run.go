package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen run.go

//msgp:replace job.Time with:int64
//msgp:replace job.Duration with:int64
//msgp:replace job.ID with:int64
//msgp:replace job.JSON with:[]byte
//msgp:replace job.RunState with:uint8
//msgp:replace ResultFlags with:uint16
//msgp:replace RunPhase with:uint8
//msgp:replace RollbackRule with:uint8
//msgp:replace StopLevel with:uint8

// RunChain is the position of a workflow run in its chain. A chain consists of a root run and all
// the runs that it caused to start, directly or indirectly. The position never changes.
type RunChain struct {
	// Root is the ID of the chain's first run. Depth is the distance from this run to the root. For
	// the root itself, both fields are zero.
	Root  job.ID `msg:"r,omitempty"`
	Depth int    `msg:"d,omitempty"`
	// AncestorWorkflows are the distinct workflows of the runs that caused this one.
	AncestorWorkflows []string `msg:"w,omitempty"`
	// AfterTriggerError is set if a workflow.trigger_failed event started this chain of runs. If
	// another trigger fails in such a chain, no new event is emitted. Otherwise, each failure could
	// start a new chain that fails in the same way, in an endless loop.
	AfterTriggerError bool `msg:"f,omitempty"`
}

// ChainTotals counts the runs of a chain, excluding its root.
type ChainTotals struct {
	// Runs counts the chain's runs that have not been deleted. Its limit is MaxChainRuns.
	//
	// RecursiveRuns counts the runs that were caused by another run of the same workflow, including
	// deleted runs. Its limit is MaxChainRecursion.
	Runs          int64 `msg:"n,omitempty"`
	RecursiveRuns int64 `msg:"r,omitempty"`
	// OpenRuns counts the chain's unfinished runs. MaxChainOpenRuns limits this count. The root run
	// is not deleted while OpenRuns is above zero, because the root stores these totals and
	// deleting it would reset them.
	OpenRuns int64 `msg:"o,omitempty"`
	// OpenSteps is the total number of steps in the chain's unfinished runs. MaxChainOpenSteps
	// limits this total.
	OpenSteps int64 `msg:"s,omitempty"`
}

// Run is one execution of a workflow.
//
// Rows are immutable: the state machine creates a new version for each change.
//
//apigen:public
type Run struct {
	// ID is the run's ID, which is lower than the IDs of its jobs.
	ID job.ID `json:"id" msg:"id"`
	// Namespace is the namespace of the run and its jobs. Omitted for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	RunSpec   `msg:"s"`
	RunStatus `msg:"h"`

	// TransitionCount is the number of recorded transitions. It is used to reject a transition that
	// was computed from an outdated version of the run.
	TransitionCount uint64 `json:"-" msg:"t,omitempty"`
	// Steps holds the steps that have started or were skipped, in chronological order. A compensation has the
	// ID of the step that it rolls back, prefixed with ~.
	Steps []RunStep `json:"steps" msg:"st,omitempty"`
	// Inbox holds the messages that no transition has consumed yet, oldest first.
	Inbox []RunMessage `json:"-" msg:"in,omitempty"`
	// CancelInInbox is set while Inbox holds a RunCancel message, and TerminateInInbox is set if such
	// a message terminates the run. They let FindBlockingRun avoid scanning a large inbox.
	CancelInInbox    bool `json:"-" msg:"ci,omitempty"`
	TerminateInInbox bool `json:"-" msg:"ti,omitempty"`

	// AwaitsTurn reports whether the overlap policy of the run's schedule keeps the run pending until the
	// schedule's earlier runs have finished.
	AwaitsTurn bool `json:"awaits_turn,omitempty" msg:"awt,omitempty"`
	// WaitedForTurn is set once that wait has ended. Newer runs may have taken the concurrency key meanwhile.
	WaitedForTurn bool `json:"-" msg:"wft,omitempty"`

	// HasItemRows is set once a transition has stored a RunItem for the run.
	HasItemRows bool `json:"-" msg:"ir,omitempty"`
	// ItemBytes is the size of the run's item rows, for the stored_bytes quota. It is kept here so
	// that deleting the run does not have to read them.
	ItemBytes int64 `json:"-" msg:"ib,omitempty"`

	// MayUndoThrough is the highest ID that had been issued when a user last forced a rollback of the run. The
	// rollback may overwrite the work of the rollouts up to that ID.
	MayUndoThrough job.ID `json:"-" msg:"mu,omitempty"`

	// RetainedWorkflows lists, without duplicates, the workflows that a rollback of this run may
	// still need. They are the workflows of finished descendant runs that the rollback may have to
	// compensate, and the run's own workflow once a compensation has failed. The field is set only
	// on a top-level run. See UndeletableWorkflows.
	RetainedWorkflows []RetainedWorkflow `json:"-" msg:"rw,omitempty"`

	// Chain is set if another run caused this run. ChainTotals is set only on the root of a chain,
	// which is the run that directly or indirectly caused the others.
	Chain       *RunChain    `json:"-" msg:"ch,omitempty"`
	ChainTotals *ChainTotals `json:"-" msg:"cd,omitempty"`

	// CreatedAt is the time at which the run was created.
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// CreatedBy is the identity that started the run. A run that a step starts inherits it. For an event
	// trigger or a signed webhook, it is the workflow's identity.
	CreatedBy string `json:"created_by,omitempty" msg:"cb,omitempty"`
	// ParentJob is the durable step that started the run and waits for it. Omitted if there is none.
	ParentJob *job.Parent `json:"parent_job,omitempty" msg:"pj,omitempty"`
	// Initiators holds the identities other than created_by that caused the run or chose its input. They
	// cannot approve a step unless it has allow_self.
	Initiators []string `json:"initiators,omitempty" msg:"it,omitempty"`
	// ReopenedBy is the identity that last retried or rolled back the run or its parent.
	ReopenedBy string `json:"-" msg:"ro,omitempty"`
	// IdempotencyKey is the idempotency key with which the run was created.
	IdempotencyKey string `json:"idempotency_key,omitempty" msg:"ik,omitempty"`
	// Event is the triggering event of a run that was created as failed, because the event was invalid or a
	// quota was full. Omitted for every other run.
	Event job.JSON `json:"event,omitempty" msg:"ev,omitempty"`
}

// HasInvalidEvent reports whether r has no input, because its trigger could not compute one.
func (r *Run) HasInvalidEvent() bool {
	return len(r.Event) > 0 && r.Error != nil && r.Error.Kind == InvalidEventErrorKind && r.Error.Step == ""
}

// RetainedWorkflow identifies a workflow that must not be deleted yet. A run of the workflow has
// finished, but a rollback may still need the definition to compensate that run's steps.
type RetainedWorkflow struct {
	Name string `msg:"n"`
	// Run is the ID of the finished run. It is used to tell the original workflow from a later
	// workflow with the same name.
	Run job.ID `msg:"r"`
}

// CompensationFailedErrorKind is the error kind of a run in which a compensation failed.
const CompensationFailedErrorKind = "compensation_failed"

// TerminatedErrorKind is the error kind of a run that was terminated. The error names no step.
const TerminatedErrorKind = "terminated"

// InvalidEventErrorKind is the error kind of a run whose trigger could not compute a valid input from its event.
const InvalidEventErrorKind = "invalid_event"

// RunSpec holds the parameters with which a run was started. It never changes.
//
//apigen:public
type RunSpec struct {
	// Workflow is the name of the workflow.
	//
	// A run keeps its version when the workflow is updated.
	Workflow string `json:"workflow" msg:"w"`
	// Version is the workflow version, which stays the same for the life of the run.
	Version int `json:"version" msg:"v"`
	// RunAs is the identity whose permissions the run's steps use. Omitted if the workflow was saved without a
	// token.
	RunAs string `json:"run_as,omitempty" msg:"ru,omitempty"`
	// InputAuthors lists the identities of the workflows that led to this run, which can choose its
	// input. ExternalInput is set if an event or a signed webhook started this run or one of those
	// workflows. Both fields restrict the steps whose job type, queue or call type is computed.
	InputAuthors  []string `json:"-" msg:"ia,omitempty"`
	ExternalInput bool     `json:"-" msg:"xi,omitempty"`
	// If this run is one iteration of a loop, the ID of the loop step. Omitted if the run executes a whole
	// workflow.
	LoopStep string `json:"loop_step,omitempty" msg:"b,omitempty"`
	// LoopIndex is the position of the iteration in its loop, starting at 0.
	LoopIndex int64 `json:"-" msg:"x,omitempty"`
	// EventCursor is the event feed position at which a loop iteration starts. If the iteration's
	// first step waits for an event, only events after this position can match. Runs that are not
	// loop iterations do not use the field.
	EventCursor *EventCursor `json:"-" msg:"ec,omitempty"`
	// Input is the run's input, with defaults applied.
	//
	// Input is the validated input, with defaults applied. Loop iterations use the field
	// differently:
	//   - In a foreach iteration, it holds the item.
	//   - In a repeat iteration, it holds the previous iteration's output, but only if the loop
	//     body reads that output.
	Input job.JSON `json:"input,omitempty" msg:"i,omitempty"`
	// Parent is the step of the parent run that started this run. Omitted if the run has no parent.
	Parent *job.StepRef `json:"parent,omitempty" msg:"p,omitempty"`
	// AncestorJob is the job that waits for an ancestor of the run. It is stored from cluster version 2 on.
	AncestorJob job.ID `json:"-" msg:"aj,omitempty"`
	// Agent is set if the run works on one target of a step with an "agents" field. Its jobs and calls
	// then go to that agent, unless their step has "pin: false".
	Agent *RunAgent `json:"agent,omitempty" msg:"ag,omitempty"`
	// InCompensation is set if a compensation started the run or one of its ancestors.
	InCompensation bool `json:"-" msg:"ic,omitempty"`
	// Depth is how deeply the run is nested in other runs. A top-level run has depth 1.
	Depth int `json:"-" msg:"d"`
	// StepCount is the number of steps in the run's definition. It does not include the steps of
	// child runs.
	StepCount int64 `json:"-" msg:"sc,omitempty"`
	// Fanout is the number of copies of this run that the enclosing loops may execute concurrently.
	// The copies share the pending_jobs quota. It is zero without such a loop or quota.
	Fanout int64 `json:"-" msg:"fo,omitempty"`
	// Cause is the trigger that started the run. Omitted if a client started it directly.
	Cause RunCause `json:"cause,omitzero" msg:"c,omitempty"`
	// Schedule is the schedule that started the run. The run's child runs and jobs inherit the `schedule` and
	// `tick` fields.
	Schedule string `json:"schedule,omitempty" msg:"sn,omitempty"`
	// Tick is the planned time of the schedule's tick. Omitted if the schedule was run manually.
	Tick job.Time `json:"tick,omitempty,omitzero" msg:"tk,omitempty"`
	// ScheduledAt is set only if an ancestor of this run was started by triggering a schedule
	// manually. Such a run has no Tick, so ScheduledAt holds the ancestor's start time instead.
	ScheduledAt job.Time `json:"-" msg:"sa,omitempty"`
	// Runs with the same key share the workflow's concurrency limit.
	ConcurrencyKey string `json:"concurrency_key,omitempty" msg:"k,omitempty"`
	// Traceparent is the W3C trace context in which the run was started.
	Traceparent string `json:"traceparent,omitempty" msg:"tp,omitempty"`
	// Tags by which you can filter runs.
	Tags []string `json:"tags,omitempty" msg:"tg,omitempty"`
	// Retention is how long the run is retained after it finishes. Defaults to the cluster's retention for
	// completed jobs. A rollout's default is 30 days, and a longer cluster or namespace retention extends it.
	Retention job.Duration `json:"retention,omitempty" msg:"re,omitempty"`
	// RetentionIsDefault is set if the workflow did not choose Retention, which is then only a minimum.
	RetentionIsDefault bool `json:"-" msg:"red,omitempty"`
	// AncestorRetention is the longest Retention of the runs that enclose this one.
	AncestorRetention job.Duration `json:"-" msg:"are,omitempty"`
	// UnreachableAfter is the shortest unreachable_after of the rollouts that enclose this run, or zero.
	UnreachableAfter job.Duration `json:"-" msg:"ua,omitempty"`
}

// RunWarning is a warning of a job that a run or one of its child runs created.
//
//apigen:public
type RunWarning struct {
	// Step is the ID of the job's step, in the run that created the job.
	Step string `json:"step" msg:"s"`
	// Job is the ID of the step's first job with this warning.
	Job job.ID `json:"job" msg:"j"`
	// Repeated reports whether other jobs of the step had the same warning.
	Repeated bool `json:"repeated,omitempty" msg:"r,omitempty"`
	// Message is the text of the warning.
	Message string `json:"message" msg:"m"`
}

// RunCause describes what started a run.
//
//apigen:public
type RunCause struct {
	// Kind is the kind of trigger: schedule, event, webhook or run.
	//
	// It is "" if a client started the run directly.
	Kind string `json:"kind,omitempty" msg:"k,omitempty"`
	// Name is the name of the schedule or trigger, or the ID of the step.
	Name string `json:"name,omitempty" msg:"n,omitempty"`
	// ID identifies the tick, event or webhook delivery.
	//
	// For a schedule, it is the tick's planned time.
	ID string `json:"id,omitempty" msg:"i,omitempty"`
}

// RunStatus is the part of a run that changes as it executes, apart from its steps.
//
// Every transition contains the complete status.
//
//apigen:public
type RunStatus struct {
	// State is the run's state. A pending run is waiting for other runs with the same schedule or concurrency key. A
	// paused run starts no new steps. A stopping run is waiting for its active steps to finish. A compensating
	// run is rolling back its completed steps.
	State job.RunState `json:"state" msg:"s"`
	// Phase is the position of the run in its lifecycle. From the first transition on, State is derived from it.
	Phase RunPhase `json:"-" msg:"ph,omitempty"`
	// StateVersion is the workflow.StateVersion of the engine that computed the run's transitions.
	// It is zero before the first transition.
	StateVersion int `json:"-" msg:"sv,omitempty"`
	// Outcome is the terminal state that the run will reach. Omitted until the outcome is decided.
	Outcome job.RunState `json:"outcome,omitempty,omitzero" msg:"o,omitempty"`
	// Output is the run's output.
	Output job.JSON `json:"output,omitempty" msg:"ou,omitempty"`
	// OutputOmitted is true if the output is too large, or comes from a job whose result was discarded.
	OutputOmitted bool `json:"output_omitted,omitempty" msg:"oo,omitempty"`
	// Flags and EventCursor are reported to the parent run when this run finishes.
	//
	// EventCursor is a position in the event feed. In a loop iteration, it is the position that the
	// iteration's steps have reached. In any other run that waits for events, it is the position at
	// which the run started.
	Flags       ResultFlags  `json:"-" msg:"f,omitempty"`
	EventCursor *EventCursor `json:"-" msg:"ec,omitempty"`
	// Error is the error that prevented the run from completing.
	//
	// If several steps failed, Error comes from the step that failed first.
	Error *job.RunError `json:"error,omitempty" msg:"e,omitempty"`
	// Warnings holds the first 16 distinct warnings of the run's jobs. Those of a child run or a loop iteration
	// are added when it finishes.
	Warnings []RunWarning `json:"warnings,omitempty" msg:"wa,omitempty"`
	// WakeAt is when the run must next be evaluated if no message arrives earlier. Zero means
	// never. A run with messages in its inbox is due immediately, regardless of WakeAt. See also
	// WakeImmediately.
	WakeAt job.Time `json:"-" msg:"wk,omitempty"`

	// StartedAt is the time at which the run started. Omitted while it is pending.
	StartedAt job.Time `json:"started_at,omitempty,omitzero" msg:"sa,omitempty"`
	// FinishedAt is the time at which the run most recently finished.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero" msg:"ea,omitempty"`
	// Deadline is the time at which the run times out. Omitted if it has no timeout.
	Deadline job.Time `json:"deadline,omitempty,omitzero" msg:"dl,omitempty"`
	// PausedAt is the time at which the run was paused. Omitted unless it is paused. A pending run that is
	// paused keeps the state pending until it gets its concurrency slot.
	//
	// Time spent paused does not count toward delays and timeouts.
	PausedAt job.Time `json:"paused_at,omitempty,omitzero" msg:"pa,omitempty"`
	// PausedBy is the identity that paused the run.
	PausedBy string `json:"paused_by,omitempty" msg:"pb,omitempty"`
	// PausedByParent is set while the run is paused because its parent is.
	PausedByParent bool `json:"-" msg:"pp,omitempty"`
	// PausedByUser is set while a user has paused this run itself. That pause outlasts the parent's.
	PausedByUser bool `json:"-" msg:"pu,omitempty"`
	// StopLevel is set if the run was asked to stop, or has timed out. StopReason explains why.
	StopLevel  StopLevel `json:"-" msg:"sl,omitempty"`
	StopReason string    `json:"-" msg:"sr,omitempty"`
	// Reason is the reason that the run was paused or cancelled.
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// LastSequence is a counter that numbers the run's step attempts and results.
	LastSequence int `json:"-" msg:"en,omitempty"`
	// NeedsLeader is set while the leader has work to do for one of the run's steps. For example,
	// the leader may be executing the step itself or watching for an event that the step needs.
	NeedsLeader bool `json:"-" msg:"ac,omitempty"`
	// Signals that the run has received but no step has consumed yet.
	Signals []job.Signal `json:"signals,omitempty" msg:"sg,omitempty"`
	// LastSignalAt is the time of the run's latest signal. Each signal gets a later time than the
	// previous one, so that the times record the order of arrival.
	LastSignalAt job.Time `json:"-" msg:"ls,omitempty"`
	// SignalSync is the AttemptID of the RunSignalSync message whose reply a loop iteration is
	// waiting for, or zero.
	SignalSync int `json:"-" msg:"sy,omitempty"`
	// ApprovalReset is set once a retry or a rollout's next batch has discarded a request for approval.
	// A step ID then no longer identifies one request.
	ApprovalReset bool `json:"-" msg:"ar,omitempty"`
	// RetriedAt is when the latest retry started. It is set only if the run is traced.
	RetriedAt job.Time `json:"-" msg:"rta,omitempty"`
	// Retries is the number of times that the run was retried from the point of failure.
	Retries int `json:"retries,omitempty" msg:"rt,omitempty"`
	// QueuedRetry is set in RunPhaseRetryQueued.
	QueuedRetry *QueuedRetry `json:"-" msg:"qr,omitempty"`
	// CompensationRequested is set if the parent run or a user has asked this finished run to roll back, or to
	// repeat the compensations that failed.
	CompensationRequested bool `json:"compensation_requested,omitempty" msg:"ud,omitempty"`
	// RollbackRule decides whether RunPhaseCompensating follows the main steps.
	RollbackRule RollbackRule `json:"-" msg:"rr,omitempty"`
	// OutcomeBeforeRollback and ErrorBeforeRollback save the run's original Outcome and Error when
	// a compensation fails at any depth, because that failure overwrites both fields. The saved
	// values are restored when the failed compensations are retried.
	OutcomeBeforeRollback job.RunState  `json:"-" msg:"bo,omitempty"`
	ErrorBeforeRollback   *job.RunError `json:"-" msg:"be,omitempty"`
	// Recovery is set in RunPhaseRollbackQueued and RunPhaseRecovering.
	Recovery *RollbackRecovery `json:"-" msg:"rc,omitempty"`
	// Seed holds the random bytes from which the uuid function derives its results. It is nil until
	// the function is first called.
	Seed []byte `json:"-" msg:"sd,omitempty"`
}

// RollbackRecovery is the progress of a pass over the child runs whose rollback is incomplete.
type RollbackRecovery struct {
	// Step and Item identify the execution that the pass visited last. Step is "" at the start.
	Step string `msg:"s,omitempty"`
	Item int64  `msg:"i,omitempty"`
	// ThenRollBack is set if the run starts or continues its own rollback after the pass.
	ThenRollBack bool `msg:"rb,omitempty"`
}

// RecoveryStepID is the ID of the step that waits for a child run during a RollbackRecovery. The
// hyphen keeps it distinct from the ID of any compensation.
const RecoveryStepID = job.CompensationPrefix + "child-runs"

// QueuedRetry is a retry that is waiting for the run's concurrency key. The run's steps do not
// change until the run is admitted.
type QueuedRetry struct {
	// From is the Step of the RunRetry message.
	From string `msg:"s,omitempty"`
	// Outcome and Error are the run's result before the retry.
	Outcome job.RunState  `msg:"o,omitempty"`
	Error   *job.RunError `msg:"e,omitempty"`
}

// StopLevel is the strength of a request to stop. Zero means no request.
type StopLevel uint8

// Stop levels. The numeric values are stored and must not change.
const (
	// StopDrain starts no new steps and cancels waiting steps, but lets running work finish.
	StopDrain StopLevel = 1
	// StopCancel also cancels running work.
	StopCancel StopLevel = 2
)

// EventCursor is a position in the event feed. It converts to and from job.EventID.
type EventCursor struct {
	Index uint64 `msg:"i"`
	N     uint32 `msg:"n,omitempty"`
}

// OwnerJob returns the job that waits for the run or for one of its ancestors, or zero. The run's jobs inherit
// its fairness key and metadata.
func (r *Run) OwnerJob() job.ID {
	if r.ParentJob != nil {
		return r.ParentJob.Job
	}
	return r.AncestorJob
}
