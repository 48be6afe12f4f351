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
func (cr *callRegistry) startCall(request *wire.Call) {
	call := &activeCall{
		id:            request.CallID,
		fireAndForget: request.FireAndForget,
		sendQueue:     cr.executor.sendQueue,
		creditBytes:   request.InitialCreditBytes,
		creditAdded:   make(chan struct{}, 1),
	}

	handler := job.LookupType(cr.executor.handlers, request.Type)
	switch {
	case handler == nil:
		call.reject("no_handler", fmt.Sprintf("the agent has no handler for the type %q", request.Type))
		return
	case cr.executor.isDraining():
		call.reject("draining", "the agent is draining")
		return
	}

	cr.executor.warnAboutResourcesInCall(request.Type)

	ctx, cancel := context.WithCancelCause(cr.executor.baseCtx)
	call.cancel = cancel
	stop := func() {}
	if timeout := durationFromMillis(request.TimeoutMillis); timeout > 0 {
		ctx, stop = context.WithTimeoutCause(ctx, timeout, ErrTimeout)
	}
	call.ctx = ctx
	if request.StreamsInput {
		call.input = &callInput{call: call, chunkAdded: make(chan struct{}, 1)}
	}

	cr.add(call)

	raw := &RawJob{
		Type:         request.Type,
		Attempt:      1,
		MaxAttempts:  1,
		Payload:      request.Payload,
		PayloadBytes: request.PayloadBytes,
		CreatedAt:    time.Now(),
		Timeout:      durationFromMillis(request.TimeoutMillis),
		Traceparent:  request.Traceparent,
		sink:         call,
	}
	go func() {
		defer func() {
			stop()
			cancel(nil)
			cr.remove(call)
		}()

		watch := &handlerWatch{executor: cr.executor, job: raw, ctx: call.ctx}
		defer watch.watchHandler()()
		run := func() (any, error) { return handler(context.WithValue(call.ctx, handlerWatchKey{}, watch), raw) }
		runHandler(call.ctx, run, call.sendResult)
	}()
}

func (cr *callRegistry) add(call *activeCall) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if cr.callsByID == nil {
		cr.callsByID = make(map[uint64]*activeCall)
		cr.handlerDoneByCall = make(map[*activeCall]chan struct{})
	}
	cr.callsByID[call.id] = call
	cr.handlerDoneByCall[call] = make(chan struct{})
}

// remove records that a call's handler has returned. After a reconnect, the call's ID may belong to another call.
func (cr *callRegistry) remove(call *activeCall) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	close(cr.handlerDoneByCall[call])
	delete(cr.handlerDoneByCall, call)
	if cr.callsByID[call.id] == call {
		delete(cr.callsByID, call.id)
	}
}

// handlerDoneChannels returns one channel per running handler. Each is closed when its handler
// returns.
func (cr *callRegistry) handlerDoneChannels() (channels []<-chan struct{}) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	for _, done := range cr.handlerDoneByCall {
		channels = append(channels, done)
	}
	return channels
}

// cancelAll cancels all calls because the agent is stopping.
func (cr *callRegistry) cancelAll() {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	for c := range cr.handlerDoneByCall {
		c.cancel(&stopCause{sentinel: ErrStopped})
	}
}

// sendResult sends the handler's result to the caller. A nil result means that the handler was
// stopped.
func (c *activeCall) sendResult(result *wire.Result) {
	if result == nil {
		result = &wire.Result{Outcome: "cancelled", Error: toWireFailure(cmp.Or(context.Cause(c.ctx), ErrLeaseLost))}
	}
	if result.Error != nil && (result.Error.Kind == "no_handler" || result.Error.Kind == "draining") {
		// The error kinds "no_handler" and "draining" tell the node that no handler ran, so the node
		// would retry the call on another agent. Here the handler did run and returned one of these
		// kinds itself. Add a prefix to prevent the retry.
		result.Error.Kind = "handler_" + result.Error.Kind
	}
	c.sendReply(new(result.Reply()))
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
func (c *activeCall) sendChunk(chunk *wire.Chunk) error {
	if c.fireAndForget {
		return nil
	}

	chunk.CallID = c.id
	for {
		c.mu.Lock()
		switch {
		case c.sendingClosed:
			c.mu.Unlock()
			return errors.New("agent: the call has already finished")
		case c.creditBytes > 0:
			c.creditBytes -= chunk.CreditCost()
			c.sendQueue.queueControl(wire.Message{Chunk: chunk})
			c.mu.Unlock()
			return nil
		}
		c.mu.Unlock()

		if !chanutil.Wait(c.ctx, c.creditAdded) {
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
	hasCredit := c.creditBytes > 0
	c.mu.Unlock()
	if hasCredit {
		p.Message = truncateText(p.Message, maxProgressMessageBytes)
		_ = c.sendChunk(&wire.Chunk{Progress: &p})
	}
}

// handleCredit adds flow control credit to a call.
func (cr *callRegistry) handleCredit(m *wire.Credit) {
	cr.mu.Lock()
	c := cr.callsByID[m.CallID]
	cr.mu.Unlock()
	if c == nil {
		return
	}

	c.mu.Lock()
	c.creditBytes += m.Bytes
	c.mu.Unlock()
	chanutil.Notify(c.creditAdded)
}

// handleCancelCall cancels a call that its caller has abandoned.
func (cr *callRegistry) handleCancelCall(m *wire.CancelCall) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if c := cr.callsByID[m.CallID]; c != nil {
		c.cancel(&stopCause{sentinel: ErrCancelled, reason: m.Reason})
	}
}

// handleDisconnect cancels the calls that arrived on a lost connection. Fire-and-forget calls are
// not cancelled.
//
// A handler may keep running after the disconnect, but it must not send anything more. The next
// connection reuses call IDs, so a late message could be attributed to a different call.
func (cr *callRegistry) handleDisconnect() {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	for id, c := range cr.callsByID {
		if !c.fireAndForget {
			c.cancel(&stopCause{sentinel: ErrCancelled, reason: "the connection to the caller was lost"})
			c.mu.Lock()
			c.sendingClosed = true
			c.mu.Unlock()
		}
		delete(cr.callsByID, id)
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
// The cluster stores the last 1 MiB of a job's JSON values, but not raw bytes or a call's output. A retry
// replaces the output since the last completed step or checkpoint, and a replay does not repeat the rest.
// If no client is watching, the cluster does not slow the handler down.
func (j *RawJob) Send(part any) error {
	if j == nil || j.sink == nil {
		return nil
	}
	if err := j.sink.cancellationCause(); err != nil {
		return err
	}

	var encoded wire.Result
	if err := encodeResult(&encoded, part); err != nil {
		return err
	}
	if len(encoded.Result)+len(encoded.ResultBytes) == 0 {
		return nil
	}
	return j.sink.sendChunk(&wire.Chunk{Data: encoded.Result, Bytes: encoded.ResultBytes})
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

// warnAboutResourcesInCall logs, once for each type, that a task with resources was called.
func (e *executor) warnAboutResourcesInCall(jobType string) {
	if job.LookupType(e.declared, jobType).Mask&wire.OptionBits["resources"] == 0 {
		return
	}
	if _, isLogged := e.optionsUnusedInCalls.LoadOrStore("resources of "+jobType, true); !isLogged {
		e.log.Warn("a task declares resources, but a call receives none; enqueue it instead", "type", jobType)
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
