package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// callsAtOnce is how many calls of one request are under way, or answered and not yet written, at
	// most; the next lines wait in the connection.
	callsAtOnce = 128
	// maxCallLine bounds a line, and the result in an answer, in bytes. Whoever has more makes a request of
	// its own for it.
	maxCallLine = 32 << 10
	// callLinesRoom is what all that can keep.
	callLinesRoom = 2 * callsAtOnce * maxCallLine
)

// CallLine is one of many calls in a request.
type CallLine struct {
	ID           uint64       `json:"id" doc:"Stands in the answer, too; a number from 1 on that no other open call of the request has."`
	Agent        string       `json:"agent" doc:"Who is to answer."`
	Type         string       `json:"type" doc:"The handler is the one for jobs of this type."`
	Payload      job.JSON     `json:"payload,omitempty"`
	PayloadBytes []byte       `json:"payload_bytes,omitempty" doc:"A payload of raw bytes, in base64."`
	Timeout      job.Duration `json:"timeout,omitempty" doc:"How long the handler has, 30s by default, at most 24h."`
	Hangup       bool         `json:"hangup,omitempty" doc:"Nobody waits for the call with this id any more. Besides the id nothing else is said then."`
}

// CallReply is the answer to one of many calls.
type CallReply struct {
	ID uint64 `json:"id" doc:"That of the call; 0 with an error that ends the request."`
	CallAnswer
}

func (a *API) callLinesRoute() route {
	return route{
		method: http.MethodPost, path: "/v1/calls", id: "callMany", tag: "calls", permission: access.Submit,
		summary: "Call agents again and again over one connection",
		doc:     "Each line of the body is a CallLine, which is called when it comes, beside the others. The answers come as soon as they are there, in any order. So a call costs much less than a request of its own. Lines, and results, have at most 32 KiB. The request may last as long as it likes; with its end, or when it breaks off, open calls are waited for, or ended.",
		body:    typeOf[CallLine](), bodyTypes: []string{typeNDJSON},
		answers: []answer{{status: http.StatusOK, doc: "The answers.", body: typeOf[CallReply](), media: map[string]string{
			typeNDJSON: "A CallReply on each line.",
		}}},
		refusals: []int{http.StatusUnsupportedMediaType, http.StatusTooManyRequests},
		curl:     `$ORRERY/v1/calls -H 'Content-Type: application/x-ndjson' -d '{"id":1,"agent":"laptop","type":"echo","payload":"hello"}'`,
		handle:   a.callLines,
	}
}

// lineCalls are the calls of one request.
type lineCalls struct {
	api *API
	w   *response
	// open has room for callsAtOnce; wake has it for one token, and says that there are answers.
	open, wake chan struct{}
	calls      sync.WaitGroup

	mu      sync.Mutex
	answers []CallReply
	hangUps map[uint64]context.CancelCauseFunc
}

func (a *API) callLines(w *response, r *http.Request, _ *query) error {
	if _, err := contentType(r, typeNDJSON); err != nil {
		return err
	}
	if a.caller == nil {
		return job.Errorf(job.Unavailable, "no_agents", "this node can't reach agents")
	}
	ctx, end, stop, err := a.openCall(w, r, callLinesRoom)
	if err != nil {
		return err
	}
	defer stop()
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.EnableFullDuplex()           // HTTP/2 always is
	_ = rc.SetReadDeadline(time.Time{}) // the body is a stream that may outlast BodyTimeout
	s := newStream(w, r, typeNDJSON)
	if s == nil {
		return nil
	}
	l := &lineCalls{api: a, w: w, open: make(chan struct{}, callsAtOnce), wake: make(chan struct{}, 1), hangUps: make(map[uint64]context.CancelCauseFunc)}
	over := make(chan struct{})
	go func() {
		defer close(over)
		if err := l.read(ctx, r.Body); err != nil {
			l.breakOff(ctx, err)
		}
		l.calls.Wait()
	}()
	defer func() {
		end(nil)
		_ = rc.SetReadDeadline(time.Unix(1, 0)) // ends a read that waits
		<-over
	}()
	l.write(ctx, s, over)
	return nil
}

// breakOff ends all calls, and says why with an answer to none of them.
func (l *lineCalls) breakOff(ctx context.Context, err error) {
	l.mu.Lock()
	for _, hangUp := range l.hangUps {
		hangUp(err)
	}
	l.mu.Unlock()
	p, ok := problemOf(err)
	if !ok {
		return
	}
	select {
	case l.open <- struct{}{}:
		l.refuse(&CallLine{}, p.Code, p.Detail)
	case <-ctx.Done():
	}
}

// write writes the answers as they come, until there are no more.
func (l *lineCalls) write(ctx context.Context, s *stream, over <-chan struct{}) {
	alive := newTicker()
	defer alive.Stop()
	var spare []CallReply
	for done := false; !done; {
		select {
		case <-l.wake:
			runtime.Gosched() // answers that are nearly there go into the same write
		case <-over:
			done = true
		case <-alive.C:
			if s.alive("") != nil {
				return
			}
		case <-ctx.Done():
			return
		}
		l.mu.Lock()
		answers := l.answers
		l.answers = spare[:0]
		l.mu.Unlock()
		for i := range answers {
			if s.event("", "", &answers[i]) != nil {
				return
			}
			<-l.open
		}
		if s.flush() != nil {
			return
		}
		clear(answers)
		spare = answers
	}
}

