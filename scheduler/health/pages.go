package health

import (
	"net/url"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Page returns the dashboard page on which an operator can act on a condition.
func Page(c *api.Condition) string {
	hasNoFilter := c.Step != "" || (c.Kind == api.ConditionFailureRate && job.IsGenericType(c.Type))
	if hasNoFilter && c.Job != 0 { // a list would include unrelated jobs of the same type
		return itemPage(c, "jobs", c.Job.String())
	}

	jobTerms := term("type", c.Type) + term("queue", c.Queue)
	switch c.Kind {
	case api.ConditionNoAgent, api.ConditionBacklogOld:
		return listPage(c, "jobs", "state=pending"+jobTerms)
	case api.ConditionVersionGone:
		return listPage(c, "jobs", "state=scheduled,pending"+jobTerms+term("pinned_version", c.PinnedVersion))
	case api.ConditionJobsExpired:
		return listPage(c, "jobs", "state=expired"+jobTerms+term("finished_after", c.Since.String()))
	case api.ConditionFailureRate:
		if c.Reason == api.HealthReasonAttemptsExhausted {
			return deadLetterPage(c, term("type", c.Type))
		}
		return incidentPage(c, "jobs", "retrying=true"+jobTerms)
	case api.ConditionDeadLetters:
		return deadLetterPage(c, term("type", c.Type)+term("error_group", c.ErrorGroup))
	case api.ConditionRunsFailing:
		filter := "state=failed,timed_out" + term("workflow", c.Workflow) + term("finished_after", incidentStart(c).String())
		return incidentPage(c, "runs", filter)
	case api.ConditionSagaUndecided, api.ConditionCompensationFailed:
		return listPage(c, "jobs", "state=failed"+jobTerms+term("error_kind", c.Kind))
	case api.ConditionJobsDeadlocked, api.ConditionLockStalled, api.ConditionOrderingKeyBlocked:
		return itemPage(c, "jobs", c.Job.String())
	case api.ConditionApprovalsPending:
		if c.Run == 0 {
			return listPage(c, "runs", "state=running")
		}
		return itemPage(c, "runs", c.Run.String())
	case api.ConditionCircuitOpen, api.ConditionTypePaused:
		return itemPage(c, "types", c.Type)
	case api.ConditionTriggerFailed:
		return itemPage(c, "workflows", c.Workflow)
	case api.ConditionLimitPaused:
		return itemPage(c, "limits", c.Limit)
	case api.ConditionQueuePaused:
		return itemPage(c, "queues", c.Queue)
	case api.ConditionScheduleFailing, api.ConditionScheduleMissed, api.ConditionScheduleOverrunning:
		return itemPage(c, "schedules", c.Schedule)
	case api.ConditionScheduleHung, api.ConditionScheduleBlocked:
		return scheduleWorkPage(c)
	case api.ConditionJobsHeld:
		return listPage(c, "jobs", "state=scheduled,running"+jobTerms)
	case api.ConditionJobsAwaitingLease:
		return listPage(c, "jobs", "state=dispatched,running"+jobTerms)
	case api.ConditionJobsHung:
		return listPage(c, "jobs", "state=running"+jobTerms)
	case api.ConditionClusterPaused, api.ConditionDispatchDelayed:
		return "/#/"
	case api.ConditionAgentsOffline, api.ConditionAgentsOldCA, api.ConditionAgentIDInUse, api.ConditionHandlerNotReady:
		return listPage(c, "agents", "")
	case api.ConditionDeclarationsDiffer, api.ConditionDeclarationInvalid:
		return listPage(c, "agents", "")
	case api.ConditionScheduleIgnoresOption:
		return itemPage(c, "schedules", c.Schedule)
	case api.ConditionDeliveryFailing:
		return listPage(c, "alerts", "")
	case api.ConditionDefinitionUnsafe:
		return OverviewPage(c.Namespace)
	}
	return "/#/cluster"
}

// PageOfKind returns a page that lists the subjects of all conditions with c's kind and namespace.
func PageOfKind(c *api.Condition) string {
	switch c.Kind {
	case api.ConditionScheduleFailing, api.ConditionScheduleMissed, api.ConditionScheduleHung, api.ConditionScheduleBlocked:
		return listPage(c, "schedules", "state=failing")
	}
	return OverviewPage(c.Namespace)
}

// OverviewPage returns the page that shows a namespace's health report.
func OverviewPage(namespace string) string {
	return listPage(&api.Condition{Namespace: namespace}, "", "")
}

// scheduleWorkPage returns the page of a schedule's job or run, which shows its output whatever has run since.
func scheduleWorkPage(c *api.Condition) string {
	switch {
	case c.Schedule != "" && c.Run != 0:
		return itemPage(c, "runs", c.Run.String())
	case c.Schedule != "" && c.Job != 0:
		return itemPage(c, "jobs", c.Job.String())
	}
	return itemPage(c, "schedules", c.Schedule)
}

// term formats a term of a dashboard filter, with a leading space. It returns "" if there is no value.
func term(name, value string) string {
	if value == "" {
		return ""
	}
	if strings.Contains(value, " ") {
		value = `"` + value + `"`
	}
	return " " + name + "=" + value
}

func listPage(c *api.Condition, path, filter string) string {
	query := url.Values{"namespace": {model.NamespaceName(c.Namespace)}}
	if filter != "" {
		query.Set("filter", strings.TrimSpace(filter))
	}
	return "/#/" + path + "?" + query.Encode()
}

// itemPage returns the page of a list's item, or of the list if name is "".
func itemPage(c *api.Condition, list, name string) string {
	name = url.PathEscape(name)
	if name == "new" {
		name = "%6Eew" // otherwise the dashboard opens a form
	}
	return listPage(c, strings.TrimSuffix(list+"/"+name, "/"), "")
}
