package timerq

import (
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
)

// infiniteDuration is later than every timer.
const infiniteDuration = time.Duration(1<<63 - 1)

// Timer is one deadline. It is stored inside its owner, so setting it does not allocate. The zero
// Timer is not set.
type Timer struct {
	minheap.Position

	deadline time.Duration
	// Owner identifies the object that the timer belongs to, for use by the caller of PopDue.
	Owner any
}

// Queue is a heap of timers. It is not safe for concurrent use, except for WakeupChan.
type Queue struct {
	heap []*Timer
	// nextWakeAt is when the consumer will call PopDue next.
	nextWakeAt time.Duration
	wakeup     chan struct{}
}

// New returns an empty Queue. WakeupChan is not signaled before the first call to PrepareSleep.
func New() *Queue { return &Queue{wakeup: make(chan struct{}, 1)} }

// WakeupChan returns a channel that interrupts the consumer's sleep. The channel is signaled when a
// timer is set to expire before the wake-up time that PrepareSleep last planned.
func (q *Queue) WakeupChan() <-chan struct{} { return q.wakeup }

// Set schedules tm to expire at the given time, replacing any previous deadline.
func (q *Queue) Set(tm *Timer, deadline time.Duration) {
	tm.deadline = deadline
	minheap.Put(&q.heap, tm, dueBefore)
	if deadline < q.nextWakeAt {
		q.nextWakeAt = deadline
		chanutil.Notify(q.wakeup)
	}
}

// PostponeIfDue makes tm expire after the given delay, if it is set and has already expired.
func (q *Queue) PostponeIfDue(tm *Timer, now, delay time.Duration) {
	if tm.InHeap() && tm.deadline <= now {
		q.Set(tm, now+delay)
	}
}

// Stop removes tm. It does nothing if tm is not set.
func (q *Queue) Stop(tm *Timer) { minheap.Remove(&q.heap, tm, dueBefore) }

// PopDue removes and returns the earliest expired timer. A timer has expired if its deadline is at
// or before the given time. PopDue returns nil if no timer has expired.
func (q *Queue) PopDue(now time.Duration) *Timer {
	if len(q.heap) == 0 || q.heap[0].deadline > now {
		return nil
	}
	tm := q.heap[0]
	q.Stop(tm)
	return tm
}

// PrepareSleep returns how long the consumer may sleep. The consumer must wake earlier if
// WakeupChan is signaled.
func (q *Queue) PrepareSleep(now time.Duration) time.Duration {
	if len(q.heap) == 0 {
		q.nextWakeAt = infiniteDuration
		return infiniteDuration
	}
	q.nextWakeAt = q.heap[0].deadline
	return q.nextWakeAt - now
}

func dueBefore(a, b *Timer) bool { return a.deadline < b.deadline }
