package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

const (
	// defaultCallTimeout and defaultInputCallTimeout match the node's defaults.
	defaultCallTimeout      = 30 * time.Second
	defaultInputCallTimeout = 24 * time.Hour
	// callEndGracePeriod is how long the client waits for each remaining part after a call's timeout.
	callEndGracePeriod = 3 * time.Second
)

// CallOptions specifies which agents a call goes to and when the call ends. With the zero value,
// the call goes to one agent that handles the job type, and has a timeout of 30 seconds.
type CallOptions struct {
	// Agent is the ID of the agent to call. It cannot be combined with Selector, Placement or a Target
	// other than "all".
	Agent string
	// Selector restricts the call to matching agents. It is either a list of conditions, such as
	// "env=prod,group!=web,cpu<0.5", or a CEL expression.
	Selector string
	// Target is how many of the matching agents to call, such as "3", "20%" or "all". Connected
	// agents are chosen first.
	Target string
	// Placement chooses among the matching agents. It has the syntax of a job's placement, such as
	// "lowest gpu_utilization". By default, the agents are chosen at random. It is an error to set
	// Placement if Target is "all".
	Placement string
	// Offline specifies what happens to target agents that are offline or draining. With "fail" (the
	// default), each gets a failed reply. With "skip", they get no reply. With "wait", each is called
	// when it reconnects, or gets a failed reply when Timeout expires. In every case,
	// [api.CallEnd.Targets] names them.
	Offline string
	// MaxReplies ends the call after this many replies. If it is zero, the call waits for a reply
	// from every agent that was called.
	MaxReplies int
	// Sentinel, if not empty, ends the call as soon as an agent streams or returns this JSON value.
	Sentinel job.JSON
	// Timeout limits how long the handlers can run. The default is 30 seconds, whatever
	// [Config.Timeout] is. IdleTimeout, if nonzero, ends the call when no agent has sent anything for that long.
	Timeout, IdleTimeout time.Duration
	// FireAndForget makes the call return as soon as it has been delivered to the agents, without
	// waiting for replies. It cannot be combined with MaxReplies, Sentinel or IdleTimeout.
	FireAndForget bool
	// Input, if not nil, is streamed to the running handlers, which read it with
	// agent.RawJob.Input. The data is sent only as fast as the slowest handler reads it. If the
	// reader was created by [Values], the data is sent as JSON values. Otherwise it is sent as raw
	// bytes.
	//
	// If Input is set, the default Timeout is 24 hours. Input.Read may still be running in another
	// goroutine after the call has ended.
	Input io.Reader
}

// validate rejects the options that would have no effect.
func (o *CallOptions) validate() error {
	targetsSome := o.Target != "" && o.Target != "all"
	choosesAgents := o.Selector != "" || o.Placement != "" || targetsSome
	awaitsReplies := o.MaxReplies != 0 || len(o.Sentinel) > 0 || o.IdleTimeout != 0

	switch {
	case o.Timeout < 0, o.IdleTimeout < 0, o.MaxReplies < 0:
		return errors.New("a call's Timeout, IdleTimeout and MaxReplies must not be negative")
	case o.Agent != "" && job.ValidateName(o.Agent) != "":
		return fmt.Errorf("a call's Agent %q is not an agent ID; to match several agents, use Selector", o.Agent)
	case o.Agent != "" && choosesAgents:
		return errors.New("a call to one Agent cannot have a Selector, Target or Placement; remove them or the agent")
	case o.FireAndForget && awaitsReplies:
		return errors.New("a FireAndForget call has no replies; remove MaxReplies, Sentinel and IdleTimeout")
	}
	return nil
}

func (o *CallOptions) effectiveTimeout() time.Duration {
	if o.Input != nil {
		return cmp.Or(o.Timeout, defaultInputCallTimeout)
	}
	return cmp.Or(o.Timeout, defaultCallTimeout)
}

// withProxyHint replaces the hint of err if a proxy may have interrupted the call's input.
func (o *CallOptions) withProxyHint(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Code == CodeNoResponse && o.Input != nil {
		e.Hint = "the handlers may have run; a proxy can stall a large input or end one that pauses (client_body_timeout in nginx), " +
			"so try a direct connection to a node; otherwise, check the node's log"
	}
	return err
}

// Values returns a reader that encodes each value in the sequence as one line of JSON. Use the
// reader as [CallOptions.Input] to stream values to a handler. The reader can be used for only one
// call. When that call ends, iteration over the sequence stops.
func Values[T any](values iter.Seq[T]) io.Reader {
	next, stop := iter.Pull(values)
	return &jsonLinesReader{nextValue: func() (any, bool) { return next() }, stopIterator: stop}
}

// jsonLinesReader encodes the values from nextValue as newline-delimited JSON.
type jsonLinesReader struct {
	mu           sync.Mutex // the iterator's functions must not be called concurrently
	nextValue    func() (any, bool)
	stopIterator func()
	stopped      bool
	unread       []byte
}