// read begins a call with each line, until the body ends.
func (l *lineCalls) read(ctx context.Context, body io.Reader) error {
	lines := bufio.NewReaderSize(body, maxCallLine)
	for {
		line, err := lines.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return errTooLarge("", "a line has more than 32 KiB; make a request of its own for such a call")
		case err != nil && !errors.Is(err, io.EOF):
			return errBrokenInput
		}
		if line = jsonscan.Trim(line); len(line) > 0 {
			if err := l.begin(ctx, bytes.Clone(line)); err != nil {
				return err
			}
		}
		if err != nil {
			return nil //nolint:nilerr // the body has ended
		}
	}
}

var callFields = []string{"id", "agent", "type", "payload", "payload_bytes", "timeout", "hangup"}

// begin has the agent of a line called. The error is why the request can't go on.
func (l *lineCalls) begin(ctx context.Context, line []byte) error {
	if f := checkJSON("a line", line); f != nil {
		return f
	}
	c, d := CallLine{Timeout: job.DurationOf(defaultCallTime)}, decoder{}
	d.object(path{}, line, callFields, func(n int, value []byte) {
		switch p := (path{"", callFields[n]}); n {
		case 0:
			c.ID = uint64(d.number(p, value, 1, math.MaxInt64))
		case 1:
			c.Agent = d.text(p, value)
		case 2:
			c.Type = d.text(p, value)
		case 3:
			c.Payload = jsonscan.Trim(value)
		case 4:
			c.PayloadBytes = d.bytes(p, value)
		case 5:
			c.Timeout = d.duration(p, value, false)
		case 6:
			c.Hangup = d.boolean(p, value)
		}
	})
	if c.Timeout > 24*job.Hour {
		d.fail("invalid_value", path{"", "timeout"}, "must be at most 24h")
	}
	if c.Hangup {
		l.mu.Lock()
		hangUp := l.hangUps[c.ID]
		l.mu.Unlock()
		if hangUp != nil {
			hangUp(nil)
		}
		return nil
	}
	select {
	case l.open <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := d.err(); err != nil {
		l.refuse(&c, "invalid_call", err.Error())
		return nil
	}
	row, err := l.api.machine.Agent(l.w.key(c.Agent))
	if err != nil {
		l.refuse(&c, "agent_not_found", "there is no agent "+clip(c.Agent))
		return nil //nolint:nilerr // it is in the answer
	}
	ctx, hangUp := context.WithCancelCause(ctx)
	l.mu.Lock()
	_, twice := l.hangUps[c.ID]
	if !twice {
		l.hangUps[c.ID] = hangUp
	}
	l.mu.Unlock()
	if twice {
		hangUp(nil)
		return invalid("invalid_call", "two open calls have the id %d", c.ID)
	}
	l.calls.Go(func() { l.answer(ctx, hangUp, &c, row) })
	return nil
}

// answer has an agent answer.
func (l *lineCalls) answer(ctx context.Context, hangUp context.CancelCauseFunc, c *CallLine, row *job.Agent) {
	one := calling{to: []*job.Agent{row}, timeout: c.Timeout.Duration(), call: wire.Call{
		Type: c.Type, Payload: c.Payload, PayloadBytes: c.PayloadBytes, Timeout: c.Timeout.Duration().Milliseconds(),
	}}
	var last *CallAnswer
	var err error
	rejection := l.api.admitCall(l.w.namespace, &one.call)
	if rejection == nil {
		_, err = l.api.ask(ctx, hangUp, &one, func(p *CallPart) error {
			if p.Answer != nil {
				last = p.Answer
			}
			return nil
		})
	}
	l.mu.Lock()
	delete(l.hangUps, c.ID)
	l.mu.Unlock()
	hangUp(nil)
	switch {
	case rejection != nil:
		e := runError(rejection)
		l.refuse(c, e.Kind, e.Message)
	case last != nil && len(last.Result)+len(last.ResultBytes) > maxCallLine:
		l.refuse(c, "too_large", "the result has more than 32 KiB; make a request of its own for such a call")
	case last != nil:
		if e := last.Error; e != nil && len(e.Message)+len(e.Stack) > maxCallLine {
			e.Message, e.Stack = strings.Clone(strings.ToValidUTF8(e.Message[:min(len(e.Message), maxCallLine)], "")), ""
		}
		l.put(CallReply{c.ID, *last})
	case err == nil:
		l.refuse(c, "call_timed_out", "the agent has not answered in time")
	default:
		<-l.open // nobody waits for it
	}
}

// refuse answers in the place of the agent.
func (l *lineCalls) refuse(c *CallLine, kind, message string) {
	l.put(CallReply{c.ID, CallAnswer{Agent: c.Agent, Outcome: job.OutcomeFailed.String(), Error: &job.Failure{Kind: kind, Message: message}}})
}

// put has an answer written, which makes room for another call.
func (l *lineCalls) put(r CallReply) {
	l.mu.Lock()
	l.answers = append(l.answers, r)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}
