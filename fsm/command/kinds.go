package command

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Kind is the number of a command in the log. Numbers are never used again.
type Kind uint8

// The kinds.
const (
	KindSubmit Kind = iota + 1
	KindSubmitAll
	KindReady
	KindDispatch
	KindStart
	KindProgress
	KindAppendLog
	KindFinish
	KindCancel
	KindExpire
	KindRetry
	KindPromote
	KindRedrive
	KindDelete
	KindSetQueue
	KindSetAgent
	KindAgentGone
	KindForgetAgents
	KindInit
	KindMigrate
	KindTrimFeed
	KindVerify
	KindSetSchedule
	KindPauseSchedule
	KindDeleteSchedule
	KindTick
	KindRunSchedule
	KindSetSettings
	KindNarrowLease
	KindDeleteQueue
	KindSetNamespace
	KindDeleteNamespace
	KindRelease
	KindCreateBatch
	KindCloseBatch
	KindCancelBatch
	KindDeleteBatches
	KindSetType
	KindDeleteType
	KindPauseType
	KindPauseJob
	KindSetRetention
	KindSetJob
	KindStartOperation
	KindStepOperation
	KindEndOperation
	KindForgetOperations
	KindSetLimit
	KindDeleteLimit
	KindForgetRates
	KindSaveCheckpoint
	KindPauseLimit
	KindLabelAgents
	KindCordonAgents
	KindOrderAgents
	KindChangeTwin
	KindDeleteTwin
	KindSaveStep
	KindSignalJob
	KindSetWorkflow
	KindDeleteWorkflow
	KindStartRun
	KindTellRun
	KindAdvanceRun
	KindDeleteRuns
	KindSeenEvents
	KindForgetSticky
	KindReportTicks

	kindEnd // behind the last one; a new kind goes before it and into the table
)

// kindInfo is what is known of a kind of command. Everything that treats kinds differently
// asks the table, but for the state machine's own table of what each does.
type kindInfo struct {
	name       string
	newCommand func() Command
	// creates means that it makes jobs, or a row that stays in memory: it is what the
	// leader refuses while there is no room for more.
	creates bool
	// since is the first version of the schema with which every node knows the kind.
	// Before the schema has it, the leader records no such command.
	since int
	// whenFull selects the commands of this kind that are accepted while the disk is full. Use
	// never unless the command frees space or is needed to free space.
	whenFull fullDiskRule
}

// What stands in the column creates.
const creates, changes = true, false

