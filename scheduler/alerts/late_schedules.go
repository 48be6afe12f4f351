package alerts

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// overrunMayEndByItself reports whether an alert should hold back a schedule_overrunning condition,
// because the schedule is likely to catch up without help.
func (r *recoveryCheck) overrunMayEndByItself(ctx context.Context, p *model.AlertProblem) bool {
	s := r.schedule(p)
	if s == nil {
		return false
	}

	outcomes := s.OutcomesOrZero()
	_, hasBaseline := outcomes.UsualDuration()
	withinGrace := r.now.Sub(p.Since) < health.StartGrace(r.machine.Settings().EffectiveSettings())
	catchesUpSoon := s.Overlap == job.OverlapQueueOne || s.Next != 0 && s.Next.Sub(outcomes.LastOverrun) < job.Hour
	results := outcomes.Recent
	alwaysOverruns := len(results) == job.MaxRecentResults && results[len(results)-1].PlannedAt >= outcomes.OverrunSince

	switch {
	case s.Open > int64(len(s.OpenJobs)): // the health check cannot examine the oldest jobs
		return withinGrace
	case !r.isStillOverrunning(ctx, s):
		return true
	case s.Overlap == job.OverlapAllow && r.machine.EffectiveTemplate(s).Unique == nil: // no tick is lost, so only a hang matters
		return withinGrace || hasBaseline
	case !catchesUpSoon:
		return false
	case alwaysOverruns, s.Overlap == job.OverlapCancelRunning:
		return withinGrace
	}
	return withinGrace || health.IsUsualDuration(s, r.now.Sub(outcomes.OpenSince))
}

// maxScheduledBacklog limits the jobs that onlySchedulesWait reads. A larger backlog is always reported.
const maxScheduledBacklog = 1000

// onlySchedulesWait reports whether schedules account for all the jobs of a backlog. Their own conditions
// then report it, by name.
func (r *recoveryCheck) onlySchedulesWait(ctx context.Context, p *model.AlertProblem) bool {
	if p.Kind != api.ConditionNoAgent && p.Kind != api.ConditionBacklogOld {
		return false
	}
	example, err := r.machine.Job(ctx, p.Job)
	if err != nil || !r.belongsToSchedule(example) {
		return false
	}

	filter := model.JobFilter{
		Namespace: example.Namespace,
		States:    []job.State{job.Pending},
		Queues:    []string{p.Queue},
		Types:     []string{p.Type},
	}
	pending, next, err := r.machine.Query().ListJobsWithoutTimeout(ctx, filter, 0, maxScheduledBacklog)
	if err != nil || next != 0 {
		return false
	}

	grace := r.machine.Settings().EffectiveSettings().HealthGrace // every job is pending briefly
	return !slices.ContainsFunc(pending, func(j *model.Job) bool {
		return j.Paused == nil && r.now.Sub(j.WaitingSince()) >= grace && !r.belongsToSchedule(j)
	})
}

// belongsToSchedule reports whether an existing schedule created j itself, rather than through a run or a parent job.
func (r *recoveryCheck) belongsToSchedule(j *model.Job) bool {
	s, _ := r.machine.Schedule(model.KeyOf(j.Namespace, j.OwningSchedule()))
	return s != nil && j.Parent == nil
}

// expiredWhileBlocked reports whether the latest failure of s is an expiry, and the alert already reports s as blocked.
func (tr *tracker) expiredWhileBlocked(s *model.Schedule) bool {
	last := s.OutcomesOrZero().LastFailure
	if last == nil || last.State != job.Expired.String() {
		return false
	}
	return slices.ContainsFunc(tr.state.Problems, func(e model.AlertProblem) bool {
		return e.Kind == api.ConditionScheduleBlocked && e.Schedule == s.Name && model.StoredNamespace(e.Namespace) == s.Namespace
	})
}

// keepsExpiring reports whether a blocked schedule's latest job expired, which does not end the problem.
func (r *recoveryCheck) keepsExpiring(p *model.AlertProblem) bool {
	s := r.schedule(p)
	if s == nil || p.Kind != api.ConditionScheduleBlocked || !s.Active() {
		return false
	}
	recent := s.OutcomesOrZero().Recent
	return len(recent) > 0 && recent[0].State == job.Expired.String()
}

// isStillOverrunning is false if the work that overran has finished, or if it was only waiting to start,
// which schedule_blocked reports.
func (r *recoveryCheck) isStillOverrunning(ctx context.Context, s *model.Schedule) bool {
	if s.Overlap == job.OverlapCancelRunning { // the row does not list that work
		return true
	}
	outcomes := s.OutcomesOrZero()
	if len(s.OpenJobs) == 0 || outcomes.OpenSince > outcomes.LastOverrun {
		return false
	}

	j, err := r.machine.Job(ctx, s.OpenJobs[0])
	if err != nil { // it may be a run
		return true
	}
	return j.State == job.Scheduled || slices.ContainsFunc(j.Attempts, func(a job.Attempt) bool {
		return a.Outcome != job.OutcomeRevoked && a.Outcome != job.OutcomeLost && a.DispatchedAt <= outcomes.LastOverrun
	})
}

// overrunIsExplained reports whether a more specific condition has replaced the overrun p.
func (r *recoveryCheck) overrunIsExplained(p *model.AlertProblem) bool {
	if p.Kind != api.ConditionScheduleOverrunning {
		return false
	}
	return slices.ContainsFunc(r.conditions[p.Namespace], func(c *model.AlertProblem) bool {
		return c.Schedule == p.Schedule && health.ExplainsOverrun(c.Kind)
	})
}

// openWorkEndReason handles the conditions about a job or run that was hung or could not start.
func (r *recoveryCheck) openWorkEndReason(ctx context.Context, p *model.AlertProblem) string {
	if p.Job == 0 {
		return scheduleEndReason(r.schedule(p), p)
	}

	j, err := r.machine.Job(ctx, p.Job)
	if err != nil {
		return unreadableJobReason(p.Job, err)
	}
	if p.Kind == api.ConditionScheduleBlocked {
		return jobEndReason(j, p)
	}
	return reasonUnless(j.State == job.Completed, "the state of job "+j.ID.String()+" is "+j.State.String())
}
