package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// newTestLimiters returns limiters without groups, agents or placement.
func newTestLimiters(store *fakeStore) *limiters {
	return newLimiters(&matcherConfig{store: store, clock: termClock{time.Now()}, feedCursor: new(feedCursor), timers: timerq.New()}, newWakeChannel())
}

// newGroupWithLimits returns a group that holds a reference to the limits of spec.
func newGroupWithLimits(l *limiters, spec model.Spec) *readyGroup {
	key := groupKeyOf(testJob(1, spec))
	return &readyGroup{key: key, constraints: l.retainConstraints(key)}
}

func TestSemaphoreIsHeldFromProposalToRelease(t *testing.T) {
	t.Parallel()
	l := newTestLimiters(new(fakeStore))
	g := newGroupWithLimits(l, model.Spec{Concurrency: []job.Concurrency{{Key: "db", Limit: 1}}})
	wantBlocked := func(when string, want bool) {
		t.Helper()
		if got := l.blockerFor(g) != nil; got != want {
			t.Fatalf("%s: unexpected blocked = %t", when, got)
		}
	}
	r, _ := l.chargeForDispatch(g, nil)
	wantBlocked("after the proposal", true)
	l.settleCharge(r, 0)
	wantBlocked("after a rejected dispatch", false)

	r, _ = l.chargeForDispatch(g, nil)
	l.settleCharge(r, 7)
	l.feedCursor.logIndex = 6
	l.releaseReportedCharges()
	wantBlocked("before the feed reports the dispatch", true)

	held := l.retainConstraints(g.key)
	l.acquireForAttempt(held, nil)
	l.feedCursor.logIndex = 7
	l.releaseReportedCharges()
	wantBlocked("while the attempt runs", true)
	l.releaseForAttempt(held, false, nil)
	wantBlocked("after the attempt", false)

	if l.unrefConstraints(g.constraints); len(l.semaphores)+len(l.tenants) != 0 {
		t.Errorf("%d semaphores and %d tenants remain, want none", len(l.semaphores), len(l.tenants))
	}
}

func TestRateLimiterOutlivesItsLastGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newTestLimiters(new(fakeStore))
		spec := model.Spec{Rate: []job.Rate{{Key: "api", N: 1, Per: job.Second}}}
		g := newGroupWithLimits(l, spec)
		r, charges := l.chargeForDispatch(g, nil)
		if len(charges) != 1 || charges[0].DelayMicros != time.Second.Microseconds() {
			t.Fatalf("charges = %+v", charges)
		}
		l.feedCursor.logIndex = 1
		l.settleCharge(r, 1)
		l.unrefConstraints(g.constraints)

		g = newGroupWithLimits(l, spec)
		if l.blockerFor(g) == nil {
			t.Error("a second job was allowed to start within the interval")
		}
		if time.Sleep(time.Second); l.blockerFor(g) != nil {
			t.Error("group is still blocked after the interval")
		}
	})
}

func TestRateIsRefundedIfTheDispatchIsNotCommitted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newTestLimiters(new(fakeStore))
		g := newGroupWithLimits(l, model.Spec{Rate: []job.Rate{{Key: "api", N: 1, Per: job.Hour}}})
		r, _ := l.chargeForDispatch(g, nil)
		if l.blockerFor(g) == nil {
			t.Error("a proposed dispatch did not use up the rate")
		}
		if l.settleCharge(r, 0); l.blockerFor(g) != nil {
			t.Error("a dispatch that was not committed used up the rate")
		}
	})
}

func TestRateLimiterResumesFromTheStoredTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newTestLimiters(&fakeStore{nextRateStarts: map[model.Key]int64{"api": time.Second.Microseconds()}})
		if g := newGroupWithLimits(l, model.Spec{Rate: []job.Rate{{Key: "api", N: 1, Per: job.Second}}}); l.blockerFor(g) == nil {
			t.Error("the next start time stored by the previous leader was ignored")
		}
	})
}
