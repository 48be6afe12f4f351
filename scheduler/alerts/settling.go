package alerts

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// restartGraces is how long a deployment may leave jobs without agents, in multiples of health_grace.
const restartGraces = 5

// mayPass reports whether a problem is likely to end by itself. An alert waits for such a problem to
// persist, unless it names the kind or the schedule.
func (r *recoveryCheck) mayPass(ctx context.Context, k *tracker, p *model.AlertProblem) bool {
	if len(k.row.Conditions) > 0 || k.row.Schedule != "" {
		return false
	}
	switch p.Kind {
	case api.ConditionNoAgent, api.ConditionAgentsOffline:
		startIsKnown := p.Since < r.now && p.ID != uncheckedID(p)
		return startIsKnown && r.now.Sub(p.Since) < restartGraces*r.machine.Settings().EffectiveSettings().HealthGrace
	case api.ConditionScheduleMissed, api.ConditionScheduleOverrunning:
		return r.lateTickMayPass(ctx, p)
	case api.ConditionScheduleFailing:
		s := r.schedule(p)
		return s != nil && p.Job+p.Run != 0 && isIsolatedFailure(s, func() bool { return r.failureStats(p).LatestErrorIsKnown() })
	}
	return false
}

// isIsolatedFailure reports whether a frequent schedule has failed so few times that its next tick should decide.
func isIsolatedFailure(s *model.Schedule, hasKnownError func() bool) bool {
	o := s.OutcomesOrZero()
	if !s.Active() || o.LastSuccess == nil || len(o.Recent) == 0 {
		return false
	}
	switch interval := s.Next.Sub(o.Recent[0].PlannedAt); {
	case !o.Recent[0].Succeeded() && !o.Recent[0].Failed():
		return false
	case interval <= 2*job.Minute:
		return o.ConsecutiveFailures < 3
	default:
		return interval <= job.Hour && o.ConsecutiveFailures < 2 && hasKnownError()
	}
}
