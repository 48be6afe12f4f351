package alerts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	maxFollowedJobs = 100
	// maxRedriveWait limits how long unfinished redriven jobs keep a problem open.
	maxRedriveWait = job.Hour
	// redriveSearchTimeout limits each search for redriven jobs.
	redriveSearchTimeout = 50 * time.Millisecond
	// selectorBudget limits the steps spent on the selectors of one problem.
	selectorBudget = 4_000_000
)

// observation holds the details that the leader collected about an open problem. It is not replicated.
type observation struct {
	reportedAt   job.Time
	backlogLimit job.Duration
	deadLetters  []job.ID
	// redriveSeenAt is the last time that any redriven job was seen unfinished, including jobs that the
	// alert does not track individually.
	redriveSeenAt job.Time
}

func queueKey(p *model.AlertProblem) model.Key {
	return model.KeyOf(model.StoredNamespace(p.Namespace), p.Queue)
}

// observation returns the observation of p, and keeps it for the next check.
func (r *recoveryCheck) observation(p *model.AlertProblem) *observation {
	o := cmp.Or(r.observed[p.ID], r.previous[p.ID], &observation{reportedAt: r.now})
	r.observed[p.ID] = o
	return o
}

// observe runs once per check for each tracked problem, however many alerts track it.
func (r *recoveryCheck) observe(ctx context.Context, p *model.AlertProblem, reported bool) {
	if p.Overflow || r.observed[p.ID] != nil {
		return
	}
	o, settings := r.observation(p), r.machine.Settings().EffectiveSettings()
	if !reported {
		r.followRedrivenJobs(ctx, p, o)
		return
	}
	o.reportedAt, o.backlogLimit = r.now, cmp.Or(o.backlogLimit, settings.HealthBacklogAge)
	if p.Kind != api.ConditionDeadLetters || len(o.deadLetters) == maxFollowedJobs {
		return
	}
	for _, state := range []job.State{job.Failed, job.TimedOut} {
		// After an error, the list is incomplete, which deadLettersEndReason detects.
		ids, _ := r.machine.Query().RecentlyFinished(ctx, queueKey(p), p.Type, state, r.now.Add(-settings.HealthWindow))
		for _, id := range ids {
			o.follow(id)
		}
	}
}

func (o *observation) follow(id job.ID) {
	if len(o.deadLetters) < maxFollowedJobs && !slices.Contains(o.deadLetters, id) {
		o.deadLetters = append(o.deadLetters, id)
	}
}

// followRedrivenJobs finds unfinished jobs that were redriven before this leader saw them as dead letters.
func (r *recoveryCheck) followRedrivenJobs(ctx context.Context, p *model.AlertProblem, o *observation) {
	if p.Kind != api.ConditionDeadLetters {
		return
	}
	for _, state := range []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running} {
		filter := model.JobFilter{Namespace: model.StoredNamespace(p.Namespace), Queues: []string{p.Queue}, Types: []string{p.Type}, States: []job.State{state}}
		page, err := r.machine.Query().ListJobs(ctx, filter, 0, maxFollowedJobs, redriveSearchTimeout)
		if err != nil {
			return
		}
		for _, j := range page.Jobs {
			if wasRedriven(j) {
				o.follow(j.ID)
				o.redriveSeenAt = r.now
			}
		}
	}
}

// wasRedriven reports whether j has more failed attempts than its counter, which a redrive resets.
func wasRedriven(j *model.Job) bool {
	uncounted := -j.Failures
	for i := range j.Attempts {
		if outcome := j.Attempts[i].Outcome; outcome == job.OutcomeFailed || outcome == job.OutcomeTimedOut {
			uncounted++
		}
	}
	return uncounted > 0
}

func (r *recoveryCheck) followedJobs(p *model.AlertProblem) []job.ID {
	ids := r.observation(p).deadLetters
	if p.Job == 0 || slices.Contains(ids, p.Job) {
		return ids
	}
	return append([]job.ID{p.Job}, ids...)
}

// awaitsRedrive reports whether a dead letter of p is unfinished, or has failed again since the report.
func (r *recoveryCheck) awaitsRedrive(ctx context.Context, p *model.AlertProblem) bool {
	if p.Kind != api.ConditionDeadLetters || p.Overflow || hasElapsed(r.observation(p).reportedAt, r.now, maxRedriveWait) {
		return false
	}
	if r.report.CheckedAt < r.observation(p).redriveSeenAt.Add(3*job.Second) {
		return true // if the job has just failed again, the report does not show that yet
	}
	return slices.ContainsFunc(r.followedJobs(p), func(id job.ID) bool {
		j, err := r.machine.Job(ctx, id)
		if err != nil {
			return false
		}
		return !j.State.Terminal() || j.State.DeadLetter() && j.FinishedAt >= r.report.CheckedAt.Add(-job.Second)
	})
}

