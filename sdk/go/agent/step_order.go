package agent

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxOrderDelay is how long an outcome waits for earlier ones, which a changed handler may never reach.
const maxOrderDelay = 2 * time.Second

// deliveryOrder makes concurrent steps return in the order of their outcomes, so that a replay resembles the
// first run. This is a best effort, because the Go scheduler decides what happens after they return.
type deliveryOrder struct {
	// waiters holds a channel for each outcome that waits for earlier ones, by number.
	waiters map[int]chan struct{}
	// isAbandoned is set after a delay has expired, so that an attempt pays for at most one.
	isAbandoned bool
}

func (d *deliveryOrder) enqueue(number int) <-chan struct{} {
	if d.waiters == nil {
		d.waiters = make(map[int]chan struct{})
	}
	d.waiters[number] = make(chan struct{})
	return d.waiters[number]
}

func (d *deliveryOrder) release(number int) {
	if waiter := d.waiters[number]; waiter != nil {
		close(waiter)
		delete(d.waiters, number)
	}
}

// awaitDelivery waits until the events that preceded an outcome have also happened in this attempt.
func (c *stepCall) awaitDelivery(o *wire.CompletedStep) {
	s := c.steps
	s.mu.Lock()
	defer s.mu.Unlock()
	// The handler's own goroutine waits only for the protected outcomes. If it overtook one that was
	// renamed, checkRenamed would take the new step for a reaction to this outcome.
	if !c.isConcurrent && s.history.delivered.prefix >= len(s.protected) {
		return
	}

	if o.Number > s.history.delivered.prefix+1 {
		s.awaitEarlierEvent(s.order.enqueue(o.Number))
	}
	// The cancelled loser of a select must not return before the handler has seen the winner.
	if endedWith(o, job.StepCancelledKind) && !missedDeadline(o) {
		s.awaitEarlierEvent(c.ctx.Done())
	}
}

// awaitEarlierEvent releases s.mu until the event has happened or is overdue.
func (s *stepState) awaitEarlierEvent(event <-chan struct{}) {
	if s.order.isAbandoned {
		return
	}
	s.mu.Unlock()
	select {
	case <-event:
		s.mu.Lock()
	case <-time.After(s.limitByTimeout(maxOrderDelay)):
		s.mu.Lock()
		s.order.isAbandoned = true
	}
}
