package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// setClockOffset waits until the leader is idle and then skews its wall clock by offset.
func (h *harness) setClockOffset(offset time.Duration) {
	synctest.Wait()
	h.clockOffset.Store(int64(offset))
}

func (h *harness) wantCompleted(id job.ID) {
	h.t.Helper()
	synctest.Wait()
	if r := h.getRun(id); r.State != job.RunCompleted {
		h.t.Errorf("run is %s with wake time %s at %s, want completed", r.State, r.WakeAt, h.service.wallNow())
	}
}

// This test computes one transition while the clock is an hour ahead, and then corrects the clock.
// The next transition is due immediately, and must not wait for that hour to pass.
func TestImmediateTransitionIgnoresClock(t *testing.T) {
	// The "set" step produces enough output to fill one transition. The "log" step therefore runs
	// in a second transition, which is due immediately.
	const source = `{workflow: w, steps: [{job: one}, {set: "${{ range(60000) }}"}, {log: done}]}`
	runTestOnce(t, source, false, func(h *harness) {
		id := h.startRun("{}")
		h.setClockOffset(time.Hour)
		h.stopTerm()
		h.executePendingJobs()
		last := h.mustPlan(h.getRun(id))
		if last.runAfter.State.Ended() {
			h.t.Fatal("the transition ends the run")
		}
		h.MustApply(last.command)
		h.setClockOffset(0)
		h.startTerm()
		h.wantCompleted(id)
	})
}

// A short delay expires on time even if the clock has just jumped forward.
func TestDelayAfterClockJumpsForward(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, delay: 1s}]\n", func(h *harness) {
		h.setClockOffset(time.Hour)
		id := h.startRun("{}")
		time.Sleep(time.Second)
		h.wantCompleted(id)
	})
}

// The clock can jump back after a workflow run is woken but before its transition is computed. The
// run must then be woken again later.
func TestWakeupAfterClockJumpsBack(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, delay: 30s}]\n", func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(wakeupLoadInterval - time.Millisecond)
		term := h.service.activeTerm.Load()
		shard := term.shards[id%numShards]
		shard.mu.Lock()
		shard.queuedIDs[id] = struct{}{} // prevents transitions while the clock is skewed
		shard.mu.Unlock()
		h.setClockOffset(time.Hour)
		time.Sleep(2 * time.Second)
		h.setClockOffset(0)
		shard.mu.Lock()
		delete(shard.queuedIDs, id)
		shard.mu.Unlock()
		time.Sleep(wakeupLoadInterval)
		h.wantCompleted(id)
	})
}
