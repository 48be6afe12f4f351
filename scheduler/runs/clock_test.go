package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/disk"
)

// setClock lets the leader do what it can, and then has its clock be wrong by so much.
func (b *harness) setClock(ahead time.Duration) {
	synctest.Wait()
	b.ahead.Store(int64(ahead))
}

func (b *harness) wantCompleted(id job.ID) {
	b.t.Helper()
	synctest.Wait()
	if r := b.run(id); r.State != job.RunCompleted {
		b.t.Errorf("the run is %s, and is to be looked at at %s; it is %s", r.State, r.WakeAt, b.service.wallNow())
	}
}

// TestImmediateTransitionIgnoresClock: a turn that is to follow at once does, whatever the clock of the one before has shown.
func TestImmediateTransitionIgnoresClock(t *testing.T) {
	runTestOnce(t, "workflow: w\nsteps: [{id: a, foreach: [1], job: one}]\n", false, func(b *harness) {
		id := b.start("{}")
		b.setClock(time.Hour)
		b.stop()
		b.round()
		last, err := (&term{Service: b.service}).nextTransition(b.t.Context(), newShard(), id, disk.OK)
		if err != nil || last == nil || last.next.State.Ended() {
			b.t.Fatalf("no turn after which another one follows: %+v, %v", last, err)
		}
		b.MustApply(last.command)
		b.setClock(0)
		b.lead()
		b.wantCompleted(id)
	})
}

// TestClock_forward: a short wait is as short right after the clock was set forward.
func TestClock_forward(t *testing.T) {
	runTest(t, "workflow: w\nsteps: [{id: a, delay: 1s}]\n", func(b *harness) {
		b.setClock(time.Hour)
		id := b.start("{}")
		time.Sleep(time.Second)
		b.wantCompleted(id)
	})
}

// TestClock_back: a run that was woken by a clock that is set back before its turn is woken again.
func TestClock_back(t *testing.T) {
	runTest(t, "workflow: w\nsteps: [{id: a, delay: 30s}]\n", func(b *harness) {
		id := b.start("{}")
		time.Sleep(lookaheadInterval - time.Millisecond)
		x := b.service.term.Load()
		rests := x.shards[id%numShards]
		rests.mu.Lock()
		rests.throttled[id] = struct{}{} // so that it gets no turn meanwhile
		rests.mu.Unlock()
		b.setClock(time.Hour)
		time.Sleep(2 * time.Second)
		b.setClock(0)
		rests.mu.Lock()
		delete(rests.throttled, id)
		rests.mu.Unlock()
		time.Sleep(lookaheadInterval)
		b.wantCompleted(id)
	})
}
