package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/disk"
)

// setClockOffset lets the leader do what it can, and then has its clock be wrong by so much.
func (h *harness) setClockOffset(offset time.Duration) {
	synctest.Wait()
	h.clockOffset.Store(int64(offset))
}

func (h *harness) wantCompleted(id job.ID) {
	h.t.Helper()
	synctest.Wait()
	if r := h.getRun(id); r.State != job.RunCompleted {
		h.t.Errorf("the run is %s, and is to be looked at at %s; it is %s", r.State, r.WakeAt, h.service.wallNow())
	}
}

// TestImmediateTransitionIgnoresClock: a turn that is to follow at once does, whatever the clock of the one before has shown.
func TestImmediateTransitionIgnoresClock(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, foreach: [1], job: one}]\n", false, func(h *harness) {
		id := h.startRun("{}")
		h.setClockOffset(time.Hour)
		h.stopTerm()
		h.executePendingJobs()
		last, err := (&leaderTerm{Service: h.service}).loadRunAndPlanTransition(h.t.Context(), newShard(), id, disk.OK)
		if err != nil || last == nil || last.runAfter.State.Ended() {
			h.t.Fatalf("no turn after which another one follows: %+v, %v", last, err)
		}
		h.MustApply(last.command)
		h.setClockOffset(0)
		h.startTerm()
		h.wantCompleted(id)
	})
}

// TestDelayAfterClockJumpsForward: a short wait is as short right after the clock was set forward.
func TestDelayAfterClockJumpsForward(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, delay: 1s}]\n", func(h *harness) {
		h.setClockOffset(time.Hour)
		id := h.startRun("{}")
		time.Sleep(time.Second)
		h.wantCompleted(id)
	})
}

// TestWakeupAfterClockJumpsBack: a run that was woken by a clock that is set back before its turn is woken again.
func TestWakeupAfterClockJumpsBack(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, delay: 30s}]\n", func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(wakeupLoadInterval - time.Millisecond)
		term := h.service.activeTerm.Load()
		runShard := term.shards[id%numShards]
		runShard.mu.Lock()
		runShard.throttledRuns[id] = struct{}{} // so that it gets no turn meanwhile
		runShard.mu.Unlock()
		h.setClockOffset(time.Hour)
		time.Sleep(2 * time.Second)
		h.setClockOffset(0)
		runShard.mu.Lock()
		delete(runShard.throttledRuns, id)
		runShard.mu.Unlock()
		time.Sleep(wakeupLoadInterval)
		h.wantCompleted(id)
	})
}
