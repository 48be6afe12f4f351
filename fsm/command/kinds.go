package command

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// Kind identifies the type of a command in the log. Values are never reused.
type Kind uint8

// Command kinds.
const (
	KindSubmit Kind = iota + 1
	KindSubmitAll
	KindMarkPending
	KindDispatch
	KindStartAttempt
	KindSetProgress
	KindAppendLog
	KindFinishAttempt
	KindCancel
	KindExpire
	KindRetry
	KindPromote
	KindRedrive
	KindDelete
	KindPauseQueue
	KindSetAgent
	KindEndAgentSession
	KindPruneAgents
	KindInitCluster
	KindMigrate
	KindTrimFeed
	KindVerifyState
	KindSetSchedule
	KindPauseSchedule
	KindDeleteSchedule
	KindRecordTick
	KindTriggerSchedule
	KindSetSettings
	KindConfirmShorterLease
	KindDeleteQueue
	KindSetNamespace
	KindDeleteNamespace
	KindNotifyDependents
	KindCreateBatch
	KindCloseBatch
	KindCancelBatch
	KindDeleteBatches
	KindSetJobType
	KindDeleteJobType
	KindPauseJobType
	KindPauseJob
	KindSetRetention
	KindEditJob
	KindStartOperation
	KindAdvanceOperation
	KindStopOperation
	KindPruneOperations
	KindSetLimit
	KindDeleteLimit
	KindPruneRateLimiters
	KindSaveCheckpoint
	KindPauseLimit
	KindLabelAgents
	KindCordonAgents
	KindRequestAgentAction
	KindChangeTwin
	KindDeleteTwin
	KindSaveStep
	KindSignalJob
	KindSetWorkflow
	KindDeleteWorkflow
	KindStartRun
	KindSendRunMessage
	KindAdvanceRun
	KindDeleteRuns
	KindAdvanceTriggerCursor
	KindPruneStickyKeys
	KindReportTicks
	KindEmitEvent
	KindClaimRequest
	KindStartUpload
	KindAppendUpload
	KindDeleteArtifact
	KindExpireArtifact
	KindSetIdentity
	KindDeleteIdentity
	KindCreateToken
	KindRevokeToken
	KindRecordAudit
	KindSetSecret
	KindDeleteSecret
	KindReencryptSecret
	KindCreateJoinToken
	KindRevokeJoinToken
	KindEnrollAgent
	KindApproveEnrollment
	KindRevokeEnrollment
	KindDeleteEnrollment
	KindPruneEnrollments
	KindSetQuotas
	KindSetChannel
	KindDeleteChannel
	KindRecordUptime
	KindSetAlert
	KindDeleteAlert
	KindAdvanceAlert
	KindSetResourceOwner

	kindEnd // add new kinds above this line and to kindTable
)

// kindInfo holds the properties of a command kind. All per-kind behavior is defined here, except
// for the apply handlers in package fsm.
type kindInfo struct {
	name       string
	newCommand func() Command
	// createsRows is true if the command creates jobs, uploads or custom events, or adds rows to a
	// table that is kept entirely in memory. The leader rejects such commands when the cluster is at
	// capacity.
	createsRows bool
	// minSchemaVersion is the schema version that introduced the kind. The leader does not propose
	// the command until the cluster has migrated to that version.
	minSchemaVersion int
	// fullDiskRule selects the commands of this kind that are accepted while the disk is full. Use
	// allowNever unless the command frees space or is needed to free space.
	fullDiskRule fullDiskRule
}

// Values of kindInfo.createsRows.
const createsRows, createsNoRows = true, false

