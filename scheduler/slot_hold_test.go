package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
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
	runWithHarness(t, Config{}, func(h *harness) {
		p := newBusyPool(h, 1, time.Second)
		id := p.submitUrgent()
		p.missTurns(turnsBeforeHold - 1)
		p.wantRunning(1)
		p.missTurns(1)
		p.wantRunning(0)
		h.wantJobState(id, job.Pending)

		reasons, err := h.scheduler.Explain(h.t.Context(), h.submitJob(model.Spec{Queue: "plain"}))
		want := "with 1 slot briefly reserved for job " + id.String() + ", which is waiting for rate limit r"
		if err != nil || len(reasons) != 1 || !strings.HasSuffix(reasons[0].Text, want) {
			t.Errorf("Explain() = %+v, %v; want %q", reasons, err, want)
		}
		h.advanceClock(time.Second)
		h.wantJobState(id, job.Dispatched)
	})
}

func TestSlowRateWaitsForASlot(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		const interval = 4 * time.Second
		p := newBusyPool(h, 1, interval)
		id := p.submitUrgent()
		// untilNextStart returns the time until the backlog starts its next job.
		untilNextStart := func() (d time.Duration) {
			for n := len(p.free.heldAttempts()); len(p.free.heldAttempts()) == n && d < 2*interval; d += interval / 20 {
				h.advanceClock(interval / 20)
				p.free.acceptAllDispatches()
			}
			return d
		}
		untilNextStart()
		for range 3 {
			p.freeSlot()
			p.wantRunning(1)
			untilNextStart()
		}
		// The backlog continues if no slot becomes free.
		if got, want := untilNextStart(), interval+interval/10; got != want {
			t.Errorf("the backlog started a job after %s, want %s", got, want)
		}
		h.advanceClock(interval)
		h.wantJobState(id, job.Pending)
		p.freeSlot()
		h.wantJobState(id, job.Dispatched)
	})
}

func TestAgentHoldsOneSlotForAllKeys(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		p := newBusyPool(h, 3, time.Second)
		other := []job.Rate{{Key: "other", N: 1, Per: job.Second}}
		for range 8 {
			h.submitJob(model.Spec{Rate: other})
		}
		h.submitJob(model.Spec{Queue: "urgent", Rate: other, Priority: 9})
		p.submitUrgent()
		p.missTurns(turnsBeforeHold)
		p.freeSlot()
		p.wantRunning(2)
	})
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

func TestSlotHoldExpires(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		setRate := func(per job.Duration, burst int) {
			h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "r", Rate: &job.RateLimit{N: 1, Per: per, Burst: burst}}})
		}
		setRate(job.Second, 3)
		p := newBusyPool(h, 1, time.Second)
		id := p.submitUrgent()
		p.missTurns(turnsBeforeHold)
		setRate(job.DurationOf(time.Hour), 1) // delays the next start by two seconds
		p.wantRunning(0)
		h.advanceClock(maxSlotHold + plannedStartGrace)
		h.wantJobState(id, job.Pending)
		p.wantRunning(1)
	})
}

func TestConsecutiveSlotHoldsLeaveTimeForOtherJobs(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		p := newBusyPool(h, 1, time.Second)
		for _, key := range "abcdefgh" {
			rate := []job.Rate{{Key: string(key), N: 1, Per: job.Second}}
			for range 30 {
				h.submitJob(model.Spec{Rate: rate})
				h.submitJob(model.Spec{Queue: "urgent", Rate: rate, Priority: 9})
			}
		}
		const ticks = 400
		for range ticks {
			h.submitJob(model.Spec{Queue: "plain"})
		}
		idle := 0
		for range ticks {
			h.advanceClock(50 * time.Millisecond)
			p.free.acceptAllDispatches()
			for _, held := range p.free.heldAttempts() {
				p.free.completeHeldJob(held.Job)
				p.free.acceptAllDispatches() // the next result would discard them
			}
			if p.busy.acceptAllDispatches(); len(p.busy.heldAttempts()) == 0 {
				idle++
			} else {
				p.freeSlot()
			}
		}
		if idle == 0 || idle > ticks/4 {
			t.Errorf("the slot was idle in %d of %d samples, want some reservations but at most a quarter", idle, ticks)
		}
	})
}

func TestUnitsAreNotHeldWhileNoSlotCanBeHeld(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	runWithHarness(t, Config{}, func(h *harness) {
		p := newBusyPool(h, 1, time.Second)
		const keys = "abcdefgh"
		ticks := testenv.NormalOrLong(150, 250)
		var urgent []job.ID
		for _, key := range keys {
			rate, units := []job.Rate{{Key: "rate" + string(key), N: 1, Per: job.Second}}, []job.Concurrency{{Key: "db" + string(key), Limit: 1}}
			for range ticks {
				h.submitJob(model.Spec{Rate: rate})
				h.submitJob(model.Spec{Concurrency: units})
			}
			urgent = append(urgent, h.submitJob(model.Spec{Queue: "urgent", Rate: rate, Concurrency: units, Priority: 9}))
		}
		for range ticks {
			h.submitJob(model.Spec{Queue: "plain"})
			h.submitJob(model.Spec{Rate: p.rate})
			h.submitJob(model.Spec{Queue: "urgent", Rate: p.rate, Priority: 7}) // competes for the slot holds
		}
		starts := 0
		for range ticks {
			h.advanceClock(310 * time.Millisecond)
			p.free.acceptAllDispatches()
			for _, held := range p.free.heldAttempts() {
				starts += len(h.getJob(held.Job).Concurrency)
				p.free.completeHeldJob(held.Job)
				p.free.acceptAllDispatches() // the next result would discard them
			}
			if p.busy.acceptAllDispatches(); len(p.busy.heldAttempts()) > 0 {
				p.freeSlot()
			}
		}
		if possible := ticks * len(keys); starts < possible*3/4 {
			t.Errorf("the concurrency keys started %d of %d possible jobs, want at least three quarters", starts, possible)
		}
		for _, id := range urgent {
			h.wantJobState(id, job.Completed)
		}
	})
}
