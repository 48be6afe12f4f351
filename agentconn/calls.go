package agentconn

import (
	"context"
	"slices"
	"sync"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// callWindow is how much of a call's answer may wait for its reader, in bytes, apart from
	// the last chunk.
	callWindow = 256 << 10
	// maxCalls bounds the calls that one agent answers at once.
	maxCalls = 1000
)

// Exchange is a call that an agent of this node answers. It belongs to one goroutine.
type Exchange struct {
	s    *session
	call uint64
	wake chan struct{} // capacity 1
	more chan struct{} // capacity 1; there is new credit, or the exchange is over
	// read is what was read since the agent was given credit.
	read int64

	mu    sync.Mutex
	parts []wire.Message
	size  int64 // of the chunks among them
	// unread is the size of parts and of the part that Next returned last, which is lent bytes.
	unread, lent int64
	// credit is how much of the caller's input the agent still takes, at most callWindow.
	credit int64
	// over means that nothing more comes: there was a reply, or err.
	over bool
	err  error
	// dropped means that a chunk did not fit into memory, so the handler is still running.
	dropped bool
}

// exchanges are the calls that an agent answers; session.mu guards them.
type exchanges struct {
	newest uint64
	open   map[uint64]*Exchange
}

// Call has an agent that is connected here answer a call, whose number and credit it fills in.
// The caller closes the exchange, which is nil for a call that is to be forgotten. Errors are
// of kind job.Unavailable or job.Overloaded, and mean that the agent has not got the call. A large
// payload may wait for memory until ctx ends.
func (h *Hub) Call(ctx context.Context, agent job.Key, c wire.Call) (_ *Exchange, err error) {
	cancel, err := h.payloads.reserveCopy(ctx, c.Payload, c.PayloadBytes)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	_, id := agent.Split()
	h.mu.RLock()
	s := h.byAgent[string(agent)]
	h.mu.RUnlock()
	if s == nil {
		return nil, job.Errorf(job.Unavailable, "agent_not_connected", "agent %q is not connected", id)
	}
	x := &Exchange{s: s, wake: make(chan struct{}, 1), more: make(chan struct{}, 1)}
	s.mu.Lock()
	switch {
	case s.ending != nil || !s.welcomed:
		s.mu.Unlock()
		return nil, job.Errorf(job.Unavailable, "agent_not_connected", "agent %q is not connected", id)
	case len(s.exchanges.open) >= maxCalls, s.queue.bytes > 0 && s.queue.bytes+len(c.Payload)+len(c.PayloadBytes) > h.cfg.QueueBytes:
		s.mu.Unlock()
		return nil, job.Errorf(job.Overloaded, "agent_busy", "agent %q has as many calls as it takes", id)
	case !h.payloads.acquire(&s.queuedPayloads, c.Payload, c.PayloadBytes, h.cfg.PayloadBytes):
		s.mu.Unlock()
		return nil, errPayloadsFull
	}
	s.exchanges.newest++
	c.Call = s.exchanges.newest
	if x.call = c.Call; !c.Forget {
		c.Credit = callWindow
		if s.exchanges.open == nil {
			s.exchanges.open = make(map[uint64]*Exchange)
		}
		s.exchanges.open[c.Call] = x
	}
	s.mu.Unlock()
	h.metrics.calls.Inc()
	s.deliver([]wire.Message{{Call: &c}})
	if c.Forget {
		return nil, nil //nolint:nilnil // there is nothing to wait for
	}
	return x, nil
}

// Next returns the next chunk or, as the last, the reply. The error is the cause of ctx's end,
// or of kind job.Unavailable when the agent has gone: whether the handler did its work nobody
// knows then. An error of kind job.Overloaded means that the rest of the reply was discarded.
func (x *Exchange) Next(ctx context.Context) (wire.Message, error) {
	for {
		x.mu.Lock()
		x.resize(x.unread - x.lent)
		x.lent = 0
		if len(x.parts) > 0 {
			m := x.parts[0]
			x.parts[0] = wire.Message{}
			x.parts = x.parts[1:]
			x.lent = partSize(&m)
			if m.Chunk != nil {
				x.size -= m.Chunk.Cost()
			}
			x.mu.Unlock()
			x.allow(&m)
			return m, nil
		}
		over, err := x.over, x.err
		x.mu.Unlock()
		if over {
			return wire.Message{}, err
		}
		select {
		case <-x.wake:
		case <-ctx.Done():
			return wire.Message{}, context.Cause(ctx)
		}
	}
}

