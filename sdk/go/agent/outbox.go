package agent

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/internal/wire"
)

// maxOutboxBytes bounds what the results in the outbox keep, in bytes, apart from those of the
// handlers that run: nothing begins beyond it.
const maxOutboxBytes = 64 << 20

// resultOutbox counts the finished attempts whose results are unacknowledged. The attempts
// themselves stay in executor.newestAttemptByJob.
type resultOutbox struct {
	resultCount, retainedBytes int
	// lastSeq is the order of the newest result.
	lastSeq uint64
}

func (o *resultOutbox) full() bool { return o.retainedBytes >= maxOutboxBytes }

// add counts an attempt that has its result.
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

// sortByOutboxSeq sorts ended attempts as their results came.
func sortByOutboxSeq(ended []*attempt) {
	slices.SortFunc(ended, func(x, y *attempt) int { return cmp.Compare(x.outboxSeq, y.outboxSeq) })
}

// addResultToOutbox puts the result into the outbox. Without one the attempt is forgotten;
// what its handler logged is still sent, unless the attempt was dropped.
func (e *executor) addResultToOutbox(at *attempt, result *wire.Result) {
	at.phase = phaseFinished
	switch {
	case at.revoked.Load():
		e.revoke(at)
		e.requestHeartbeat() // the cluster may wait for its end
	case result == nil:
		e.removeAttempt(at)
		e.requestHeartbeat() // it no longer lists the attempt
	default:
		at.result, at.resultSentAt = result, e.now()
		e.outbox.add(at)
		e.sendQueue.queueResult(at)
	}
	e.notifyWaiters()
}

// handleResultAck forgets a result that was recorded or refused.
func (e *executor) handleResultAck(ack *wire.ResultAck) {
	if at := e.removeAckedResult(ack); at != nil && e.hooks.Recorded != nil {
		e.hooks.Recorded(&at.rawJob, ack.Accepted)
	}
}

// removeAckedResult returns the attempt whose result it was; nil when it is not here.
func (e *executor) removeAckedResult(ack *wire.ResultAck) *attempt {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.findAttempt(ack.Job, ack.Fence)
	if at == nil || at.phase != phaseFinished {
		return nil
	}
	if !ack.Accepted {
		e.log.Info("result refused", "job_id", int64(ack.Job), "fence", uint64(ack.Fence), "reason", ack.Reason)
	}
	full := e.outbox.full()
	e.removeAttempt(at)
	e.notifyWaiters()
	if full && !e.outbox.full() {
		e.startQueuedAttempts()
	}
	return at
}
