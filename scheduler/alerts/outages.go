package alerts

import (
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// One outage causes several conditions, which appear and clear at different times. These functions give
// them one message and one resolution. Package health decides which conditions are related.

// sameOutage is false for an overflow entry, which describes only one of its members.
func sameOutage(a, b *model.AlertProblem) bool {
	return !a.Overflow && !b.Overflow && health.SameOutage(new(asCondition(a)), new(asCondition(b)))
}

// isWorse reports whether p is more severe than its entry, or has a new kind of error that the entry has not shown.
func isWorse(p, entry *model.AlertProblem) bool {
	hasNewError := p.NewErrorAt > entry.NewErrorAt && !health.SameError(p.Error, entry.Error)
	return severityRank[p.Severity] > severityRank[entry.Severity] || hasNewError
}

// addsNews reports whether entry needs a message although a symptom of the same outage has been sent.
func addsNews(entry, sent *model.AlertProblem) bool {
	switch {
	case isWorse(entry, sent), entry.Schedule != "":
		return true
	case entry.Step != "" && sent.Kind == api.ConditionRunsFailing && entry.Workflow == sent.Workflow: // the same runs
		return false
	case entry.Kind == api.ConditionCircuitOpen, entry.Kind == api.ConditionDeadLetters: // jobs have stopped, or need a retry
		return true
	}
	return entry.Workflow != "" && !health.SameSubject(new(asCondition(entry)), new(asCondition(sent)))
}

// joinOutage treats a new entry as announced if a message has reported its outage.
func (tr *tracker) joinOutage(entry *model.AlertProblem) {
	i := slices.IndexFunc(tr.state.Problems, func(other model.AlertProblem) bool {
		return !hasChanged(other) && sameOutage(entry, &other) && !addsNews(entry, &other)
	})
	if i >= 0 {
		entry.Announced = true
		entry.Incident = tr.state.Problems[i].Incident
	}
}

// outageContinues reports whether another symptom of entry's outage is among the reported problems.
func (tr *tracker) outageContinues(entry *model.AlertProblem, reported map[string]int64) bool {
	if entry.Schedule != "" && entry.Step == "" {
		return false // an entry that outlived the schedule's recovery would hide its next failure
	}

	return slices.ContainsFunc(tr.state.Problems, func(other model.AlertProblem) bool {
		if entry.Kind == api.ConditionAgentsOffline { // ends with the backlog that it was announced with
			sentTogether := entry.Incident != "" && other.Incident == entry.Incident && other.Kind == api.ConditionNoAgent
			if !sentTogether || isResolved(other) {
				return false
			}
			return reported[other.ID] > 0 || tr.outageContinues(&other, reported)
		}
		if reported[other.ID] > 0 {
			return sameOutage(entry, &other)
		}
		// A circuit that has closed still links its backlog to the failures.
		isLinkingCircuit := !isResolved(other) && health.CircuitExplains(new(asCondition(&other)), new(asCondition(entry)))
		return isLinkingCircuit && tr.outageContinues(&other, reported)
	})
}
