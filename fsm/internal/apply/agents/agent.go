package agents

import (
	"cmp"
	"reflect"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// agentApplier owns the rows of agents: their sessions, history and operator settings.
type agentApplier struct {
	*entry.Context
	rows           rowcache.SortedTable[model.Key, model.Agent]
	findEnrollment func(agent model.Key) *model.Enrollment

	quotas *store.Quotas
	twins  *TwinApplier
}

func (a *agentApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.NoResult(a.setAgent),
		entry.NoResult(a.recordAgentSessionEnd),
		entry.WithResult(a.deleteAgents),
		entry.WithResult(a.labelAgents),
		entry.WithResult(a.cordonOrUncordonAgents),
		entry.WithResult(a.setOrClearAgentOrders),
	}
}

// setAgent creates or updates an agent's row, preserving the settings made by operators.
func (a *agentApplier) setAgent(c *command.SetAgent) *job.Error {
	if !a.Catalog.HasNamespace(c.Agent.Namespace) {
		return fact.NamespaceNotFound.Reject(c.Agent.Namespace) // the namespace was deleted while the agent was connecting
	}
	old := a.rows.Row(c.Agent.Key())
	if err := access.CheckAgentID(c.Agent.Identity, c.Agent.Key(), old, a.findEnrollment(c.Agent.Key())); err != nil {
		return err
	}
	if err := a.quotas.CheckAgent(old, &c.Agent); err != nil {
		return err
	}

	next := c.Agent
	next.SessionLogIndex = a.Index
	if a.SchemaVersion < gate.Resources {
		next.Resources = nil // an older node skips the field when it decodes the command
	}
	model.CopyAgentOperatorSettings(&next, entry.CopyOrZero(old)) // discard any operator settings in the command
	event := job.AgentConnected
	isNewSession := old == nil || old.Session != next.Session
	if old != nil {
		if !isNewSession {
			next.SessionLogIndex = old.SessionLogIndex
		}
		next.FirstSeenAt = old.FirstSeenAt
		next.History = old.History
		if !isNewSession && !old.Status.Offline() {
			event = job.AgentChanged
		}
		if reflect.DeepEqual(*old, next) {
			return nil
		}
	}
	if next.FirstSeenAt == 0 {
		next.FirstSeenAt = a.Now
	}

	a.recordConnectionHistory(old, &next)
	a.rows.Put(next.Key(), &next)
	a.Events.Emit(event, next.Key(), next.Status.String())

	if isNewSession {
		a.twins.requireTwinConfirmation(next.Key())
	}
	if next.PinnedOnly { // copied from old, which is therefore not nil
		a.uncordonIfUpgraded(old)
	}
	return nil
}

// recordConnectionHistory adds history entries for an agent that has connected or reported a new
// status. old is nil for a new agent.
func (a *agentApplier) recordConnectionHistory(old, next *model.Agent) {
	if old != nil && old.Version != next.Version {
		detail := fact.AgentUpgraded.Text(cmp.Or(old.Version, "unknown"), cmp.Or(next.Version, "unknown"))
		a.appendAgentHistory(next, "upgraded", detail)
	}

	switch {
	case old == nil:
		a.appendAgentHistory(next, "connected", fact.FirstConnection.Text())
	case old.Session == next.Session && !old.Status.Offline():
		if old.Status != next.Status {
			a.appendAgentHistory(next, next.Status.String(), fact.ReportedByAgent.Text())
		}
	case old.Node != next.Node:
		a.appendAgentHistory(next, "moved", fact.AgentMoved.Text(old.Node))
	default:
		a.appendAgentHistory(next, "connected", "")
	}
}

// appendAgentHistory adds an entry to an agent's history.
func (a *agentApplier) appendAgentHistory(next *model.Agent, event, detail string) {
	next.History = entry.AppendKeepingLast(next.History, job.AgentChange{
		At:     a.Now,
		Event:  event,
		Detail: record.TruncateEventDetail(detail),
		Node:   next.Node,
		By:     a.Actor,
	}, job.MaxAgentHistory)
}

// disconnectReasons maps each offline status to the detail recorded in the agent's history.
var disconnectReasons = map[job.AgentStatus]string{
	job.AgentDisconnected: fact.ConnectionClosed.Text(),
	job.AgentLost:         fact.LeaseExpired.Text(),
	job.AgentLeft:         fact.AgentShutDown.Text(),
}

// recordAgentSessionEnd marks an agent as offline, unless it has since started a newer session.
func (a *agentApplier) recordAgentSessionEnd(c *command.EndAgentSession) *job.Error {
	old := a.rows.Row(model.Key(c.AgentKey))
	if old == nil || old.Session != c.Session || old.Status == c.Status {
		return nil
	}

	next := *old
	next.Status = c.Status
	if c.Status == job.AgentLeft {
		next.PendingStop = nil // the process is exiting, which satisfies any pending stop
	}
	// The status can change again while the agent is offline. Keep the time at which the connection first ended.
	if next.DisconnectedAt < next.ConnectedAt || next.DisconnectedAt == 0 {
		next.DisconnectedAt = a.Now
	}

	a.appendAgentHistory(&next, next.Status.String(), disconnectReasons[next.Status])
	a.rows.Put(next.Key(), &next)
	a.Events.Emit(job.AgentOffline, next.Key(), next.Status.String())
	return nil
}

// deleteAgents deletes the listed agents, skipping those that are still connected.
func (a *agentApplier) deleteAgents(c *command.PruneAgents, r *command.Result) *job.Error {
	for _, id := range c.IDs {
		key := model.Key(id)
		old := a.rows.Row(key)
		if old == nil || !old.Status.Offline() {
			continue
		}
		a.rows.Remove(key)
		a.twins.deleteTwinUnlessDesired(key)
		r.AffectedCount++
	}
	return nil
}
