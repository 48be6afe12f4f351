package httpapi

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Caller sends calls to agents on any node.
type Caller interface {
	// Ask sends a call and its input to agents, and invokes tell for each message that they send.
	// Every agent's last message is a reply; an unreachable agent gets an error reply. tell is never
	// invoked concurrently, and an error from it ends the call. Ask returns when all agents have
	// replied or the call has failed.
	Ask(ctx context.Context, req *agentconn.CallRequest, tell func(agent job.Key, m *wire.Message) error) error
}

// callHub exchanges messages with agents on any node.
type callHub interface {
	// Post sends a message to an agent. An error means that the agent did not receive it.
	Post(ctx context.Context, to *job.Agent, p *wire.Post) error
	// Listen calls each with the messages from an agent that is connected to node, and the number of
	// messages dropped before them. It returns when ctx ends or the node is unreachable.
	Listen(ctx context.Context, node string, agent job.Key, each func(posts []*wire.Post, dropped int) error) error
}

// callHandler serves direct calls and messages to agents.
type callHandler struct {
	backend  *Backend
	machine  *fsm.Machine
	admitter *admission.Admitter
	agents   *agentHandler
	hub      callHub
	// caller may be nil, in which case calls are rejected.
	caller Caller
}

const (
	// defaultCallTimeout is how long agents have to answer, and callGracePeriod how much longer it is
	// waited for those who say that they could not.
	defaultCallTimeout = 30 * time.Second
	callGracePeriod    = 500 * time.Millisecond
	// maxCollectedReplyBytes bounds the answers that are gathered for one document, in bytes.
	maxCollectedReplyBytes = 16 << 20
	// callBaseBytes is what a call counts among the streams, in bytes.
	callBaseBytes = 64 << 10
)

// What ends a call before all have answered.
var (
	errEnoughReplies = errors.New("as many as were asked for have answered")
	errSentinelSeen  = errors.New("an agent has said the sentinel")
	errCallTimedOut  = errors.New("not all agents have answered in time")
	errStalled       = errors.New("the agents have said nothing for too long")
)

// callResource is all of the API with which agents are spoken to directly.
func (h *callHandler) callResource() resource {
	type text = map[string]string
	streams := text{
		mediaNDJSON: "A CallPart on each line, as it comes.",
		mediaSSE:    "Events: line, progress, data, answer, and last end.",
		mediaText:   "What handlers log and answer, a line each.",
	}
	times := []param{
		{name: "timeout", kind: "duration", defaultValue: "30s", doc: "How long the handlers have, at most 24h."},
		{name: "stall", kind: "duration", doc: "End the call when no agent says anything for so long."},
		{name: "input", kind: "boolean", doc: "The body is not the payload but what the handler reads while it runs, as it comes: raw bytes of any type, or with application/x-ndjson a JSON value on each line. It may be as long as it likes. timeout is 24h then."},
		{name: payloadHeader, in: "header", kind: "string", doc: "The payload of a call with input, as JSON.", example: `{"argv":["tar","x"]}`},
		{name: "mode", kind: "string", defaultValue: "wait", doc: "wait for the answers, or forget: answer as soon as the agents have the call, and nobody hears what becomes of it."},
		{name: "sentinel", kind: "string", doc: "End the call when an agent sends or returns this JSON value, of at most 1 KiB.", example: "true"},
		{name: "traceparent", in: "header", kind: "string", doc: "W3C trace context, given to the handler."},
	}
	refusals := []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusGatewayTimeout}
	return resource{
		tag: "calls", doc: "Have agents answer at once. A call is no job: nothing of it is recorded, it needs no leader, takes no slot, and ends with the request.",
		routes: append(h.messageRoutes(), []route{
			{
				method: http.MethodPost, path: "/v1/agents/{id}/call/{type}", operationID: "callAgent", tag: "calls", permission: access.Submit,
				summary: "Have an agent's handler answer at once",
				doc:     "The handler is the one for jobs of this type. The body is its payload: JSON or raw bytes, at most 1 MiB. It must match the schema of the type, if there is one. The answer is what it returns, as it is.",
				params:  times, body: reflect.TypeFor[job.JSON](), bodyTypes: []string{mediaJSON, mediaBinary, mediaNDJSON}, bodyOptional: true,
				responses: []responseSpec{{status: http.StatusOK, doc: "What the handler has returned.", media: mergeMaps(streams, text{
					mediaJSON: "JSON, as the handler returned it.", mediaBinary: "Raw bytes.",
				})}},
				errorStatuses: refusals,
				curl:          `$ORRERY/v1/agents/laptop/call/echo --json '{"hello":"world"}'`,
				handle:        h.callAgent,
			},
			{
				method: http.MethodPost, path: "/v1/call/{type}", operationID: "callAgents", tag: "calls", permission: access.Submit,
				summary: "Have one, some or all agents answer at once",
				doc:     "Of those that are connected, handle the type, and fit the selector. The answer says who has not answered.",
				params: append([]param{
					selectorParam,
					{name: "target", kind: "string", defaultValue: "1", doc: "How many of them, taken at random: one, a number, a percentage such as 20%, or all.", example: "all"},
					{name: "enough", kind: "integer", doc: "End the call when so many have answered."},
				}, times...),
				body: reflect.TypeFor[job.JSON](), bodyTypes: []string{mediaJSON, mediaBinary, mediaNDJSON}, bodyOptional: true,
				responses:     []responseSpec{{status: http.StatusOK, doc: "What they have answered.", body: reflect.TypeFor[api.CallResult](), media: streams}},
				errorStatuses: refusals,
				curl:          `"$ORRERY/v1/call/echo?target=all&selector=env=prod" --json '{"hello":"world"}'`,
				handle:        h.callAgents,
			},
			h.multiplexedCallsRoute(),
		}...),
		fieldDocs: fieldDocs{"CallAnswer": {"agent": "Who has answered."}, "CallPart": {"agent": "Who says it."}},
	}
}

