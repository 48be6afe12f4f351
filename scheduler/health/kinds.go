package health

import (
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// MaxSeverity returns the highest severity that a kind of condition can have.
func MaxSeverity(kind string) string {
	switch kind {
	case api.ConditionQuorumLost, api.ConditionNodeDiverged, api.ConditionDiskLow, api.ConditionCertificateExpiring,
		api.ConditionNoAgent, api.ConditionCircuitOpen, api.ConditionHandlerNotReady,
		api.ConditionFailureRate, api.ConditionDeadLetters, api.ConditionRunsFailing:
		return api.SeverityCritical
	case api.ConditionQueuePaused, api.ConditionTypePaused, api.ConditionLimitPaused, api.ConditionApprovalsPending,
		api.ConditionJobsHeld, api.ConditionJobsAwaitingLease:
		return api.SeverityInfo
	}
	return api.SeverityWarning
}

var subjectsByKind = map[string][]string{
	api.ConditionCircuitOpen:           {"type"},
	api.ConditionHandlerNotReady:       {"type"},
	api.ConditionDeclarationsDiffer:    {"queue", "type"},
	api.ConditionDeclarationInvalid:    {"type"},
	api.ConditionScheduleIgnoresOption: {"schedule", "queue", "type"},
	api.ConditionNoAgent:               {"queue", "type"},
	api.ConditionBacklogOld:            {"queue", "type"},
	api.ConditionDeadLetters:           {"queue", "type", "workflow"},
	api.ConditionJobsExpired:           {"queue", "type"},
	api.ConditionVersionGone:           {"queue", "type"},
	api.ConditionQueuePaused:           {"queue"},
	api.ConditionTypePaused:            {"type"},
	api.ConditionApprovalsPending:      {"workflow"},
	api.ConditionFailureRate:           {"queue", "type", "workflow"},
	api.ConditionRunsFailing:           {"workflow"},
	api.ConditionTriggerFailed:         {"workflow"},
	api.ConditionJobsHeld:              {"queue", "type"},
	api.ConditionJobsAwaitingLease:     {"queue", "type"},
	api.ConditionOrderingKeyBlocked:    {"queue", "type"},
	api.ConditionSagaUndecided:         {"queue", "type"},
	api.ConditionCompensationFailed:    {"queue", "type"},
	api.ConditionScheduleFailing:       allSubjects,
	api.ConditionScheduleMissed:        allSubjects,
	api.ConditionScheduleOverrunning:   allSubjects,
	api.ConditionScheduleHung:          allSubjects,
	api.ConditionScheduleBlocked:       allSubjects,
	api.ConditionJobsHung:              {"queue", "type", "workflow"},
}

var allSubjects = []string{"schedule", "queue", "type", "workflow"}

// CanName reports whether a kind of condition can name a "schedule", "queue", "type" or "workflow".
func CanName(kind, subject string) bool { return slices.Contains(subjectsByKind[kind], subject) }

// IsAboutCluster reports whether a kind of condition or an event type belongs to no namespace.
func IsAboutCluster(name string) bool {
	clusterEvents := []job.EventType{job.SettingsChanged, job.NamespaceSet, job.NamespaceDeleted}
	return slices.Contains(ClusterKinds(), name) || slices.Contains(clusterEvents, job.EventType(name))
}

// criticalBacklog is the number of stopped or failed jobs at which a namespace has an outage.
const criticalBacklog = 1000

// escalate makes conditions critical if their common cause stops criticalBacklog jobs in all.
func (n *namespace) escalate() {
	errs := newErrorIndex(n.conditions)
	byCause := map[causeKey][]*api.Condition{}
	for i := range n.conditions {
		c := &n.conditions[i]
		stopsJobs := c.Kind == api.ConditionNoAgent || c.Kind == api.ConditionCircuitOpen || c.Kind == api.ConditionHandlerNotReady
		if stopsJobs && c.Severity != api.SeverityInfo {
			key := causeOf(c, errs)
			byCause[key] = append(byCause[key], c)
		}
	}

	for _, related := range byCause {
		if total(related) >= criticalBacklog {
			for _, c := range related {
				c.Severity = api.SeverityCritical
			}
		}
	}
}
