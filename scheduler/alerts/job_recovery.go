package alerts

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

// selectorBudget limits the steps spent on the selectors of one problem.
const selectorBudget = 4_000_000

// keyOf returns the key of a resource in the namespace of p.
func keyOf(p *model.AlertProblem, name string) model.Key {
	return model.KeyOf(model.StoredNamespace(p.Namespace), name)
}

func unreadableJobReason(id job.ID, err error) string {
	if job.KindOf(err) == job.NotFound {
		return fmt.Sprintf("job %d was deleted", id)
	}
	return unconfirmed
}

// waitingJobsEndReason implements endReason for the conditions about jobs that did not start. It examines
// the problem's example job, and also the jobs that are pending now, because the example may have left
// the queue while others are still stuck.
func (r *recoveryCheck) waitingJobsEndReason(ctx context.Context, p *model.AlertProblem) string {
	j, err := r.machine.Job(ctx, p.Job)
	if err != nil {
		return unreadableJobReason(p.Job, err)
	}
	if j.QueueChanged && j.Queue != p.Queue {
		return fmt.Sprintf("job %d was moved to another queue", j.ID)
	}

	pending, err := r.machine.Query().FirstPendingJobs(ctx, keyOf(p, p.Queue), p.Type, query.SampleSize(1))
	if err != nil {
		return unconfirmed
	}

	reason := jobEndReason(j, p)
	switch p.Kind {
	case api.ConditionNoAgent:
		work := budget.New(ctx, selectorBudget)
		agents := sliceutil.Filter(r.machine.Agents(), func(a *model.Agent) bool { return serves(a, p) })
		for _, group := range pending {
			if !anyMatches(agents, group.Selector, group.Resources, work) {
				return fmt.Sprintf("job %d is still pending", group.Job)
			}
		}
		return reasonUnless(anyMatches(agents, j.Requires, j.Resources, work), reason)
	case api.ConditionBacklogOld:
		limit := r.machine.Settings().EffectiveSettings().HealthBacklogAge
		if len(pending) > 0 && r.report.CheckedAt.Sub(pending[0].ReadyAt) >= limit {
			return fmt.Sprintf("job %d is still pending", pending[0].Job)
		}
		if j.State == job.Expired {
			return reasonUnless(r.failuresEndReason(p) == "", reason)
		}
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
	hasAgent := slices.ContainsFunc(r.machine.Agents(), func(a *model.Agent) bool { return a.CanContinue(j) })
	return reasonUnless(hasAgent, unconfirmed)
}

// serves reports whether an agent accepts jobs of p's queue and type. Unlike the health check, it has no grace period.
func serves(a *model.Agent, p *model.AlertProblem) bool {
	available := a.Status == job.AgentReady && a.Cordoned == nil
	return available && a.Namespace == model.StoredNamespace(p.Namespace) && a.Serves(p.Queue, p.Type)
}

// anyMatches reports whether one of the agents satisfies a selector and has the resources. A selector that uses
// gauges matches any agent, as in the health check. The result is false if the selector is invalid or the budget runs out.
func anyMatches(agents []*model.Agent, requires string, needs job.Resources, work *budget.Budget) bool {
	cache := selector.Cache{MaxBytes: 1 << 20}
	parsed, err := cache.ParseWithin(requires, work)
	if err != nil {
		return false
	}

	matched := slices.ContainsFunc(agents, func(a *model.Agent) bool {
		return a.Resources.Covers(needs) && (parsed.NeedsGauges() || parsed.MatchesWithin(selector.AgentAttributes{Agent: a}, work))
	})
	return matched && work.Err() == nil
}

// failuresEndReason handles the conditions about jobs and runs that failed.
func (r *recoveryCheck) failuresEndReason(p *model.AlertProblem) string {
	subject := model.ResultSubject{
		Queue:    p.Queue,
		Type:     p.Type,
		Schedule: p.Schedule,
		Workflow: p.Workflow,
		Step:     p.Step,
	}
	stats := failures.Of(r.machine, model.StoredNamespace(p.Namespace), subject)
	if stats.AcceptedSince(p.Since) {
		return "the failure rate has lasted a day, and now counts as usual"
	}
	return reasonUnless(stats.RecoveredSince(p.Since), "nothing has succeeded since")
}
