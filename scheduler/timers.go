package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// timerLoop handles the term's timers as they expire.
func (t *leaderTerm) timerLoop(ctx context.Context) {
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.timers.WakeupChan():
		case <-alarm.C:
		}

		var wait time.Duration
		t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
			now := t.clock.now()
			for timer := t.timers.PopDue(now); timer != nil; timer = t.timers.PopDue(now) {
				t.handleTimer(timer.Owner, now, fx)
				// A handler that sets its timer to a past time must not keep this loop, and the lock, forever.
				t.timers.PostponeIfDue(timer, now, time.Millisecond)
			}
			wait = t.timers.PrepareSleep(now)
		})
		alarm.Reset(wait)
	}
}

// after calls f with the mutex held, once d has passed.
func (t *leaderTerm) after(d time.Duration, f func()) {
	t.timers.Set(&timerq.Timer{Owner: f}, t.clock.now()+d)
}

// handleTimer handles an expired timer according to the type of its owner.
func (t *leaderTerm) handleTimer(owner any, now time.Duration, fx *deferredEffects) {
	switch o := owner.(type) {
	case *attempt:
		t.handleAttemptDeadline(o, now, fx)
	case *releasedAttempt:
		t.finishReleased((*attempt)(o), fx)
	case *heldJob:
		t.proposeRelease(o, fx)
	case *agent:
		t.handleLeaseExpiry(o, now, fx)
	case *drainTimerOwner:
		t.sendStopOrderIfDue((*agent)(o), fx)
	case *agentBackoff:
		t.credits.updateAvailability(o.agent)
	case *circuit:
		t.handleCircuitTimer(o, now, fx)
	case *rateLimiter:
		t.limiters.queueRecheck(&o.dispatchBlocker)
	case *rejectBackoff:
		t.rejectBackoffs.handleTimer(o, now)
	case func():
		o()
	default:
		panic(fmt.Sprintf("scheduler: unexpected timer owner of type %T", owner))
	}
}
