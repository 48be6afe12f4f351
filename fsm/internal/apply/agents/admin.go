package agents

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// updateAgents applies an edit to each listed agent, skipping unknown IDs. The "change" callback
// edits a copy of the agent's row. It returns a description of the edit and reports whether it
// changed anything. For each changed agent, updateAgents stores the row, adds the description to
// the agent's history, and emits the given event.
func (a *agentApplier) updateAgents(
	ids []string, r *command.Result, event job.EventType, change func(next *model.Agent) (detail string, changed bool),
) {
	for _, id := range ids {
		old := a.rows.Row(model.Key(id))
		if old == nil {
			continue
		}

		next := *old
		detail, changed := change(&next)
		if !changed {
			continue
		}

		a.appendAgentHistory(&next, agentHistoryVerbs[event], detail)
		a.rows.Put(next.Key(), &next)
		r.AffectedCount++
		a.Events.Emit(event, next.Key(), detail)
	}
}

// agentHistoryVerbs maps the event type of an operator action to its name in the agent's history.
var agentHistoryVerbs = map[job.EventType]string{
	job.AgentChanged:       "changed",
	job.AgentCordoned:      "cordoned",
	job.AgentUncordoned:    "uncordoned",
	job.AgentStopRequested: "stop_requested",
}

// labelAgents sets and removes operator-assigned labels. If any agent would exceed job.MaxLabels,
// no agent is changed.
func (a *agentApplier) labelAgents(c *command.LabelAgents, r *command.Result) *job.Error {
	editedLabels := func(agent *model.Agent) job.Labels {
		labels := agent.ServerLabels.Map()
		if labels == nil {
			labels = make(map[string]string)
		}
		for _, key := range c.RemoveKeys {
			delete(labels, key)
		}
		for _, l := range c.Set {
			labels[l.Key] = l.Value
		}
		return job.LabelsOf(labels)
	}

	for _, id := range c.IDs {
		old := a.rows.Row(model.Key(id))
		if old != nil && len(editedLabels(old)) > job.MaxLabels {
			return fact.TooManyLabels.Reject(old.ID, job.MaxLabels)
		}
	}

	changes := store.LabelPairs(c.Set)
	for _, key := range c.RemoveKeys {
		changes = append(changes, "!"+key)
	}
	detail := record.TruncateEventDetail(fact.LabelsChanged.Text(strings.Join(changes, ", ")))

	a.updateAgents(c.IDs, r, job.AgentChanged, func(next *model.Agent) (string, bool) {
		previous := next.ServerLabels
		next.ServerLabels = editedLabels(next)
		return detail, !slices.Equal(previous, next.ServerLabels)
	})
	return nil
}

// clearServerLabels removes the labels that an operator assigned to the previous holder of an agent ID.
func (a *agentApplier) clearServerLabels(key model.Key) {
	a.updateAgents([]string{string(key)}, new(command.Result), job.AgentChanged, func(row *model.Agent) (string, bool) {
		hadLabels := len(row.ServerLabels) > 0
		row.ServerLabels = nil
		return fact.LabelsReset.Text(), hadLabels
	})
}

// cordonOrUncordonAgents stops or resumes the dispatch of new jobs to agents.
func (a *agentApplier) cordonOrUncordonAgents(c *command.CordonAgents, r *command.Result) *job.Error {
	if !c.Cordoned {
		a.uncordonAgents(c, r)
		return nil
	}

	a.updateAgents(c.IDs, r, job.AgentCordoned, func(next *model.Agent) (string, bool) {
		pause := a.NewPause(next.Cordoned, c.Reason, c.Until)
		if next.Cordoned != nil && a.ShortensPause(c.Until, next.Cordoned.Until) {
			pause = next.Cordoned // a pinned-only cordon can still become a full one
		}
		isUnchanged := next.Cordoned != nil && *pause == *next.Cordoned && next.PinnedOnly == c.PinnedOnly
		wouldWeaken := c.PinnedOnly && next.CordonBlocks(true) // the agent has a full cordon, which blocks pinned jobs too
		if isUnchanged || wouldWeaken {
			return "", false
		}

		next.Cordoned = pause
		next.PinnedOnly = c.PinnedOnly
		return record.TruncateEventDetail(c.Reason), true
	})
	return nil
}

