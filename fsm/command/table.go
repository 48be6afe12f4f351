package command

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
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

// row is what is known of a kind of command. Everything that treats kinds differently
// asks the table, but for the state machine's own table of what each does.
type row struct {
	name  string
	fresh func() Command
	// creates means that it makes jobs, or a row that stays in memory: it is what the
	// leader refuses while there is no room for more.
	creates bool
	// since is the first version of the schema with which every node knows the kind.
	// Before the schema has it, the leader records no such command.
	since int
	// whenFull selects the commands of this kind that are accepted while the disk is full. Use
	// never unless the command frees space or is needed to free space.
	whenFull fullRule
}

// What stands in the column creates.
const creates, changes = true, false

// table has a row for every kind. Rows name no fields, so that none can be left out.
var table = [kindEnd]row{
	KindSubmit:           {"submit", fresh[Submit], creates, 1, never},
	KindSubmitAll:        {"submit_all", fresh[SubmitAll], creates, 1, never},
	KindReady:            {"ready", fresh[Ready], changes, 1, never},
	KindDispatch:         {"dispatch", fresh[Dispatch], changes, 1, never},
	KindStart:            {"start", fresh[Start], changes, 1, always},
	KindProgress:         {"progress", fresh[Progress], changes, 1, never},
	KindAppendLog:        {"append_log", fresh[AppendLog], changes, 1, never},
	KindFinish:           {"finish", fresh[Finish], changes, 1, smallResult},
	KindCancel:           {"cancel", fresh[Cancel], changes, 1, clientCancel},
	KindExpire:           {"expire", fresh[Expire], changes, 1, never},
	KindRetry:            {"retry", fresh[Retry], changes, 1, never},
	KindPromote:          {"promote", fresh[Promote], changes, 1, never},
	KindRedrive:          {"redrive", fresh[Redrive], changes, 1, never},
	KindDelete:           {"delete", fresh[Delete], changes, 1, always},
	KindSetQueue:         {"set_queue", fresh[SetQueue], changes, 1, never},
	KindSetAgent:         {"set_agent", fresh[SetAgent], changes, 1, never},
	KindAgentGone:        {"agent_gone", fresh[AgentGone], changes, 1, always},
	KindForgetAgents:     {"forget_agents", fresh[ForgetAgents], changes, 1, always},
	KindInit:             {"init", fresh[Init], changes, 1, always},
	KindMigrate:          {"migrate", fresh[Migrate], changes, 1, always},
	KindTrimFeed:         {"trim_feed", fresh[TrimFeed], changes, 1, always},
	KindVerify:           {"verify", fresh[Verify], changes, 1, always},
	KindSetSchedule:      {"set_schedule", fresh[SetSchedule], creates, 2, never},
	KindPauseSchedule:    {"pause_schedule", fresh[PauseSchedule], changes, 2, never},
	KindDeleteSchedule:   {"delete_schedule", fresh[DeleteSchedule], changes, 2, always},
	KindTick:             {"tick", fresh[Tick], creates, 2, never},
	KindRunSchedule:      {"run_schedule", fresh[RunSchedule], creates, 2, never},
	KindSetSettings:      {"set_settings", fresh[SetSettings], changes, 3, cleanup},
	KindNarrowLease:      {"narrow_lease", fresh[NarrowLease], changes, 3, always},
	KindDeleteQueue:      {"delete_queue", fresh[DeleteQueue], changes, 3, always},
	KindSetNamespace:     {"set_namespace", fresh[SetNamespace], changes, 4, never},
	KindDeleteNamespace:  {"delete_namespace", fresh[DeleteNamespace], changes, 4, always},
	KindRelease:          {"release", fresh[Release], changes, schemaPolicies, never},
	KindCreateBatch:      {"create_batch", fresh[CreateBatch], creates, schemaPolicies, never},
	KindCloseBatch:       {"close_batch", fresh[CloseBatch], changes, schemaPolicies, never},
	KindCancelBatch:      {"cancel_batch", fresh[CancelBatch], changes, schemaPolicies, clientCancel},
	KindDeleteBatches:    {"delete_batches", fresh[DeleteBatches], changes, schemaPolicies, always},
	KindSetType:          {"set_type", fresh[SetType], creates, schemaPolicies, cleanup},
	KindDeleteType:       {"delete_type", fresh[DeleteType], changes, schemaPolicies, always},
	KindPauseType:        {"pause_type", fresh[PauseType], changes, schemaPolicies, never},
	KindPauseJob:         {"pause_job", fresh[PauseJob], changes, schemaPolicies, never},
	KindSetRetention:     {"set_retention", fresh[SetRetention], changes, schemaPolicies, cleanup},
	KindSetJob:           {"set_job", fresh[SetJob], changes, schemaPolicies, never},
	KindStartOperation:   {"start_operation", fresh[StartOperation], changes, schemaPolicies, cleanup},
	KindStepOperation:    {"step_operation", fresh[StepOperation], changes, schemaPolicies, bulkDelete},
	KindEndOperation:     {"end_operation", fresh[EndOperation], changes, schemaPolicies, always},
	KindForgetOperations: {"forget_operations", fresh[ForgetOperations], changes, schemaPolicies, always},
	KindSetLimit:         {"set_limit", fresh[SetLimit], creates, schemaPolicies, never},
	KindDeleteLimit:      {"delete_limit", fresh[DeleteLimit], changes, schemaPolicies, always},
	KindForgetRates:      {"forget_rates", fresh[ForgetRates], changes, schemaPolicies, always},
	KindSaveCheckpoint:   {"save_checkpoint", fresh[SaveCheckpoint], changes, schemaPolicies, never},
	KindPauseLimit:       {"pause_limit", fresh[PauseLimit], changes, schemaPolicies, never},
	KindLabelAgents:      {"label_agents", fresh[LabelAgents], changes, schemaPolicies, never},
	KindCordonAgents:     {"cordon_agents", fresh[CordonAgents], changes, schemaPolicies, never},
	KindOrderAgents:      {"order_agents", fresh[OrderAgents], changes, schemaPolicies, bookkeeping},
	KindChangeTwin:       {"change_twin", fresh[ChangeTwin], creates, schemaTwins, never},
	KindDeleteTwin:       {"delete_twin", fresh[DeleteTwin], changes, schemaTwins, always},
	KindSaveStep:         {"save_step", fresh[SaveStep], changes, schemaSteps, never},
	KindSignalJob:        {"signal_job", fresh[SignalJob], changes, schemaSteps, never},
	KindSetWorkflow:      {"set_workflow", fresh[SetWorkflow], creates, schemaRuns, cleanup},
	KindDeleteWorkflow:   {"delete_workflow", fresh[DeleteWorkflow], changes, schemaRuns, always},
	KindStartRun:         {"start_run", fresh[StartRun], creates, schemaRuns, never},
	KindTellRun:          {"tell_run", fresh[TellRun], changes, schemaRuns, clientCancel},
	KindAdvanceRun:       {"advance_run", fresh[AdvanceRun], changes, schemaRuns, smallStop},
	KindDeleteRuns:       {"delete_runs", fresh[DeleteRuns], changes, schemaRuns, always},
	KindSeenEvents:       {"seen_events", fresh[SeenEvents], changes, schemaRuns, bookkeeping},
	KindForgetSticky:     {"forget_sticky", fresh[ForgetSticky], changes, schemaPlacement, always},
	KindReportTicks:      {"report_ticks", fresh[ReportTicks], creates, schemaLocal, never},
}

func fresh[T any, P interface {
	*T
	Command
}]() Command {
	return P(new(T))
}

// row returns what is known of a kind, a zero row when it is unknown.
func (k Kind) row() *row {
	if k >= kindEnd {
		k = 0
	}
	return &table[k]
}

// New returns an empty command of kind k, nil when this program does not know k.
func New(k Kind) Command {
	if r := k.row(); r.fresh != nil {
		return r.fresh()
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
	if name := k.row().name; name != "" {
		return name
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Creates reports whether commands of a kind make jobs, or a row that stays in memory.
func (k Kind) Creates() bool { return k.row().creates }

// Since is the first version of the schema with which every node knows the kind; zero
// for a kind that this program does not know.
func (k Kind) Since() int { return k.row().since }

// ErrTooNew refuses a command that not every node of the cluster understands yet.
func ErrTooNew(k Kind) *job.Error {
	return job.Errorf(job.Unavailable, "schema_too_old", "a node of this cluster has a version that does not know the command %s", k).
		WithHint("upgrade all nodes, then try again")
}
