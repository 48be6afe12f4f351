package schedules

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// route holds the fields that determine which agents can run a job.
type route struct{ jobType, queue, requires string }

func routeOf(s *model.Spec) route { return route{s.Type, s.Queue, s.Requires} }

func (a *TickApplier) templateRoute(s *model.Schedule) route {
	spec := model.TemplateSpecWithDefaults(&s.Template, a.TypeDefaults(s.Namespace, s.Template.Type))
	return routeOf(&spec)
}

// rerouteJobs is called after an edit has been stored. If the edit changed the route, it replaces each
// job that has not started with a new job for the same tick. The old route may have no agent, and its
// jobs would then block the schedule forever. If it cannot replace all of them, it changes nothing.
func (a *TickApplier) rerouteJobs(old, next *model.Schedule) {
	dispatchesJobs := next.Workflow == "" && next.Agent == ""
	from := a.templateRoute(old)
	if !dispatchesJobs || next.Overlap == job.OverlapAllow || from == a.templateRoute(next) {
		return
	}
	outdated := a.unstartedJobs(next, from)
	if len(outdated) == 0 || !a.canResubmit(next, len(outdated)) {
		return
	}
	reason := fact.ScheduleRerouted.Text(next.Name)
	for _, j := range outdated {
		_ = a.turns.control.Stop(j, &command.Cancel{Job: j.ID, Reason: reason}) // a waiting job can always be cancelled
	}
	s := new(*a.scheduleRows.Row(next.Key()))
	if a.dedup.JobHoldingKey(s.Namespace, &s.Template.Spec) != 0 {
		return // the replacement would be a duplicate
	}
	a.quotas.CountSubmissions(s.Namespace, len(outdated))
	t := model.Tick{Planned: a.Now, Count: len(outdated), Action: job.TickManual, Reason: reason}
	for _, j := range outdated {
		a.startScheduledWork(s, &t, j.Tick, nil, a.Actor, j.Traceparent)
	}
	a.outcomes.appendTickHistory(s, t)
	a.scheduleRows.Put(s.Key(), s)
}

// unstartedJobs returns the jobs of s that wait for their first attempt on a route, oldest first. It
// omits paused jobs, because their replacements would run.
func (a *TickApplier) unstartedJobs(s *model.Schedule, r route) (list []*model.Job) {
	ids := slices.Concat(s.OpenJobs, s.Waiting)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		j := a.jobs.Find(id)
		unstarted := j != nil && j.State.Waiting() && !j.EverStarted()
		if unstarted && j.Paused == nil && routeOf(j.Spec) == r {
			list = append(list, j)
		}
	}
	return list
}

func (a *TickApplier) canResubmit(s *model.Schedule, count int) bool {
	shareUniqueKey := count > 1 && s.Template.Unique != nil
	if shareUniqueKey || count > maxWaitingPerCommand {
		return false
	}
	return a.checkScheduleIdentity(s) == nil && a.quotas.CheckTicks(s, nil, count) == nil
}
