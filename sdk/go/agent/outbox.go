package agent

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/internal/wire"
)

// maxOutbox bounds what the results in the outbox keep, in bytes, apart from those of the
// handlers that run: nothing begins beyond it.
const maxOutbox = 64 << 20

// outbox counts the attempts that have ended and whose results are not acknowledged. They
// stay in executor.held.
type outbox struct {
	count, bytes int
	// last is the order of the newest result.
	last uint64
}

func (o *outbox) full() bool { return o.bytes >= maxOutbox }

// add counts an attempt that has its result.
func (o *outbox) add(at *attempt) {
	o.last++
	at.order = o.last
	o.count++
	o.bytes += at.kept()
}

func (o *outbox) remove(at *attempt) {
	o.count--
	o.bytes -= at.kept()
}

// inOrder sorts ended attempts as their results came.
func inOrder(ended []*attempt) {
	slices.SortFunc(ended, func(x, y *attempt) int { return cmp.Compare(x.order, y.order) })
}

// complete puts the result into the outbox. Without one the attempt is forgotten;
// what its handler logged is still sent, unless the attempt was dropped.
func (e *executor) complete(at *attempt, result *wire.Result) {
	at.phase = ended
	switch {
	case at.revoked.Load():
		e.revoke(at)
		e.heartbeatSoon() // the cluster may wait for its end
	case result == nil:
		e.forget(at)
		e.heartbeatSoon() // it no longer lists the attempt
	default:
		at.result, at.sentAt = result, e.now()
		e.outbox.add(at)
		e.out.report(at)
	}
	e.changed()
}

// acknowledge forgets a result that was recorded or refused.
func (e *executor) acknowledge(ack *wire.ResultAck) {
	if at := e.removeResult(ack); at != nil && e.hooks.Recorded != nil {
		e.hooks.Recorded(&at.raw, ack.Accepted)
	}
}

// removeResult returns the attempt whose result it was; nil when it is not here.
func (e *executor) removeResult(ack *wire.ResultAck) *attempt {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.find(ack.Job, ack.Fence)
	if at == nil || at.phase != ended {
		return nil
	}
	if !ack.Accepted {
		e.log.Info("result refused", "job_id", int64(ack.Job), "fence", uint64(ack.Fence), "reason", ack.Reason)
	}
	full := e.outbox.full()
	e.forget(at)
	e.changed()
	if full && !e.outbox.full() {
		e.fill()
	}
	return at
}
