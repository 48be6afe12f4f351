package agentconn

import (
	"context"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// callFlowWindowBytes limits how much data one side of a call can send before the other side
	// reads it. Each direction has its own window. The sender may exceed the window by one chunk.
	// The window of a reply can grow; see replyWindow.
	callFlowWindowBytes = 256 << 10
	// maxConcurrentCallsPerAgent is the maximum number of open RPCs to one agent.
	maxConcurrentCallsPerAgent = 1000
)

// ActiveCall is an open RPC to an agent that is connected to this node. Its Next and Close methods
// must be called from the same goroutine. SendInput may be called from a different goroutine.
type ActiveCall struct {
	session              *session
	id                   uint64
	messageAvailable     chan struct{} // capacity 1
	inputCreditAvailable chan struct{} // capacity 1; signals new credit or the end of the call

	mu               sync.Mutex
	replyWindow      replyWindow
	unreadMessages   []wire.Message
	unreadChunkBytes int64 // flow-control credit used up by the chunks in unreadMessages
	// unreadBytes is the total size of unreadMessages. memory also covers the message that Next
	// returned most recently.
	unreadBytes int64
	memory      memory.Charge
	// inputCreditBytes is the remaining credit for sending input to the agent, at most
	// callFlowWindowBytes.
	inputCreditBytes int64
	// finished is set when the reply arrives, when the call fails or when Close is called. If the
	// call failed, err holds the cause.
	finished bool
	err      error
	// chunkDropped is set if the call failed because a chunk did not fit in the node's memory
	// budget for replies. In that case the agent's handler is still running, so Close must cancel
	// the handler.
	chunkDropped bool
}

// callTable holds the open calls to one agent. It is guarded by session.mu.
type callTable struct {
	lastCallID    uint64
	openCallsByID map[uint64]*ActiveCall
	// moving is set while the agent moves to another node. The session finishes its open calls, but accepts no new ones.
	moving bool
}

// Call sends a call to an agent that is connected to this node. It fills in the call's ID and
// initial credit. The caller must close the returned ActiveCall. If c.FireAndForget is set, the
// ActiveCall is nil.
//
// Any error means that the agent did not receive the call. The error's kind is job.Unavailable or
// job.Overloaded.
//
// If the payload is large, Call may have to wait for memory. It gives up after a minute, or earlier
// if ctx ends.
func (h *Hub) Call(ctx context.Context, agent model.Key, c wire.Call) (*ActiveCall, error) {
	s, err := h.sessionOf(agent)
	if err != nil {
		return nil, err
	}

	call, err := s.openCall(&c)
	if err != nil {
		return nil, err
	}
	if err := s.sendPayload(ctx, wire.Message{Call: &c}); err != nil {
		s.removeCall(c.CallID)
		return nil, err
	}
	h.metrics.callsSent.Inc()
	return call, nil
}

// Next returns the next message of the call: first any chunks, and then the reply. It can fail in
// these ways:
//   - If ctx ends, Next returns context.Cause(ctx).
//   - An error of kind job.Unavailable means that the agent disconnected, so
//     the handler's outcome is unknown.
//   - An error of kind job.Overloaded means that the node discarded the rest
//     of the reply.
func (a *ActiveCall) Next(ctx context.Context) (wire.Message, error) {
	for {
		a.mu.Lock()
		// The caller is done with the message that Next returned last, so stop charging for it.
		a.memory.Shrink(a.unreadBytes)
		if len(a.unreadMessages) > 0 {
			m := a.unreadMessages[0]
			a.unreadMessages[0] = wire.Message{}
			a.unreadMessages = a.unreadMessages[1:]
			a.unreadBytes -= int64(m.Msgsize())
			var credit int64
			if m.Chunk != nil {
				a.unreadChunkBytes -= m.Chunk.CreditCost()
				credit = a.replyWindow.recordRead(m.Chunk.CreditCost())
			}
			a.mu.Unlock()

			if credit > 0 {
				a.session.sendToAgent([]wire.Message{{Credit: &wire.Credit{CallID: a.id, Bytes: credit}}})
			}
			return m, nil
		}
		finished, err := a.finished, a.err
		a.mu.Unlock()

		if finished {
			return wire.Message{}, err
		}
		if !chanutil.Wait(ctx, a.messageAvailable) {
			return wire.Message{}, context.Cause(ctx)
		}
	}
}

// Close ends the call. If the agent's handler has not replied yet, Close asks the agent to cancel
// the handler.
func (a *ActiveCall) Close(reason string) {
	a.session.removeCall(a.id)

	a.mu.Lock()
	handlerEnded := a.finished && !a.chunkDropped
	a.chunkDropped = false
	a.finished = true
	a.unreadMessages = nil
	a.memory.Release()
	a.replyWindow.release()
	a.wakeWaiters()
	a.mu.Unlock()

	if !handlerEnded {
		a.session.sendToAgent([]wire.Message{{CancelCall: &wire.CancelCall{CallID: a.id, Reason: reason}}})
	}
}

// handleCallMessage handles a chunk, credit or reply from the agent. Messages for a finished call
// are ignored.
func (s *session) handleCallMessage(m *wire.Message) *closeReason {
	// A chunk that names a job is that job's streamed output, and belongs to no call.
	if m.Chunk != nil && m.Chunk.Job != 0 {
		return s.handleOutputChunk(m.Chunk)
	}

	var callID uint64
	switch {
	case m.Chunk != nil:
		callID = m.Chunk.CallID
	case m.Credit != nil:
		callID = m.Credit.CallID
	default:
		callID = m.Reply.CallID
		sanitizeReply(m.Reply)
	}

	s.mu.Lock()
	call := s.calls.openCallsByID[callID]
	s.mu.Unlock()
	if call == nil {
		s.hub.metrics.unknownCallMessages.Inc()
		return nil
	}

	return call.receive(m)
}

