package alerts

import (
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// One outage causes several conditions, which appear and clear at different times. These functions give
// them one message and one resolution.

// maxSpread is how long an outage may take to reach other job types and workflows.
const maxSpread = 15 * job.Minute

var (
	failingKinds = []string{api.ConditionFailureRate, api.ConditionDeadLetters, api.ConditionRunsFailing, api.ConditionScheduleFailing, api.ConditionCircuitOpen}
	waitingKinds = []string{api.ConditionNoAgent, api.ConditionBacklogOld, api.ConditionJobsExpired}
)

// sameOutage reports whether two problems are symptoms of one outage.
func sameOutage(a, b *model.AlertProblem) bool {
	both := func(kinds []string) bool { return slices.Contains(kinds, a.Kind) && slices.Contains(kinds, b.Kind) }
	sameSubject := a.Kind != b.Kind && [3]string{a.Queue, a.Type, a.Workflow} == [3]string{b.Queue, b.Type, b.Workflow}
	concurrent := max(a.Since.Sub(b.Since), b.Since.Sub(a.Since)) < maxSpread
	switch {
	case a.Namespace != b.Namespace, a.Overflow, b.Overflow, a.Severity == api.SeverityInfo, b.Severity == api.SeverityInfo:
		return false
	case circuitExplains(a, b), circuitExplains(b, a):
		return true
	case both(waitingKinds):
		return sameSubject || concurrent && a.Queue == b.Queue
	case both(failingKinds):
		return sameSubject || concurrent && sameError(a, b)
	}
	return false
}

// circuitExplains reports whether c is an open circuit and p is its cause or its effect, in any queue.
func circuitExplains(c, p *model.AlertProblem) bool {
	if c.Kind != api.ConditionCircuitOpen || c.Type != p.Type {
		return false
	}
	switch p.Kind {
	case api.ConditionFailureRate, api.ConditionDeadLetters:
		return true
	case api.ConditionBacklogOld, api.ConditionJobsExpired:
		return p.Since >= c.Since
	}
	return false
}

func sameError(a, b *model.AlertProblem) bool {
	return a.Error != "" && health.ErrorPattern(a.Error) == health.ErrorPattern(b.Error)
}

// isWorse reports whether p is more severe than the entry e, or has a new kind of error that e has not shown.
func isWorse(p, e *model.AlertProblem) bool {
	return severityRank[p.Severity] > severityRank[e.Severity] || p.NewErrorAt > e.NewErrorAt && !sameError(p, e)
}

// joinOutage treats a new entry as announced if a message has reported its outage. An open circuit breaker
// always gets a message, because it stops jobs.
func (k *tracker) joinOutage(e *model.AlertProblem) {
	i := slices.IndexFunc(k.state.Problems, func(other model.AlertProblem) bool {
		return !hasChanged(other) && sameOutage(e, &other) && !isWorse(e, &other)
	})
	if i >= 0 && e.Kind != api.ConditionCircuitOpen {
		e.Announced, e.Incident = true, k.state.Problems[i].Incident
	}
}

// outageContinues reports whether another symptom of e's outage is among the reported problems.
func (k *tracker) outageContinues(e *model.AlertProblem, reported map[string]int64) bool {
	return slices.ContainsFunc(k.state.Problems, func(other model.AlertProblem) bool {
		if reported[other.ID] > 0 {
			return sameOutage(e, &other)
		}
		// A circuit that has closed still links its backlog to the failures.
		return !isResolved(other) && circuitExplains(&other, e) && k.outageContinues(&other, reported)
	})
}
