package job

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// EventID is an event's position in the event feed. Index is the index of the log entry that
// produced the event, and N is the event's zero-based position within that entry. IDs are the same
// on every node. The zero EventID sorts before every event.
type EventID struct {
	Index uint64
	N     uint32
}

// String returns "index.n".
func (e EventID) String() string { return fmt.Sprintf("%d.%d", e.Index, e.N) }

// Less reports whether e comes before other in the feed.
func (e EventID) Less(other EventID) bool {
	if e.Index != other.Index {
		return e.Index < other.Index
	}
	return e.N < other.N
}

// ParseEventID parses an ID such as "1234.0". It also accepts a bare log index such as "1234",
// which it treats as the position after all events of that log entry.
func ParseEventID(s string) (EventID, error) {
	indexText, nText, hasN := strings.Cut(s, ".")
	index, err := strconv.ParseUint(indexText, 10, 64)
	if err != nil {
		return EventID{}, fmt.Errorf("%q is not an event ID such as 1234.0", truncateForError([]byte(s)))
	}

	n := uint64(1<<32 - 1) // after every event of the entry
	if hasN {
		n, err = strconv.ParseUint(nText, 10, 32)
		if err != nil {
			return EventID{}, fmt.Errorf("%q is not an event ID such as 1234.0", truncateForError([]byte(s)))
		}
	}
	return EventID{Index: index, N: uint32(n)}, nil
}

