package agent

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// calls are those that the agent answers: with the handlers of jobs, beside them, and only as
// long as the connection lasts over which they came.
type calls struct {
	exec *executor

	mu   sync.Mutex
	open map[uint64]*call
	// running are those whose handlers have not returned, of former connections too; each has a
	// channel that is closed then.
	running map[*call]chan struct{}
}

// call is one of them. What its handler says goes to whoever waits for the answer.
type call struct {
	id     uint64
	forget bool
	out    *outgoing
	ctx    context.Context //nolint:containedctx // it is the handler's, and what it says has to end with it
	cancel context.CancelCauseFunc
	more   chan struct{} // capacity 1; there is new credit
	input  *input        // nil when the caller sends nothing

	mu     sync.Mutex
	credit int64
	ended  bool
}

// begin has the handler of a call's type answer it.
func (cs *calls) begin(m *wire.Call) {
	c := &call{id: m.Call, forget: m.Forget, out: cs.exec.out, credit: m.Credit, more: make(chan struct{}, 1)}
	h := cs.exec.handlers[m.Type]
	switch {
	case h == nil:
		c.refuse("no_handler", fmt.Sprintf("the agent has no handler for the type %q", m.Type))
		return
	case cs.exec.isDraining():
		c.refuse("draining", "the agent is draining")
		return
	}
	ctx, cancel := context.WithCancelCause(cs.exec.base)
	c.cancel = cancel
	stop := func() {}
	if timeout := milliseconds(m.Timeout); timeout > 0 {
		ctx, stop = context.WithTimeoutCause(ctx, timeout, ErrTimeout)
	}
	c.ctx = ctx
	if m.Input {
		c.input = &input{call: c, wake: make(chan struct{}, 1)}
	}
	cs.mu.Lock()
	if cs.open == nil {
		cs.open, cs.running = make(map[uint64]*call), make(map[*call]chan struct{})
	}
	cs.open[m.Call], cs.running[c] = c, make(chan struct{})
	cs.mu.Unlock()
	raw := &RawJob{
		Type: m.Type, Attempt: 1, MaxAttempts: 1, Payload: m.Payload, PayloadBytes: m.PayloadBytes,
		CreatedAt: time.Now(), Timeout: milliseconds(m.Timeout), Traceparent: m.Traceparent, told: c,
	}
	go func() {
		defer func() {
			stop()
			cancel(nil)
			cs.mu.Lock()
			defer cs.mu.Unlock()
			close(cs.running[c])
			delete(cs.running, c)
			if cs.open[m.Call] == c {
				delete(cs.open, m.Call)
			}
		}()
		c.answer(h, raw)
	}()
}

// returned returns a channel for each handler that runs, which is closed when it has returned.
func (cs *calls) returned() (all []<-chan struct{}) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, done := range cs.running {
		all = append(all, done)
	}
	return all
}

// abort tells all handlers to stop, because the agent ends.
func (cs *calls) abort() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for c := range cs.running {
		c.cancel(&stopCause{why: ErrStopped})
	}
}

// answer calls the handler, and tells what became of it.
func (c *call) answer(h HandlerFunc, raw *RawJob) {
	var (
		out      any
		err      error
		returned bool
	)
	defer func() {
		if !returned {
			err = unreturned(recover())
		}
		r := conclude(out, err, context.Cause(c.ctx))
		if r == nil {
			r = &wire.Result{Outcome: "cancelled", Error: failureOf(err)}
		}
		if r.Error != nil && (r.Error.Kind == "no_handler" || r.Error.Kind == "draining") {
			// These kinds mean that no handler ran, so the node would try another agent.
			r.Error.Kind = "handler_" + r.Error.Kind
		}
		c.end(&wire.Reply{Outcome: r.Outcome, Result: r.Result, ResultBytes: r.ResultBytes, Error: r.Error})
	}()
	out, err = h(c.ctx, raw)
	returned = true
}

// unreturned is the error of a handler that has not returned: it has panicked with v, which is
// nil when it has ended its goroutine.
func unreturned(v any) error {
	if v == nil {
		return &panicError{value: "the handler ended its goroutine (runtime.Goexit)"}
	}
	return &panicError{value: v, stack: debug.Stack()}
}

