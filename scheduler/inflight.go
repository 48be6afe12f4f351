package scheduler

import (
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// What is on its way to the agents is bounded in bytes: an agent may have ten thousand
// slots, and a job may be large. A decision counts from when it is taken until the agent
// has acknowledged the dispatch, or is gone. One agent may have a quarter of all.

// inflightBytes is what the term keeps in memory for others.
type inflightBytes struct {
	// dispatchKiB is what is on its way to the agents, reportBytes the bytes of log lines, and
	// backlog those of results that wait to be recorded.
	dispatchKiB, reportBytes int
	resultBytes              atomic.Int64
}

// dispatchKiB is what a dispatch keeps in memory, in KiB, by the row; at least one.
func dispatchKiB(row *job.Job) int { return max(1, fsm.ReadyJobOf(row).Bytes>>10) }

// agentSendLimitReached reports whether so much is on its way to a that it gets nothing more.
func (t *term) agentSendLimitReached(a *agent) bool {
	return a.reservedKiB+a.unackedKiB >= t.s.cfg.OutBytes>>12
}

// sendLimitReached reports whether so much is on its way to all agents that none gets any more.
func (t *term) sendLimitReached() bool { return t.dispatchKiB >= t.s.cfg.OutBytes>>10 }

// chargeDispatch counts a dispatch that was sent.
func (t *term) chargeDispatch(att *attempt, row *job.Job) {
	att.unackedKiB = dispatchKiB(row)
	att.agent.unackedKiB += att.unackedKiB
	t.dispatchKiB += att.unackedKiB
}

// releaseDispatch counts it no more.
func (t *term) releaseDispatch(att *attempt) {
	if att.unackedKiB == 0 {
		return
	}
	was := t.agentSendLimitReached(att.agent)
	att.agent.unackedKiB -= att.unackedKiB
	t.releaseDispatchKiB(att.unackedKiB)
	att.unackedKiB = 0
	if was {
		t.updateCredit(att.agent)
	}
}

// releaseDispatchKiB takes so much off what is on its way, and lets the dispatch loop go on.
func (t *term) releaseDispatchKiB(kib int) {
	was := t.sendLimitReached()
	t.dispatchKiB -= kib
	if was {
		kick(t.dispatchKick)
	}
}

// unreserve takes one reservation off, with its share of their size: that sums up to
// nothing when none is left.
func (t *term) unreserve(a *agent) {
	if a.reserved == 0 {
		return
	}
	kib := a.reservedKiB / a.reserved
	a.reserved--
	a.reservedKiB -= kib
	t.releaseDispatchKiB(kib)
}

// Backlog is how many bytes of results wait to be recorded on this node.
func (s *Scheduler) Backlog() int64 {
	if t := s.term.Load(); t != nil {
		return t.resultBytes.Load()
	}
	return 0
}

// resultBytes returns the size of the parts of a result that can be large.
func resultBytes(res *wire.Result) int64 {
	n := len(res.Result) + len(res.ResultBytes)
	if res.Error != nil {
		n += len(res.Error.Message) + len(res.Error.Stack)
	}
	return int64(n)
}

// finishBytes is like resultBytes for the command that records a result.
func finishBytes(fin *command.Finish) int64 {
	n := len(fin.Result) + len(fin.ResultBytes)
	if fin.Error != nil {
		n += len(fin.Error.Message) + len(fin.Error.Stack)
	}
	return int64(n)
}

// envelopeResultBytes is the same of all results in an envelope.
func envelopeResultBytes(env *wire.Envelope) (n int64) {
	for i := range env.Messages {
		if res := env.Messages[i].Result; res != nil {
			n += resultBytes(res)
		}
	}
	return n
}

// countResultBytes counts the results in envelopes.
func (t *term) countResultBytes(envelopes []wire.Envelope) {
	n := int64(0)
	for i := range envelopes {
		n += envelopeResultBytes(&envelopes[i])
	}
	if n > 0 {
		t.resultBytes.Add(n)
	}
}

// withoutValue is a result without its value, of which only the outcome is still asked.
func withoutValue(res *wire.Result) *wire.Result {
	c := *res
	c.Result, c.ResultBytes = nil, nil
	return &c
}
