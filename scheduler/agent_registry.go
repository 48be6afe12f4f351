package scheduler

import "github.com/orrery-io/orrery/internal/model"

// agentRegistry holds the agents that are connected, have an unexpired lease or still own attempts.
type agentRegistry struct {
	byKey map[model.Key]*agent
	// unannouncedRows holds the stored rows of agents whose sessions this leader has not heard
	// about yet. A row is removed when the agent's node announces the session.
	unannouncedRows map[model.Key]*model.Agent
	// idleWithStopOrder lists the agents that have a pending stop or restart request and have just
	// finished their last attempt.
	idleWithStopOrder []*agent
}

func newAgentRegistry() *agentRegistry {
	return &agentRegistry{byKey: make(map[model.Key]*agent), unannouncedRows: make(map[model.Key]*model.Agent)}
}

// add registers a new agent without a session.
func (reg *agentRegistry) add(key model.Key) *agent {
	namespace, id := key.Split()
	a := &agent{
		key:          key,
		namespace:    namespace,
		id:           id,
		registration: model.Agent{Namespace: namespace, ID: id, Slots: 1},
	}
	a.classHeapEntry.agent = a
	reg.byKey[key] = a
	return a
}

// removeIfDisconnected removes a disconnected agent and reports whether it did so. If the registry
// now holds a different agent under the same key, nothing is removed.
func (reg *agentRegistry) removeIfDisconnected(a *agent) bool {
	if reg.byKey[a.key] != a || a.connected() {
		return false
	}
	delete(reg.byKey, a.key)
	return true
}

// countMatching returns the number of agents for which f returns true.
func (reg *agentRegistry) countMatching(f func(*agent) bool) (n int) {
	for _, a := range reg.byKey {
		if f(a) {
			n++
		}
	}
	return n
}

// serving returns the connected agents that serve a job's queue, type and pinned version.
func (reg *agentRegistry) serving(row *model.Job) (agents []*agent) {
	for _, a := range reg.byKey {
		isCandidate := a.connected() && a.namespace == row.Namespace
		if isCandidate && a.registration.ServesVersion(row.Queue, row.Type, row.PinnedVersion) {
			agents = append(agents, a)
		}
	}
	return agents
}
