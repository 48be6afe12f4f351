package builtin

import (
	"fmt"
	"sync"
	"time"
)

const (
	// throttleThreshold is the number of consecutive unanswered jobs at which throttling starts.
	throttleThreshold = 3
	minThrottlePause  = 5 * time.Second
	maxThrottlePause  = time.Minute
)

// pushThrottle protects the backlog of an endpoint that cannot be probed. While the handler does not
// answer, it admits single jobs at growing intervals. It is safe for concurrent use.
type pushThrottle struct {
	mu         sync.Mutex
	unanswered int
	backoff    throttleBackoff
}

type throttleBackoff struct {
	pause time.Duration
	until time.Time
	cause error
}

// check returns the cause during a pause.
func (b *throttleBackoff) check() error {
	if time.Now().Before(b.until) {
		return b.cause
	}
	return nil
}

func (t *pushThrottle) recordUnanswered(r *pushResponse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unanswered++
	t.backoff.cause = fmt.Errorf("%s; jobs are sent up to a minute apart until the handler sends a result or an error", r.describe())
}

func (t *pushThrottle) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unanswered = 0
	t.backoff = throttleBackoff{}
}

// check returns an error during a pause.
func (t *pushThrottle) check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.backoff.check()
}

// admit is like check, but also starts the next pause.
func (t *pushThrottle) admit() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.backoff.check()
	if err == nil && t.unanswered >= throttleThreshold {
		t.backoff.pause = min(max(t.backoff.pause*2, minThrottlePause), maxThrottlePause)
		t.backoff.until = time.Now().Add(t.backoff.pause)
	}
	return err
}
