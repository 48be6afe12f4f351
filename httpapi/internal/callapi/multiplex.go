package callapi

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/traceparent"
	"github.com/orrery-io/orrery/internal/wire"
)

// Limits of POST /v1/calls.
const (
	// MaxMultiplexedCalls is the maximum number of calls that one request can have in flight. A
	// call is in flight until its reply has been written. At the limit, the server stops reading
	// request lines until it has written a reply.
	MaxMultiplexedCalls = 128
	// MaxCallLineBytes limits the size of each request line. It also limits the size of the result
	// in each reply. A client must send a larger call as a separate HTTP request.
	MaxCallLineBytes = 32 << 10
	// multiplexSessionMemoryBytes is the memory needed for the request lines and results of
	// MaxMultiplexedCalls calls.
	multiplexSessionMemoryBytes = 2 * MaxMultiplexedCalls * MaxCallLineBytes
)

func (h *Handler) multiplexedCallsRoute() rest.Route {
	return rest.Route{
		Method: http.MethodPost, Path: "/v1/calls", OperationID: "multiplexCalls", Tag: "calls", Permission: access.Submit,
		Summary: "Make multiple calls over one connection",
		Description: "Each line of the request body is a MultiplexedCall. Calls start as they arrive and run concurrently, " +
			"and replies are streamed in the order in which they complete. This is much cheaper than one HTTP request per call. " +
			"Each line and each result is limited to 32 KiB. The request has no time limit. " +
			"When the body ends, the server waits for the remaining replies. If the connection breaks, it cancels the remaining calls.",
		RequestBodyType: reflect.TypeFor[api.MultiplexedCall](), RequestMediaTypes: []string{rest.MediaNDJSON},
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A stream of replies.", JSONBodyType: reflect.TypeFor[api.MultiplexedReply](), DocsByMediaType: map[string]string{
			rest.MediaNDJSON: "One MultiplexedReply per line.",
		}}},
		ErrorStatuses: []int{http.StatusUnsupportedMediaType, http.StatusTooManyRequests},
		CurlExample:   `$ORRERY/v1/calls -H 'Content-Type: application/x-ndjson' -d '{"id":1,"agent":"laptop","type":"echo","payload":"hello"}'`,
		Handle:        h.serveMultiplexedCalls,
	}
}

// multiplexSession tracks the calls of one POST /v1/calls request.
type multiplexSession struct {
	h *Handler
	w *rest.Response
	// callSemaphore limits the number of calls in flight and has a capacity of MaxMultiplexedCalls.
	// repliesReady has a capacity of one and signals that unwrittenReplies is not empty.
	callSemaphore, repliesReady chan struct{}
	callsWG                     sync.WaitGroup

	mu               sync.Mutex
	unwrittenReplies []api.MultiplexedReply
	cancelByCallID   map[uint64]context.CancelCauseFunc
}

func (h *Handler) serveMultiplexedCalls(response *rest.Response, r *http.Request, _ *rest.Query) error {
	if _, err := rest.CheckContentType(r, rest.MediaNDJSON); err != nil {
		return err
	}
	if h.Caller == nil {
		return job.Errorf(job.Unavailable, "calls_unavailable", "this node cannot make calls to agents")
	}
	ctx, end, stop, err := response.RegisterCall(r, multiplexSessionMemoryBytes)
	if err != nil {
		return err
	}
	defer stop()
	rc := http.NewResponseController(response.ResponseWriter)
	_ = rc.EnableFullDuplex()           // ignore the error, because HTTP/2 is full duplex without this call
	_ = rc.SetReadDeadline(time.Time{}) // the body is a stream that may outlast BodyTimeout
	s := rest.NewStream(response, r, rest.MediaNDJSON)
	if s == nil {
		return nil
	}
	session := &multiplexSession{h: h, w: response, callSemaphore: make(chan struct{}, MaxMultiplexedCalls), repliesReady: make(chan struct{}, 1), cancelByCallID: make(map[uint64]context.CancelCauseFunc)}
	readDone := make(chan struct{})
	go func() {
		defer close(readDone)
		if err := session.readCalls(ctx, r.Body); err != nil {
			session.abortAllCalls(ctx, err)
		}
		session.callsWG.Wait()
	}()
	defer func() {
		end(nil)
		_ = rc.SetReadDeadline(time.Unix(1, 0)) // interrupt a blocked read
		<-readDone
	}()
	session.writeReplies(ctx, s, readDone)
	return nil
}

