package agent

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// executor has every attempt that the agent holds, from the dispatch to the
// acknowledgement of the result. It runs as many at once as there are slots, and keeps
// the rest in the order in which they came.
//
// There is a goroutine per running attempt; it goes on with the next one that
// waits, so a busy agent starts none.
type executor struct {
	handlers map[string]HandlerFunc
	slots    int
	out      *outgoing
	// base is what the contexts of handlers come from. It has no end.
	base context.Context //nolint:containedctx // handlers outlive the calls that start them
	// now is a monotonic clock that counts suspensions of the machine too.
	now func() time.Time
	// wake has the next tick come at once. It doesn't block.
	wake func()
	// hooks are called when results are recorded or dropped.
	hooks Hooks
	log   *slog.Logger

	mu sync.Mutex
	// held is the newest attempt of each job, which links to the older ones.
	held    map[job.ID]*attempt
	queue   queue
	running int
	// begun is when a handler was last called.
	begun  time.Time
	outbox outbox
	shelf  shelf
	// obsolete lists stored results that runShelf has yet to delete. It is guarded by mu.
	obsolete []string
	recent   recent
	lease    lease
	// leaseChange is closed when a lease may have changed; nil when nobody waits for that.
	leaseChange chan struct{}
	pacing      pacing
	// seen is the greatest number that a node has sent, over all connections.
	seen uint64
	// linked is true between a welcome and the loss of that connection.
	linked bool
	// draining means that no dispatch is accepted, closed that no handler begins any more.
	draining, closed bool
	waiters          []waiter
}

// accept takes a dispatch. One that is here already is acknowledged again and
// otherwise ignored.
func (e *executor) accept(d *wire.Dispatch) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.seen = max(e.seen, d.Number)
	ack := wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}}
	newest := e.held[d.Job]
	switch {
	case e.find(d.Job, d.Fence) != nil, e.recent.has(d.Job, d.Fence):
		e.out.send(ack)
		return
	case newest != nil && newest.fence() > d.Fence:
		return // overtaken by a newer attempt
	case e.draining || e.closed:
		e.reject(d.Job, d.Fence, "the agent is draining")
		return
	case e.handlers[d.Type] == nil:
		e.reject(d.Job, d.Fence, fmt.Sprintf("the agent has no handler for the type %q", d.Type))
		return
	}
	at := newAttempt(d, e)
	at.came = e.now()
	if d.StartWithin > 0 {
		at.startBy = e.lease.base.Add(milliseconds(d.StartWithin))
	}
	// The cluster has given up on every older attempt. One whose handler still
	// runs has to end first: a job is never executed twice at the same time.
	var ahead *attempt
	for old := newest; old != nil; {
		next := old.older
		switch old.phase {
		case running:
			ahead = old
			e.revoke(old)
		case waiting:
			e.revoke(old)
		case ended:
		}
		old = next
	}
	at.older = e.held[d.Job]
	e.held[d.Job] = at
	e.out.send(wire.Message{Ack: &at.ack})
	if ahead != nil {
		ahead.successor = at
		return
	}
	e.queue.push(at)
	e.fill()
}

// fill begins what can be begun.
func (e *executor) fill() {
	for e.running < e.slots {
		at := e.begin()
		if at == nil {
			return
		}
		go e.work(at)
	}
}

// begin takes the next attempt out of the queue and returns it, or nil when none may
// begin. An attempt whose lease may have ended, as after a pause of the process or a lost
// connection, stays in the queue until the answer to a heartbeat says that it is still
// this agent's.
func (e *executor) begin() *attempt {
	if e.closed || e.queue.empty() || e.outbox.full() {
		return nil
	}
	now := e.now()
	late := func(at *attempt) bool { return !at.startBy.IsZero() && now.After(at.startBy) }
	// What is late is handed back, which takes a connection.
	at := e.queue.take(func(at *attempt) bool { return e.lease.valid(at.lease, now) && (e.linked || !late(at)) })
	if at == nil {
		e.heartbeatSoon()
		return nil
	}
	if late(at) {
		// This process stood still, or the node did: others may have begun at the rate of this
		// job since.
		e.reject(at.id(), at.fence(), "it came too late for its rate")
		e.revoke(at)
		return e.begin()
	}
	at.phase, at.started = running, now
	at.ctx, at.cancel = context.WithCancelCause(e.base)
	e.begun = now
	e.running++
	if e.pacing.asleep {
		e.pacing.asleep = false
		e.wake()
	}
	return at
}