// stop ends the iteration. If a call to Read is in progress, stop first waits for that call to
// return.
func (r *jsonLinesReader) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.stopIterator()
}

// Read implements io.Reader.
func (r *jsonLinesReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.stopped {
		return 0, errors.New("cannot read more input, because the call has ended")
	}

	if len(r.unread) == 0 {
		value, ok := r.nextValue()
		if !ok {
			return 0, io.EOF
		}
		encoded, err := encodeJSON(value)
		if err != nil {
			r.stopIterator()
			return 0, err
		}
		r.unread = append(encoded, '\n')
	}

	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// readTracker wraps a request's input and remembers whether Read has been called. The input cannot
// be read a second time, so the request can be retried only before the first Read.
type readTracker struct {
	io.Reader
	readStarted atomic.Bool
}

// Read implements io.Reader.
func (t *readTracker) Read(p []byte) (int, error) {
	t.readStarted.Store(true)
	return t.Reader.Read(p)
}

// Call runs the handler for job type typ directly on one or more agents, without creating a job. It
// returns an iterator over the agents' streamed output and replies. Unless an error occurs, the
// last part has its End field set.
//
// args is encoded with encoding/json, except that a []byte is sent as raw bytes and nil sends no
// payload. Breaking out of the loop or cancelling ctx cancels the handlers.
//
// For decoded results, use [Invoke], [Stream] or [Broadcast].
func (c *Client) Call(ctx context.Context, typ string, args any, opts CallOptions) iter.Seq2[api.CallPart, error] {
	return func(yield func(api.CallPart, error) bool) {
		if values, ok := opts.Input.(*jsonLinesReader); ok {
			// Call stop in a separate goroutine, because it can block. It waits for any Read in
			// progress, and that Read may itself be waiting for the sequence's next value.
			defer func() { go values.stop() }()
		}

		r, err := newCallRequest(typ, args, opts)
		if err != nil {
			yield(api.CallPart{}, err)
			return
		}
		r.header.Set("Accept", "application/x-ndjson")

		callCtx, cancel := context.WithCancel(ctx)
		defer cancel()
		resp, err := c.openStream(callCtx, r)
		if err != nil {
			yield(api.CallPart{}, opts.withProxyHint(err))
			return
		}
		defer resp.Body.Close()

		deadline := time.Now().Add(opts.effectiveTimeout())
		dec := json.NewDecoder(resp.Body)
		for {
			var part api.CallPart
			// The timer runs only during a read, so that a slow caller still receives the parts that have arrived.
			overdue := time.AfterFunc(max(time.Until(deadline), 0)+callEndGracePeriod, cancel)
			err := dec.Decode(&part)
			if part.End != nil && opts.Input == nil {
				overdue.Reset(callEndGracePeriod)
				_, _ = io.Copy(io.Discard, resp.Body) // the connection is reused only after the end of the body
			}
			overdue.Stop()
			if err != nil {
				isOverdue := callCtx.Err() != nil
				yield(api.CallPart{}, opts.withProxyHint(callStreamError(ctx, err, isOverdue)))
				return
			}
			if !yield(part, nil) || part.End != nil {
				return
			}
		}
	}
}

// callStreamError explains why the next part of a call could not be read.
func callStreamError(ctx context.Context, err error, isOverdue bool) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isOverdue:
		return &Error{
			Code:   CodeNoResponse,
			Detail: "the call's timeout passed, and the node did not report its end",
			Hint:   "the handlers may have run; check the node and any proxy in front of it",
		}
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, new(*net.OpError)):
		return &Error{
			Code:   CodeNoResponse,
			Detail: "the connection closed before the call finished",
			Hint:   "the handlers may have run; the node may have stopped, or your token or roles may have changed",
		}
	}
	return unreadableStreamError(err)
}

func newCallRequest(typ string, args any, opts CallOptions) (request, error) {
	if err := opts.validate(); err != nil {
		return request{}, err
	}

	r := request{method: http.MethodPost, path: "/v1/call/" + url.PathEscape(typ), header: http.Header{}}
	r.longPollWait = cmp.Or(opts.Timeout, defaultCallTimeout)
	r.query = params{
		"offline":      opts.Offline,
		"timeout":      opts.Timeout,
		"idle_timeout": opts.IdleTimeout,
		"sentinel":     string(opts.Sentinel),
	}.encode()

	if opts.Agent != "" {
		r.path = agentPath(opts.Agent) + "/call/" + url.PathEscape(typ)
	} else {
		params{
			"selector":    opts.Selector,
			"target":      opts.Target,
			"placement":   opts.Placement,
			"max_replies": opts.MaxReplies,
		}.addTo(r.query)
	}

	if opts.FireAndForget {
		r.query.Set("mode", "fire_and_forget")
	}

	if opts.Input != nil {
		return withStreamingInput(r, args, opts.Input)
	}
	if raw, ok := args.([]byte); ok {
		r.header.Set("Content-Type", "application/octet-stream")
		r.body = encodedBody(raw)
	} else {
		r.body = args
	}
	return r, nil
}