// kindTable has a row for every kind. Rows name no fields, so that none can be left out.
var kindTable = [kindEnd]kindInfo{
	KindSubmit:           {"submit", newCommand[Submit], creates, 1, allowNever},
	KindSubmitAll:        {"submit_all", newCommand[SubmitAll], creates, 1, allowNever},
	KindReady:            {"ready", newCommand[Ready], changes, 1, allowNever},
	KindDispatch:         {"dispatch", newCommand[Dispatch], changes, 1, allowNever},
	KindStart:            {"start", newCommand[Start], changes, 1, allowAlways},
	KindProgress:         {"progress", newCommand[Progress], changes, 1, allowNever},
	KindAppendLog:        {"append_log", newCommand[AppendLog], changes, 1, allowNever},
	KindFinish:           {"finish", newCommand[Finish], changes, 1, allowSmallResult},
	KindCancel:           {"cancel", newCommand[Cancel], changes, 1, allowClientCancel},
	KindExpire:           {"expire", newCommand[Expire], changes, 1, allowNever},
	KindRetry:            {"retry", newCommand[Retry], changes, 1, allowNever},
	KindPromote:          {"promote", newCommand[Promote], changes, 1, allowNever},
	KindRedrive:          {"redrive", newCommand[Redrive], changes, 1, allowNever},
	KindDelete:           {"delete", newCommand[Delete], changes, 1, allowAlways},
	KindSetQueue:         {"set_queue", newCommand[SetQueue], changes, 1, allowNever},
	KindSetAgent:         {"set_agent", newCommand[SetAgent], changes, 1, allowNever},
	KindAgentGone:        {"agent_gone", newCommand[AgentGone], changes, 1, allowAlways},
	KindForgetAgents:     {"forget_agents", newCommand[ForgetAgents], changes, 1, allowAlways},
	KindInit:             {"init", newCommand[Init], changes, 1, allowAlways},
	KindMigrate:          {"migrate", newCommand[Migrate], changes, 1, allowAlways},
	KindTrimFeed:         {"trim_feed", newCommand[TrimFeed], changes, 1, allowAlways},
	KindVerify:           {"verify", newCommand[Verify], changes, 1, allowAlways},
	KindSetSchedule:      {"set_schedule", newCommand[SetSchedule], creates, 2, allowNever},
	KindPauseSchedule:    {"pause_schedule", newCommand[PauseSchedule], changes, 2, allowNever},
	KindDeleteSchedule:   {"delete_schedule", newCommand[DeleteSchedule], changes, 2, allowAlways},
	KindTick:             {"tick", newCommand[Tick], creates, 2, allowNever},
	KindRunSchedule:      {"run_schedule", newCommand[RunSchedule], creates, 2, allowNever},
	KindSetSettings:      {"set_settings", newCommand[SetSettings], changes, 3, allowCleanup},
	KindNarrowLease:      {"narrow_lease", newCommand[NarrowLease], changes, 3, allowAlways},
	KindDeleteQueue:      {"delete_queue", newCommand[DeleteQueue], changes, 3, allowAlways},
	KindSetNamespace:     {"set_namespace", newCommand[SetNamespace], changes, 4, allowNever},
	KindDeleteNamespace:  {"delete_namespace", newCommand[DeleteNamespace], changes, 4, allowAlways},
	KindRelease:          {"release", newCommand[Release], changes, schema.Policies, allowNever},
	KindCreateBatch:      {"create_batch", newCommand[CreateBatch], creates, schema.Policies, allowNever},
	KindCloseBatch:       {"close_batch", newCommand[CloseBatch], changes, schema.Policies, allowNever},
	KindCancelBatch:      {"cancel_batch", newCommand[CancelBatch], changes, schema.Policies, allowClientCancel},
	KindDeleteBatches:    {"delete_batches", newCommand[DeleteBatches], changes, schema.Policies, allowAlways},
	KindSetType:          {"set_type", newCommand[SetType], creates, schema.Policies, allowCleanup},
	KindDeleteType:       {"delete_type", newCommand[DeleteType], changes, schema.Policies, allowAlways},
	KindPauseType:        {"pause_type", newCommand[PauseType], changes, schema.Policies, allowNever},
	KindPauseJob:         {"pause_job", newCommand[PauseJob], changes, schema.Policies, allowNever},
	KindSetRetention:     {"set_retention", newCommand[SetRetention], changes, schema.Policies, allowCleanup},
	KindSetJob:           {"set_job", newCommand[SetJob], changes, schema.Policies, allowNever},
	KindStartOperation:   {"start_operation", newCommand[StartOperation], changes, schema.Policies, allowCleanup},
	KindStepOperation:    {"step_operation", newCommand[StepOperation], changes, schema.Policies, allowBulkDelete},
	KindEndOperation:     {"end_operation", newCommand[EndOperation], changes, schema.Policies, allowAlways},
	KindForgetOperations: {"forget_operations", newCommand[ForgetOperations], changes, schema.Policies, allowAlways},
	KindSetLimit:         {"set_limit", newCommand[SetLimit], creates, schema.Policies, allowNever},
	KindDeleteLimit:      {"delete_limit", newCommand[DeleteLimit], changes, schema.Policies, allowAlways},
	KindForgetRates:      {"forget_rates", newCommand[ForgetRates], changes, schema.Policies, allowAlways},
	KindSaveCheckpoint:   {"save_checkpoint", newCommand[SaveCheckpoint], changes, schema.Policies, allowNever},
	KindPauseLimit:       {"pause_limit", newCommand[PauseLimit], changes, schema.Policies, allowNever},
	KindLabelAgents:      {"label_agents", newCommand[LabelAgents], changes, schema.Policies, allowNever},
	KindCordonAgents:     {"cordon_agents", newCommand[CordonAgents], changes, schema.Policies, allowNever},
	KindOrderAgents:      {"order_agents", newCommand[OrderAgents], changes, schema.Policies, allowBookkeeping},
	KindChangeTwin:       {"change_twin", newCommand[ChangeTwin], creates, schema.Twins, allowNever},
	KindDeleteTwin:       {"delete_twin", newCommand[DeleteTwin], changes, schema.Twins, allowAlways},
	KindSaveStep:         {"save_step", newCommand[SaveStep], changes, schema.Steps, allowNever},
	KindSignalJob:        {"signal_job", newCommand[SignalJob], changes, schema.Steps, allowNever},
	KindSetWorkflow:      {"set_workflow", newCommand[SetWorkflow], creates, schema.Runs, allowCleanup},
	KindDeleteWorkflow:   {"delete_workflow", newCommand[DeleteWorkflow], changes, schema.Runs, allowAlways},
	KindStartRun:         {"start_run", newCommand[StartRun], creates, schema.Runs, allowNever},
	KindTellRun:          {"tell_run", newCommand[TellRun], changes, schema.Runs, allowClientCancel},
	KindAdvanceRun:       {"advance_run", newCommand[AdvanceRun], changes, schema.Runs, allowSmallStop},
	KindDeleteRuns:       {"delete_runs", newCommand[DeleteRuns], changes, schema.Runs, allowAlways},
	KindSeenEvents:       {"seen_events", newCommand[SeenEvents], changes, schema.Runs, allowBookkeeping},
	KindForgetSticky:     {"forget_sticky", newCommand[ForgetSticky], changes, schema.Placement, allowAlways},
	KindReportTicks:      {"report_ticks", newCommand[ReportTicks], creates, schema.LocalSchedules, allowNever},
}

func newCommand[T any, P interface {
	*T
	Command
}]() Command {
	return P(new(T))
}

// info returns what is known of a kind, a zero row when it is unknown.
func (k Kind) info() *kindInfo {
	if k >= kindEnd {
		k = 0
	}
	return &kindTable[k]
}

// New returns an empty command of kind k, nil when this program does not know k.
func New(k Kind) Command {
	if r := k.info(); r.newCommand != nil {
		return r.newCommand()
	}
	return nil
}

// Kinds returns every kind that this program knows, in order.
func Kinds() []Kind {
	all := make([]Kind, 0, kindEnd-1)
	for k := Kind(1); k < kindEnd; k++ {
		all = append(all, k)
	}
	return all
}

// String returns the name of a kind, its number when this program does not know it.
func (k Kind) String() string {
	if name := k.info().name; name != "" {
		return name
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Creates reports whether commands of a kind make jobs, or a row that stays in memory.
func (k Kind) Creates() bool { return k.info().creates }

// Since is the first version of the schema with which every node knows the kind; zero
// for a kind that this program does not know.
func (k Kind) Since() int { return k.info().since }

// ErrTooNew refuses a command that not every node of the cluster understands yet.
func ErrTooNew(k Kind) *job.Error {
	return job.Errorf(job.Unavailable, "schema_too_old", "a node of this cluster has a version that does not know the command %s", k).
		WithHint("upgrade all nodes, then try again")
}
