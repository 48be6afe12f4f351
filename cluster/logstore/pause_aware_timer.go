package logstore

import (
	"sync"
	"time"
)

// timerSteps is in how many steps a pauseAwareTimer waits.
const timerSteps = 10

// pauseAwareTimer calls onExpire when it isn't stopped within a time in which this process ran. A
// process that was paused, with its machine or by a signal, has not waited for the
// disk meanwhile: whatever the clock says then, a pause counts as a single step.
type pauseAwareTimer struct {
	mu        sync.Mutex
	timer     *time.Timer
	step      time.Duration
	stepsLeft int // zero: over
	onExpire  func()
}

func newPauseAwareTimer(limit time.Duration, onExpire func()) *pauseAwareTimer {
	o := &pauseAwareTimer{step: limit / timerSteps, stepsLeft: timerSteps, onExpire: onExpire}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.timer = time.AfterFunc(o.step, o.tick)
	return o
}

func (o *pauseAwareTimer) tick() {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.stepsLeft == 0: // stopped at this moment
	case o.stepsLeft == 1:
		o.stepsLeft = 0
		go o.onExpire()
	default:
		o.stepsLeft--
		o.timer.Reset(o.step)
	}
}

// stop ends the waiting. It may be called more than once.
func (o *pauseAwareTimer) stop() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stepsLeft = 0
	o.timer.Stop()
}