// withStreamingInput returns r with input as its body. Because the input occupies the body, the
// call's payload (args) is sent in the Orrery-Payload header.
func withStreamingInput(r request, args any, input io.Reader) (request, error) {
	if _, ok := args.([]byte); ok {
		return r, errors.New("a call with Input cannot have a binary payload; send the bytes as input")
	}

	r.query.Set("input", "true")
	if args != nil {
		payload, err := encodeJSON(args)
		if err != nil {
			return r, err
		}
		r.header.Set("Orrery-Payload", textutil.EscapeNonASCII(string(payload)))
	}

	r.header.Set("Content-Type", "application/octet-stream")
	if _, ok := input.(*jsonLinesReader); ok {
		r.header.Set("Content-Type", "application/x-ndjson")
	}

	body := &readTracker{Reader: input}
	r.openBody = func() io.Reader { return io.NopCloser(body) }
	r.bodySize = -1
	r.bodyConsumed = body.readStarted.Load
	return r, nil
}

// Invoke makes a call like [Client.Call] and decodes the result of the first reply into an R. If R
// is []byte, the result is not decoded. If the handler fails or no agent replies, the error is a
// [*CallError].
func Invoke[R any](ctx context.Context, c *Client, typ string, args any, opts CallOptions) (R, error) {
	var result R
	reply, end, err := c.firstCallReply(ctx, typ, args, opts)
	switch {
	case err != nil:
		return result, err
	case reply == nil:
		return result, &CallError{End: end}
	case reply.Outcome != job.Completed.String():
		return result, &CallError{Reply: reply}
	}
	err = decodeCallReply(reply, &result)
	return result, err
}

// firstCallReply makes a call and returns its first reply. If no agent replies, it returns a
// CallEnd that describes how the call ended.
//
// It avoids a streaming request, because abandoning the stream after the first reply would prevent
// reuse of the HTTP connection. It streams only if opts.Input is set.
func (c *Client) firstCallReply(ctx context.Context, typ string, args any, opts CallOptions) (*api.CallReply, *api.CallEnd, error) {
	if opts.FireAndForget || opts.MaxReplies > 1 {
		return nil, nil, errors.New("cannot use FireAndForget or MaxReplies with Invoke, which returns one reply; use Client.Call or Broadcast")
	}
	if err := opts.validate(); err != nil {
		return nil, nil, err
	}

	if opts.Input != nil {
		for part, err := range withSentBytes(c.Call(ctx, typ, args, opts)) {
			if err != nil || part.Reply != nil || part.End != nil {
				return part.Reply, part.End, err
			}
		}
		return nil, nil, context.Cause(ctx)
	}

	// newCallRequest sends MaxReplies only if Agent is empty, so address a single agent through a selector.
	// A valid ID has no character that is special in a selector.
	if opts.Agent != "" {
		opts.Selector = "id=" + opts.Agent
		opts.Target = "1"
		opts.Agent = ""
	}
	opts.MaxReplies = 1
	r, err := newCallRequest(typ, args, opts)
	if err != nil {
		return nil, nil, err
	}

	var result api.CallResult
	if err := c.do(ctx, r.keptAlive(), &result); err != nil {
		return nil, nil, err
	}
	if len(result.Replies) == 0 {
		return nil, &result.CallEnd, nil
	}
	return &result.Replies[0], nil, nil
}

func decodeCallReply(reply *api.CallReply, target any) error {
	if raw, ok := target.(*[]byte); ok {
		*raw = reply.ResultBytes
		if *raw == nil {
			*raw = reply.Result
		}
		return nil
	}

	if len(reply.ResultBytes) > 0 {
		return fmt.Errorf("agent %s returned raw bytes, which can only be decoded into a []byte", reply.Agent)
	}
	if len(reply.Result) == 0 {
		return nil
	}
	if err := jsonvalue.Decode(reply.Result, target); err != nil {
		return fmt.Errorf("decode the reply from agent %s: %w", reply.Agent, err)
	}
	return nil
}

// CallError is returned when the handler of a call fails or no reply arrives. Exactly one of its
// fields is set.
type CallError struct {
	Reply *api.CallReply // the unsuccessful reply
	End   *api.CallEnd   // why the call ended without a reply
}

// Error returns a message with the agent's ID and the handler's error. If there was no reply, the
// message explains why the call ended.
func (e *CallError) Error() string {
	if e.Reply == nil {
		return fmt.Sprintf("no agent replied (%s)", e.End.Reason)
	}
	text := e.Reply.Outcome
	if f := e.Reply.Error; f != nil {
		text = f.Kind + ": " + f.Message
	}
	return fmt.Sprintf("agent %s: %s", e.Reply.Agent, text)
}
