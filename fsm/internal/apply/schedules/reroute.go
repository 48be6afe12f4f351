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

func routeOf(s *model.Spec) route {
	return route{jobType: s.Type, queue: s.Queue, requires: s.Requires}
}

func (a *TickApplier) templateRoute(s *model.Schedule) route {
	defaults := a.TypeDefaults(s.Namespace, s.Template.Type)
	spec := model.TemplateSpecWithDefaults(s.Template.WithTask(defaults), defaults)
	return routeOf(&spec)
}

// rerouteJobs is called after an edit has been stored. If the edit changed the route, it replaces each
// untouched job with a new job for the same tick. The old route may have no agent, and its
// jobs would then block the schedule forever. If it cannot replace all of them, it changes nothing.
func (a *TickApplier) rerouteJobs(old, next *model.Schedule) {
	oldRoute := a.templateRoute(old)
	if next.Workflow != "" || next.Overlap == job.OverlapAllow || oldRoute == a.templateRoute(next) {
		return
	}
	outdated := a.untouchedJobs(next, oldRoute)
	if len(outdated) == 0 || !a.canResubmit(next, outdated) {
		return
	}

	reason := fact.ScheduleRerouted.Text(next.Name)
	for _, j := range outdated {
		_ = a.turns.control.Stop(j, &command.Cancel{Job: j.ID, Reason: reason}) // a waiting job can always be cancelled
	}

	schedule := new(*a.scheduleRows.Row(next.Key()))
	a.quotas.CountSubmissions(schedule.Namespace, len(outdated))
	tick := model.Tick{Planned: a.Now, Count: len(outdated), Action: job.TickManual, Reason: reason}
	for _, j := range outdated {
		a.startScheduledWork(schedule, &tick, j.Tick, nil, a.Actor, j.Traceparent)
	}
	a.outcomes.appendTickHistory(schedule, tick)
	a.scheduleRows.Put(schedule.Key(), schedule)
}

// untouchedJobs returns the jobs of s that wait on a route exactly as s created them, oldest first.
// Replacing any other job could repeat an attempt, discard an edit or a pause, or cancel its dependents.
func (a *TickApplier) untouchedJobs(s *model.Schedule, oldRoute route) (untouched []*model.Job) {
	ids := slices.Concat(s.OpenJobs, s.Waiting)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		j := a.jobs.Find(id)
		if j == nil || j.ScheduleKey() != s.Key() {
			continue // a run or a straggler
		}
		if j.Rev == 1 && !j.HasDependents() && routeOf(j.Spec) == oldRoute {
			untouched = append(untouched, j)
		}
	}
	return untouched
}

func (a *TickApplier) canResubmit(s *model.Schedule, outdated []*model.Job) bool {
	if s.Paused || len(outdated) > maxWaitingPerCommand || a.wouldDuplicate(s, outdated) {
		return false
	}
	return a.checkScheduleIdentity(s) == nil && a.quotas.CheckTicks(s, nil, len(outdated)) == nil
}

// wouldDuplicate reports whether a replacement would find its unique key held, even after the outdated
// jobs were cancelled.
func (a *TickApplier) wouldDuplicate(s *model.Schedule, outdated []*model.Job) bool {
	if len(outdated) > 1 {
		return s.Template.WithTask(nil).Unique != nil
	}

	holder := a.dedup.JobHoldingKey(s.Namespace, s.Template.DuplicateSpec())
	if j := outdated[0]; holder == j.ID {
		return j.Unique.Period > 0 || j.Unique.BlocksDuplicatesIn(job.Cancelled)
	}
	return holder != 0
}
