package scheduler

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// What operators say of an agent is in its row: the leader reads it there whenever the feed tells
// of a change, and when the agent connects. So it holds for one that was away, and whoever leads.

// instructed takes over what operators have said of an agent.
func (t *term) instructed(key job.Key, fx *effects) {
	a := t.agents[key]
	if a == nil {
		return
	}
	was := a.row.ServerLabels
	t.readInstructions(a)
	switch {
	case !a.welcomed:
	case !a.row.AcceptsJobs():
		t.withdraw(a)
		t.restick(a)
		t.carryOut(a, fx)
	case a.row.Status == job.AgentReady && (a.class == nil || !slices.Equal(was, a.row.ServerLabels)):
		t.enlist(a)
	}
}

func (t *term) readInstructions(a *agent) {
	if row, err := t.s.machine.Agent(a.key); err == nil {
		a.row.CopyOperatorSettings(row)
	}
}

// greets takes over what was said while the agent was away. An order was for the process that was
// there then: another one has nothing to do any more.
func (t *term) greets(a *agent, env *wire.Envelope, fx *effects) {
	t.readInstructions(a)
	if o := a.row.Order; o != nil && !env.Again && env.Up.Seen == 0 {
		a.row.Order = nil
		fx.propose(&command.OrderAgents{IDs: []string{string(a.key)}, Done: o.Index}, nil)
	}
}

// carryOut has an agent do what it was told to do, once its jobs have ended or should not be
// waited for.
func (t *term) carryOut(a *agent, fx *effects) {
	o := a.row.Order
	if o == nil || !a.welcomed || a.ordered == o.Index {
		return
	}
	if !o.Immediate && a.inflight()+a.freed > 0 {
		left := o.Deadline.Sub(wall()).Duration()
		if o.Deadline == 0 || left > 0 {
			if o.Deadline != 0 {
				a.patience.owner = (*patience)(a)
				t.setTimer(&a.patience, t.now()+left)
			}
			return
		}
	}
	a.ordered = o.Index
	fx.send(a, wire.Message{Drain: &wire.Drain{Reason: o.Reason, Restart: o.Action == job.OrderRestart}})
}

// patience is an agent that is not waited for much longer.
type patience agent

// expire implements expirer.
func (p *patience) expire(t *term, _ time.Duration, fx *effects) { t.carryOut((*agent)(p), fx) }

// carryOutIdle does so for agents of which the last job has just ended.
func (t *term) carryOutIdle(fx *effects) {
	for _, a := range t.idle {
		t.carryOut(a, fx)
	}
	t.idle = slices.Delete(t.idle, 0, len(t.idle))
}