// MarshalText implements encoding.TextMarshaler.
func (e EventID) MarshalText() ([]byte, error) { return []byte(e.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (e *EventID) UnmarshalText(b []byte) error {
	parsed, err := ParseEventID(string(b))
	if err != nil {
		return err
	}
	*e = parsed
	return nil
}

// EventType identifies the change that an event reports. It is either one of the built-in types
// below or a custom type, such as "order.paid". See [ValidateCustomEventType].
type EventType string

// Built-in event types.
const (
	JobSubmitted  EventType = "job.submitted"
	JobReady      EventType = "job.ready"
	JobDispatched EventType = "job.dispatched"
	JobStarted    EventType = "job.started"
	JobProgressed EventType = "job.progressed"
	JobCompleted  EventType = "job.completed"
	// JobRetrying reports that an attempt failed or timed out and the job will be retried.
	JobRetrying EventType = "job.retrying"
	JobFailed   EventType = "job.failed"
	JobTimedOut EventType = "job.timed_out"
	// JobHeld reports that a job stays running without an agent; see [Job.HeldUntil].
	JobHeld EventType = "job.held"
	// JobReleased reports that a client ended a job's hold, or its lost agent's lease, early.
	JobReleased EventType = "job.released"
	// JobLost reports that an attempt's agent was lost and the job is waiting again.
	JobLost EventType = "job.lost"
	// JobRevoked reports that a dispatch was revoked and the job is waiting again.
	JobRevoked         EventType = "job.revoked"
	JobCancelRequested EventType = "job.cancel_requested"
	JobCancelled       EventType = "job.cancelled"
	JobExpired         EventType = "job.expired"
	// JobRetried and JobPromoted report actions that a client requested.
	JobRetried     EventType = "job.retried"
	JobPromoted    EventType = "job.promoted"
	JobDeleted     EventType = "job.deleted"
	QueuePaused    EventType = "queue.paused"
	QueueResumed   EventType = "queue.resumed"
	AgentConnected EventType = "agent.connected"
	AgentChanged   EventType = "agent.changed"
	AgentOffline   EventType = "agent.offline"
	// ScheduleSet reports that a schedule was created or updated.
	ScheduleSet     EventType = "schedule.set"
	ScheduleDeleted EventType = "schedule.deleted"
	SchedulePaused  EventType = "schedule.paused"
	ScheduleResumed EventType = "schedule.resumed"
	// ScheduleFired reports that a schedule fired on time, late or by manual request.
	ScheduleFired EventType = "schedule.fired"
	// ScheduleSkipped reports that one or more ticks did not fire.
	ScheduleSkipped EventType = "schedule.skipped"
	// ScheduleQueued reports that a tick is waiting for the schedule's unfinished jobs.
	ScheduleQueued EventType = "schedule.queued"
	// SettingsChanged reports a change to the cluster settings. Detail has the old and new values.
	SettingsChanged EventType = "settings.changed"
	QueueDeleted    EventType = "queue.deleted"
	// NamespaceSet reports that a namespace was created or updated.
	NamespaceSet     EventType = "namespace.set"
	NamespaceDeleted EventType = "namespace.deleted"
	// LimitSet reports that a limit was declared or updated.
	LimitSet     EventType = "limit.set"
	LimitDeleted EventType = "limit.deleted"
	// JobMerged reports that a submission was merged into an existing job. Detail describes how.
	JobMerged EventType = "job.merged"
	// JobDependenciesChanged reports a change to the set of jobs that a job waits for. Detail
	// describes the change.
	JobDependenciesChanged EventType = "job.dependencies_changed"
	// JobReleasingDependents reports that a job has finished, and that too many jobs depend on it
	// to unblock them all at once. The dependent jobs are unblocked in chunks instead.
	JobReleasingDependents EventType = "job.releasing_dependents"
	BatchSubmitted         EventType = "batch.submitted"
	// BatchClosed reports that a batch accepts no more jobs and will finish when its last job does.
	BatchClosed EventType = "batch.closed"
	// BatchCancelRequested reports that a batch's jobs are being cancelled.
	BatchCancelRequested EventType = "batch.cancel_requested"
	// BatchEnded reports that a batch finished. The first word of Detail is its state. The event is
	// emitted again if a failed batch later succeeds.
	BatchEnded   EventType = "batch.ended"
	BatchDeleted EventType = "batch.deleted"
	// QueueSet reports that a queue's retention was changed.
	QueueSet EventType = "queue.set"
	// TypeSet reports that a job type was created or updated.
	TypeSet     EventType = "type.set"
	TypeDeleted EventType = "type.deleted"
	TypePaused  EventType = "type.paused"
	TypeResumed EventType = "type.resumed"
	// TypeCircuitOpened reports that a job type's circuit breaker stopped dispatch.
	TypeCircuitOpened EventType = "type.circuit_opened"
	TypeCircuitClosed EventType = "type.circuit_closed"
	// JobPaused reports that a waiting job was paused. The job is not dispatched until it is
	// resumed.
	JobPaused  EventType = "job.paused"
	JobResumed EventType = "job.resumed"
	// JobSnoozed reports that an attempt postponed the job. The attempt does not count as a
	// failure.
	JobSnoozed EventType = "job.snoozed"
	// JobChanged reports that a waiting job's priority, queue, run time or payload was changed.
	JobChanged       EventType = "job.changed"
	OperationStarted EventType = "operation.started"
	// OperationEnded reports that a bulk operation completed, was cancelled or failed. Detail
	// summarizes the result.
	OperationEnded EventType = "operation.ended"
	LimitPaused    EventType = "limit.paused"
	LimitResumed   EventType = "limit.resumed"
	// AgentCordoned reports that an agent was cordoned. The agent starts no new jobs until it is
	// uncordoned.
	AgentCordoned   EventType = "agent.cordoned"
	AgentUncordoned EventType = "agent.uncordoned"
	// AgentStopRequested reports that an agent was asked to shut down, restart or drain. Detail
	// names the action.
	AgentStopRequested EventType = "agent.stop_requested"
	// TwinDesiredSet and TwinReportedSet report a change to an agent's desired or reported state.
	// Detail has that state's version. TwinReportedSet also reports a change to the twin's
	// ObservedVersion, Error or Unconfirmed field.
	TwinDesiredSet  EventType = "twin.desired"
	TwinReportedSet EventType = "twin.reported"
	TwinDeleted     EventType = "twin.deleted"
	// JobSignaled reports that a job received a signal. Detail has the signal's name.
	JobSignaled EventType = "job.signaled"
	// JobChildrenChanged reports that a step with children began or ended, or is cancelling them in groups.
	// Detail has the step's name.
	JobChildrenChanged EventType = "job.children_changed"
	// JobRollingBack reports that the rollback of a saga began or was resumed, or that it undid the step in Detail.
	JobRollingBack EventType = "job.rolling_back"
	// WorkflowSet reports that a new version of a workflow was stored.
	WorkflowSet     EventType = "workflow.set"
	WorkflowDeleted EventType = "workflow.deleted"
	// WorkflowTriggerFailed reports that a trigger could not start a run. Detail has the reason.
	WorkflowTriggerFailed EventType = "workflow.trigger_failed"
	RunSubmitted          EventType = "run.submitted"
	// RunNotified reports that a run received a step result, a signal or a command. Detail
	// describes what was received.
	RunNotified EventType = "run.notified"
	// RunAdvanced reports that steps of a run started or finished. Detail names the steps.
	RunAdvanced EventType = "run.advanced"
	// RunEnded reports that a run finished. The first word of Detail is its state. The event is
	// emitted again if the run is resumed and finishes again.
	RunEnded   EventType = "run.ended"
	RunDeleted EventType = "run.deleted"
)

// builtinEventTypes lists the built-in types. The event feed stores a type as its position in this
// list, so add new types only at the end.
var builtinEventTypes = [...]EventType{
	JobSubmitted, JobReady, JobDispatched, JobStarted, JobProgressed, JobCompleted, JobRetrying,
	JobFailed, JobTimedOut, JobLost, JobRevoked, JobCancelRequested, JobCancelled, JobExpired,
	JobRetried, JobPromoted, JobDeleted, QueuePaused, QueueResumed, AgentConnected,
	AgentChanged, AgentOffline, ScheduleSet, ScheduleDeleted, SchedulePaused, ScheduleResumed,
	ScheduleFired, ScheduleSkipped, ScheduleQueued, SettingsChanged, QueueDeleted, NamespaceSet,
	NamespaceDeleted, LimitSet, LimitDeleted, JobMerged, JobDependenciesChanged,
	JobReleasingDependents, BatchSubmitted, BatchClosed, BatchCancelRequested, BatchEnded,
	BatchDeleted, QueueSet, TypeSet, TypeDeleted, TypePaused, TypeResumed, JobPaused, JobResumed,
	JobSnoozed, JobChanged, OperationStarted, OperationEnded, LimitPaused, LimitResumed,
	AgentCordoned, AgentUncordoned, AgentStopRequested, TwinDesiredSet, TwinReportedSet,
	TwinDeleted, JobSignaled, WorkflowSet, WorkflowDeleted, WorkflowTriggerFailed, RunSubmitted,
	RunNotified, RunAdvanced, RunEnded, RunDeleted, JobChildrenChanged, TypeCircuitOpened, TypeCircuitClosed,
	JobHeld, JobReleased, JobRollingBack,
}

// builtinEventKinds maps each built-in type to its kind.
var builtinEventKinds = func() map[EventType]string {
	kinds := make(map[EventType]string, len(builtinEventTypes))
	for _, t := range builtinEventTypes {
		kinds[t], _, _ = strings.Cut(string(t), ".")
	}
	return kinds
}()

// EventTypes returns the names of the built-in event types.
func EventTypes() []string {
	names := make([]string, len(builtinEventTypes))
	for i, t := range builtinEventTypes {
		names[i] = string(t)
	}
	return names
}

// String returns the type's name as used in the API and CLI, such as "job.completed".
func (t EventType) String() string { return string(t) }

// ParseEventType converts s to an EventType. It returns an [*EnumError] if s is neither a built-in
// type nor a valid custom type.
func ParseEventType(s string) (EventType, error) {
	if t := EventType(s); !t.IsCustom() || ValidateCustomEventType(s) == "" {
		return t, nil
	}
	return "", &EnumError{Value: truncateForError([]byte(s)), Description: "an event type", Known: EventTypes()}
}

// IsCustom reports whether t is not a built-in type.
func (t EventType) IsCustom() bool { return t.Kind() == KindCustom }

// Kind returns the kind of resource that events of this type refer to. For a built-in type, that is
// the part of the name before the dot, such as "job" in "job.completed". For any other type, it is
// [KindCustom].
func (t EventType) Kind() string { return cmp.Or(builtinEventKinds[t], KindCustom) }

// Common resource kinds, as returned by EventType.Kind.
const (
	KindJob      = "job"
	KindQueue    = "queue"
	KindSchedule = "schedule"
	KindBatch    = "batch"
	KindType     = "type"
	KindRun      = "run"
	KindCustom   = "custom"
)

// EventKinds returns the kinds of resources that have events, followed by [KindCustom].
func EventKinds() []string {
	var kinds []string
	for _, t := range builtinEventTypes {
		if !slices.Contains(kinds, t.Kind()) {
			kinds = append(kinds, t.Kind())
		}
	}
	return append(kinds, KindCustom)
}