// kindTable has a row for every kind. The rows use unkeyed fields so that omitting a field is a
// compile error.
var kindTable = [kindEnd]kindInfo{
	KindSubmit:               {"submit", newCommand[Submit], createsRows, 1, allowNever},
	KindSubmitAll:            {"submit_all", newCommand[SubmitAll], createsRows, 1, allowNever},
	KindMarkPending:          {"mark_pending", newCommand[MarkPending], createsNoRows, 1, allowNever},
	KindDispatch:             {"dispatch", newCommand[Dispatch], createsNoRows, 1, allowNever},
	KindStartAttempt:         {"start_attempt", newCommand[StartAttempt], createsNoRows, 1, allowAlways},
	KindSetProgress:          {"set_progress", newCommand[SetProgress], createsNoRows, 1, allowNever},
	KindAppendLog:            {"append_log", newCommand[AppendLog], createsNoRows, 1, allowNever},
	KindFinishAttempt:        {"finish_attempt", newCommand[FinishAttempt], createsNoRows, 1, allowSmallResult},
	KindCancel:               {"cancel", newCommand[Cancel], createsNoRows, 1, allowClientCancel},
	KindExpire:               {"expire", newCommand[Expire], createsNoRows, 1, allowNever},
	KindRetry:                {"retry", newCommand[Retry], createsNoRows, 1, allowNever},
	KindPromote:              {"promote", newCommand[Promote], createsNoRows, 1, allowNever},
	KindRedrive:              {"redrive", newCommand[Redrive], createsNoRows, 1, allowNever},
	KindDelete:               {"delete", newCommand[Delete], createsNoRows, 1, allowAlways},
	KindPauseQueue:           {"pause_queue", newCommand[PauseQueue], createsNoRows, 1, allowNever},
	KindSetAgent:             {"set_agent", newCommand[SetAgent], createsNoRows, 1, allowNever},
	KindEndAgentSession:      {"end_agent_session", newCommand[EndAgentSession], createsNoRows, 1, allowAlways},
	KindPruneAgents:          {"prune_agents", newCommand[PruneAgents], createsNoRows, 1, allowAlways},
	KindInitCluster:          {"init_cluster", newCommand[InitCluster], createsNoRows, 1, allowAlways},
	KindMigrate:              {"migrate", newCommand[Migrate], createsNoRows, 1, allowAlways},
	KindTrimFeed:             {"trim_feed", newCommand[TrimFeed], createsNoRows, 1, allowAlways},
	KindVerifyState:          {"verify_state", newCommand[VerifyState], createsNoRows, 1, allowAlways},
	KindSetSchedule:          {"set_schedule", newCommand[SetSchedule], createsRows, 1, allowNever},
	KindPauseSchedule:        {"pause_schedule", newCommand[PauseSchedule], createsNoRows, 1, allowNever},
	KindDeleteSchedule:       {"delete_schedule", newCommand[DeleteSchedule], createsNoRows, 1, allowAlways},
	KindRecordTick:           {"record_tick", newCommand[RecordTick], createsRows, 1, allowNever},
	KindTriggerSchedule:      {"trigger_schedule", newCommand[TriggerSchedule], createsRows, 1, allowNever},
	KindSetSettings:          {"set_settings", newCommand[SetSettings], createsNoRows, 1, allowCleanupConfig},
	KindConfirmShorterLease:  {"confirm_shorter_lease", newCommand[ConfirmShorterLease], createsNoRows, 1, allowAlways},
	KindDeleteQueue:          {"delete_queue", newCommand[DeleteQueue], createsNoRows, 1, allowAlways},
	KindSetNamespace:         {"set_namespace", newCommand[SetNamespace], createsNoRows, 1, allowNever},
	KindDeleteNamespace:      {"delete_namespace", newCommand[DeleteNamespace], createsNoRows, 1, allowAlways},
	KindNotifyDependents:     {"notify_dependents", newCommand[NotifyDependents], createsNoRows, 1, allowNever},
	KindCreateBatch:          {"create_batch", newCommand[CreateBatch], createsRows, 1, allowNever},
	KindCloseBatch:           {"close_batch", newCommand[CloseBatch], createsNoRows, 1, allowNever},
	KindCancelBatch:          {"cancel_batch", newCommand[CancelBatch], createsNoRows, 1, allowClientCancel},
	KindDeleteBatches:        {"delete_batches", newCommand[DeleteBatches], createsNoRows, 1, allowAlways},
	KindSetJobType:           {"set_job_type", newCommand[SetJobType], createsRows, 1, allowCleanupConfig},
	KindDeleteJobType:        {"delete_job_type", newCommand[DeleteJobType], createsNoRows, 1, allowAlways},
	KindPauseJobType:         {"pause_job_type", newCommand[PauseJobType], createsNoRows, 1, allowNever},
	KindPauseJob:             {"pause_job", newCommand[PauseJob], createsNoRows, 1, allowNever},
	KindSetRetention:         {"set_retention", newCommand[SetRetention], createsNoRows, 1, allowCleanupConfig},
	KindEditJob:              {"edit_job", newCommand[EditJob], createsNoRows, 1, allowNever},
	KindStartOperation:       {"start_operation", newCommand[StartOperation], createsNoRows, 1, allowCleanupConfig},
	KindAdvanceOperation:     {"advance_operation", newCommand[AdvanceOperation], createsNoRows, 1, allowBulkDelete},
	KindStopOperation:        {"stop_operation", newCommand[StopOperation], createsNoRows, 1, allowAlways},
	KindPruneOperations:      {"prune_operations", newCommand[PruneOperations], createsNoRows, 1, allowAlways},
	KindSetLimit:             {"set_limit", newCommand[SetLimit], createsRows, 1, allowNever},
	KindDeleteLimit:          {"delete_limit", newCommand[DeleteLimit], createsNoRows, 1, allowAlways},
	KindPruneRateLimiters:    {"prune_rate_limiters", newCommand[PruneRateLimiters], createsNoRows, 1, allowAlways},
	KindSaveCheckpoint:       {"save_checkpoint", newCommand[SaveCheckpoint], createsNoRows, 1, allowNever},
	KindPauseLimit:           {"pause_limit", newCommand[PauseLimit], createsNoRows, 1, allowNever},
	KindLabelAgents:          {"label_agents", newCommand[LabelAgents], createsNoRows, 1, allowNever},
	KindCordonAgents:         {"cordon_agents", newCommand[CordonAgents], createsNoRows, 1, allowNever},
	KindRequestAgentAction:   {"request_agent_action", newCommand[RequestAgentAction], createsNoRows, 1, allowLeaderCursorUpdate},
	KindChangeTwin:           {"change_twin", newCommand[ChangeTwin], createsRows, 1, allowNever},
	KindDeleteTwin:           {"delete_twin", newCommand[DeleteTwin], createsNoRows, 1, allowAlways},
	KindSaveStep:             {"save_step", newCommand[SaveStep], createsNoRows, 1, allowNever},
	KindSignalJob:            {"signal_job", newCommand[SignalJob], createsNoRows, 1, allowNever},
	KindSetWorkflow:          {"set_workflow", newCommand[SetWorkflow], createsRows, 1, allowCleanupConfig},
	KindDeleteWorkflow:       {"delete_workflow", newCommand[DeleteWorkflow], createsNoRows, 1, allowAlways},
	KindStartRun:             {"start_run", newCommand[StartRun], createsRows, 1, allowNever},
	KindSendRunMessage:       {"send_run_message", newCommand[SendRunMessage], createsNoRows, 1, allowClientCancel},
	KindAdvanceRun:           {"advance_run", newCommand[AdvanceRun], createsNoRows, 1, allowSmallRunStop},
	KindDeleteRuns:           {"delete_runs", newCommand[DeleteRuns], createsNoRows, 1, allowAlways},
	KindAdvanceTriggerCursor: {"advance_trigger_cursor", newCommand[AdvanceTriggerCursor], createsNoRows, 1, allowLeaderCursorUpdate},
	KindPruneStickyKeys:      {"prune_sticky_keys", newCommand[PruneStickyKeys], createsNoRows, 1, allowAlways},
	KindReportTicks:          {"report_ticks", newCommand[ReportTicks], createsRows, 1, allowNever},
	KindEmitEvent:            {"emit_event", newCommand[EmitEvent], createsRows, 1, allowNever},
	KindClaimRequest:         {"claim_request", newCommand[ClaimRequest], createsNoRows, 1, allowNever},
	KindStartUpload:          {"start_upload", newCommand[StartUpload], createsRows, 1, allowNever},
	KindAppendUpload:         {"append_upload", newCommand[AppendUpload], createsNoRows, 1, allowNever},
	KindDeleteArtifact:       {"delete_artifact", newCommand[DeleteArtifact], createsNoRows, 1, allowAlways},
	KindExpireArtifact:       {"expire_artifact", newCommand[ExpireArtifact], createsNoRows, 1, allowAlways},
	KindSetSecret:            {"set_secret", newCommand[SetSecret], createsNoRows, 1, allowCleanupConfig},
	KindDeleteSecret:         {"delete_secret", newCommand[DeleteSecret], createsNoRows, 1, allowAlways},
	KindReencryptSecret:      {"reencrypt_secret", newCommand[ReencryptSecret], createsNoRows, 1, allowNever},
	KindSetChannel:           {"set_channel", newCommand[SetChannel], createsNoRows, 1, allowCleanupConfig},
	KindDeleteChannel:        {"delete_channel", newCommand[DeleteChannel], createsNoRows, 1, allowAlways},
	KindSetAlert:             {"set_alert", newCommand[SetAlert], createsNoRows, 1, allowCleanupConfig},
	KindDeleteAlert:          {"delete_alert", newCommand[DeleteAlert], createsNoRows, 1, allowAlways},
	KindAdvanceAlert:         {"advance_alert", newCommand[AdvanceAlert], createsNoRows, 1, allowLeaderCursorUpdate},
	KindSetIdentity:          {"set_identity", newCommand[SetIdentity], createsNoRows, 1, allowCleanupConfig},
	KindDeleteIdentity:       {"delete_identity", newCommand[DeleteIdentity], createsNoRows, 1, allowAlways},
	KindCreateToken:          {"create_token", newCommand[CreateToken], createsNoRows, 1, allowCleanupConfig},
	KindRevokeToken:          {"revoke_token", newCommand[RevokeToken], createsNoRows, 1, allowAlways},
	KindRecordAudit:          {"record_audit", newCommand[RecordAudit], createsNoRows, 1, allowNever},
	KindCreateJoinToken:      {"create_join_token", newCommand[CreateJoinToken], createsNoRows, 1, allowNever},
	KindRevokeJoinToken:      {"revoke_join_token", newCommand[RevokeJoinToken], createsNoRows, 1, allowAlways},
	KindEnrollAgent:          {"enroll_agent", newCommand[EnrollAgent], createsNoRows, 1, allowNever},
	KindApproveEnrollment:    {"approve_enrollment", newCommand[ApproveEnrollment], createsNoRows, 1, allowNever},
	KindRevokeEnrollment:     {"revoke_enrollment", newCommand[RevokeEnrollment], createsNoRows, 1, allowAlways},
	KindDeleteEnrollment:     {"delete_enrollment", newCommand[DeleteEnrollment], createsNoRows, 1, allowAlways},
	KindPruneEnrollments:     {"prune_enrollments", newCommand[PruneEnrollments], createsNoRows, 1, allowAlways},
	KindSetQuotas:            {"set_quotas", newCommand[SetQuotas], createsNoRows, 1, allowNever},
	KindRecordUptime:         {"record_uptime", newCommand[RecordUptime], createsNoRows, 1, allowNever},
	KindSetResourceOwner:     {"set_resource_owner", newCommand[SetResourceOwner], createsNoRows, 1, allowNever},
}

