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

// isWorse reports whether p is more severe than the entry e, or has a new kind of error that e has not shown.
func isWorse(p, e *model.AlertProblem) bool {
	return severityRank[p.Severity] > severityRank[e.Severity] || p.NewErrorAt > e.NewErrorAt && !health.SameError(p.Error, e.Error)
}

// addsNews reports whether e needs a message although a symptom of the same outage has been sent.
func addsNews(e, sent *model.AlertProblem) bool {
	switch {
	case isWorse(e, sent), e.Schedule != "":
		return true
	case e.Step != "" && sent.Kind == api.ConditionRunsFailing && e.Workflow == sent.Workflow: // the same runs
		return false
	case e.Kind == api.ConditionCircuitOpen, e.Kind == api.ConditionDeadLetters: // jobs have stopped, or need a retry
		return true
	}
	return e.Workflow != "" && !health.SameSubject(new(asCondition(e)), new(asCondition(sent)))
}

// joinOutage treats a new entry as announced if a message has reported its outage.
func (k *tracker) joinOutage(e *model.AlertProblem) {
	i := slices.IndexFunc(k.state.Problems, func(other model.AlertProblem) bool {
		return !hasChanged(other) && sameOutage(e, &other) && !addsNews(e, &other)
	})
	if i >= 0 {
		e.Announced = true
		e.Incident = k.state.Problems[i].Incident
	}
}

// outageContinues reports whether another symptom of e's outage is among the reported problems.
func (k *tracker) outageContinues(e *model.AlertProblem, reported map[string]int64) bool {
	if e.Schedule != "" && e.Step == "" {
		return false // an entry that outlived the schedule's recovery would hide its next failure
	}
	return slices.ContainsFunc(k.state.Problems, func(other model.AlertProblem) bool {
		if e.Kind == api.ConditionAgentsOffline { // ends with the backlog that it was announced with
			sentTogether := e.Incident != "" && other.Incident == e.Incident && other.Kind == api.ConditionNoAgent
			return sentTogether && !isResolved(other) && (reported[other.ID] > 0 || k.outageContinues(&other, reported))
		}
		if reported[other.ID] > 0 {
			return sameOutage(e, &other)
		}
		// A circuit that has closed still links its backlog to the failures.
		return !isResolved(other) && health.CircuitExplains(new(asCondition(&other)), new(asCondition(e))) && k.outageContinues(&other, reported)
	})
}
