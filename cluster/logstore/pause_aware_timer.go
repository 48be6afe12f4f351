package logstore

import (
	"sync"
	"time"
)

// pauseAwareTimerSteps is in how many steps a pauseAwareTimer waits.
const pauseAwareTimerSteps = 10

// pauseAwareTimer calls onExpire when it isn't stopped within a time in which this process ran. A
// process that was paused, with its machine or by a signal, has not waited for the
// disk meanwhile: whatever the clock says then, a pause counts as a single step.
type pauseAwareTimer struct {
	mu           sync.Mutex
	timer        *time.Timer
	stepDuration time.Duration
	stepsLeft    int // zero: over
	onExpire     func()
}

func newPauseAwareTimer(limit time.Duration, onExpire func()) *pauseAwareTimer {
	t := &pauseAwareTimer{stepDuration: limit / pauseAwareTimerSteps, stepsLeft: pauseAwareTimerSteps, onExpire: onExpire}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.stepDuration, t.tick)
	return t
}

func (t *pauseAwareTimer) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.stepsLeft == 0: // stopped at this moment
	case t.stepsLeft == 1:
		t.stepsLeft = 0
		go t.onExpire()
	default:
		t.stepsLeft--
		t.timer.Reset(t.stepDuration)
	}
}

// stop ends the waiting. It may be called more than once.
func (t *pauseAwareTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stepsLeft = 0
	t.timer.Stop()
}
