package agent

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxOutboxBytes limits the memory used by unacknowledged results. At this limit, the agent stops
// starting jobs. The outbox can still grow past the limit, because handlers that are already
// running add their results.
const maxOutboxBytes = 64 << 20

// resultOutbox counts the finished attempts whose results are unacknowledged. The attempts
// themselves stay in executor.newestAttemptByJob.
type resultOutbox struct {
	resultCount, retainedBytes int
	// lastSeq is the sequence number of the newest result.
	lastSeq uint64
}

func (o *resultOutbox) full() bool { return o.retainedBytes >= maxOutboxBytes }

// add includes a finished attempt in the outbox's totals and assigns the attempt's sequence number.
func (o *resultOutbox) add(at *attempt) {
	o.lastSeq++
	at.outboxSeq = o.lastSeq
	o.resultCount++
	o.retainedBytes += at.retainedBytes()
}

func (o *resultOutbox) remove(at *attempt) {
	o.resultCount--
	o.retainedBytes -= at.retainedBytes()
}

// sortByOutboxSeq sorts finished attempts in completion order.
func sortByOutboxSeq(ended []*attempt) {
	slices.SortFunc(ended, func(x, y *attempt) int { return cmp.Compare(x.outboxSeq, y.outboxSeq) })
}

// addResultToOutbox queues an attempt's result for delivery. If the result is nil or the attempt
// was revoked, there is nothing to deliver, and the attempt is removed instead. The attempt's
// unsent log lines are always sent.
func (e *executor) addResultToOutbox(at *attempt, result *wire.Result) {
	at.phase = phaseFinished
	switch {
	case at.revoked.Load():
		e.revoke(at)
		e.requestHeartbeat() // the cluster may be waiting for the handler to stop
	case result == nil:
		e.removeAttempt(at)
		e.requestHeartbeat() // the next heartbeat omits the attempt, which shows the cluster that the attempt has ended
	default:
		at.result = result
		at.resultSentAt = e.now()
		if !at.startedAt.IsZero() {
			result.RunMicros = max(1, at.resultSentAt.Sub(at.startedAt).Microseconds())
		}
		e.outbox.add(at)
		e.sendQueue.lastJobWasQuick.Store(at.resultSentAt.Sub(at.startedAt) < quickJobDuration)
		e.sendQueue.queueResult(at)
	}
	e.notifyWaiters()
}

// handleResultAck removes a result that the cluster has accepted or rejected.
func (e *executor) handleResultAck(ack *wire.ResultAck) {
	if at := e.removeAckedResult(ack); at != nil && e.hooks.Recorded != nil {
		e.hookQueue.push(at.retainedBytes(), func() { e.hooks.Recorded(&at.rawJob, ack.Accepted) })
	}
}

// removeAckedResult removes the attempt whose result was acknowledged, and returns the attempt. If
// the attempt is not in the outbox, it returns nil.
func (e *executor) removeAckedResult(ack *wire.ResultAck) *attempt {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.findAttempt(ack.Job, ack.Fence)
	if at == nil || at.phase != phaseFinished {
		return nil
	}
	if !ack.Accepted {
		e.log.With(at.rawJob.traceAttr()).Info("the cluster rejected a result",
			"job_id", int64(ack.Job), "fence", uint64(ack.Fence), "reason", ack.Reason)
	}

	wasFull := e.outbox.full()
	e.removeAttempt(at)
	e.notifyWaiters()
	if wasFull && !e.outbox.full() {
		e.startQueuedAttempts()
	}
	return at
}