func mergeMaps(a, b map[string]string) map[string]string {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}

// callRequest is a call that is being made.
type callRequest struct {
	call         wire.Call
	agents       []*job.Agent
	timeout      time.Duration
	stallTimeout time.Duration
	minReplies   int
	sentinel     *sentinel
	// input is what the caller sends meanwhile, nil for nothing: JSON values a line each, or bytes.
	input         *agentconn.CallInput
	inputIsNDJSON bool
	// fallbackAgents are agents that are as good as the one in to, should that not take the call.
	fallbackAgents []*job.Agent
}

// readCall reads what both routes have in common.
func (h *callHandler) readCall(w *response, r *http.Request, q *query) (*callRequest, error) {
	typ, err := pathName(r, "type", "a type of jobs")
	if err != nil {
		return nil, err
	}
	c := &callRequest{call: wire.Call{Type: typ, Forget: parseFireAndForget(q), Traceparent: r.Header.Get("traceparent")}}
	input := q.boolean("input", false)
	most := defaultCallTimeout
	if input {
		most = defaultInputTimeout
	}
	c.timeout = parseCallDuration(q, "timeout", most)
	c.stallTimeout = parseCallDuration(q, "stall", 0)
	c.sentinel = parseSentinel(q)
	if h.caller == nil {
		return nil, job.Errorf(job.Unavailable, "no_agents", "this node can't reach agents")
	}
	c.call.Timeout = c.timeout.Milliseconds()
	if input {
		if c.call.Forget {
			q.fail("invalid_value", "mode", "is forget, which does not go with input")
		}
		err = c.prepareInput(r)
	} else {
		err = h.readCallPayload(w, r, &c.call)
	}
	if err != nil {
		return nil, err
	}
	return c, h.admitCall(w.namespace, &c.call)
}

// readCallPayload reads the request body, if there is one, into the payload of c.
func (h *callHandler) readCallPayload(w *response, r *http.Request, c *wire.Call) error {
	if r.ContentLength == 0 {
		return nil
	}
	media, err := checkContentType(r, mediaJSON, mediaBinary)
	if err != nil {
		return err
	}
	b, err := w.readBody(r, job.MaxPayload)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	body := bytes.Clone(b.Bytes())
	if media == mediaBinary {
		c.PayloadBytes = body
		return nil
	}
	if f := checkJSON("the body", body); f != nil {
		return f
	}
	c.Payload = jsonscan.Trim(body)
	return nil
}

