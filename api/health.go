package api

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// Severities of a [Condition], and the additional statuses of a [HealthReport].
const (
	SeverityInfo     = "info"
	SeverityWarning  = "warning"
	SeverityCritical = "critical"
	HealthOK         = "ok"
	HealthUnknown    = "unknown"
)

// Kinds of [Condition]. docs/operations/health.md describes each one.
const (
	ConditionQuorumLost            = "quorum_lost"
	ConditionClusterPaused         = "cluster_paused"
	ConditionDispatchDelayed       = "dispatch_delayed"
	ConditionNodeDown              = "node_down"
	ConditionNodeDiverged          = "node_diverged"
	ConditionNodeLagging           = "node_lagging"
	ConditionClockSkew             = "clock_skew"
	ConditionNodeDegraded          = "node_degraded"
	ConditionDiskLow               = "disk_low"
	ConditionDiskSlow              = "disk_slow"
	ConditionSizeLimitExceeded     = "size_limit_exceeded"
	ConditionHistoryEvicted        = "history_evicted"
	ConditionResidentMemoryLow     = "resident_memory_low"
	ConditionBackupStale           = "backup_stale"
	ConditionBackupLagging         = "backup_lagging"
	ConditionCertificateExpiring   = "certificate_expiring"
	ConditionNoAgent               = "no_agent"
	ConditionVersionGone           = "version_gone"
	ConditionBacklogOld            = "backlog_old"
	ConditionDeadLetters           = "dead_letters"
	ConditionFailureRate           = "failure_rate"
	ConditionRunsFailing           = "runs_failing"
	ConditionTriggerFailed         = "trigger_failed"
	ConditionCircuitOpen           = "circuit_open"
	ConditionHandlerNotReady       = "handler_not_ready"
	ConditionJobsExpired           = "jobs_expired"
	ConditionAgentsOffline         = "agents_offline"
	ConditionAgentsOldCA           = "agents_old_ca"
	ConditionAgentIDInUse          = "agent_id_in_use"
	ConditionScheduleFailing       = "schedule_failing"
	ConditionScheduleMissed        = "schedule_missed"
	ConditionScheduleOverrunning   = "schedule_overrunning"
	ConditionScheduleBlocked       = "schedule_blocked"
	ConditionScheduleHung          = "schedule_hung"
	ConditionJobsHung              = "jobs_hung"
	ConditionJobsHeld              = "jobs_held"
	ConditionJobsDeadlocked        = "jobs_deadlocked"
	ConditionLockStalled           = "lock_stalled"
	ConditionOrderingKeyBlocked    = "ordering_key_blocked"
	ConditionSagaUndecided         = "saga_undecided"
	ConditionCompensationFailed    = "compensation_failed"
	ConditionJobsAwaitingLease     = "jobs_awaiting_lease"
	ConditionDeliveryFailing       = "delivery_failing"
	ConditionQueuePaused           = "queue_paused"
	ConditionTypePaused            = "type_paused"
	ConditionLimitPaused           = "limit_paused"
	ConditionApprovalsPending      = "approvals_pending"
	ConditionDefinitionUnsafe      = "definition_unsafe"
	ConditionDeclarationsDiffer    = "declarations_differ"
	ConditionDeclarationInvalid    = "declaration_invalid"
	ConditionScheduleIgnoresOption = "schedule_ignores_option"
)

// Reasons of a [Condition].
const (
	HealthReasonNoHandler         = "no_handler"
	HealthReasonAgentsOffline     = "agents_offline"
	HealthReasonAgentsCordoned    = "agents_cordoned"
	HealthReasonSelectorInvalid   = "selector_invalid"
	HealthReasonSelectorUnmatched = "selector_unmatched"
	HealthReasonResourcesExceeded = "resources_exceeded"
	HealthReasonVersionGone       = "version_gone"
	HealthReasonAttemptsExhausted = "attempts_exhausted"
	HealthReasonSlotsHung         = "slots_hung"
	HealthReasonPaused            = "paused"
)

// HealthReport is the response to GET /v1/health.
type HealthReport struct {
	// Status is the highest severity of any condition. If there is no warning or critical condition, the
	// status is ok, or unknown if a check could not run.
	Status string `json:"status" enum:"ok,warning,critical,unknown"`
	// CheckedAt is when the checks ran.
	CheckedAt job.Time `json:"checked_at"`
	// Conditions holds the current problems, most severe first.
	Conditions []Condition `json:"conditions"`
	// Unchecked holds the kinds of condition that could not be checked completely. The report may be missing
	// problems of these kinds.
	Unchecked []string `json:"unchecked,omitempty"`
	// For each kind that is unchecked only in some namespaces, the names of those namespaces.
	UncheckedIn map[string][]string `json:"unchecked_in,omitempty"`
}