func (c *call) refuse(kind, message string) {
	c.end(&wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: kind, Message: message}})
}

// end sends the answer; the handler can say nothing more.
func (c *call) end(r *wire.Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return
	}
	c.ended = true
	if !c.forget {
		r.Call = c.id
		c.out.send(wire.Message{Reply: r})
	}
}

// send sends a chunk as soon as there is credit for it. The error is why nobody waits for it.
func (c *call) send(m *wire.Chunk) error {
	if c.forget {
		return nil
	}
	m.Call = c.id
	for {
		c.mu.Lock()
		switch {
		case c.ended:
			c.mu.Unlock()
			return errors.New("agent: the call was answered")
		case c.credit > 0:
			c.credit -= m.Cost()
			c.out.send(wire.Message{Chunk: m})
			c.mu.Unlock()
			return nil
		}
		c.mu.Unlock()
		select {
		case <-c.more:
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
	}
}

// line implements told.
func (c *call) line(now time.Time, level, text string) {
	for one := range splitLines(text) {
		c.text(now, level, one, false)
	}
}

// text implements told.
func (c *call) text(now time.Time, level, text string, more bool) {
	for piece, rest := range pieces(text) {
		_ = c.send(&wire.Chunk{Line: &wire.LogLine{Time: int64(job.TimeOf(now)), Level: level, Text: piece, More: rest || more}})
	}
}

// progress implements told. Only the newest counts, so one for which there is no credit is left
// out.
func (c *call) progress(p wire.Progress) {
	c.mu.Lock()
	free := c.credit > 0
	c.mu.Unlock()
	if free {
		p.Message = clip(p.Message, maxProgress)
		_ = c.send(&wire.Chunk{Progress: &p})
	}
}

// allow gives a call new credit.
func (cs *calls) allow(m *wire.Credit) {
	cs.mu.Lock()
	c := cs.open[m.Call]
	cs.mu.Unlock()
	if c == nil {
		return
	}
	c.mu.Lock()
	c.credit += m.Bytes
	c.mu.Unlock()
	select {
	case c.more <- struct{}{}:
	default:
	}
}

// hangUp ends a call for which nobody waits any more.
func (cs *calls) hangUp(m *wire.Hangup) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c := cs.open[m.Call]; c != nil {
		c.cancel(&stopCause{why: ErrCancelled, reason: m.Reason})
	}
}

// disconnected ends all calls but those for which nobody ever waited. Their handlers may take
// longer, and say nothing more: the next connection gives their numbers to other calls.
func (cs *calls) disconnected() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, c := range cs.open {
		if !c.forget {
			c.cancel(&stopCause{why: ErrCancelled, reason: "the connection to the caller is lost"})
			c.mu.Lock()
			c.ended = true
			c.mu.Unlock()
		}
		delete(cs.open, id)
	}
}

// Send sends a part of the answer to whoever has called the handler, or of a job's output to
// whoever follows the job: JSON or raw bytes as they are, anything else by encoding/json, of at most
// 1 MiB. It waits while too much is on its way to those who read, and returns why nobody does any
// more. Of a job's output only the newest is kept for a moment, and nothing recorded: while nobody
// follows the job, Send doesn't wait. The part belongs to the agent from then on.
func (j *RawJob) Send(part any) error {
	if j == nil || j.told == nil {
		return nil
	}
	var r wire.Result
	if err := encodeSafely(&r, part); err != nil {
		return err
	}
	if len(r.Result)+len(r.ResultBytes) == 0 {
		return nil
	}
	return j.told.send(&wire.Chunk{Data: r.Result, Bytes: r.ResultBytes})
}

// Called reports whether the handler answers a call, which nobody records, instead of
// executing a job. ID and Fence are zero then.
func (j *RawJob) Called() bool {
	_, ok := j.caller()
	return ok
}

func (j *RawJob) caller() (*call, bool) {
	if j == nil {
		return nil, false
	}
	c, ok := j.told.(*call)
	return c, ok
}
