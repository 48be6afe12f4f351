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
	runTestOnce(t, "workflow: w\nsteps: [{id: a, foreach: [1], job: one}]\n", false, func(b *harness) {
		id := b.startRun("{}")
		b.setClockOffset(time.Hour)
		b.stopTerm()
		b.executePendingJobs()
		last, err := (&leaderTerm{Service: b.service}).loadRunAndPlanTransition(b.t.Context(), newShard(), id, disk.OK)
		if err != nil || last == nil || last.runAfter.State.Ended() {
			b.t.Fatalf("no turn after which another one follows: %+v, %v", last, err)
		}
		b.MustApply(last.command)
		b.setClockOffset(0)
		b.startTerm()
		b.wantCompleted(id)
	})
}

// TestDelayAfterClockJumpsForward: a short wait is as short right after the clock was set forward.
func TestDelayAfterClockJumpsForward(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, delay: 1s}]\n", func(b *harness) {
		b.setClockOffset(time.Hour)
		id := b.startRun("{}")
		time.Sleep(time.Second)
		b.wantCompleted(id)
	})
}

// TestWakeupAfterClockJumpsBack: a run that was woken by a clock that is set back before its turn is woken again.
func TestWakeupAfterClockJumpsBack(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps: [{id: a, delay: 30s}]\n", func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(wakeupLoadInterval - time.Millisecond)
		x := b.service.activeTerm.Load()
		runShard := x.shards[id%numShards]
		runShard.mu.Lock()
		runShard.throttledRuns[id] = struct{}{} // so that it gets no turn meanwhile
		runShard.mu.Unlock()
		b.setClockOffset(time.Hour)
		time.Sleep(2 * time.Second)
		b.setClockOffset(0)
		runShard.mu.Lock()
		delete(runShard.throttledRuns, id)
		runShard.mu.Unlock()
		time.Sleep(wakeupLoadInterval)
		b.wantCompleted(id)
	})
}
