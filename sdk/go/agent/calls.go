package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// callRegistry tracks the calls in progress. Calls use the same handlers as jobs, but do not occupy
// slots. A call can only send its response on the connection that it arrived on.
type callRegistry struct {
	executor *executor

	mu        sync.Mutex
	callsByID map[uint64]*activeCall
	// handlerDoneByCall holds the calls whose handlers are still running, including those from
	// earlier connections. Each channel is closed when its handler returns.
	handlerDoneByCall map[*activeCall]chan struct{}
}

// activeCall is a call whose handler is running. It streams the handler's logs, progress and output
// to the caller.
type activeCall struct {
	id            uint64
	fireAndForget bool
	sendQueue     *sendQueue
	ctx           context.Context //nolint:containedctx // blocked reads and sends must return when it is cancelled
	cancel        context.CancelCauseFunc
	creditAdded   chan struct{} // signals new credit; capacity 1
	input         *callInput    // nil unless the caller streams input

	mu            sync.Mutex
	creditBytes   int64
	sendingClosed bool
}

// startCall runs the handler for a call in a new goroutine, or rejects the call.
func (cs *callRegistry) startCall(m *wire.Call) {
	c := &activeCall{
		id:            m.CallID,
		fireAndForget: m.FireAndForget,
		sendQueue:     cs.executor.sendQueue,
		creditBytes:   m.InitialCreditBytes,
		creditAdded:   make(chan struct{}, 1),
	}
	h := job.LookupType(cs.executor.handlers, m.Type)
	switch {
	case h == nil:
		c.reject("no_handler", fmt.Sprintf("the agent has no handler for the type %q", m.Type))
		return
	case cs.executor.isDraining():
		c.reject("draining", "the agent is draining")
		return
	}
	ctx, cancel := context.WithCancelCause(cs.executor.baseCtx)
	c.cancel = cancel
	stop := func() {}
	if timeout := durationFromMillis(m.TimeoutMillis); timeout > 0 {
		ctx, stop = context.WithTimeoutCause(ctx, timeout, ErrTimeout)
	}
	c.ctx = ctx
	if m.StreamsInput {
		c.input = &callInput{call: c, chunkAdded: make(chan struct{}, 1)}
	}
	cs.mu.Lock()
	if cs.callsByID == nil {
		cs.callsByID = make(map[uint64]*activeCall)
		cs.handlerDoneByCall = make(map[*activeCall]chan struct{})
	}
	cs.callsByID[m.CallID] = c
	cs.handlerDoneByCall[c] = make(chan struct{})
	cs.mu.Unlock()
	raw := &RawJob{
		Type:         m.Type,
		Attempt:      1,
		MaxAttempts:  1,
		Payload:      m.Payload,
		PayloadBytes: m.PayloadBytes,
		CreatedAt:    time.Now(),
		Timeout:      durationFromMillis(m.TimeoutMillis),
		Traceparent:  m.Traceparent,
		sink:         c,
	}
	go func() {
		defer func() {
			stop()
			cancel(nil)
			cs.mu.Lock()
			defer cs.mu.Unlock()
			close(cs.handlerDoneByCall[c])
			delete(cs.handlerDoneByCall, c)
			if cs.callsByID[m.CallID] == c {
				delete(cs.callsByID, m.CallID)
			}
		}()
		watch := &handlerWatch{executor: cs.executor, job: raw, ctx: c.ctx}
		defer watch.watchHandler()()
		runHandler(c.ctx, func() (any, error) { return h(context.WithValue(c.ctx, handlerWatchKey{}, watch), raw) }, c.sendResult)
	}()
}

// handlerDoneChannels returns one channel per running handler. Each is closed when its handler
// returns.
func (cs *callRegistry) handlerDoneChannels() (all []<-chan struct{}) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, done := range cs.handlerDoneByCall {
		all = append(all, done)
	}
	return all
}

// cancelAll cancels all calls because the agent is stopping.
func (cs *callRegistry) cancelAll() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for c := range cs.handlerDoneByCall {
		c.cancel(&stopCause{sentinel: ErrStopped})
	}
}

// sendResult sends the handler's result to the caller. A nil result means that the handler was
// stopped.
func (c *activeCall) sendResult(r *wire.Result) {
	if r == nil {
		r = &wire.Result{Outcome: "cancelled", Error: toWireFailure(cmp.Or(context.Cause(c.ctx), ErrLeaseLost))}
	}
	if r.Error != nil && (r.Error.Kind == "no_handler" || r.Error.Kind == "draining") {
		// The error kinds "no_handler" and "draining" tell the node that no handler ran, so the node
		// would retry the call on another agent. Here the handler did run and returned one of these
		// kinds itself. Add a prefix to prevent the retry.
		r.Error.Kind = "handler_" + r.Error.Kind
	}
	c.sendReply(new(r.Reply()))
}

func (c *activeCall) reject(kind, message string) {
	c.sendReply(&wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: kind, Message: message}})
}