// allow gives the agent new credit once half of it was read.
func (x *Exchange) allow(m *wire.Message) {
	if m.Chunk == nil {
		return
	}
	if x.read += m.Chunk.Cost(); x.read >= callWindow/2 {
		x.s.deliver([]wire.Message{{Credit: &wire.Credit{Call: x.call, Bytes: x.read}}})
		x.read = 0
	}
}

// Close ends the exchange; a handler that has not answered is told to stop.
func (x *Exchange) Close(reason string) {
	x.s.mu.Lock()
	delete(x.s.exchanges.open, x.call)
	x.s.mu.Unlock()
	x.mu.Lock()
	over := x.over && !x.dropped
	x.dropped = false
	x.over, x.parts, x.lent = true, nil, 0
	x.resize(0)
	x.signal()
	x.mu.Unlock()
	if !over {
		x.s.deliver([]wire.Message{{Hangup: &wire.Hangup{Call: x.call, Reason: reason}}})
	}
}

// exchanged takes what an agent says to a call. What comes after its end is passed over.
func (s *session) exchanged(m *wire.Message) *ending {
	if m.Chunk != nil && m.Chunk.Job != 0 {
		return s.sent(m.Chunk)
	}
	var call uint64
	switch {
	case m.Chunk != nil:
		call = m.Chunk.Call
	case m.Credit != nil:
		call = m.Credit.Call
	default:
		call = m.Reply.Call
		boundReply(m.Reply)
	}
	s.mu.Lock()
	x := s.exchanges.open[call]
	s.mu.Unlock()
	if x == nil {
		s.hub.metrics.callsUnknown.Inc()
		s.useless++
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.over {
		return nil
	}
	if m.Credit != nil {
		x.allowed(m.Credit)
		return nil
	}
	if c := m.Chunk; c != nil {
		if x.size > callWindow {
			return fault("credit_exceeded", "the agent has sent more of an answer than it had credit for", websocket.StatusPolicyViolation, true)
		}
		boundChunk(c)
	}
	if !x.resize(x.unread + partSize(m)) {
		x.over, x.err, x.dropped = true, errRepliesFull, m.Chunk != nil
		x.signal()
		return nil
	}
	if m.Chunk != nil {
		x.size += m.Chunk.Cost()
	}
	x.parts = append(x.parts, *m)
	x.over = m.Reply != nil
	x.signal()
	return nil
}

// signal wakes who reads and, when it is over, who sends input; x.mu is held.
func (x *Exchange) signal() {
	select {
	case x.wake <- struct{}{}:
	default:
	}
	if !x.over {
		return
	}
	select {
	case x.more <- struct{}{}:
	default:
	}
}

// hangUp ends all exchanges, because the agent has gone.
func (s *session) hangUp() {
	s.mu.Lock()
	all := s.exchanges.open
	s.exchanges.open = nil
	s.hub.payloads.release(&s.queuedPayloads)
	s.hub.payloads.release(&s.writingPayloads)
	s.mu.Unlock()
	for _, x := range all {
		x.mu.Lock()
		if !x.over {
			x.over, x.err = true, job.Errorf(job.Unavailable, "agent_gone", "the agent's connection has ended before it answered")
		}
		x.signal()
		x.mu.Unlock()
	}
}

// nodeErrorKinds are the errors with which a node reports that it could not deliver a call. Most of
// them make the caller retry, so a handler that returned one would run twice.
var nodeErrorKinds = []string{"agent_busy", "agent_gone", "agent_not_connected", "too_many_streams"}

// boundReply turns an invalid or oversized reply into a failure, and renames reserved error kinds.
func boundReply(r *wire.Reply) {
	same := wire.Result{Outcome: r.Outcome, Result: r.Result, ResultBytes: r.ResultBytes, Error: r.Error}
	boundResult(&same)
	r.Outcome, r.Result, r.ResultBytes, r.Error = same.Outcome, same.Result, same.ResultBytes, same.Error
	if r.Error != nil && slices.Contains(nodeErrorKinds, r.Error.Kind) {
		r.Error.Kind = "handler_" + r.Error.Kind
	}
}

func boundChunk(c *wire.Chunk) {
	switch {
	case c.Line != nil:
		lines := []wire.LogLine{*c.Line}
		lines[0].Seq = 0
		boundLines(lines)
		c.Line = &lines[0]
	case c.Progress != nil:
		boundProgress(c.Progress)
	case len(c.Data) > 0 && !c.Data.Valid():
		c.Data, c.Bytes = nil, c.Data
	}
}
