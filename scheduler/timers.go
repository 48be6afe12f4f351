package scheduler

import (
	"context"
	"time"
)

// timerLoop handles the term's timers as they expire.
func (t *term) timerLoop(ctx context.Context) error {
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.timers.Wake():
		case <-alarm.C:
		}
		var wait time.Duration
		t.withLock(ctx, func(fx *effects) {
			now := t.now()
			for tm := t.timers.PopDue(now); tm != nil; tm = t.timers.PopDue(now) {
				t.handleTimer(tm.Owner, now, fx)
			}
			wait = t.timers.Rearm(now)
		})
		alarm.Reset(wait)
	}
}

// handleTimer handles an expired timer according to the type of its owner.
func (t *term) handleTimer(owner any, now time.Duration, fx *effects) {
	owner.(interface {
		expire(*term, time.Duration, *effects)
	}).expire(t, now, fx)
}
