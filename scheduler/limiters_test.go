package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// newTestLimiters returns limiters without groups, agents or placement.
func newTestLimiters(store *fakeStore) *limiters {
	return newLimiters(&matcherConfig{store: store, clock: termClock{time.Now()}, feedCursor: new(feedCursor), timers: timerq.New()}, newWakeChannel())
}

// newGroupWithLimits returns a group that holds a reference to the limits of spec.
func newGroupWithLimits(x *limiters, spec job.Spec) *readyGroup {
	key := groupKeyOf(testJob(1, spec))
	return &readyGroup{key: key, constraints: x.retainConstraints(key)}
}

func TestSemaphoreIsHeldFromReservationToRelease(t *testing.T) {
	t.Parallel()
	x := newTestLimiters(new(fakeStore))
	g := newGroupWithLimits(x, job.Spec{Concurrency: []job.Concurrency{{Key: "db", Limit: 1}}})
	wantBlocked := func(when string, want bool) {
		t.Helper()
		if got := x.blockerFor(g) != nil; got != want {
			t.Fatalf("%s: blocked = %t", when, got)
		}
	}
	r, _ := x.reserveForDispatch(g.constraints, nil)
	wantBlocked("after reserve", true)
	x.settleReservation(r, 0)
	wantBlocked("after a rejected dispatch", false)

	r, _ = x.reserveForDispatch(g.constraints, nil)
	x.settleReservation(r, 7)
	x.feedCursor.logIndex = 6
	x.releaseReportedReservations()
	wantBlocked("before the feed reports the dispatch", true)

	held := x.retainConstraints(g.key)
	x.acquireForAttempt(held, nil)
	x.feedCursor.logIndex = 7
	x.releaseReportedReservations()
	wantBlocked("while the attempt runs", true)
	x.releaseForAttempt(held, false, nil)
	wantBlocked("after the attempt", false)

	if x.unrefConstraints(g.constraints); len(x.semaphores)+len(x.tenants) != 0 {
		t.Errorf("%d semaphores and %d tenants are left", len(x.semaphores), len(x.tenants))
	}
}

func TestRateLimiterOutlivesItsLastGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newTestLimiters(new(fakeStore))
		spec := job.Spec{Rate: []job.Rate{{Key: "api", N: 1, Per: job.Second}}}
		g := newGroupWithLimits(x, spec)
		r, charges := x.reserveForDispatch(g.constraints, nil)
		if len(charges) != 1 || charges[0].DelayMicros != time.Second.Microseconds() {
			t.Fatalf("charges = %+v", charges)
		}
		x.settleReservation(r, 0)
		x.unrefConstraints(g.constraints)

		g = newGroupWithLimits(x, spec)
		if x.blockerFor(g) == nil {
			t.Error("a second job may start within the interval")
		}
		if time.Sleep(time.Second); x.blockerFor(g) != nil {
			t.Error("still blocked after the interval")
		}
	})
}

func TestRateLimiterResumesFromTheStoredTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newTestLimiters(&fakeStore{nextRateStarts: map[job.Key]int64{"api": time.Second.Microseconds()}})
		if g := newGroupWithLimits(x, job.Spec{Rate: []job.Rate{{Key: "api", N: 1, Per: job.Second}}}); x.blockerFor(g) == nil {
			t.Error("the previous leader's start was ignored")
		}
	})
}