// Checked reports whether the report lists every condition of a kind in a namespace. Only then does the
// absence of a condition mean that its problem is resolved. The default namespace is named "default".
func (r *HealthReport) Checked(kind, namespace string) bool {
	if namespaces, ok := r.UncheckedIn[kind]; ok {
		return !slices.Contains(namespaces, namespace)
	}
	return !slices.Contains(r.Unchecked, kind)
}

// Condition is a problem that a health check found.
type Condition struct {
	// ID identifies the problem for as long as it lasts, on every node.
	ID string `json:"id"`
	// Kind is the kind of problem, such as disk_low or schedule_failing.
	Kind     string `json:"kind"`
	Severity string `json:"severity" enum:"info,warning,critical"`
	// Reason is why the jobs cannot run, for the kinds no_agent, version_gone, backlog_old, jobs_expired, schedule_blocked and failure_rate.
	// Absent if it is unknown, or if a summary's conditions have different reasons.
	Reason string `json:"reason,omitempty" enum:"no_handler,agents_offline,agents_cordoned,selector_invalid,selector_unmatched,resources_exceeded,version_gone,attempts_exhausted,slots_hung,paused"`
	// Cause is what is wrong.
	Cause string `json:"cause"`
	// Fix is what to do about it.
	Fix string `json:"fix"`
	// FixParts holds the fix, split around its actions. Omitted if it has none.
	FixParts []job.AdvicePart `json:"fix_parts,omitempty"`
	// Error is the text of the error behind the problem, on one line.
	Error string `json:"error,omitempty"`
	// ErrorGroup is the dead-letter queue's group for that error.
	ErrorGroup string `json:"error_group,omitempty"`
	// Page is the dashboard page that shows the problem and can act on it, as a URL without scheme and host.
	Page string `json:"page,omitempty"`
	// Merged is the number of conditions with the same cause that this one summarizes. Absent if it is not a summary.
	Merged int `json:"merged,omitempty"`
	// Namespace is the affected namespace. Absent for a problem with the cluster or a node.
	Namespace string `json:"namespace,omitempty"`
	// Node is the affected node.
	Node string `json:"node,omitempty"`
	// Queue is the affected queue.
	Queue string `json:"queue,omitempty"`
	// Type is the affected job type.
	Type string `json:"type,omitempty"`
	// Limit is the key of the affected limit.
	Limit string `json:"limit,omitempty"`
	// Schedule is the affected schedule.
	Schedule string `json:"schedule,omitempty"`
	// Workflow is the affected workflow.
	Workflow string `json:"workflow,omitempty"`
	// Step is the affected step of the workflow, for jobs of a generic type such as exec.
	Step string `json:"step,omitempty"`
	// Job is an example of an affected job.
	Job job.ID `json:"job,omitempty"`
	// Run is an example of an affected run.
	Run job.ID `json:"run,omitempty"`
	// Count is the number of affected jobs, runs, ticks or agents.
	Count int64 `json:"count,omitempty"`
	// Since is when the problem started, if known.
	Since job.Time `json:"since,omitempty,omitzero"`
	// LastFailedAt is the time of the latest failure, for a problem that consists of failed jobs or runs.
	LastFailedAt job.Time `json:"last_failed_at,omitempty,omitzero"`

	// For failure_rate, dead_letters and runs_failing: the error is only one of several.
	VariousErrors bool `json:"various_errors,omitempty"`
	// For version_gone: more jobs may be affected than the check counted.
	CountIsLowerBound bool `json:"count_is_lower_bound,omitempty"`
	// For failure_rate, dead_letters and runs_failing: when the error first occurred, if it is a new kind.
	NewErrorAt job.Time `json:"new_error_at,omitempty,omitzero"`
	// For version_gone: the handler version that the jobs are pinned to.
	PinnedVersion string `json:"pinned_version,omitempty"`
	// For the reason selector_unmatched: the jobs' selector, shortened to 100 characters.
	Selector string `json:"selector,omitempty"`
	// For the reason resources_exceeded: the resources that the jobs need, such as gpu=8.
	Resources string `json:"resources,omitempty"`
	// For disk_low: the node's free disk space.
	DiskFreeBytes int64 `json:"disk_free_bytes,omitempty"`
	// For certificate_expiring: when the certificate expires.
	CertificateExpiry job.Time `json:"certificate_expiry,omitempty,omitzero"`
	// For agents_offline: the sorted agent IDs. Absent if there are more than five.
	OfflineAgents []string `json:"offline_agents,omitempty"`
	// For schedule_failing: the schedule's workflow, if it no longer exists.
	DeletedWorkflow string `json:"deleted_workflow,omitempty"`
}
