package alerts

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// restartGraces is how long a deployment may leave jobs without agents, in multiples of health_grace.
const restartGraces = 5

// A frequent schedule is reported as soon as most of its last settlingResults results are failures.
const settlingResults = 5

// flappingWindow is how long a failure counts toward flapping.
const flappingWindow = 30 * job.Minute

// mayEndByItself reports whether a problem is likely to end by itself. An alert waits for such a problem to
// persist, unless it names the kind or the schedule.
func (r *recoveryCheck) mayEndByItself(ctx context.Context, tr *tracker, p *model.AlertProblem) bool {
	if len(tr.row.Conditions) > 0 || tr.row.Schedule != "" {
		return false
	}
	if tr.row.MinSeverity != api.SeverityCritical && r.onlySchedulesWait(ctx, p) {
		return true
	}

	switch p.Kind {
	case api.ConditionNoAgent, api.ConditionAgentsOffline, api.ConditionAgentIDInUse, api.ConditionHandlerNotReady:
		startIsKnown := p.Since < r.now && p.ID != uncheckedID(p)
		return startIsKnown && r.now.Sub(p.Since) < restartGraces*r.machine.Settings().EffectiveSettings().HealthGrace
	case api.ConditionScheduleOverrunning:
		return r.overrunMayEndByItself(ctx, p)
	case api.ConditionScheduleFailing:
		s := r.schedule(p)
		if s == nil || !namesJobOrRun(p) {
			return false
		}
		if p.Error == "" && tr.expiredWhileBlocked(s) {
			return true
		}
		return r.now.Sub(p.Since) < health.SettlingTime && isIsolatedFailure(s)
	}
	return false
}

// isIsolatedFailure reports whether a frequent schedule has failed so few times that its next tick should decide.
func isIsolatedFailure(s *model.Schedule) bool {
	outcomes := s.OutcomesOrZero()
	if !s.Active() || outcomes.LastSuccess == nil || len(outcomes.Recent) == 0 {
		return false
	}

	failed := 0
	for _, result := range sliceutil.First(outcomes.Recent, settlingResults) {
		if !result.Succeeded() {
			failed++
		}
	}

	return failed <= settlingResults/2 && s.Next.Sub(outcomes.Recent[0].PlannedAt) <= health.SettlingTime
}

// isFlapping reports whether p's schedule has recovered more than once lately. Its problem then stays open,
// instead of causing two messages for every failure.
func (r *recoveryCheck) isFlapping(p *model.AlertProblem) bool {
	s := r.schedule(p)
	if s == nil || p.Kind != api.ConditionScheduleFailing {
		return false
	}

	recent, recoveries := s.OutcomesOrZero().Recent, 0
	for i := 1; i < len(recent) && r.now.Sub(recent[i].FinishedAt) < flappingWindow; i++ {
		if next := recent[i-1]; recent[i].Failed() && next.Succeeded() && !next.Manual {
			recoveries++
		}
	}
	return recoveries > 1
}

// rareResults is the time between a schedule's results above which each new error gets a message.
const rareResults = 2 * job.Hour

// failedDifferently reports whether an infrequent schedule has failed again, with another error than that of
// its entry. The first cause may have been fixed long ago, with no tick since to prove it.
func (r *recoveryCheck) failedDifferently(p, entry *model.AlertProblem) bool {
	failedAgain := entry.Kind == api.ConditionScheduleFailing && !entry.Overflow && p.Job+p.Run > entry.Job+entry.Run
	if !failedAgain || p.Error == "" || health.SameError(p.Error, entry.Error) {
		return false
	}

	s := r.schedule(p)
	if s == nil {
		return false
	}
	recent := s.OutcomesOrZero().Recent
	return len(recent) > 1 && recent[0].PlannedAt.Sub(recent[1].PlannedAt) > rareResults
}
