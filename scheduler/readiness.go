package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// An agent reports the handlers that are not ready in every hello and heartbeat, so the leader does not
// have to detect or persist that state. The leader withholds jobs of those types from the agent. It also
// tells the agent whether such jobs are waiting, because the agent repeats a failing probe only then.

// setHandlerStatuses replaces the agent's report, and returns the withheld types for which jobs wait.
func (t *leaderTerm) setHandlerStatuses(a *agent, report []wire.HandlerStatus) (awaited []string) {
	if len(report) == 0 && len(a.handlerStatuses) == 0 {
		return nil
	}

	previous, withheldBefore := a.handlerStatuses, a.withheldTypes()
	a.handlerStatuses = map[string]*api.HandlerStatus{}
	declared := declaredTypesOf(&a.registration)
	for _, reported := range report {
		for _, jobType := range reported.Types {
			if declared[jobType] == "" {
				continue
			}
			status := &api.HandlerStatus{
				Type:       jobType,
				NotReady:   reported.NotReady,
				Cause:      reported.Cause,
				FailingFor: job.Duration(reported.FailingMillis),
			}
			status.Since = t.scheduler.machine.Now().Add(-status.FailingFor)
			if old := previous[jobType]; old != nil && old.NotReady == reported.NotReady {
				status.Since = old.Since
			}
			a.handlerStatuses[jobType] = status
		}
	}

	withheld := a.withheldTypes()
	if a.class != nil && !slices.Equal(withheldBefore, withheld) {
		a.prefetchSuspended = true
		t.placement.enableAgent(a)
	}

	if len(withheld) == 0 {
		return nil
	}
	t.readyGroups.markAwaitedHandlers(a, declared)
	return slices.DeleteFunc(withheld, func(jobType string) bool { return !a.handlerStatuses[jobType].JobsWaiting })
}

// markAwaitedHandlers sets JobsWaiting for the handlers that may have pending jobs in the agent's queues.
func (rg *readyGroups) markAwaitedHandlers(a *agent, declared map[string]string) {
	queues := map[model.Key]bool{}
	spilled := rg.memoryBudget.unservedGroupsSpilled
	for _, name := range a.registration.Queues {
		key := model.KeyOf(a.namespace, name)
		queues[key] = true
		spilled = spilled || rg.memoryBudget.spilledQueues[key] != nil
	}

	// Spilled groups are not in memory and cannot be checked, so assume that they have jobs for every handler.
	for _, s := range a.handlerStatuses {
		s.JobsWaiting = spilled
	}

	mayHaveJobs := func(g *readyGroup) bool { return g.jobWindow.Len() > 0 || !g.jobWindow.HoldsAllJobs }
	for r, groups := range rg.byRequirement {
		if !queues[r.queue] {
			continue
		}
		if s := a.handlerStatuses[job.LookupType(declared, r.jobType)]; s != nil && !s.JobsWaiting {
			s.JobsWaiting = slices.ContainsFunc(groups, mayHaveJobs)
		}
	}
}

// withheldTypes returns the sorted types and patterns of the handlers that are not ready.
func (a *agent) withheldTypes() (types []string) {
	for typ, s := range a.handlerStatuses {
		if s.NotReady {
			types = append(types, typ)
		}
	}
	slices.Sort(types)
	return types
}

// unreadyHandler returns the status of the agent's handler for a job type, or nil if it is ready.
func (a *agent) unreadyHandler(jobType string) *api.HandlerStatus {
	c, _ := a.registration.Handler(jobType)
	if s := a.handlerStatuses[c.Type]; s != nil && s.NotReady {
		return s
	}
	return nil
}

func (a *agent) listHandlerStatuses() (statuses []api.HandlerStatus) {
	if !a.connected() || len(a.handlerStatuses) == 0 {
		return nil
	}
	for _, typ := range slices.Sorted(maps.Keys(a.handlerStatuses)) {
		statuses = append(statuses, *a.handlerStatuses[typ])
	}
	return statuses
}

// maxHandlerStatuses limits the result of HandlerStatuses for one namespace.
const maxHandlerStatuses = 100

// HandlerStatuses returns the handlers that are not ready, by stored namespace. Each
// type has one entry, from the agent with the worst problem. The result is nil on a follower.
func (s *Scheduler) HandlerStatuses() map[string][]api.HandlerStatus {
	t := s.loadedTerm()
	if t == nil {
		return nil
	}

	byNamespace := map[string][]api.HandlerStatus{}
	t.mu.Lock()
	for _, a := range t.agents.byKey {
		if statuses := a.listHandlerStatuses(); statuses != nil {
			byNamespace[a.namespace] = append(byNamespace[a.namespace], statuses...)
		}
	}
	t.mu.Unlock()

	for namespace, statuses := range byNamespace {
		slices.SortFunc(statuses, func(a, b api.HandlerStatus) int {
			return cmp.Or(urgencyOf(&b)-urgencyOf(&a), cmp.Compare(b.FailingFor, a.FailingFor), cmp.Compare(a.Type, b.Type))
		})

		seen := map[string]bool{}
		byNamespace[namespace] = nil
		for _, status := range statuses {
			if !seen[status.Type] && len(seen) < maxHandlerStatuses {
				seen[status.Type] = true
				byNamespace[namespace] = append(byNamespace[namespace], status)
			}
		}
	}
	return byNamespace
}

// urgencyOf ranks a handler's problem. A handler that is not ready is worse than one that is still
// ready, and worst if jobs are waiting for it.
func urgencyOf(s *api.HandlerStatus) int {
	switch {
	case !s.NotReady:
		return 0
	case !s.JobsWaiting:
		return 1
	}
	return 2
}