// abortAllCalls cancels all running calls. It also reports err to the client in a reply with call
// ID 0, but only if err is safe to show to clients.
func (cs *multiplexSession) abortAllCalls(ctx context.Context, err error) {
	cs.mu.Lock()
	for _, cancelCall := range cs.cancelByCallID {
		cancelCall(err)
	}
	cs.mu.Unlock()
	p, ok := rest.ProblemFromError(err)
	if !ok {
		return
	}
	select {
	case cs.callSemaphore <- struct{}{}:
		cs.queueErrorReply(&api.MultiplexedCall{}, p.Code, p.Detail)
	case <-ctx.Done():
	}
}

// writeReplies writes queued replies to s until readDone is closed, ctx is done or a write fails.
func (cs *multiplexSession) writeReplies(ctx context.Context, s *rest.Stream, readDone <-chan struct{}) {
	keepAlive := rest.NewKeepAliveTicker()
	defer keepAlive.Stop()
	var spare []api.MultiplexedReply
	for done := false; !done; {
		select {
		case <-cs.repliesReady:
			runtime.Gosched() // yield, so that calls that are about to finish can add their replies to this write
		case <-readDone:
			done = true
		case <-keepAlive.C:
			if s.SendKeepAlive("") != nil {
				return
			}
		case <-ctx.Done():
			return
		}
		cs.mu.Lock()
		replies := cs.unwrittenReplies
		cs.unwrittenReplies = spare[:0]
		cs.mu.Unlock()
		for i := range replies {
			if s.WriteEvent("", "", &replies[i]) != nil {
				return
			}
			<-cs.callSemaphore
		}
		if s.Flush() != nil {
			return
		}
		clear(replies)
		spare = replies
	}
}

// readCalls starts a call for each line of body until it reaches EOF.
func (cs *multiplexSession) readCalls(ctx context.Context, body io.Reader) error {
	lines := bufio.NewReaderSize(body, MaxCallLineBytes)
	for {
		line, err := lines.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return rest.TooLarge("", "a line exceeds the limit of 32 KiB; send this call as a separate request")
		case err != nil && !errors.Is(err, io.EOF):
			return errTruncatedInput
		}
		if line = jsonscan.Trim(line); len(line) > 0 {
			if err := cs.startCall(ctx, bytes.Clone(line)); err != nil {
				return err
			}
		}
		if err != nil {
			return nil //nolint:nilerr // err is io.EOF
		}
	}
}

var callLineFieldNames = []string{"id", "agent", "type", "payload", "payload_bytes", "timeout", "cancel", "traceparent"}

