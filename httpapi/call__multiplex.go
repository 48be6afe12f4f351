package httpapi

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
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// maxConcurrentCalls is how many calls of one request are under way, or answered and not yet written, at
	// most; the next lines wait in the connection.
	maxConcurrentCalls = 128
	// maxCallLineBytes bounds a line, and the result in an answer, in bytes. Whoever has more makes a request of
	// its own for it.
	maxCallLineBytes = 32 << 10
	// callSessionBytes is what all that can keep.
	callSessionBytes = 2 * maxConcurrentCalls * maxCallLineBytes
)

func (h *callHandler) multiplexedCallsRoute() route {
	return route{
		method: http.MethodPost, path: "/v1/calls", operationID: "callMany", tag: "calls", permission: access.Submit,
		summary: "Call agents again and again over one connection",
		doc:     "Each line of the body is a CallLine, which is called when it comes, beside the others. The answers come as soon as they are there, in any order. So a call costs much less than a request of its own. Lines, and results, have at most 32 KiB. The request may last as long as it likes; with its end, or when it breaks off, open calls are waited for, or ended.",
		body:    reflect.TypeFor[api.MultiplexedCall](), bodyTypes: []string{mediaNDJSON},
		responses: []responseSpec{{status: http.StatusOK, doc: "The answers.", body: reflect.TypeFor[api.MultiplexedReply](), media: map[string]string{
			mediaNDJSON: "A CallReply on each line.",
		}}},
		errorStatuses: []int{http.StatusUnsupportedMediaType, http.StatusTooManyRequests},
		curl:          `$ORRERY/v1/calls -H 'Content-Type: application/x-ndjson' -d '{"id":1,"agent":"laptop","type":"echo","payload":"hello"}'`,
		handle:        h.serveMultiplexedCalls,
	}
}

// callSession are the calls of one request.
type callSession struct {
	h *callHandler
	w *response
	// slots has room for maxConcurrentCalls; wake has it for one token, and says that there are answers.
	slots, wake chan struct{}
	calls       sync.WaitGroup

	mu      sync.Mutex
	replies []api.MultiplexedReply
	cancels map[uint64]context.CancelCauseFunc
}

func (h *callHandler) serveMultiplexedCalls(w *response, r *http.Request, _ *query) error {
	if _, err := checkContentType(r, mediaNDJSON); err != nil {
		return err
	}
	if h.caller == nil {
		return job.Errorf(job.Unavailable, "no_agents", "this node can't reach agents")
	}
	ctx, end, stop, err := w.openCall(r, callSessionBytes)
	if err != nil {
		return err
	}
	defer stop()
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.EnableFullDuplex()           // HTTP/2 always is
	_ = rc.SetReadDeadline(time.Time{}) // the body is a stream that may outlast BodyTimeout
	s := newStream(w, r, mediaNDJSON)
	if s == nil {
		return nil
	}
	l := &callSession{h: h, w: w, slots: make(chan struct{}, maxConcurrentCalls), wake: make(chan struct{}, 1), cancels: make(map[uint64]context.CancelCauseFunc)}
	over := make(chan struct{})
	go func() {
		defer close(over)
		if err := l.readCalls(ctx, r.Body); err != nil {
			l.abort(ctx, err)
		}
		l.calls.Wait()
	}()
	defer func() {
		end(nil)
		_ = rc.SetReadDeadline(time.Unix(1, 0)) // ends a read that waits
		<-over
	}()
	l.writeReplies(ctx, s, over)
	return nil
}

// abort ends all calls, and says why with an answer to none of them.
func (l *callSession) abort(ctx context.Context, err error) {
	l.mu.Lock()
	for _, hangUp := range l.cancels {
		hangUp(err)
	}
	l.mu.Unlock()
	p, ok := publicProblem(err)
	if !ok {
		return
	}
	select {
	case l.slots <- struct{}{}:
		l.replyError(&api.MultiplexedCall{}, p.Code, p.Detail)
	case <-ctx.Done():
	}
}

// writeReplies writes the answers as they come, until there are no more.
func (l *callSession) writeReplies(ctx context.Context, s *stream, over <-chan struct{}) {
	alive := newKeepAliveTicker()
	defer alive.Stop()
	var spare []api.MultiplexedReply
	for done := false; !done; {
		select {
		case <-l.wake:
			runtime.Gosched() // answers that are nearly there go into the same write
		case <-over:
			done = true
		case <-alive.C:
			if s.keepAlive("") != nil {
				return
			}
		case <-ctx.Done():
			return
		}
		l.mu.Lock()
		answers := l.replies
		l.replies = spare[:0]
		l.mu.Unlock()
		for i := range answers {
			if s.event("", "", &answers[i]) != nil {
				return
			}
			<-l.slots
		}
		if s.flush() != nil {
			return
		}
		clear(answers)
		spare = answers
	}
}

