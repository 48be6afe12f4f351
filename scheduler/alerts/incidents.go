package alerts

import (
	"cmp"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/health"
)

// isFromReport reports whether p is a condition of the health report. Only those have a page, and can be merged.
func isFromReport(p *model.AlertProblem) bool { return p.Page != "" }

func asCondition(p *model.AlertProblem) api.Condition {
	return api.Condition{
		ID:                p.ID,
		Kind:              p.Kind,
		Severity:          p.Severity,
		Cause:             p.Cause,
		Fix:               p.Fix,
		Error:             p.Error,
		ErrorGroup:        p.ErrorGroup,
		Page:              p.Page,
		Namespace:         p.Namespace,
		Queue:             p.Queue,
		Type:              p.Type,
		Schedule:          p.Schedule,
		Workflow:          p.Workflow,
		Step:              p.Step,
		Job:               p.Job,
		Run:               p.Run,
		Since:             p.Since,
		Count:             p.Affected,
		CountIsLowerBound: p.AffectedIsLowerBound,
		Reason:            p.Reason,
		Selector:          p.Selector,
		PinnedVersion:     p.PinnedVersion,
		NewErrorAt:        p.NewErrorAt,
	}
}

// merge summarizes the problems that share a cause and a status. It orders the result by urgency and impact.
func merge(problems []model.AlertProblem) []model.AlertProblem {
	var merged, others []model.AlertProblem
	byStatus, byID := map[string][]api.Condition{}, map[string]model.AlertProblem{}
	for _, p := range withoutFailedSteps(problems) {
		if key := status(&p); isFromReport(&p) && !p.Overflow {
			byStatus[key] = append(byStatus[key], asCondition(&p))
			byID[p.ID] = p
		} else {
			others = append(others, p)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(byStatus)) {
		for _, c := range health.Summarize(byStatus[key]) {
			p := byID[c.ID]
			p.Severity = c.Severity
			p.Cause = c.Cause
			p.Fix = c.Fix
			p.Error = c.Error
			p.Page = c.Page
			p.Since = c.Since
			p.Schedule = c.Schedule
			merged = append(merged, p)
		}
	}

	merged = append(merged, others...)
	sortForMessage(merged)
	return merged
}

// updateIncidents opens one incident for each cause or subject among the selected problems that are new or worse.
// A problem that has become worse moves to a new incident, because updating its open one would page nobody.
// updateIncidents returns the incidents that have no unresolved problem left.
func (tr *tracker) updateIncidents(messageID string, selected func(model.AlertProblem) bool) (ended []string) {
	var opening []*model.AlertProblem
	var conditions []api.Condition
	incidents := map[string]bool{}
	for i := range tr.state.Problems {
		p := &tr.state.Problems[i]
		incidents[p.Incident] = true
		isNewOrWorse := p.Incident == "" || !p.Announced && !isResolved(*p)
		if !selected(*p) || !isNewOrWorse {
			continue
		}
		opening = append(opening, p)
		if isFromReport(p) {
			conditions = append(conditions, asCondition(p))
		}
	}

	// The problems of one subject share an incident, and so do the subjects that one summary includes. A
	// failed step counts as part of its failed run.
	summaryIDs := health.SummaryIDs(conditions)
	bySubject := map[string]string{}
	for _, p := range opening {
		reported := cmp.Or(failedRunOf(p, tr.state.Problems), p)
		subject := subjectOf(reported)
		bySubject[subject] = cmp.Or(bySubject[subject], summaryIDs[reported.ID], reported.ID)
		p.Incident = problemID(messageID, bySubject[subject])
		incidents[p.Incident] = true
	}

	delete(incidents, "") // added by the problems that had no incident
	for _, p := range tr.state.Problems {
		if !isResolved(p) {
			delete(incidents, p.Incident)
		}
	}
	return slices.Sorted(maps.Keys(incidents))
}

// incidentsOf returns the changes that a delivery makes to incidents. The result is never nil.
func incidentsOf(delivery *model.AlertDelivery, baseURL string) []workflow.Incident {
	members := map[string][]model.AlertProblem{}
	for _, p := range delivery.Problems {
		if !isResolved(p) || !p.Announced {
			members[p.Incident] = append(members[p.Incident], p)
		}
	}

	incidents := []workflow.Incident{}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		problems := merge(members[key])
		first := &problems[0]
		details := describeAll(members[key], baseURL)
		if len(details) > workflow.MaxMessageTextBytes {
			details = shortText(members[key], baseURL, "")
		}
		incidents = append(incidents, workflow.Incident{
			Key:      key,
			Severity: first.Severity,
			Summary:  headlineWithError(first),
			Details:  details,
			Link:     baseURL + page(first),
		})
	}

	for _, key := range delivery.EndedIncidents {
		incidents = append(incidents, workflow.Incident{Key: key, Resolved: true})
	}
	return incidents
}
