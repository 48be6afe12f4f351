package fsm

import (
	"cmp"
	"context"
	"fmt"
	"reflect"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// setAgent records an agent's row.
func (a *apply) setAgent(c *command.SetAgent) error {
	if !a.hasNamespace(c.Agent.Namespace) {
		return refuse(ErrNoNamespace(c.Agent.Namespace)) // it was removed while the agent connected
	}
	old, err := a.agents.Get(context.Background(), c.Agent.Key())
	if err != nil {
		return err
	}
	next := c.Agent
	next.SessionIndex = a.index
	next.CopyOperatorSettings(new(job.Agent)) // that is not the leader's to say
	t := job.AgentConnected
	if old != nil {
		if old.Session == next.Session {
			next.SessionIndex = old.SessionIndex
		}
		next.FirstSeenAt = old.FirstSeenAt
		next.CopyOperatorSettings(old)
		next.History = old.History
		if old.Session == next.Session && !old.Status.Offline() {
			t = job.AgentChanged
		}
		if reflect.DeepEqual(*old, next) {
			return nil
		}
	}
	if next.FirstSeenAt == 0 {
		next.FirstSeenAt = a.now
	}
	a.came(old, &next)
	a.agents.Put(next.Key(), &next)
	a.emit(t, next.Key(), next.Status.String())
	return nil
}

// came remembers what is new with an agent that has said who it is.
func (a *apply) came(old, next *job.Agent) {
	if old != nil && old.Version != next.Version {
		a.remember(next, "upgraded", fmt.Sprintf("from version %s to %s", cmp.Or(old.Version, "unknown"), cmp.Or(next.Version, "unknown")))
	}
	switch {
	case old == nil:
		a.remember(next, "connected", "for the first time")
	case old.Session == next.Session && !old.Status.Offline():
		if old.Status != next.Status {
			a.remember(next, next.Status.String(), "the agent said so")
		}
	case old.Node != next.Node:
		a.remember(next, "moved", "from node "+old.Node)
	default:
		a.remember(next, "connected", "")
	}
}

// remember adds to the history of an agent. Nodes of a version before that schema don't know it.
func (a *apply) remember(next *job.Agent, what, why string) {
	if a.schema >= schemaPlacement {
		next.History = job.AppendAgentHistory(next.History, job.AgentChange{At: a.now, Event: what, Detail: detail(why), Node: next.Node, By: a.actor})
	}
}

// whyGone says of each status why an agent has it.
var whyGone = map[job.AgentStatus]string{
	job.AgentDisconnected: "its connection ended",
	job.AgentLost:         "nothing was heard of it for longer than its lease",
	job.AgentLeft:         "it said goodbye",
}

// agentGone records that a session ended, unless there is a newer one.
func (a *apply) agentGone(c *command.AgentGone) error {
	old, err := a.agents.Get(context.Background(), job.Key(c.ID))
	if err != nil {
		return err
	}
	if old == nil || old.Session != c.Session || old.Status == c.Status {
		return nil
	}
	next := *old
	next.Status = c.Status
	if c.Status == job.AgentLeft {
		next.Order = nil // whatever it was, the process ends
	}
	if next.DisconnectedAt < next.ConnectedAt || next.DisconnectedAt == 0 {
		next.DisconnectedAt = a.now
	}
	a.remember(&next, next.Status.String(), whyGone[next.Status])
	a.agents.Put(next.Key(), &next)
	a.emit(job.AgentGone, next.Key(), next.Status.String())
	return nil
}

// forgetAgents removes the rows of agents that are gone.
func (a *apply) forgetAgents(c *command.ForgetAgents, r *command.Result) error {
	for _, id := range c.IDs {
		key := job.Key(id)
		old, err := a.agents.Get(context.Background(), key)
		if err != nil {
			return err
		}
		if old == nil || !old.Status.Offline() {
			continue
		}
		a.agents.Remove(key)
		a.forgetTwin(key)
		r.Count++
	}
	return nil
}
