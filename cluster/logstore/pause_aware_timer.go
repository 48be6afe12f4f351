package logstore

import (
	"sync"
	"time"
)

// pauseAwareTimerSteps is the number of steps into which a pauseAwareTimer divides its timeout.
const pauseAwareTimerSteps = 10

// pauseAwareTimer calls onExpire unless the timer is stopped within its timeout.
//
// Unlike a plain timer, it does not mistake a pause of the whole process for a hung disk. Such a
// pause can come from a signal or a suspended virtual machine. The timer counts down in several
// steps, and a pause of any length uses up only one step.
type pauseAwareTimer struct {
	mu           sync.Mutex
	timer        *time.Timer
	stepDuration time.Duration
	stepsLeft    int // zero after the timer has stopped or expired
	onExpire     func()
}

func newPauseAwareTimer(limit time.Duration, onExpire func()) *pauseAwareTimer {
	t := &pauseAwareTimer{
		stepDuration: limit / pauseAwareTimerSteps,
		stepsLeft:    pauseAwareTimerSteps,
		onExpire:     onExpire,
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.stepDuration, t.tick)
	return t
}

func (t *pauseAwareTimer) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.stepsLeft == 0: // stopped concurrently
	case t.stepsLeft == 1:
		t.stepsLeft = 0
		go t.onExpire()
	default:
		t.stepsLeft--
		t.timer.Reset(t.stepDuration)
	}
}

// stop cancels the timer. It may be called more than once.
func (t *pauseAwareTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stepsLeft = 0
	t.timer.Stop()
}