func (h *callHandler) callAgent(w *response, r *http.Request, q *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	format, err := negotiate(r, mediaJSON, mediaBinary, mediaNDJSON, mediaSSE, mediaText)
	if err != nil {
		return err
	}
	c, err := h.readCall(w, r, q)
	if err == nil {
		err = q.err()
	}
	if err != nil {
		return err
	}
	agent, err := h.machine.Agent(w.namespacedKey(id))
	if err != nil {
		return wrapAgentNotFound(id, err)
	}
	c.agents = []*job.Agent{agent}
	if format == mediaJSON || format == mediaBinary {
		return h.writeSingleReply(w, r, c)
	}
	return h.streamCall(w, r, c, format)
}

func (h *callHandler) callAgents(w *response, r *http.Request, q *query) error {
	format, err := negotiate(r, mediaJSON, mediaNDJSON, mediaSSE, mediaText)
	if err != nil {
		return err
	}
	c, err := h.readCall(w, r, q)
	if err != nil {
		return err
	}
	s := parseSelector(q)
	c.minReplies = int(q.integer("enough", 0, 1, 1<<20))
	target, _ := q.string("target")
	all := h.backend.agentsInNamespace(w.namespace)
	fit, err := h.agents.selectAgents(r.Context(), s, slices.DeleteFunc(slices.Clone(all), func(x *job.Agent) bool {
		handles := slices.ContainsFunc(x.Capabilities, func(has job.Capability) bool { return has.Type == c.call.Type })
		return x.Status != job.AgentReady || !handles
	}))
	if err != nil {
		return err
	}
	n := targetCount(q, target, len(fit))
	if err := q.err(); err != nil {
		return err
	}
	if len(fit) == 0 {
		return h.agents.errNoAgent(r.Context(), c.call.Type, s, all)
	}
	if n < len(fit) {
		rand.Shuffle(len(fit), func(i, j int) { fit[i], fit[j] = fit[j], fit[i] })
	}
	if c.agents = fit[:n]; n == 1 {
		c.fallbackAgents = fit[1:]
	}
	if format != mediaJSON {
		return h.streamCall(w, r, c, format)
	}
	return h.collectReplies(w, r, c)
}

// executeCall makes a call and tells each what comes of it, but for the end. stop ends ctx.
func (h *callHandler) executeCall(ctx context.Context, stop context.CancelCauseFunc, c *callRequest, each func(p *api.CallPart) error) (api.CallEnd, error) {
	began := time.Now()
	total := time.AfterFunc(c.timeout+callGracePeriod, func() { stop(errCallTimedOut) })
	defer total.Stop()
	heard := func() {}
	if c.stallTimeout > 0 {
		stall := time.AfterFunc(c.stallTimeout, func() { stop(errStalled) })
		defer stall.Stop()
		heard = func() { stall.Reset(c.stallTimeout) }
	}
	answered, again := make([]job.Key, 0, min(len(c.agents), 1)), true
	var err error
	for again {
		again = false
		err = h.caller.Ask(ctx, &agentconn.CallRequest{Agents: c.agents, Call: c.call, Input: c.input}, func(agent job.Key, m *wire.Message) error {
			heard()
			if m.Reply != nil {
				if again = len(c.fallbackAgents) > 0 && canTryAnotherAgent(m.Reply); again {
					return nil
				}
				answered = append(answered, agent)
			}
			if err := each(callPartFromMessage(agent, m, began)); err != nil {
				return err
			}
			if c.sentinel.matches(m) {
				return errSentinelSeen
			}
			if c.minReplies > 0 && len(answered) >= c.minReplies {
				return errEnoughReplies
			}
			return nil
		})
		if again {
			c.agents, c.fallbackAgents = c.fallbackAgents[:1], c.fallbackAgents[1:]
		}
	}
	end := api.CallEnd{Reason: "answered", Asked: len(c.agents), Silent: unansweredAgents(c.agents, answered)}
	switch {
	case errors.Is(err, errEnoughReplies):
		end.Reason = "enough"
	case errors.Is(err, errSentinelSeen):
		end.Reason = "sentinel"
	case errors.Is(err, errCallTimedOut):
		end.Reason = "timeout"
	case errors.Is(err, errStalled):
		end.Reason = "stalled"
	default:
		return end, err
	}
	return end, nil
}

