package scheduler

import (
	"maps"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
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

// AgentLoads returns the load of every agent, by key. It returns false if this node is not the
// leader.
func (s *Scheduler) AgentLoads() (map[model.Key]api.AgentLoad, bool) {
	t := s.loadedTerm()
	if t == nil {
		return nil, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[model.Key]api.AgentLoad, len(t.agents.byKey))
	for key, a := range t.agents.byKey {
		all[key] = t.agentStatusReport(a)
	}
	return all, true
}

func (t *leaderTerm) agentStatusReport(a *agent) api.AgentLoad {
	l := api.AgentLoad{
		Connected: a.connected, Session: a.sessionID, Node: a.nodeID, Since: job.TimeOf(a.connectedAt),
		Held: len(a.attempts) - a.finishingAttempts, LastHeartbeat: job.TimeOf(a.lease.renewedAtWall), Gauges: maps.Clone(a.gauges),
	}
	l.Credit, l.Backoff = t.credits.availableCredit(a), t.credits.trippedBreakerStatus(a)
	for _, att := range a.attempts {
		if att.awaitsSlot() {
			l.Waiting++
		}
	}
	l.Waiting = max(l.Waiting, a.jobsBeyondSlots())
	return l
}
