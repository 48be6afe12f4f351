package scheduler

import (
	"context"
	"maps"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// loadedTerm returns the current term, or nil if this node is not the leader or is still loading
// its state.
func (s *Scheduler) loadedTerm() *leaderTerm {
	if t := s.activeTerm.Load(); t != nil && t.loaded.Load() {
		return t
	}
	return nil
}

// AgentLoad returns the load of an agent. It returns false if this node is not the leader, or if
// the agent has been disconnected for longer than its lease.
func (s *Scheduler) AgentLoad(key model.Key) (api.AgentLoad, bool) {
	t := s.loadedTerm()
	if t == nil {
		return api.AgentLoad{}, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	a := t.agents.byKey[key]
	if a == nil {
		return api.AgentLoad{}, false
	}
	return t.agentStatusReport(a), true
}

// ActiveJobsOn returns the dispatched and running jobs of the given agents. It first waits until the
// scheduler has processed all earlier events, so ctx must end with the leader's term.
func (s *Scheduler) ActiveJobsOn(ctx context.Context, agents []model.Key) (ids []job.ID, err error) {
	last := s.machine.LastEvent().Index
	t := s.loadedTerm()
	for t == nil || s.FeedIndex() < last {
		if !ctxutil.Sleep(ctx, time.Millisecond) {
			return nil, context.Cause(ctx)
		}
		t = s.loadedTerm()
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range agents {
		if a := t.agents.byKey[key]; a != nil {
			for _, att := range a.attempts {
				ids = append(ids, att.jobID)
			}
		}
	}
	return ids, nil
}

// AgentLoads returns the load of every agent, by key. It returns false if this node is not the
// leader.
func (s *Scheduler) AgentLoads() (map[model.Key]api.AgentLoad, bool) {
	t := s.loadedTerm()
	if t == nil {
		return nil, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	loads := make(map[model.Key]api.AgentLoad, len(t.agents.byKey))
	for key, a := range t.agents.byKey {
		loads[key] = t.agentStatusReport(a)
	}
	return loads, true
}

func (t *leaderTerm) agentStatusReport(a *agent) api.AgentLoad {
	load := api.AgentLoad{
		Connected:     a.connected(),
		Session:       a.sessionID,
		Node:          a.nodeID,
		Since:         job.TimeOf(a.connectedAt),
		Assigned:      len(a.attempts) - a.finishingAttempts,
		LastHeartbeat: job.TimeOf(a.lease.renewedAtWall),
		Gauges:        maps.Clone(a.gauges),
	}
	load.Handlers = a.listHandlerStatuses()
	load.Resources = a.resourceUsage()
	load.Credit = t.credits.availableCredit(a)
	load.Backoff = t.credits.backoffStatus(a)

	for _, att := range a.attempts {
		if att.awaitsSlot() {
			load.Waiting++
		}
	}
	load.Waiting = max(load.Waiting, a.jobsBeyondSlots())
	return load
}