// unansweredAgents are the ids of those that have not answered.
func unansweredAgents(asked []*job.Agent, answered []job.Key) (ids []string) {
	if len(answered) == len(asked) {
		return nil
	}
	heard := make(map[job.Key]bool, len(answered))
	for _, key := range answered {
		heard[key] = true
	}
	for _, x := range asked {
		if !heard[x.Key()] {
			ids = append(ids, x.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// canTryAnotherAgent reports whether an agent has not begun to answer, so that another one may.
func canTryAnotherAgent(r *wire.Reply) bool {
	return r.Error != nil && slices.Contains([]string{"agent_not_connected", "agent_busy", "no_handler", "draining", "too_many_streams"}, r.Error.Kind)
}

func callPartFromMessage(agent job.Key, m *wire.Message, began time.Time) *api.CallPart {
	_, id := agent.Split()
	p := &api.CallPart{Agent: id}
	if r := m.Reply; r != nil {
		p.Answer = &api.CallAnswer{Agent: id, Outcome: r.Outcome, Result: r.Result, ResultBytes: r.ResultBytes, TookMS: time.Since(began).Milliseconds()}
		if e := r.Error; e != nil {
			p.Answer.Error = &job.Failure{Kind: e.Kind, Message: e.Message, Stack: e.Stack, ExitCode: e.ExitCode, Permanent: e.Permanent}
		}
		return p
	}
	c := m.Chunk
	p.Data, p.DataBytes = c.Data, c.Bytes
	if l := c.Line; l != nil {
		p.Line = &job.LogLine{Time: job.Time(l.Time), Level: l.Level, Text: l.Text, Continued: l.More}
	}
	if x := c.Progress; x != nil {
		p.Progress = &job.Progress{Percent: x.Percent, Step: x.Step, Steps: x.Steps, Message: x.Message, At: job.TimeOf(time.Now())}
	}
	return p
}

// writeSingleReply answers with what the one agent returns, as it is. Parts of an answer are written
// as they come: JSON a line each.
func (h *callHandler) writeSingleReply(w *response, r *http.Request, c *callRequest) error {
	ctx, end, stop, err := w.openCall(r, c.memoryNeeded())
	if err != nil {
		return err
	}
	defer stop()
	ctx, over := c.streamInput(ctx, w, r, w.streamPool())
	defer over()
	var last *api.CallAnswer
	rc := http.NewResponseController(w.ResponseWriter)
	limited := false // there is a write deadline, which stays on the connection
	defer func() {
		if limited {
			_ = rc.SetWriteDeadline(time.Time{})
		}
	}()
	write := func(text job.JSON, raw []byte, more bool) error {
		if w.status == 0 {
			switch header := w.Header(); {
			case more && len(text) > 0:
				header.Set("Content-Type", mediaNDJSON)
			case len(raw) > 0:
				header.Set("Content-Type", mediaBinary)
			default:
				header.Set("Content-Type", mediaJSON)
			}
			w.streaming = more
		}
		if len(text) > 0 {
			raw = append(slices.Clip([]byte(text)), '\n')
		}
		if more || len(raw) > socketBufferBytes {
			_ = rc.SetWriteDeadline(time.Now().Add(responseTimeout))
			limited = true
		}
		if _, err := w.Write(raw); err != nil {
			return errors.Join(errStuckClient, err)
		}
		if more {
			return rc.Flush()
		}
		return nil
	}
	how, err := h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if p.Answer != nil {
			last = p.Answer
			return nil
		}
		if len(p.Data)+len(p.DataBytes) == 0 {
			return nil
		}
		return write(p.Data, p.DataBytes, true)
	})
	if how.Reason == "sentinel" && last == nil {
		return nil // it was the last part that was written
	}
	if err == nil {
		err = callError(last, how)
	}
	switch {
	case err != nil && w.status != 0:
		panic(http.ErrAbortHandler) // a part is out; that it is not all the client sees by this
	case err != nil:
		return err
	case w.status != 0 && len(last.Result)+len(last.ResultBytes) == 0:
		return nil
	}
	return write(last.Result, last.ResultBytes, false)
}

// callError returns why there is no answer, nil when there is one.
func callError(x *api.CallAnswer, end api.CallEnd) error {
	if x == nil {
		return &httpError{cause: job.Errorf(job.Unknown, "call_timed_out", "agent %s has not answered in time", strings.Join(end.Silent, ", ")), status: http.StatusGatewayTimeout}
	}
	if x.Outcome == job.OutcomeCompleted.String() {
		return nil
	}
	kind, message := "error", "it gave no reason"
	if x.Error != nil {
		kind, message = x.Error.Kind, x.Error.Message
	}
	switch kind {
	case "agent_not_connected", "agent_gone", "draining", "too_many_streams":
		return job.Errorf(job.Unavailable, kind, "%s", message)
	case "agent_busy":
		return job.Errorf(job.Overloaded, kind, "%s", message)
	case "no_handler":
		return job.Errorf(job.NotFound, kind, "%s", message)
	}
	if x.Outcome == job.OutcomeTimedOut.String() {
		return &httpError{cause: job.Errorf(job.Unknown, "call_timed_out", "%s", message), status: http.StatusGatewayTimeout}
	}
	return &httpError{cause: job.Errorf(job.Invalid, "handler_failed", "the handler has failed: %s: %s", kind, message), status: http.StatusBadGateway}
}

// collectReplies answers with all that agents return.
func (h *callHandler) collectReplies(w *response, r *http.Request, c *callRequest) error {
	ctx, end, stop, err := w.openCall(r, c.memoryNeeded())
	if err != nil {
		return err
	}
	defer stop()
	ctx, over := c.streamInput(ctx, w, r, w.streamPool())
	defer over()
	res, size := api.CallResult{Answers: []api.CallAnswer{}}, 0
	var held int64 // of Streams, in addition to callBaseBytes
	defer func() { w.streamPool().Release(held) }()
	if res.CallEnd, err = h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if p.Answer == nil {
			return nil
		}
		size += failureJSONSize(p.Answer.Error)
		if size += len(p.Answer.Result) + len(p.Answer.ResultBytes); size > maxCollectedReplyBytes {
			return job.Errorf(job.TooLarge, "too_large", "the answers are more than %d bytes together", maxCollectedReplyBytes).WithHint("take them as they come, with Accept: %s", mediaNDJSON)
		}
		if more := int64(size) - callBaseBytes - held; more > 0 {
			// Not a 429, which clients retry: the handlers have already run.
			if !w.streamPool().Acquire(more) {
				return job.Errorf(job.TooLarge, "too_large", "the handlers ran, but this node has no memory to collect %d bytes of replies", size).WithHint("stream them with Accept: %s", mediaNDJSON)
			}
			held += more
		}
		res.Answers = append(res.Answers, *p.Answer)
		return nil
	}); err != nil {
		return err
	}
	if err := w.reserveResponse(r, size); err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, &res)
}

// streamCall answers with everything as it comes.
func (h *callHandler) streamCall(w *response, r *http.Request, c *callRequest, format string) error {
	// Starting the stream releases the memory for the body, but the call keeps its payload.
	ctx, end, stop, err := w.openCall(r, c.memoryNeeded()+int64(len(c.call.Payload)+len(c.call.PayloadBytes)))
	if err != nil {
		return err
	}
	defer stop()
	ctx, over := c.streamInput(ctx, w, r, w.streamPool())
	defer over()
	s := newStream(w, r, format)
	if s == nil {
		return nil
	}
	how, err := h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if err := s.event("", p.EventName(), p); err != nil {
			return err
		}
		return s.flush()
	})
	if err != nil {
		s.fail(ctx, err)
		return nil
	}
	if err := s.event("", "end", &api.CallPart{End: &how}); err != nil {
		return nil //nolint:nilerr // the client has gone
	}
	_ = s.flush()
	return nil
}

// admitCall admits the payload of a call. Calls run the same handlers as jobs.
func (h *callHandler) admitCall(namespace string, c *wire.Call) error {
	return rejectionError(fieldPath{}, h.admitter.Payload(namespace, c.Type, c.Payload, c.PayloadBytes))
}