func newCommand[T any, P interface {
	*T
	Command
}]() Command {
	return P(new(T))
}

// info returns the kind's row in kindTable, or a zero row if the kind is unknown.
func (k Kind) info() *kindInfo {
	if k >= kindEnd {
		k = 0
	}
	return &kindTable[k]
}

// New returns an empty command of kind k, or nil if k is unknown.
func New(k Kind) Command {
	if r := k.info(); r.newCommand != nil {
		return r.newCommand()
	}
	return nil
}

// Kinds returns all kinds that this build supports, in ascending order.
func Kinds() []Kind {
	all := make([]Kind, 0, kindEnd-1)
	for k := Kind(1); k < kindEnd; k++ {
		all = append(all, k)
	}
	return all
}

// String returns the name of the kind, or "kind N" if it is unknown.
func (k Kind) String() string {
	if name := k.info().name; name != "" {
		return name
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// CreatesRows reports whether commands of this kind create jobs, uploads or custom events, or add
// rows to a table that is kept entirely in memory.
func (k Kind) CreatesRows() bool { return k.info().createsRows }

// MinSchemaVersion returns the schema version that introduced the kind, or zero if the kind is
// unknown.
func (k Kind) MinSchemaVersion() int { return k.info().minSchemaVersion }

// ErrTooNew returns the error for a command that some nodes in the cluster do not support yet.
func ErrTooNew(k Kind) *job.Error {
	return job.Errorf(job.Unavailable, "schema_too_old", "a node in this cluster runs a version that does not support the command %s", k).
		WithHint("upgrade all nodes, then try again")
}