// work executes at, and then whatever waits.
func (e *executor) work(at *attempt) {
	next := func() *attempt {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.running >= e.slots {
			return nil
		}
		return e.begin()
	}
	defer func() {
		if at == nil {
			return
		}
		// The handler ended this goroutine.
		if at = next(); at != nil {
			go e.work(at)
		}
	}()
	for at != nil {
		at.execute(e.handlers[at.raw.Type])
		at = next()
	}
}

// finish ends an attempt. A nil result means that there is nothing to report.
func (e *executor) finish(at *attempt, result *wire.Result) {
	at.log.close()
	at.parts.close()
	if result != nil {
		result.LogSeq, result.Sent = at.log.seq, at.parts.at
	}
	at.cancel(nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.running--
	next := at.successor
	at.successor = nil
	e.complete(at, result)
	if next != nil {
		e.queue.pushFront(next)
		e.fill()
	}
}

// logged forgets lines that are recorded, and sends the missing ones again.
func (e *executor) logged(ack *wire.LogAck) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.find(ack.Job, ack.Fence)
	if at == nil {
		return
	}
	at.acknowledge(ack.Seq, ack.Resend)
	if ack.Resend && e.linked && at.phase == ended && at.result != nil {
		at.sentAt = e.now()
		e.out.report(at)
	}
}

// saved passes on the answer to a checkpoint.
func (e *executor) saved(ack *wire.CheckpointAck) {
	e.mu.Lock()
	at := e.find(ack.Job, ack.Fence)
	e.mu.Unlock()
	if at != nil {
		at.saved.answered(ack)
	}
}

// stepped passes on the answer to a step.
func (e *executor) stepped(ack *wire.StepAck) {
	e.mu.Lock()
	at := e.find(ack.Job, ack.Fence)
	e.mu.Unlock()
	if at != nil {
		at.steps.answered(ack)
	}
}

// stopOne carries out a cancel.
func (e *executor) stopOne(c *wire.Cancel) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.find(c.Job, c.Fence)
	switch {
	case at == nil:
	case c.Drop:
		e.revoke(at)
		e.changed()
	case at.phase == running:
		at.cancel(&stopCause{why: ErrCancelled, reason: c.Reason})
	case at.phase == waiting:
		e.unqueue(at)
		r := &wire.Result{Job: c.Job, Fence: c.Fence}
		cause := &stopCause{why: ErrCancelled, reason: c.Reason}
		stopped(r, cause, cause)
		e.complete(at, r)
	}
}

// drop revokes attempts that the leader has given to others.
func (e *executor) drop(held []wire.Held) {
	for _, h := range held {
		if at := e.find(h.Job, h.Fence); at != nil {
			e.revoke(at)
		}
	}
	e.changed()
}

// revoke makes the agent report nothing more about an attempt. It stops the handler if it
// runs; an attempt whose handler doesn't run is forgotten.
func (e *executor) revoke(at *attempt) {
	if !at.revoked.Swap(true) {
		at.revokedAt = e.now()
	}
	e.leaseChanged()
	switch at.phase {
	case running:
		at.cancel(&stopCause{why: ErrDropped})
		return
	case waiting:
		e.unqueue(at)
	case ended:
		if at.result != nil && e.hooks.Dropped != nil {
			e.hooks.Dropped(&at.raw)
		}
	}
	at.detach(true) // a moment after the end lines are still taken
	e.forget(at)
}

