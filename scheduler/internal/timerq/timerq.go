package timerq

import (
	"time"

	"github.com/orrery-io/orrery/scheduler/internal/minheap"
)

// never is later than every timer.
const never = time.Duration(1<<63 - 1)

// Timer is one deadline. It is stored inside its owner, so setting it does not allocate. The zero
// Timer is not set.
type Timer struct {
	minheap.Position

	at time.Duration
	// Owner identifies what has expired when PopDue returns the timer.
	Owner any
}

// Queue is a heap of timers. It is not safe for concurrent use, except for Wake.
type Queue struct {
	heap []*Timer
	// nextWakeAt is when the consumer will call PopDue next.
	nextWakeAt time.Duration
	wake       chan struct{}
}

// New returns an empty Queue. It signals Wake only after the first call to Rearm.
func New() *Queue { return &Queue{wake: make(chan struct{}, 1)} }

// Wake returns a channel that is signaled when a timer is set earlier than the last call to Rearm
// expected.
func (h *Queue) Wake() <-chan struct{} { return h.wake }

// Set starts tm, or moves it if it is already set.
func (h *Queue) Set(tm *Timer, at time.Duration) {
	tm.at = at
	minheap.Put(&h.heap, tm, dueBefore)
	if at < h.nextWakeAt {
		h.nextWakeAt = at
		select {
		case h.wake <- struct{}{}:
		default:
		}
	}
}

// Stop removes tm. It does nothing if tm is not set.
func (h *Queue) Stop(tm *Timer) { minheap.Remove(&h.heap, tm, dueBefore) }

// PopDue removes and returns the earliest timer that is not later than now, or returns nil.
func (h *Queue) PopDue(now time.Duration) *Timer {
	if len(h.heap) == 0 || h.heap[0].at > now {
		return nil
	}
	tm := h.heap[0]
	h.Stop(tm)
	return tm
}

// Rearm returns how long the consumer may sleep, unless Wake is signaled.
func (h *Queue) Rearm(now time.Duration) time.Duration {
	if len(h.heap) == 0 {
		h.nextWakeAt = never
		return never
	}
	h.nextWakeAt = h.heap[0].at
	return h.nextWakeAt - now
}

func dueBefore(a, b *Timer) bool { return a.at < b.at }