func unreadableJobReason(id job.ID, err error) string {
	if job.KindOf(err) == job.NotFound {
		return fmt.Sprintf("job %d was deleted", id)
	}
	return unconfirmed
}

// deadLettersEndReason requires that every followed job has completed. If those are only a sample, it
// adds that to the cause.
func (r *recoveryCheck) deadLettersEndReason(ctx context.Context, p *model.AlertProblem) string {
	ids := r.followedJobs(p)
	for _, id := range ids {
		j, err := r.machine.Job(ctx, id)
		if err != nil {
			return unreadableJobReason(id, err)
		}
		if j.State != job.Completed && !r.completedByRunRetry(ctx, j) {
			return jobEndReason(j, p)
		}
	}
	if len(ids) >= maxFollowedJobs {
		p.Cause += " A sample of the jobs was checked, and those have completed."
		return ""
	}
	return reasonUnless(p.JobCount > 0 && p.JobCount <= int64(len(ids)), unconfirmed)
}

func (r *recoveryCheck) completedByRunRetry(ctx context.Context, j *model.Job) bool {
	if j.RunStep == nil {
		return false
	}
	run, err := r.machine.WorkflowRun(ctx, j.RunStep.Run)
	return err == nil && run.Retries > 0 && run.State == job.RunCompleted
}

// waitingJobsEndReason handles the conditions about jobs that did not start.
func (r *recoveryCheck) waitingJobsEndReason(ctx context.Context, p *model.AlertProblem) string {
	j, err := r.machine.Job(ctx, p.Job)
	if err != nil {
		return unreadableJobReason(p.Job, err)
	}
	if j.QueueChanged && j.Queue != p.Queue {
		return fmt.Sprintf("job %d was moved to another queue", j.ID)
	}
	pending, err := r.machine.Query().FirstPendingJobs(ctx, queueKey(p), p.Type, query.SampleSize(1))
	if err != nil {
		return unconfirmed
	}
	reason := jobEndReason(j, p)
	switch p.Kind {
	case api.ConditionNoAgent:
		work := budget.New(ctx, selectorBudget)
		agents := slices.DeleteFunc(slices.Clone(r.machine.Agents()), func(a *model.Agent) bool { return !serves(a, p) })
		for _, g := range pending {
			if !anyMatches(agents, g.Selector, work) {
				return fmt.Sprintf("job %d is still pending", g.Job)
			}
		}
		return reasonUnless(anyMatches(agents, j.Requires, work), reason)
	case api.ConditionBacklogOld:
		limit := cmp.Or(r.observation(p).backlogLimit, r.machine.Settings().EffectiveSettings().HealthBacklogAge)
		if len(pending) > 0 && r.report.CheckedAt.Sub(pending[0].ReadyAt) >= limit {
			return fmt.Sprintf("job %d is still pending", pending[0].Job)
		}
		if j.State == job.Expired {
			completed, err := r.machine.Query().RecentlyFinished(ctx, queueKey(p), p.Type, job.Completed, j.FinishedAt)
			return reasonUnless(err == nil && len(completed) > 0, reason)
		}
	case api.ConditionJobsExpired:
		return reasonUnless(reason == "" && p.JobCount == 1, cmp.Or(reason, unconfirmed))
	}
	return reason
}

// pinnedJobsEndReason handles the condition about jobs whose version was gone.
func (r *recoveryCheck) pinnedJobsEndReason(ctx context.Context, p *model.AlertProblem) string {
	j, err := r.machine.Job(ctx, p.Job)
	switch {
	case err != nil:
		return unreadableJobReason(p.Job, err)
	case j.State.Terminal():
		return jobEndReason(j, p)
	}
	return reasonUnless(slices.ContainsFunc(r.machine.Agents(), func(a *model.Agent) bool { return a.CanContinue(j) }), unconfirmed)
}

// serves reports whether an agent accepts jobs of p's queue and type. Unlike the health check, it has no grace period.
func serves(a *model.Agent, p *model.AlertProblem) bool {
	available := a.Status == job.AgentReady && a.Cordoned == nil
	return available && a.Namespace == model.StoredNamespace(p.Namespace) && a.Serves(p.Queue, p.Type)
}

func anyMatches(agents []*model.Agent, requires string, work *budget.Budget) bool {
	s, err := (&selector.Cache{MaxBytes: 1 << 20}).ParseWithin(requires, work)
	return err == nil && slices.ContainsFunc(agents, func(a *model.Agent) bool {
		return s.NeedsGauges() || s.MatchesWithin(selector.AgentAttributes{Agent: a}, work)
	}) && work.Err() == nil
}
