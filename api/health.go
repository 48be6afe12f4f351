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
	ConditionQuorumLost          = "quorum_lost"
	ConditionNodeDown            = "node_down"
	ConditionNodeDiverged        = "node_diverged"
	ConditionNodeLagging         = "node_lagging"
	ConditionClockSkew           = "clock_skew"
	ConditionNodeDegraded        = "node_degraded"
	ConditionDiskLow             = "disk_low"
	ConditionSizeLimitExceeded   = "size_limit_exceeded"
	ConditionHistoryEvicted      = "history_evicted"
	ConditionBackupStale         = "backup_stale"
	ConditionCertificateExpiring = "certificate_expiring"
	ConditionNoAgent             = "no_agent"
	ConditionBacklogOld          = "backlog_old"
	ConditionDeadLetters         = "dead_letters"
	ConditionJobsExpired         = "jobs_expired"
	ConditionAgentsOffline       = "agents_offline"
	ConditionScheduleFailing     = "schedule_failing"
	ConditionScheduleMissed      = "schedule_missed"
	ConditionScheduleOverrunning = "schedule_overrunning"
	ConditionDeliveryFailing     = "delivery_failing"
	ConditionQueuePaused         = "queue_paused"
	ConditionTypePaused          = "type_paused"
	ConditionApprovalsPending    = "approvals_pending"
)

// HealthReport is the response to GET /v1/health.
type HealthReport struct {
	Status      string              `json:"status" enum:"ok,warning,critical,unknown" doc:"The highest severity of any condition. If there is no warning or critical condition, the status is ok, or unknown if a check could not run."`
	CheckedAt   job.Time            `json:"checked_at" doc:"When the checks ran."`
	Conditions  []Condition         `json:"conditions" doc:"The current problems, most severe first."`
	Unchecked   []string            `json:"unchecked,omitempty" doc:"The kinds of condition that could not be checked completely. The report may be missing problems of these kinds."`
	UncheckedIn map[string][]string `json:"unchecked_in,omitempty" doc:"For each kind that is unchecked only in some namespaces, the names of those namespaces."`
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
	ID        string   `json:"id" doc:"Identifies the problem for as long as it lasts, on every node."`
	Kind      string   `json:"kind" doc:"The kind of problem, such as disk_low or schedule_failing."`
	Severity  string   `json:"severity" enum:"info,warning,critical"`
	Cause     string   `json:"cause" doc:"What is wrong."`
	Fix       string   `json:"fix" doc:"What to do about it."`
	Namespace string   `json:"namespace,omitempty" doc:"The affected namespace. Absent for a problem with the cluster or a node."`
	Node      string   `json:"node,omitempty" doc:"The affected node."`
	Queue     string   `json:"queue,omitempty" doc:"The affected queue."`
	Type      string   `json:"type,omitempty" doc:"The affected job type."`
	Schedule  string   `json:"schedule,omitempty" doc:"The affected schedule."`
	Workflow  string   `json:"workflow,omitempty" doc:"The affected workflow."`
	Job       job.ID   `json:"job,omitempty" doc:"An example of an affected job."`
	Run       job.ID   `json:"run,omitempty" doc:"An example of an affected run."`
	Count     int64    `json:"count,omitempty" doc:"The number of affected jobs, runs, ticks or agents."`
	Since     job.Time `json:"since,omitempty,omitzero" doc:"When the problem started, if known."`

	CountIsLowerBound bool     `json:"count_is_lower_bound,omitempty" doc:"For dead_letters and jobs_expired: more jobs may be affected than the check counted."`
	DiskFreeBytes     int64    `json:"disk_free_bytes,omitempty" doc:"For disk_low: the node's free disk space."`
	CertificateExpiry job.Time `json:"certificate_expiry,omitempty,omitzero" doc:"For certificate_expiring: when the certificate expires."`
	OfflineAgents     []string `json:"offline_agents,omitempty" doc:"For agents_offline: the sorted agent IDs. Absent if there are more than five."`
	DeletedWorkflow   string   `json:"deleted_workflow,omitempty" doc:"For schedule_failing: the schedule's workflow, if it no longer exists."`
}
