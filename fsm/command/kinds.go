package command

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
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
	KindSetSchedule:          {"set_schedule", newCommand[SetSchedule], createsRows, 2, allowNever},
	KindPauseSchedule:        {"pause_schedule", newCommand[PauseSchedule], createsNoRows, 2, allowNever},
	KindDeleteSchedule:       {"delete_schedule", newCommand[DeleteSchedule], createsNoRows, 2, allowAlways},
	KindRecordTick:           {"record_tick", newCommand[RecordTick], createsRows, 2, allowNever},
	KindTriggerSchedule:      {"trigger_schedule", newCommand[TriggerSchedule], createsRows, 2, allowNever},
	KindSetSettings:          {"set_settings", newCommand[SetSettings], createsNoRows, 3, allowCleanupConfig},
	KindConfirmShorterLease:  {"confirm_shorter_lease", newCommand[ConfirmShorterLease], createsNoRows, 3, allowAlways},
	KindDeleteQueue:          {"delete_queue", newCommand[DeleteQueue], createsNoRows, 3, allowAlways},
	KindSetNamespace:         {"set_namespace", newCommand[SetNamespace], createsNoRows, 4, allowNever},
	KindDeleteNamespace:      {"delete_namespace", newCommand[DeleteNamespace], createsNoRows, 4, allowAlways},
	KindNotifyDependents:     {"notify_dependents", newCommand[NotifyDependents], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindCreateBatch:          {"create_batch", newCommand[CreateBatch], createsRows, schema.VersionTypesBatchesLimits, allowNever},
	KindCloseBatch:           {"close_batch", newCommand[CloseBatch], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindCancelBatch:          {"cancel_batch", newCommand[CancelBatch], createsNoRows, schema.VersionTypesBatchesLimits, allowClientCancel},
	KindDeleteBatches:        {"delete_batches", newCommand[DeleteBatches], createsNoRows, schema.VersionTypesBatchesLimits, allowAlways},
	KindSetJobType:           {"set_job_type", newCommand[SetJobType], createsRows, schema.VersionTypesBatchesLimits, allowCleanupConfig},
	KindDeleteJobType:        {"delete_job_type", newCommand[DeleteJobType], createsNoRows, schema.VersionTypesBatchesLimits, allowAlways},
	KindPauseJobType:         {"pause_job_type", newCommand[PauseJobType], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindPauseJob:             {"pause_job", newCommand[PauseJob], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindSetRetention:         {"set_retention", newCommand[SetRetention], createsNoRows, schema.VersionTypesBatchesLimits, allowCleanupConfig},
	KindEditJob:              {"edit_job", newCommand[EditJob], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindStartOperation:       {"start_operation", newCommand[StartOperation], createsNoRows, schema.VersionTypesBatchesLimits, allowCleanupConfig},
	KindAdvanceOperation:     {"advance_operation", newCommand[AdvanceOperation], createsNoRows, schema.VersionTypesBatchesLimits, allowBulkDelete},
	KindStopOperation:        {"stop_operation", newCommand[StopOperation], createsNoRows, schema.VersionTypesBatchesLimits, allowAlways},
	KindPruneOperations:      {"prune_operations", newCommand[PruneOperations], createsNoRows, schema.VersionTypesBatchesLimits, allowAlways},
	KindSetLimit:             {"set_limit", newCommand[SetLimit], createsRows, schema.VersionTypesBatchesLimits, allowNever},
	KindDeleteLimit:          {"delete_limit", newCommand[DeleteLimit], createsNoRows, schema.VersionTypesBatchesLimits, allowAlways},
	KindPruneRateLimiters:    {"prune_rate_limiters", newCommand[PruneRateLimiters], createsNoRows, schema.VersionTypesBatchesLimits, allowAlways},
	KindSaveCheckpoint:       {"save_checkpoint", newCommand[SaveCheckpoint], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindPauseLimit:           {"pause_limit", newCommand[PauseLimit], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindLabelAgents:          {"label_agents", newCommand[LabelAgents], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindCordonAgents:         {"cordon_agents", newCommand[CordonAgents], createsNoRows, schema.VersionTypesBatchesLimits, allowNever},
	KindRequestAgentAction:   {"request_agent_action", newCommand[RequestAgentAction], createsNoRows, schema.VersionTypesBatchesLimits, allowLeaderCursorUpdate},
	KindChangeTwin:           {"change_twin", newCommand[ChangeTwin], createsRows, schema.VersionTwins, allowNever},
	KindDeleteTwin:           {"delete_twin", newCommand[DeleteTwin], createsNoRows, schema.VersionTwins, allowAlways},
	KindSaveStep:             {"save_step", newCommand[SaveStep], createsNoRows, schema.VersionDurableSteps, allowNever},
	KindSignalJob:            {"signal_job", newCommand[SignalJob], createsNoRows, schema.VersionDurableSteps, allowNever},
	KindSetWorkflow:          {"set_workflow", newCommand[SetWorkflow], createsRows, schema.VersionRuns, allowCleanupConfig},
	KindDeleteWorkflow:       {"delete_workflow", newCommand[DeleteWorkflow], createsNoRows, schema.VersionRuns, allowAlways},
	KindStartRun:             {"start_run", newCommand[StartRun], createsRows, schema.VersionRuns, allowNever},
	KindSendRunMessage:       {"send_run_message", newCommand[SendRunMessage], createsNoRows, schema.VersionRuns, allowClientCancel},
	KindAdvanceRun:           {"advance_run", newCommand[AdvanceRun], createsNoRows, schema.VersionRuns, allowSmallRunStop},
	KindDeleteRuns:           {"delete_runs", newCommand[DeleteRuns], createsNoRows, schema.VersionRuns, allowAlways},
	KindAdvanceTriggerCursor: {"advance_trigger_cursor", newCommand[AdvanceTriggerCursor], createsNoRows, schema.VersionRuns, allowLeaderCursorUpdate},
	KindPruneStickyKeys:      {"prune_sticky_keys", newCommand[PruneStickyKeys], createsNoRows, schema.VersionPlacement, allowAlways},
	KindReportTicks:          {"report_ticks", newCommand[ReportTicks], createsRows, schema.VersionLocalSchedules, allowNever},
	KindEmitEvent:            {"emit_event", newCommand[EmitEvent], createsRows, schema.VersionCustomEvents, allowNever},
	KindClaimRequest:         {"claim_request", newCommand[ClaimRequest], createsNoRows, schema.VersionCustomEvents, allowNever},
	KindStartUpload:          {"start_upload", newCommand[StartUpload], createsRows, schema.VersionArtifacts, allowNever},
	KindAppendUpload:         {"append_upload", newCommand[AppendUpload], createsNoRows, schema.VersionArtifacts, allowNever},
	KindDeleteArtifact:       {"delete_artifact", newCommand[DeleteArtifact], createsNoRows, schema.VersionArtifacts, allowAlways},
	KindExpireArtifact:       {"expire_artifact", newCommand[ExpireArtifact], createsNoRows, schema.VersionArtifacts, allowAlways},
	KindSetSecret:            {"set_secret", newCommand[SetSecret], createsNoRows, schema.VersionAccess, allowCleanupConfig},
	KindDeleteSecret:         {"delete_secret", newCommand[DeleteSecret], createsNoRows, schema.VersionAccess, allowAlways},
	KindReencryptSecret:      {"reencrypt_secret", newCommand[ReencryptSecret], createsNoRows, schema.VersionAccess, allowNever},
	KindSetChannel:           {"set_channel", newCommand[SetChannel], createsNoRows, schema.VersionMonitoring, allowCleanupConfig},
	KindDeleteChannel:        {"delete_channel", newCommand[DeleteChannel], createsNoRows, schema.VersionMonitoring, allowAlways},
	KindSetAlert:             {"set_alert", newCommand[SetAlert], createsNoRows, schema.VersionMonitoring, allowCleanupConfig},
	KindDeleteAlert:          {"delete_alert", newCommand[DeleteAlert], createsNoRows, schema.VersionMonitoring, allowAlways},
	KindAdvanceAlert:         {"advance_alert", newCommand[AdvanceAlert], createsNoRows, schema.VersionMonitoring, allowLeaderCursorUpdate},
	KindSetIdentity:          {"set_identity", newCommand[SetIdentity], createsNoRows, schema.VersionAccess, allowCleanupConfig},
	KindDeleteIdentity:       {"delete_identity", newCommand[DeleteIdentity], createsNoRows, schema.VersionAccess, allowAlways},
	KindCreateToken:          {"create_token", newCommand[CreateToken], createsNoRows, schema.VersionAccess, allowCleanupConfig},
	KindRevokeToken:          {"revoke_token", newCommand[RevokeToken], createsNoRows, schema.VersionAccess, allowAlways},
	KindRecordAudit:          {"record_audit", newCommand[RecordAudit], createsNoRows, schema.VersionAccess, allowNever},
	KindCreateJoinToken:      {"create_join_token", newCommand[CreateJoinToken], createsNoRows, schema.VersionAccess, allowNever},
	KindRevokeJoinToken:      {"revoke_join_token", newCommand[RevokeJoinToken], createsNoRows, schema.VersionAccess, allowAlways},
	KindEnrollAgent:          {"enroll_agent", newCommand[EnrollAgent], createsNoRows, schema.VersionAccess, allowNever},
	KindApproveEnrollment:    {"approve_enrollment", newCommand[ApproveEnrollment], createsNoRows, schema.VersionAccess, allowNever},
	KindRevokeEnrollment:     {"revoke_enrollment", newCommand[RevokeEnrollment], createsNoRows, schema.VersionAccess, allowAlways},
	KindDeleteEnrollment:     {"delete_enrollment", newCommand[DeleteEnrollment], createsNoRows, schema.VersionAccess, allowAlways},
	KindPruneEnrollments:     {"prune_enrollments", newCommand[PruneEnrollments], createsNoRows, schema.VersionAccess, allowAlways},
	KindSetQuotas:            {"set_quotas", newCommand[SetQuotas], createsNoRows, schema.VersionAccess, allowNever},
	KindRecordUptime:         {"record_uptime", newCommand[RecordUptime], createsNoRows, schema.VersionMonitoring, allowNever},
	KindSetResourceOwner:     {"set_resource_owner", newCommand[SetResourceOwner], createsNoRows, schema.VersionResourceOwners, allowNever},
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