// uncordonAgents lets agents receive new jobs again. An operator's command also withdraws their pending stop
// requests. The expiry of a timed cordon, for which c.Until is set, does not.
func (a *agentApplier) uncordonAgents(c *command.CordonAgents, r *command.Result) {
	a.updateAgents(c.IDs, r, job.AgentUncordoned, func(next *model.Agent) (string, bool) {
		if entry.IsStaleResume(c.Until, entry.CopyOrZero(next.Cordoned).Until) {
			return "", false
		}
		clearsStop := c.Until == 0 && next.PendingStop != nil
		changed := next.Cordoned != nil || clearsStop
		next.Cordoned = nil
		next.PinnedOnly = false
		if c.Until == 0 {
			next.PendingStop = nil
		}
		return "", changed
	})
}

// uncordonIfUpgraded ends the pinned-only cordon of an agent that has stopped offering a handler version.
// Such a cordon admits only pinned jobs, so that the agent can finish the work of its versions. If it
// outlasted an upgrade in place, the agent would never receive a job again. old is the row before the upgrade.
func (a *agentApplier) uncordonIfUpgraded(old *model.Agent) {
	ids := []string{string(old.Key())}
	a.updateAgents(ids, new(command.Result), job.AgentUncordoned, func(next *model.Agent) (string, bool) {
		next.Cordoned = nil
		next.PinnedOnly = false
		isGone := func(c job.Capability) bool { return c.Pin && !slices.Contains(next.Capabilities, c) }
		wasUpgraded := slices.ContainsFunc(old.Capabilities, isGone)
		return fact.HandlerVersionChanged.Text(), wasUpgraded
	})
}

// setOrClearAgentOrders sets or clears the pending stop request of each listed agent. If c.Action
// is nonzero, it requests a drain, shutdown or restart. If c.Action is zero, the agent has
// completed a request, and the function clears it. c.CompletedOrderIndex identifies the completed
// request.
func (a *agentApplier) setOrClearAgentOrders(c *command.RequestAgentAction, r *command.Result) *job.Error {
	if c.Action == 0 {
		a.updateAgents(c.IDs, r, job.AgentChanged, func(next *model.Agent) (string, bool) {
			if next.PendingStop == nil || next.PendingStop.LogIndex != c.CompletedOrderIndex {
				return "", false
			}
			detail := fact.StopCompleted.Text(next.PendingStop.Action)
			next.PendingStop = nil
			return detail, true
		})
		return nil
	}

	detail := c.Action.String()
	if c.Reason != "" {
		detail += ": " + c.Reason
	}
	detail = record.TruncateEventDetail(detail)

	a.updateAgents(c.IDs, r, job.AgentStopRequested, func(next *model.Agent) (string, bool) {
		// A drain also cordons the agent fully, unless it already has a full cordon that does not expire.
		cordonExpires := a.SchemaVersion >= gate.LongestPause && next.Cordoned != nil && next.Cordoned.Until != 0
		addsCordon := c.Action == job.StopDrain && (!next.CordonBlocks(true) || cordonExpires)
		if addsCordon {
			next.Cordoned = &job.Pause{At: a.Now, By: a.Actor, Reason: cmp.Or(c.Reason, "drained")}
			next.PinnedOnly = false
		}
		if next.Status == job.AgentLeft {
			return detail, addsCordon // the agent has already exited, so no stop request is needed
		}

		next.PendingStop = &model.PendingStop{
			Action:    c.Action,
			Immediate: c.Immediate,
			Deadline:  c.Deadline,
			At:        a.Now,
			By:        a.Actor,
			Reason:    c.Reason,
			LogIndex:  a.Index,
		}
		return detail, true
	})
	return nil
}
