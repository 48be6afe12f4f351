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
	handlers  map[string]HandlerFunc
	slotCount int
	sendQueue *sendQueue
	// baseCtx is what the contexts of handlers come from. It has no end.
	baseCtx context.Context //nolint:containedctx // handlers outlive the calls that start them
	// now is a monotonic clock that counts suspensions of the machine too.
	now func() time.Time
	// triggerTick has the next tick come at once. It doesn't block.
	triggerTick func()
	// hooks are called when results are recorded or dropped.
	hooks Hooks
	log   *slog.Logger

	mu sync.Mutex
	// newestAttemptByJob is the newest attempt of each job, which links to the older ones.
	newestAttemptByJob  map[job.ID]*attempt
	startQueue          attemptQueue
	runningHandlerCount int
	// lastHandlerStartAt is when a handler was last called.
	lastHandlerStartAt time.Time
	outbox             resultOutbox
	spool              resultSpool
	// obsoleteSpoolFiles lists stored results that runSpool has yet to delete. It is guarded by mu.
	obsoleteSpoolFiles []string
	recentlyRemoved    recentAttempts
	lease              sessionLease
	// leaseChanged is closed when a lease may have changed; nil when nobody waits for that.
	leaseChanged   chan struct{}
	heartbeatState heartbeatState
	// highestDispatchSeq is the greatest number that a node has sent, over all connections.
	highestDispatchSeq uint64
	// connected is true between a welcome and the loss of that connection.
	connected bool
	// draining is set when the executor rejects new dispatches, and startsDisabled when it starts
	// no more handlers.
	draining, startsDisabled bool
	conditionWaiters         []conditionWaiter
}

// handleDispatch takes a dispatch. One that is here already is acknowledged again and
// otherwise ignored.
func (e *executor) handleDispatch(d *wire.Dispatch) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.highestDispatchSeq = max(e.highestDispatchSeq, d.DispatchSeq)
	ack := wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}}
	newest := e.newestAttemptByJob[d.Job]
	switch {
	case e.findAttempt(d.Job, d.Fence) != nil, e.recentlyRemoved.has(d.Job, d.Fence):
		e.sendQueue.queueControl(ack)
		return
	case newest != nil && newest.fence() > d.Fence:
		return // overtaken by a newer attempt
	case e.draining || e.startsDisabled:
		e.sendReject(d.Job, d.Fence, "the agent is draining")
		return
	case e.handlers[d.Type] == nil:
		e.sendReject(d.Job, d.Fence, fmt.Sprintf("the agent has no handler for the type %q", d.Type))
		return
	}
	at := newAttempt(d, e)
	at.receivedAt = e.now()
	if d.StartWithinMillis > 0 {
		at.startDeadline = e.lease.renewedAt.Add(durationFromMillis(d.StartWithinMillis))
	}
	// The cluster has given up on every older attempt. One whose handler still
	// runs has to end first: a job is never executed twice at the same time.
	var stillRunning *attempt
	for old := newest; old != nil; {
		next := old.olderAttempt
		switch old.phase {
		case phaseRunning:
			stillRunning = old
			e.revoke(old)
		case phaseQueued:
			e.revoke(old)
		case phaseFinished:
		}
		old = next
	}
	at.olderAttempt = e.newestAttemptByJob[d.Job]
	e.newestAttemptByJob[d.Job] = at
	e.sendQueue.queueControl(wire.Message{Ack: &at.dispatchAck})
	if stillRunning != nil {
		stillRunning.blockedSuccessor = at
		return
	}
	e.startQueue.push(at)
	e.startQueuedAttempts()
}

// startQueuedAttempts begins what can be begun.
func (e *executor) startQueuedAttempts() {
	for e.runningHandlerCount < e.slotCount {
		at := e.claimNextAttempt()
		if at == nil {
			return
		}
		go e.runWorker(at)
	}
}

// claimNextAttempt takes the next attempt out of the queue and returns it, or nil when none may
// begin. An attempt whose lease may have ended, as after a pause of the process or a lost
// connection, stays in the queue until the answer to a heartbeat says that it is still
// this agent's.
func (e *executor) claimNextAttempt() *attempt {
	if e.startsDisabled || e.startQueue.empty() || e.outbox.full() {
		return nil
	}
	now := e.now()
	late := func(at *attempt) bool { return !at.startDeadline.IsZero() && now.After(at.startDeadline) }
	// What is late is handed back, which takes a connection.
	at := e.startQueue.takeFirstStartable(func(at *attempt) bool { return e.lease.validAt(at.leaseDuration, now) && (e.connected || !late(at)) })
	if at == nil {
		e.requestHeartbeat()
		return nil
	}
	if late(at) {
		// This process stood still, or the node did: others may have begun at the rate of this
		// job since.
		e.sendReject(at.id(), at.fence(), "it came too late for its rate")
		e.revoke(at)
		return e.claimNextAttempt()
	}
	at.phase, at.startedAt = phaseRunning, now
	at.ctx, at.cancelHandler = context.WithCancelCause(e.baseCtx)
	e.lastHandlerStartAt = now
	e.runningHandlerCount++
	if e.heartbeatState.ticksPaused {
		e.heartbeatState.ticksPaused = false
		e.triggerTick()
	}
	return at
}