// startCall decodes a request line. Depending on the line, it either starts a new call or cancels a
// running call.
//
// If an error affects only this call, startCall sends the error as the call's reply and returns
// nil. If startCall returns an error, the whole request is aborted.
func (cs *multiplexSession) startCall(ctx context.Context, line []byte) error {
	if e := rest.CheckJSON("a line", line); e != nil {
		return e
	}
	c, d := api.MultiplexedCall{Timeout: job.DurationOf(defaultCallTimeout)}, rest.Decoder{}
	d.ForEachFieldIndex(rest.FieldPath{}, line, callLineFieldNames, func(n int, value []byte) {
		switch p := rest.FieldAt("", callLineFieldNames[n]); n {
		case 0:
			c.ID = uint64(d.Integer(p, value, 1, math.MaxInt64))
		case 1:
			c.Agent = d.String(p, value)
		case 2:
			c.Type = d.String(p, value)
		case 3:
			c.Payload = jsonscan.Trim(value)
		case 4:
			c.PayloadBytes = d.Base64(p, value)
		case 5:
			c.Timeout = d.Duration(p, value, false)
		case 6:
			c.Cancel = d.Boolean(p, value)
		case 7:
			c.Traceparent = traceparent.Sanitize(d.String(p, value))
		}
	})
	if c.Timeout > 24*job.Hour {
		d.AddErrorf("invalid_value", rest.FieldAt("", "timeout"), "must be at most 24h")
	}
	if c.Cancel {
		cs.mu.Lock()
		cancelCall := cs.cancelByCallID[c.ID]
		cs.mu.Unlock()
		if cancelCall != nil {
			cancelCall(nil)
		}
		return nil
	}
	select {
	case cs.callSemaphore <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := d.Err(); err != nil {
		cs.queueErrorReply(&c, "invalid_call", err.Error())
		return nil
	}
	if err := cs.w.Principal.CheckCall(cs.w.Namespace, c.Type); err != nil { // before the lookup, which reveals whether the agent exists
		cs.h.Backend.RecordDenial(ctx, cs.w.NewAuditEntry(), err.Code)
		cs.queueErrorReply(&c, err.Code, err.Message)
		return nil //nolint:nilerr // only this call fails, not the stream
	}
	row, err := cs.h.Machine.Agent(cs.w.NamespacedKey(c.Agent))
	if err != nil {
		cs.queueErrorReply(&c, "agent_not_found", "agent "+textutil.Excerpt(c.Agent)+" not found")
		return nil //nolint:nilerr // the error is sent in the reply
	}
	ctx, cancelCall := context.WithCancelCause(ctx)
	cs.mu.Lock()
	_, duplicate := cs.cancelByCallID[c.ID]
	if !duplicate {
		cs.cancelByCallID[c.ID] = cancelCall
	}
	cs.mu.Unlock()
	if duplicate {
		cancelCall(nil)
		return rest.BadRequest("invalid_call", "call ID %d is already used by a call in progress", c.ID)
	}
	cs.callsWG.Go(func() { cs.runCall(ctx, cancelCall, &c, row) })
	return nil
}

// runCall sends one call to an agent and queues the reply.
func (cs *multiplexSession) runCall(ctx context.Context, cancelCall context.CancelCauseFunc, c *api.MultiplexedCall, row *model.Agent) {
	one := activeCall{audit: cs.w.NewAuditEntry(), targetAgents: []*model.Agent{row}, timeout: c.Timeout.Duration(), callMessage: wire.Call{
		Type: c.Type, Payload: c.Payload, PayloadBytes: c.PayloadBytes, TimeoutMillis: c.Timeout.Duration().Milliseconds(),
		Traceparent: cs.h.Backend.Tracer.Sample(c.Traceparent, c.Type),
	}}
	var last *api.CallReply
	var err error
	rejection := cs.h.admitCall(cs.w.Principal, cs.w.Namespace, &one.callMessage)
	if rejection == nil {
		_, err = cs.h.executeCall(ctx, cancelCall, &one, withSentBytes(MaxCallLineBytes, func(p *api.CallPart) error {
			if p.Reply != nil {
				last = p.Reply
			}
			return nil
		}))
	}
	cs.mu.Lock()
	delete(cs.cancelByCallID, c.ID)
	cs.mu.Unlock()
	cancelCall(nil)
	switch {
	case rejection != nil:
		e := toRunError(rejection)
		cs.queueErrorReply(c, e.Kind, e.Message)
	case last != nil && len(last.Result)+len(last.ResultBytes) > MaxCallLineBytes:
		cs.queueErrorReply(c, "too_large", "the result exceeds the limit of 32 KiB; send this call as a separate request")
	case last != nil:
		if e := last.Error; e != nil && len(e.Message)+len(e.Stack) > MaxCallLineBytes {
			e.Message, e.Stack = strings.Clone(strings.ToValidUTF8(e.Message[:min(len(e.Message), MaxCallLineBytes)], "")), ""
		}
		cs.queueReply(api.MultiplexedReply{ID: c.ID, CallReply: *last})
	case err == nil:
		cs.queueErrorReply(c, "call_timed_out", "timed out waiting for the agent to reply")
	default:
		<-cs.callSemaphore // a cancelled call has no reply, so writeReplies will not release its slot
	}
}

// queueErrorReply queues a failed reply that comes from this node instead of the agent.
func (cs *multiplexSession) queueErrorReply(c *api.MultiplexedCall, kind, message string) {
	cs.queueReply(api.MultiplexedReply{ID: c.ID, CallReply: api.CallReply{Agent: c.Agent, Outcome: job.OutcomeFailed.String(), Error: &job.Failure{Kind: kind, Message: message}}})
}

// queueReply adds r to the replies that are waiting to be written. The call keeps its slot in
// callSemaphore until writeReplies has written r.
func (cs *multiplexSession) queueReply(r api.MultiplexedReply) {
	cs.mu.Lock()
	cs.unwrittenReplies = append(cs.unwrittenReplies, r)
	cs.mu.Unlock()
	chanutil.Notify(cs.repliesReady)
}
