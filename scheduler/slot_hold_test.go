package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// busyPool has an agent that always has jobs waiting. Another agent has free slots and a backlog on
// a rate key.
type busyPool struct {
	*harness

	busy, free *fakeAgent
	rate       []job.Rate
	interval   time.Duration
}

func newBusyPool(h *harness, slots int, interval time.Duration) *busyPool {
	p := &busyPool{h, h.connectAgent("busy", slots), h.connectAgent("free", 100), []job.Rate{{Key: "r", N: 1, Per: job.DurationOf(interval)}}, interval}
	p.busy.hello.Queues = []string{"plain", "urgent"}
	p.busy.connect()
	p.busy.sendHeartbeat()
	p.free.sendHeartbeat()
	for range 14 {
		h.submitJob(model.Spec{Rate: p.rate})
		h.submitJob(model.Spec{Queue: "plain"})
	}
	p.busy.acceptAllDispatches()
	p.free.acceptAllDispatches()
	h.advanceClock(interval / 10)
	return p
}

// submitUrgent submits a job for the busy agent and waits until it is first in line for the rate. Its
// queue is a new tenant, which starts behind the backlog's next job.
func (p *busyPool) submitUrgent() job.ID {
	id := p.submitJob(model.Spec{Queue: "urgent", Rate: p.rate, Priority: 9})
	p.awaitStart()
	return id
}

// missTurns lets the rate allow n starts. After each, it frees one slot of the busy agent.
func (p *busyPool) missTurns(n int) {
	for range n {
		p.awaitStart()
		p.freeSlot()
	}
}

func (p *busyPool) awaitStart() {
	p.advanceClock(p.interval)
	p.free.acceptAllDispatches()
}

func (p *busyPool) freeSlot() {
	p.busy.completeHeldJob(p.busy.heldAttempts()[0].Job)
	p.busy.acceptAllDispatches()
}

func (p *busyPool) wantRunning(want int) {
	p.t.Helper()
	if p.busy.acceptAllDispatches(); len(p.busy.heldAttempts()) != want {
		p.t.Fatalf("the busy agent has %d jobs, want %d", len(p.busy.heldAttempts()), want)
	}
}

func TestRateLimitedJobHoldsASlot(t *testing.T) {
	t.Parallel()
	for interval, turns := range map[time.Duration]int{time.Second: turnsBeforeHold, 8 * time.Second: turnsBeforeLongSlotHold} {
		t.Run(interval.String(), func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				p := newBusyPool(h, 1, interval)
				id := p.submitUrgent()
				p.missTurns(turns - 1)
				p.wantRunning(1)
				p.missTurns(1)
				p.wantRunning(0)
				h.wantJobState(id, job.Pending)
				h.advanceClock(interval)
				h.wantJobState(id, job.Dispatched)
			})
		})
	}
}

func TestRateKeyHoldsOneSlotOfAPool(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		p := newBusyPool(h, 3, time.Second)
		for _, tenant := range []string{"x", "y", "z"} {
			h.submitJob(model.Spec{Queue: "urgent", Rate: p.rate, Priority: 9, FairnessKey: tenant})
		}
		p.awaitStart()
		p.missTurns(turnsBeforeHold)
		p.freeSlot()
		p.wantRunning(2)
	})
}

func TestSlotIsNotHeldForJobThatCannotRun(t *testing.T) {
	t.Parallel()
	for name, stall := range map[string]func(id job.ID) command.Command{
		"cancelled":    func(id job.ID) command.Command { return &command.Cancel{Job: id} },
		"key paused":   func(job.ID) command.Command { return &command.PauseLimit{Key: "r", Paused: true} },
		"queue paused": func(job.ID) command.Command { return &command.PauseQueue{Queue: "urgent", Paused: true} },
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				p := newBusyPool(h, 1, time.Second)
				id := p.submitUrgent()
				p.missTurns(turnsBeforeHold)
				p.wantRunning(0)
				h.mustApply(stall(id))
				p.wantRunning(1)
			})
		})
	}
}