// unqueue takes a waiting attempt out of the queue, or from behind the one that
// has to end before it.
func (e *executor) unqueue(at *attempt) {
	e.queue.remove(at)
	for old := at.older; old != nil; old = old.older {
		if old.successor == at {
			old.successor = nil
		}
	}
}

// forget takes an attempt out of held.
func (e *executor) forget(at *attempt) {
	if at.result != nil {
		e.outbox.remove(at)
	}
	if at.shelved {
		e.discardFile(at)
	}
	at.phase = ended
	at.detach(false)
	e.recent.add(at.id(), at.fence())
	newest := e.held[at.id()]
	if newest == at {
		if at.older == nil {
			delete(e.held, at.id())
		} else {
			e.held[at.id()] = at.older
		}
		return
	}
	for n := newest; n != nil; n = n.older {
		if n.older == at {
			n.older = at.older
			return
		}
	}
}

// find returns the attempt, nil when it is not here.
func (e *executor) find(id job.ID, fence job.Fence) *attempt {
	for at := e.held[id]; at != nil; at = at.older {
		if at.fence() == fence {
			return at
		}
	}
	return nil
}

// all calls f for every attempt.
func (e *executor) all(f func(*attempt)) {
	for _, newest := range e.held {
		for at := newest; at != nil; at = at.older {
			f(at)
		}
	}
}

// holdings lists the attempts that the agent has: those that wait or run, and those in the
// outbox in the order of their results. A revoked attempt is listed until its handler has
// returned, because the cluster may give it to another agent after that; but no longer than
// the lease's margin, or a handler that ignores its context would keep the job for ever. One
// that has lost its lease is listed too, so that nobody else gets it before.
func (e *executor) holdings() (held, outbox []wire.Held) {
	var done []*attempt
	now := e.now()
	e.all(func(at *attempt) {
		switch {
		case at.revoked.Load() && (at.phase != running || now.Sub(at.revokedAt) >= e.lease.margin):
		case at.phase == ended:
			done = append(done, at)
		default:
			held = append(held, wire.Held{Job: at.id(), Fence: at.fence(), Waiting: at.phase == waiting})
		}
	})
	inOrder(done)
	for _, at := range done {
		outbox = append(outbox, wire.Held{Job: at.id(), Fence: at.fence()})
	}
	return held, outbox
}

// reject hands a dispatch back.
func (e *executor) reject(id job.ID, fence job.Fence, reason string) {
	e.out.send(wire.Message{Reject: &wire.Reject{Job: id, Fence: fence, Reason: reason}})
}

func (e *executor) isDraining() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.draining || e.closed
}

// idle returns a channel that is closed as soon as no handler runs.
func (e *executor) idle() <-chan struct{} {
	return e.when(func() bool { return e.running == 0 })
}

// empty returns a channel that is closed as soon as nothing is held.
func (e *executor) empty() <-chan struct{} {
	return e.when(func() bool { return len(e.held) == 0 })
}

// delivered returns a channel that is closed as soon as every result has been
// acknowledged, or there is no connection.
func (e *executor) delivered() <-chan struct{} {
	return e.when(func() bool { return e.outbox.count == 0 || !e.linked })
}

// waiter is somebody who waits for a condition.
type waiter struct {
	condition func() bool
	done      chan struct{} // closed when it holds
}

// when returns a channel that is closed as soon as the condition holds.
func (e *executor) when(condition func() bool) <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	w := waiter{condition, make(chan struct{})}
	e.waiters = append(e.waiters, w)
	e.changed()
	return w.done
}

// changed wakes those whose condition holds now.
func (e *executor) changed() {
	if len(e.waiters) == 0 {
		return
	}
	e.waiters = slices.DeleteFunc(e.waiters, func(w waiter) bool {
		if !w.condition() {
			return false
		}
		close(w.done)
		return true
	})
}
