package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// When an operator cordons an agent, asks it to stop or sets its labels, the change is stored in
// the agent's row. The leader reads the row when the event feed reports a change, and when the
// agent connects. These settings therefore survive leader changes. They also take effect on an
// agent that was offline at the time of the change.

// handleAgentOperatorChange applies an operator's change to an agent's cordon, stop request or
// labels.
func (t *leaderTerm) handleAgentOperatorChange(key model.Key, fx *deferredEffects) {
	a := t.agents.byKey[key]
	if a == nil {
		return
	}

	oldLabels, oldHandlers := a.registration.ServerLabels, handlerKeysOf(&a.registration)
	t.loadCordonAndLabels(a)
	if a.session != sessionWelcomed {
		return
	}

	changed := !slices.Equal(oldHandlers, handlerKeysOf(&a.registration)) || !slices.Equal(oldLabels, a.registration.ServerLabels)
	if a.registration.Status == job.AgentReady && (a.class == nil || changed) {
		t.placement.enableAgent(a)
	}

	if !a.registration.AcceptsJobs(false) {
		for _, att := range a.attempts {
			att.recall("the agent was cordoned or asked to stop", fx)
		}
		t.sendStopOrderIfDue(a, fx)
	}
}

func (t *leaderTerm) loadCordonAndLabels(a *agent) {
	if row, err := t.scheduler.machine.Agent(a.key); err == nil {
		model.CopyAgentOperatorSettings(&a.registration, row)
	}
}

// loadCordonAndLabelsOnConnect loads the operator settings of an agent that is connecting.
//
// If a new agent process connects, any pending stop request is marked as completed. The request was
// meant only for the process that was running when the operator made the request.
func (t *leaderTerm) loadCordonAndLabelsOnConnect(a *agent, env *wire.Envelope, fx *deferredEffects) {
	t.loadCordonAndLabels(a)
	if order := a.registration.PendingStop; order != nil && isNewProcess(env) {
		a.registration.PendingStop = nil
		fx.queueProposal(&command.RequestAgentAction{IDs: []string{string(a.key)}, CompletedOrderIndex: order.LogIndex}, nil)
	}
}

// sendStopOrderIfDue sends the agent its pending stop or restart request. An immediate request is
// sent right away. Any other request waits until the agent has no jobs left or the request's
// deadline has passed.
func (t *leaderTerm) sendStopOrderIfDue(a *agent, fx *deferredEffects) {
	order := a.registration.PendingStop
	if order == nil || a.session != sessionWelcomed || a.sentStopOrderIndex == order.LogIndex {
		return
	}

	if !order.Immediate && a.inflightJobs()+a.finishingAttempts > 0 {
		if order.Deadline == 0 {
			return
		}
		if left := order.Deadline.Sub(t.scheduler.machine.Now()).Duration(); left > 0 {
			a.drainTimer.Owner = (*drainTimerOwner)(a)
			t.timers.Set(&a.drainTimer, t.clock.now()+left)
			return
		}
	}

	a.sentStopOrderIndex = order.LogIndex
	fx.sendToAgent(a, wire.Message{Drain: &wire.Drain{Reason: order.Reason, Restart: order.Action == job.StopRestart}})
}

// drainTimerOwner distinguishes an agent's drain timer from its other timers.
type drainTimerOwner agent

// sendStopOrdersToIdleAgents sends pending stop requests to the agents whose last job has just
// finished.
func (t *leaderTerm) sendStopOrdersToIdleAgents(fx *deferredEffects) {
	for _, a := range t.agents.idleWithStopOrder {
		t.sendStopOrderIfDue(a, fx)
	}
	t.agents.idleWithStopOrder = slices.Delete(t.agents.idleWithStopOrder, 0, len(t.agents.idleWithStopOrder))
}