// receive applies a credit, or queues a chunk or reply for Next.
func (a *ActiveCall) receive(m *wire.Message) *closeReason {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.finished {
		return nil
	}
	if m.Credit != nil {
		a.addInputCredit(m.Credit)
		return nil
	}
	if m.Chunk != nil {
		if a.unreadChunkBytes > a.replyWindow.sizeBytes {
			return retryableViolation("credit_exceeded", "the agent exceeded its flow control credit for a call")
		}
		sanitizeChunk(m.Chunk)
	}

	a.unreadBytes += int64(m.Msgsize())
	if !a.memory.Grow(memory.Unread, a.unreadBytes) {
		a.finished = true
		a.err = errNoReplyMemory
		a.chunkDropped = m.Chunk != nil
		a.wakeWaiters()
		return nil
	}

	if m.Chunk != nil {
		a.unreadChunkBytes += m.Chunk.CreditCost()
	}
	a.unreadMessages = append(a.unreadMessages, *m)
	a.finished = m.Reply != nil
	a.wakeWaiters()
	return nil
}

// wakeWaiters wakes the goroutine that is blocked in Next. If the call has finished, it also wakes
// the goroutine that is blocked in SendInput. a.mu must be held.
func (a *ActiveCall) wakeWaiters() {
	chanutil.Notify(a.messageAvailable)
	if !a.finished {
		return
	}
	chanutil.Notify(a.inputCreditAvailable)
}

// failOpenCalls fails all open calls after the agent has disconnected. It also releases the memory of
// the payloads that were never written.
func (s *session) failOpenCalls() {
	s.mu.Lock()
	open := s.calls.openCallsByID
	s.calls.openCallsByID = nil
	s.queuedPayloads.release()
	s.writingPayloads.release()
	s.mu.Unlock()

	for _, call := range open {
		call.mu.Lock()
		if !call.finished {
			call.finished = true
			call.err = job.Errorf(job.Unavailable, "agent_gone", "the agent disconnected before it replied")
		}
		call.wakeWaiters()
		call.mu.Unlock()
	}
}

// reservedErrorKinds are the error kinds with which a node reports that it could not deliver a
// call. An agent's handler must not return them: most of them make the caller retry, and the
// handler would then run twice. sanitizeReply renames these kinds if they appear in an agent's
// reply.
var reservedErrorKinds = []string{
	"agent_busy", "agent_gone", "agent_moving", "agent_not_connected", "node_unreachable", "too_many_streams",
}

// sanitizeReply turns an invalid or oversized reply into a failure. If the reply's error kind is
// one of reservedErrorKinds, sanitizeReply adds the prefix "handler_" to the kind.
func sanitizeReply(r *wire.Reply) {
	result := wire.Result{
		Outcome:       r.Outcome,
		HandlerResult: job.HandlerResult{Result: r.Result, ResultBytes: r.ResultBytes},
		Error:         r.Error,
	}
	sanitizeResult(&result)
	reply := result.Reply()
	reply.CallID = r.CallID
	*r = reply

	if r.Error != nil && slices.Contains(reservedErrorKinds, r.Error.Kind) {
		r.Error.Kind = "handler_" + r.Error.Kind
	}
}

// sanitizeChunk normalizes a chunk of a call in place. Data that is not valid JSON is passed on as raw bytes.
func sanitizeChunk(c *wire.Chunk) {
	switch {
	case c.LogLine != nil:
		lines := []wire.LogLine{*c.LogLine}
		lines[0].Seq = 0
		sanitizeLogLines(lines)
		c.LogLine = &lines[0]
	case c.Progress != nil:
		sanitizeProgress(c.Progress)
	case len(c.Data) > 0 && !c.Data.Valid():
		c.Data, c.Bytes = nil, c.Data
	}
}

// openCall assigns c its ID. Unless c is fire-and-forget, it also registers and returns an ActiveCall.
func (s *session) openCall(c *wire.Call) (*ActiveCall, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	_, id := model.Key(s.agentKey).Split()
	if s.calls.moving && s.closeReason == nil {
		return nil, job.Errorf(job.Unavailable, "agent_moving", "agent %q is finishing its calls before it moves to another node", id)
	}
	if len(s.calls.openCallsByID) >= maxConcurrentCallsPerAgent {
		return nil, job.Errorf(job.Overloaded, "agent_busy", "agent %q is overloaded: it has too many open calls", id)
	}

	s.calls.lastCallID++
	c.CallID = s.calls.lastCallID
	if c.FireAndForget {
		return nil, nil
	}

	c.InitialCreditBytes = callFlowWindowBytes
	call := &ActiveCall{
		session:              s,
		id:                   c.CallID,
		replyWindow:          newReplyWindow(s.hub.replyWindowGrowth),
		memory:               s.hub.cfg.Memory.NewCharge(),
		messageAvailable:     make(chan struct{}, 1),
		inputCreditAvailable: make(chan struct{}, 1),
	}
	if s.calls.openCallsByID == nil {
		s.calls.openCallsByID = make(map[uint64]*ActiveCall)
	}
	s.calls.openCallsByID[c.CallID] = call
	return call, nil
}

func (s *session) removeCall(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calls.openCallsByID, id)
}

var errNoReplyMemory = job.Errorf(job.Overloaded, "memory_full",
	"the handler ran, but its reply was discarded because the agent's node holds too many unread replies; "+
		"read faster, call fewer agents at a time, or raise --memory")