// readCalls begins a call with each line, until the body ends.
func (l *callSession) readCalls(ctx context.Context, body io.Reader) error {
	lines := bufio.NewReaderSize(body, maxCallLineBytes)
	for {
		line, err := lines.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return errTooLarge("", "a line has more than 32 KiB; make a request of its own for such a call")
		case err != nil && !errors.Is(err, io.EOF):
			return errBrokenInput
		}
		if line = jsonscan.Trim(line); len(line) > 0 {
			if err := l.startCall(ctx, bytes.Clone(line)); err != nil {
				return err
			}
		}
		if err != nil {
			return nil //nolint:nilerr // the body has ended
		}
	}
}

var callLineFields = []string{"id", "agent", "type", "payload", "payload_bytes", "timeout", "hangup"}

// startCall has the agent of a line called. The error is why the request can't go on.
func (l *callSession) startCall(ctx context.Context, line []byte) error {
	if f := checkJSON("a line", line); f != nil {
		return f
	}
	c, d := api.MultiplexedCall{Timeout: job.DurationOf(defaultCallTimeout)}, decoder{}
	d.object(fieldPath{}, line, callLineFields, func(n int, value []byte) {
		switch p := fieldAt("", callLineFields[n]); n {
		case 0:
			c.ID = uint64(d.integer(p, value, 1, math.MaxInt64))
		case 1:
			c.Agent = d.string(p, value)
		case 2:
			c.Type = d.string(p, value)
		case 3:
			c.Payload = jsonscan.Trim(value)
		case 4:
			c.PayloadBytes = d.base64(p, value)
		case 5:
			c.Timeout = d.duration(p, value, false)
		case 6:
			c.Hangup = d.boolean(p, value)
		}
	})
	if c.Timeout > 24*job.Hour {
		d.fail("invalid_value", fieldAt("", "timeout"), "must be at most 24h")
	}
	if c.Hangup {
		l.mu.Lock()
		hangUp := l.cancels[c.ID]
		l.mu.Unlock()
		if hangUp != nil {
			hangUp(nil)
		}
		return nil
	}
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := d.err(); err != nil {
		l.replyError(&c, "invalid_call", err.Error())
		return nil
	}
	row, err := l.h.machine.Agent(l.w.namespacedKey(c.Agent))
	if err != nil {
		l.replyError(&c, "agent_not_found", "there is no agent "+textutil.Excerpt(c.Agent))
		return nil //nolint:nilerr // it is in the answer
	}
	ctx, hangUp := context.WithCancelCause(ctx)
	l.mu.Lock()
	_, twice := l.cancels[c.ID]
	if !twice {
		l.cancels[c.ID] = hangUp
	}
	l.mu.Unlock()
	if twice {
		hangUp(nil)
		return errInvalid("invalid_call", "two open calls have the id %d", c.ID)
	}
	l.calls.Go(func() { l.runCall(ctx, hangUp, &c, row) })
	return nil
}

// runCall has an agent answer.
func (l *callSession) runCall(ctx context.Context, hangUp context.CancelCauseFunc, c *api.MultiplexedCall, row *job.Agent) {
	one := callRequest{agents: []*job.Agent{row}, timeout: c.Timeout.Duration(), call: wire.Call{
		Type: c.Type, Payload: c.Payload, PayloadBytes: c.PayloadBytes, Timeout: c.Timeout.Duration().Milliseconds(),
	}}
	var last *api.CallAnswer
	var err error
	rejection := l.h.admitCall(l.w.namespace, &one.call)
	if rejection == nil {
		_, err = l.h.executeCall(ctx, hangUp, &one, func(p *api.CallPart) error {
			if p.Answer != nil {
				last = p.Answer
			}
			return nil
		})
	}
	l.mu.Lock()
	delete(l.cancels, c.ID)
	l.mu.Unlock()
	hangUp(nil)
	switch {
	case rejection != nil:
		e := toRunError(rejection)
		l.replyError(c, e.Kind, e.Message)
	case last != nil && len(last.Result)+len(last.ResultBytes) > maxCallLineBytes:
		l.replyError(c, "too_large", "the result has more than 32 KiB; make a request of its own for such a call")
	case last != nil:
		if e := last.Error; e != nil && len(e.Message)+len(e.Stack) > maxCallLineBytes {
			e.Message, e.Stack = strings.Clone(strings.ToValidUTF8(e.Message[:min(len(e.Message), maxCallLineBytes)], "")), ""
		}
		l.queueReply(api.MultiplexedReply{c.ID, *last})
	case err == nil:
		l.replyError(c, "call_timed_out", "the agent has not answered in time")
	default:
		<-l.slots // nobody waits for it
	}
}

// replyError answers in the place of the agent.
func (l *callSession) replyError(c *api.MultiplexedCall, kind, message string) {
	l.queueReply(api.MultiplexedReply{c.ID, api.CallAnswer{Agent: c.Agent, Outcome: job.OutcomeFailed.String(), Error: &job.Failure{Kind: kind, Message: message}}})
}

// queueReply has an answer written, which makes room for another call.
func (l *callSession) queueReply(r api.MultiplexedReply) {
	l.mu.Lock()
	l.replies = append(l.replies, r)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}
