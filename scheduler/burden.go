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

// burden is what the term keeps in memory for others.
type burden struct {
	// outKiB is what is on its way to the agents, logBacklog the bytes of log lines, and
	// backlog those of results that wait to be recorded.
	outKiB, logBacklog int
	backlog            atomic.Int64
}

// kibOf is what a dispatch keeps in memory, in KiB, by the row; at least one.
func kibOf(row *job.Job) int { return max(1, fsm.ReadyOf(row).Bytes>>10) }

// laden reports whether so much is on its way to a that it gets nothing more.
func (t *term) laden(a *agent) bool {
	return a.reservedKiB+a.unackedKiB >= t.s.cfg.OutBytes>>12
}

// choked reports whether so much is on its way to all agents that none gets any more.
func (t *term) choked() bool { return t.outKiB >= t.s.cfg.OutBytes>>10 }

// charge counts a dispatch that was sent.
func (t *term) charge(att *attempt, row *job.Job) {
	att.kib = kibOf(row)
	att.agent.unackedKiB += att.kib
	t.outKiB += att.kib
}

// uncharge counts it no more.
func (t *term) uncharge(att *attempt) {
	if att.kib == 0 {
		return
	}
	was := t.laden(att.agent)
	att.agent.unackedKiB -= att.kib
	t.lighten(att.kib)
	att.kib = 0
	if was {
		t.update(att.agent)
	}
}

// lighten takes so much off what is on its way, and lets the dispatch loop go on.
func (t *term) lighten(kib int) {
	was := t.choked()
	t.outKiB -= kib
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
	t.lighten(kib)
}

// Backlog is how many bytes of results wait to be recorded on this node.
func (s *Scheduler) Backlog() int64 {
	if t := s.term.Load(); t != nil {
		return t.backlog.Load()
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

// envelopeBytes is the same of all results in an envelope.
func envelopeBytes(env *wire.Envelope) (n int64) {
	for i := range env.Messages {
		if res := env.Messages[i].Result; res != nil {
			n += resultBytes(res)
		}
	}
	return n
}

// arrived counts the results in envelopes.
func (t *term) arrived(envelopes []wire.Envelope) {
	n := int64(0)
	for i := range envelopes {
		n += envelopeBytes(&envelopes[i])
	}
	if n > 0 {
		t.backlog.Add(n)
	}
}

// stripped is a result without its value, of which only the outcome is still asked.
func stripped(res *wire.Result) *wire.Result {
	c := *res
	c.Result, c.ResultBytes = nil, nil
	return &c
}