// runWorker executes at, and then whatever waits.
func (e *executor) runWorker(at *attempt) {
	next := func() *attempt {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.runningHandlerCount >= e.slotCount {
			return nil
		}
		return e.claimNextAttempt()
	}
	defer func() {
		if at == nil {
			return
		}
		// The handler ended this goroutine.
		if at = next(); at != nil {
			go e.runWorker(at)
		}
	}()
	for at != nil {
		at.execute(e.handlers[at.rawJob.Type])
		at = next()
	}
}

// finishAttempt ends an attempt. A nil result means that there is nothing to report.
func (e *executor) finishAttempt(at *attempt, result *wire.Result) {
	at.logBuffer.close()
	at.outputStream.close()
	if result != nil {
		result.LastLogSeq, result.TotalOutputBytes = at.logBuffer.lastLineSeq, at.outputStream.nextByteOffset
	}
	at.cancelHandler(nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.runningHandlerCount--
	next := at.blockedSuccessor
	at.blockedSuccessor = nil
	e.addResultToOutbox(at, result)
	if next != nil {
		e.startQueue.pushFront(next)
		e.startQueuedAttempts()
	}
}

// handleLogAck forgets lines that are recorded, and sends the missing ones again.
func (e *executor) handleLogAck(ack *wire.LogAck) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.findAttempt(ack.Job, ack.Fence)
	if at == nil {
		return
	}
	at.ackLogLines(ack.AckedThroughSeq, ack.Resend)
	if ack.Resend && e.connected && at.phase == phaseFinished && at.result != nil {
		at.resultSentAt = e.now()
		e.sendQueue.queueResult(at)
	}
}

// handleCheckpointAck passes on the answer to a checkpoint.
func (e *executor) handleCheckpointAck(ack *wire.CheckpointAck) {
	e.mu.Lock()
	at := e.findAttempt(ack.Job, ack.Fence)
	e.mu.Unlock()
	if at != nil {
		at.checkpoints.handleAck(ack)
	}
}

// handleStepAck passes on the answer to a step.
func (e *executor) handleStepAck(ack *wire.StepAck) {
	e.mu.Lock()
	at := e.findAttempt(ack.Job, ack.Fence)
	e.mu.Unlock()
	if at != nil {
		at.steps.handleAck(ack)
	}
}

// handleCancel carries out a cancel.
func (e *executor) handleCancel(c *wire.Cancel) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.findAttempt(c.Job, c.Fence)
	switch {
	case at == nil:
	case c.Revoked:
		e.revoke(at)
		e.notifyWaiters()
	case at.phase == phaseRunning:
		at.cancelHandler(&stopCause{sentinel: ErrCancelled, reason: c.Reason})
	case at.phase == phaseQueued:
		e.removeFromQueue(at)
		r := &wire.Result{Job: c.Job, Fence: c.Fence}
		cause := &stopCause{sentinel: ErrCancelled, reason: c.Reason}
		setErrorOutcome(r, cause, cause)
		e.addResultToOutbox(at, r)
	}
}

// revokeListed revokes attempts that the leader has given to others.
func (e *executor) revokeListed(held []wire.HeldAttempt) {
	for _, h := range held {
		if at := e.findAttempt(h.Job, h.Fence); at != nil {
			e.revoke(at)
		}
	}
	e.notifyWaiters()
}

// revoke makes the agent report nothing more about an attempt. It stops the handler if it
// runs; an attempt whose handler doesn't run is forgotten.
func (e *executor) revoke(at *attempt) {
	if !at.revoked.Swap(true) {
		at.revokedAt = e.now()
	}
	e.notifyLeaseChange()
	switch at.phase {
	case phaseRunning:
		at.cancelHandler(&stopCause{sentinel: ErrDropped})
		return
	case phaseQueued:
		e.removeFromQueue(at)
	case phaseFinished:
		if at.result != nil && e.hooks.Dropped != nil {
			e.hooks.Dropped(&at.rawJob)
		}
	}
	at.closeLogOnRemoval(true) // a moment after the end lines are still taken
	e.removeAttempt(at)
}