// sendReply sends the final reply. Nothing can be sent for the call afterward.
func (c *activeCall) sendReply(r *wire.Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sendingClosed {
		return
	}
	c.sendingClosed = true
	if !c.fireAndForget {
		r.CallID = c.id
		c.sendQueue.queueControl(wire.Message{Reply: r})
	}
}

// sendChunk waits until the call has flow control credit and then sends a chunk. If the call has
// already finished, sendChunk returns an error. It also returns an error if the call is cancelled
// during the wait.
func (c *activeCall) sendChunk(m *wire.Chunk) error {
	if c.fireAndForget {
		return nil
	}
	m.CallID = c.id
	for {
		c.mu.Lock()
		switch {
		case c.sendingClosed:
			c.mu.Unlock()
			return errors.New("agent: the call has already finished")
		case c.creditBytes > 0:
			c.creditBytes -= m.CreditCost()
			c.sendQueue.queueControl(wire.Message{Chunk: m})
			c.mu.Unlock()
			return nil
		}
		c.mu.Unlock()
		select {
		case <-c.creditAdded:
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
	}
}

// cancellationCause implements handlerSink.
func (c *activeCall) cancellationCause() error { return context.Cause(c.ctx) }

// appendLogLine implements handlerSink.
func (c *activeCall) appendLogLine(l wire.LogLine) { _ = c.sendChunk(&wire.Chunk{LogLine: &l}) }

// reportProgress implements handlerSink. If the call has no flow control credit, reportProgress
// drops the report instead of waiting. This is acceptable, because the next report supersedes the
// dropped one.
func (c *activeCall) reportProgress(p wire.Progress) {
	c.mu.Lock()
	free := c.creditBytes > 0
	c.mu.Unlock()
	if free {
		p.Message = truncateText(p.Message, maxProgressMessageBytes)
		_ = c.sendChunk(&wire.Chunk{Progress: &p})
	}
}

// handleCredit adds flow control credit to a call.
func (cs *callRegistry) handleCredit(m *wire.Credit) {
	cs.mu.Lock()
	c := cs.callsByID[m.CallID]
	cs.mu.Unlock()
	if c == nil {
		return
	}
	c.mu.Lock()
	c.creditBytes += m.Bytes
	c.mu.Unlock()
	chanutil.Notify(c.creditAdded)
}

// handleCancelCall cancels a call that its caller has abandoned.
func (cs *callRegistry) handleCancelCall(m *wire.CancelCall) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c := cs.callsByID[m.CallID]; c != nil {
		c.cancel(&stopCause{sentinel: ErrCancelled, reason: m.Reason})
	}
}

// handleDisconnect cancels the calls that arrived on a lost connection. Fire-and-forget calls are
// not cancelled.
//
// A handler may keep running after the disconnect, but it must not send anything more. The next
// connection reuses call IDs, so a late message could be attributed to a different call.
func (cs *callRegistry) handleDisconnect() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, c := range cs.callsByID {
		if !c.fireAndForget {
			c.cancel(&stopCause{sentinel: ErrCancelled, reason: "the connection to the caller was lost"})
			c.mu.Lock()
			c.sendingClosed = true
			c.mu.Unlock()
		}
		delete(cs.callsByID, id)
	}
}

// Send streams one part of the handler's output. For a call, the part goes to the caller. For a
// job, it goes to the clients that are watching the job's output.
//
// A []byte is sent as raw bytes. A job.JSON or json.RawMessage is sent unchanged. Any other value
// is encoded with encoding/json. A part can be at most 1 MiB. Do not modify the part after calling
// Send.
//
// Send blocks while the readers are too far behind. It returns an error in these cases:
//
//   - The part cannot be encoded.
//   - The handler has already returned.
//   - The handler's context has been cancelled. The error is the cancellation cause.
//
// A job's output is not stored. The cluster only buffers the most recent output for a short time.
// If no client is watching, the cluster does not slow the handler down.
func (j *RawJob) Send(part any) error {
	if j == nil || j.sink == nil {
		return nil
	}
	if err := j.sink.cancellationCause(); err != nil {
		return err
	}
	var r wire.Result
	if err := encodeResult(&r, part); err != nil {
		return err
	}
	if len(r.Result)+len(r.ResultBytes) == 0 {
		return nil
	}
	return j.sink.sendChunk(&wire.Chunk{Data: r.Result, Bytes: r.ResultBytes})
}

// warnUnusedInCall logs, once for each agent, that an option was passed in the handler of a call.
func warnUnusedInCall(ctx context.Context, option string) {
	w, ok := ctx.Value(handlerWatchKey{}).(*handlerWatch)
	if !ok {
		return
	}
	if _, isLogged := w.executor.optionsUnusedInCalls.LoadOrStore(option, true); !isLogged {
		w.warn("an option applies only to jobs, and is ignored in a call", "option", option)
	}
}

// IsCall reports whether the handler is serving a call instead of a job. Calls are not stored, so
// ID and Fence are zero.
func (j *RawJob) IsCall() bool {
	_, ok := j.asCall()
	return ok
}

func (j *RawJob) asCall() (*activeCall, bool) {
	if j == nil {
		return nil, false
	}
	c, ok := j.sink.(*activeCall)
	return c, ok
}