// removeFromQueue takes a waiting attempt out of the queue, or from behind the one that
// has to end before it.
func (e *executor) removeFromQueue(at *attempt) {
	e.startQueue.remove(at)
	for old := at.olderAttempt; old != nil; old = old.olderAttempt {
		if old.blockedSuccessor == at {
			old.blockedSuccessor = nil
		}
	}
}

// removeAttempt removes an attempt from newestAttemptByJob and from the outbox.
func (e *executor) removeAttempt(at *attempt) {
	if at.result != nil {
		e.outbox.remove(at)
	}
	if at.spooled {
		e.markFileObsolete(at)
	}
	at.phase = phaseFinished
	at.closeLogOnRemoval(false)
	e.recentlyRemoved.add(at.id(), at.fence())
	newest := e.newestAttemptByJob[at.id()]
	if newest == at {
		if at.olderAttempt == nil {
			delete(e.newestAttemptByJob, at.id())
		} else {
			e.newestAttemptByJob[at.id()] = at.olderAttempt
		}
		return
	}
	for a := newest; a != nil; a = a.olderAttempt {
		if a.olderAttempt == at {
			a.olderAttempt = at.olderAttempt
			return
		}
	}
}

// findAttempt returns the attempt, nil when it is not here.
func (e *executor) findAttempt(id job.ID, fence job.Fence) *attempt {
	for at := e.newestAttemptByJob[id]; at != nil; at = at.olderAttempt {
		if at.fence() == fence {
			return at
		}
	}
	return nil
}

// forEachAttempt calls f for every attempt.
func (e *executor) forEachAttempt(f func(*attempt)) {
	for _, newest := range e.newestAttemptByJob {
		for at := newest; at != nil; at = at.olderAttempt {
			f(at)
		}
	}
}

// listHeldAndUnacked lists the attempts that the agent has: those that wait or run, and those in the
// outbox in the order of their results. A revoked attempt is listed until its handler has
// returned, because the cluster may give it to another agent after that; but no longer than
// the lease's margin, or a handler that ignores its context would keep the job for ever. One
// that has lost its lease is listed too, so that nobody else gets it before.
func (e *executor) listHeldAndUnacked() (held, outbox []wire.HeldAttempt) {
	var done []*attempt
	now := e.now()
	e.forEachAttempt(func(at *attempt) {
		switch {
		case at.revoked.Load() && (at.phase != phaseRunning || now.Sub(at.revokedAt) >= e.lease.safetyMargin):
		case at.phase == phaseFinished:
			done = append(done, at)
		default:
			held = append(held, wire.HeldAttempt{Job: at.id(), Fence: at.fence(), NotStarted: at.phase == phaseQueued})
		}
	})
	sortByOutboxSeq(done)
	for _, at := range done {
		outbox = append(outbox, wire.HeldAttempt{Job: at.id(), Fence: at.fence()})
	}
	return held, outbox
}

// sendReject hands a dispatch back.
func (e *executor) sendReject(id job.ID, fence job.Fence, reason string) {
	e.sendQueue.queueControl(wire.Message{Reject: &wire.Reject{Job: id, Fence: fence, Reason: reason}})
}

func (e *executor) isDraining() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.draining || e.startsDisabled
}

// whenNoHandlersRun returns a channel that is closed as soon as no handler runs.
func (e *executor) whenNoHandlersRun() <-chan struct{} {
	return e.notifyWhen(func() bool { return e.runningHandlerCount == 0 })
}

// whenNoAttempts returns a channel that is closed as soon as nothing is held.
func (e *executor) whenNoAttempts() <-chan struct{} {
	return e.notifyWhen(func() bool { return len(e.newestAttemptByJob) == 0 })
}

// whenResultsAcked returns a channel that is closed as soon as every result has been
// acknowledged, or there is no connection.
func (e *executor) whenResultsAcked() <-chan struct{} {
	return e.notifyWhen(func() bool { return e.outbox.resultCount == 0 || !e.connected })
}

// conditionWaiter is somebody who waits for a condition.
type conditionWaiter struct {
	condition func() bool
	satisfied chan struct{} // closed when it holds
}

// notifyWhen returns a channel that is closed as soon as the condition holds.
func (e *executor) notifyWhen(condition func() bool) <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	w := conditionWaiter{condition, make(chan struct{})}
	e.conditionWaiters = append(e.conditionWaiters, w)
	e.notifyWaiters()
	return w.satisfied
}

// notifyWaiters wakes those whose condition holds now.
func (e *executor) notifyWaiters() {
	if len(e.conditionWaiters) == 0 {
		return
	}
	e.conditionWaiters = slices.DeleteFunc(e.conditionWaiters, func(w conditionWaiter) bool {
		if !w.condition() {
			return false
		}
		close(w.satisfied)
		return true
	})
}
