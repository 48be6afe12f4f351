package callapi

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
	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Caller sends calls to agents on any node.
type Caller interface {
	// CallAgents sends a call and its input to agents, and invokes tell for each message that they send.
	// Every agent's last message is a reply; an unreachable agent gets an error reply. tell is never
	// invoked concurrently, and an error from it ends the call. Ask returns when all agents have
	// replied or the call has failed.
	CallAgents(ctx context.Context, req *agentconn.CallRequest, tell func(agent job.Key, m *wire.Message) error) error
}

// Hub exchanges messages with agents on any node.
type Hub interface {
	// Post sends a message to an agent. An error means that the agent did not receive it.
	Post(ctx context.Context, to *job.Agent, p *wire.Post) error
	// Listen calls each with the messages from an agent that is connected to node, and the number of
	// messages dropped before them. It returns when ctx ends or the node is unreachable.
	Listen(ctx context.Context, node string, agent job.Key, each func(posts []*wire.Post, dropped int) error) error
}

// Handler serves direct calls and messages to agents.
type Handler struct {
	Backend  *backend.Backend
	Machine  *fsm.Machine
	Admitter *admission.Admitter
	Agents   *agentapi.Handler
	Hub      Hub
	// Caller may be nil, in which case calls are rejected.
	Caller Caller
}

const (
	// defaultCallTimeout is how long agents have to answer, and callGracePeriod how much longer it is
	// waited for those who say that they could not.
	defaultCallTimeout = 30 * time.Second
	callGracePeriod    = 500 * time.Millisecond
	// maxCollectedReplyBytes bounds the answers that are gathered for one document, in bytes.
	maxCollectedReplyBytes = 16 << 20
	// CallBaseBytes is what a call counts among the streams, in bytes.
	CallBaseBytes = 64 << 10
)

// What ends a call before all have answered.
var (
	errEnoughReplies = errors.New("as many as were asked for have answered")
	errSentinelSeen  = errors.New("an agent has said the sentinel")
	errCallTimedOut  = errors.New("not all agents have answered in time")
	errStalled       = errors.New("the agents have said nothing for too long")
)

// Resource is all of the API with which agents are spoken to directly.
func (h *Handler) Resource() rest.Resource {
	type text = map[string]string
	streams := text{
		rest.MediaNDJSON: "A CallPart on each line, as it comes.",
		rest.MediaSSE:    "Events: line, progress, data, answer, and last end.",
		rest.MediaText:   "What handlers log and answer, a line each.",
	}
	times := []rest.Param{
		{Name: "timeout", Kind: "duration", DefaultValue: "30s", Doc: "How long the handlers have, at most 24h."},
		{Name: "stall", Kind: "duration", Doc: "End the call when no agent says anything for so long."},
		{Name: "input", Kind: "boolean", Doc: "The body is not the payload but what the handler reads while it runs, as it comes: raw bytes of any type, or with application/x-ndjson a JSON value on each line. It may be as long as it likes. timeout is 24h then."},
		{Name: PayloadHeader, In: "header", Kind: "string", Doc: "The payload of a call with input, as JSON.", Example: `{"argv":["tar","x"]}`},
		{Name: "mode", Kind: "string", DefaultValue: "wait", Doc: "wait for the answers, or forget: answer as soon as the agents have the call, and nobody hears what becomes of it."},
		{Name: "sentinel", Kind: "string", Doc: "End the call when an agent sends or returns this JSON value, of at most 1 KiB.", Example: "true"},
		{Name: "traceparent", In: "header", Kind: "string", Doc: "W3C trace context, given to the handler."},
	}
	refusals := []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusGatewayTimeout}
	return rest.Resource{
		Tag: "calls", Doc: "Have agents answer at once. A call is no job: nothing of it is recorded, it needs no leader, takes no slot, and ends with the request.",
		Routes: append(h.messageRoutes(), []rest.Route{
			{
				Method: http.MethodPost, Path: "/v1/agents/{id}/call/{type}", OperationID: "callAgent", Tag: "calls", Permission: access.Submit,
				Summary: "Have an agent's handler answer at once",
				Doc:     "The handler is the one for jobs of this type. The body is its payload: JSON or raw bytes, at most 1 MiB. It must match the schema of the type, if there is one. The answer is what it returns, as it is.",
				Params:  times, Body: reflect.TypeFor[job.JSON](), BodyTypes: []string{rest.MediaJSON, rest.MediaBinary, rest.MediaNDJSON}, BodyOptional: true,
				Responses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "What the handler has returned.", Media: mergeMaps(streams, text{
					rest.MediaJSON: "JSON, as the handler returned it.", rest.MediaBinary: "Raw bytes.",
				})}},
				ErrorStatuses: refusals,
				Curl:          `$ORRERY/v1/agents/laptop/call/echo --json '{"hello":"world"}'`,
				Handle:        h.callAgent,
			},
			{
				Method: http.MethodPost, Path: "/v1/call/{type}", OperationID: "callAgents", Tag: "calls", Permission: access.Submit,
				Summary: "Have one, some or all agents answer at once",
				Doc:     "Of those that are connected, handle the type, and fit the selector. The answer says who has not answered.",
				Params: append([]rest.Param{
					agentapi.SelectorParam,
					{Name: "target", Kind: "string", DefaultValue: "1", Doc: "How many of them, taken at random: one, a number, a percentage such as 20%, or all.", Example: "all"},
					{Name: "enough", Kind: "integer", Doc: "End the call when so many have answered."},
				}, times...),
				Body: reflect.TypeFor[job.JSON](), BodyTypes: []string{rest.MediaJSON, rest.MediaBinary, rest.MediaNDJSON}, BodyOptional: true,
				Responses:     []rest.ResponseSpec{{Status: http.StatusOK, Doc: "What they have answered.", Body: reflect.TypeFor[api.CallResult](), Media: streams}},
				ErrorStatuses: refusals,
				Curl:          `"$ORRERY/v1/call/echo?target=all&selector=env=prod" --json '{"hello":"world"}'`,
				Handle:        h.callAgents,
			},
			h.multiplexedCallsRoute(),
		}...),
		FieldDocs: rest.FieldDocs{"CallAnswer": {"agent": "Who has answered."}, "CallPart": {"agent": "Who says it."}},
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
func (h *Handler) readCall(w *rest.Response, r *http.Request, q *rest.Query) (*callRequest, error) {
	typ, err := rest.PathName(r, "type", "a type of jobs")
	if err != nil {
		return nil, err
	}
	c := &callRequest{call: wire.Call{Type: typ, Forget: parseFireAndForget(q), Traceparent: r.Header.Get("traceparent")}}
	input := q.Boolean("input", false)
	most := defaultCallTimeout
	if input {
		most = defaultInputTimeout
	}
	c.timeout = parseCallDuration(q, "timeout", most)
	c.stallTimeout = parseCallDuration(q, "stall", 0)
	c.sentinel = parseSentinel(q)
	if h.Caller == nil {
		return nil, job.Errorf(job.Unavailable, "no_agents", "this node can't reach agents")
	}
	c.call.Timeout = c.timeout.Milliseconds()
	if input {
		if c.call.Forget {
			q.Fail("invalid_value", "mode", "is forget, which does not go with input")
		}
		err = c.prepareInput(r)
	} else {
		err = h.readCallPayload(w, r, &c.call)
	}
	if err != nil {
		return nil, err
	}
	return c, h.admitCall(w.Namespace, &c.call)
}

// readCallPayload reads the request body, if there is one, into the payload of c.
func (h *Handler) readCallPayload(w *rest.Response, r *http.Request, c *wire.Call) error {
	if r.ContentLength == 0 {
		return nil
	}
	media, err := rest.CheckContentType(r, rest.MediaJSON, rest.MediaBinary)
	if err != nil {
		return err
	}
	b, err := w.ReadBody(r, job.MaxPayload)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	body := bytes.Clone(b.Bytes())
	if media == rest.MediaBinary {
		c.PayloadBytes = body
		return nil
	}
	if f := rest.CheckJSON("the body", body); f != nil {
		return f
	}
	c.Payload = jsonscan.Trim(body)
	return nil
}

func (h *Handler) callAgent(w *rest.Response, r *http.Request, q *rest.Query) error {
	id, err := rest.PathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	format, err := rest.Negotiate(r, rest.MediaJSON, rest.MediaBinary, rest.MediaNDJSON, rest.MediaSSE, rest.MediaText)
	if err != nil {
		return err
	}
	c, err := h.readCall(w, r, q)
	if err == nil {
		err = q.Err()
	}
	if err != nil {
		return err
	}
	agent, err := h.Machine.Agent(w.NamespacedKey(id))
	if err != nil {
		return agentapi.WrapNotFound(id, err)
	}
	c.agents = []*job.Agent{agent}
	if format == rest.MediaJSON || format == rest.MediaBinary {
		return h.writeSingleReply(w, r, c)
	}
	return h.streamCall(w, r, c, format)
}

func (h *Handler) callAgents(w *rest.Response, r *http.Request, q *rest.Query) error {
	format, err := rest.Negotiate(r, rest.MediaJSON, rest.MediaNDJSON, rest.MediaSSE, rest.MediaText)
	if err != nil {
		return err
	}
	c, err := h.readCall(w, r, q)
	if err != nil {
		return err
	}
	s := agentapi.ParseSelector(q)
	c.minReplies = int(q.Integer("enough", 0, 1, 1<<20))
	target, _ := q.String("target")
	all := h.Backend.AgentsInNamespace(w.Namespace)
	fit, err := h.Agents.SelectAgents(r.Context(), s, slices.DeleteFunc(slices.Clone(all), func(x *job.Agent) bool {
		handles := slices.ContainsFunc(x.Capabilities, func(has job.Capability) bool { return has.Type == c.call.Type })
		return x.Status != job.AgentReady || !handles
	}))
	if err != nil {
		return err
	}
	n := targetCount(q, target, len(fit))
	if err := q.Err(); err != nil {
		return err
	}
	if len(fit) == 0 {
		return h.Agents.NoAgentError(r.Context(), c.call.Type, s, all)
	}
	if n < len(fit) {
		rand.Shuffle(len(fit), func(i, j int) { fit[i], fit[j] = fit[j], fit[i] })
	}
	if c.agents = fit[:n]; n == 1 {
		c.fallbackAgents = fit[1:]
	}
	if format != rest.MediaJSON {
		return h.streamCall(w, r, c, format)
	}
	return h.collectReplies(w, r, c)
}

// executeCall makes a call and tells each what comes of it, but for the end. stop ends ctx.
func (h *Handler) executeCall(ctx context.Context, stop context.CancelCauseFunc, c *callRequest, each func(p *api.CallPart) error) (api.CallEnd, error) {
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
		err = h.Caller.CallAgents(ctx, &agentconn.CallRequest{Agents: c.agents, Call: c.call, Input: c.input}, func(agent job.Key, m *wire.Message) error {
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
func (h *Handler) writeSingleReply(w *rest.Response, r *http.Request, c *callRequest) error {
	ctx, end, stop, err := w.OpenCall(r, c.memoryNeeded())
	if err != nil {
		return err
	}
	defer stop()
	ctx, over := c.streamInput(ctx, w, r, w.StreamPool())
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
		if w.Status == 0 {
			switch header := w.Header(); {
			case more && len(text) > 0:
				header.Set("Content-Type", rest.MediaNDJSON)
			case len(raw) > 0:
				header.Set("Content-Type", rest.MediaBinary)
			default:
				header.Set("Content-Type", rest.MediaJSON)
			}
			w.Streaming = more
		}
		if len(text) > 0 {
			raw = append(slices.Clip([]byte(text)), '\n')
		}
		if more || len(raw) > rest.SocketBufferBytes {
			_ = rc.SetWriteDeadline(time.Now().Add(rest.ResponseTimeout))
			limited = true
		}
		if _, err := w.Write(raw); err != nil {
			return errors.Join(rest.ErrStuckClient, err)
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
	case err != nil && w.Status != 0:
		panic(http.ErrAbortHandler) // a part is out; that it is not all the client sees by this
	case err != nil:
		return err
	case w.Status != 0 && len(last.Result)+len(last.ResultBytes) == 0:
		return nil
	}
	return write(last.Result, last.ResultBytes, false)
}

// callError returns why there is no answer, nil when there is one.
func callError(x *api.CallAnswer, end api.CallEnd) error {
	if x == nil {
		return &rest.HTTPError{Cause: job.Errorf(job.Unknown, "call_timed_out", "agent %s has not answered in time", strings.Join(end.Silent, ", ")), Status: http.StatusGatewayTimeout}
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
		return &rest.HTTPError{Cause: job.Errorf(job.Unknown, "call_timed_out", "%s", message), Status: http.StatusGatewayTimeout}
	}
	return &rest.HTTPError{Cause: job.Errorf(job.Invalid, "handler_failed", "the handler has failed: %s: %s", kind, message), Status: http.StatusBadGateway}
}

// collectReplies answers with all that agents return.
func (h *Handler) collectReplies(w *rest.Response, r *http.Request, c *callRequest) error {
	ctx, end, stop, err := w.OpenCall(r, c.memoryNeeded())
	if err != nil {
		return err
	}
	defer stop()
	ctx, over := c.streamInput(ctx, w, r, w.StreamPool())
	defer over()
	res, size := api.CallResult{Answers: []api.CallAnswer{}}, 0
	var held int64 // of Streams, in addition to callBaseBytes
	defer func() { w.StreamPool().Release(held) }()
	if res.CallEnd, err = h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if p.Answer == nil {
			return nil
		}
		size += rest.FailureJSONSize(p.Answer.Error)
		if size += len(p.Answer.Result) + len(p.Answer.ResultBytes); size > maxCollectedReplyBytes {
			return job.Errorf(job.TooLarge, "too_large", "the answers are more than %d bytes together", maxCollectedReplyBytes).WithHint("take them as they come, with Accept: %s", rest.MediaNDJSON)
		}
		if more := int64(size) - CallBaseBytes - held; more > 0 {
			// Not a 429, which clients retry: the handlers have already run.
			if !w.StreamPool().Acquire(more) {
				return job.Errorf(job.TooLarge, "too_large", "the handlers ran, but this node has no memory to collect %d bytes of replies", size).WithHint("stream them with Accept: %s", rest.MediaNDJSON)
			}
			held += more
		}
		res.Answers = append(res.Answers, *p.Answer)
		return nil
	}); err != nil {
		return err
	}
	if err := w.ReserveResponse(r, size); err != nil {
		return err
	}
	return w.WriteJSON(http.StatusOK, &res)
}

// streamCall answers with everything as it comes.
func (h *Handler) streamCall(w *rest.Response, r *http.Request, c *callRequest, format string) error {
	// Starting the stream releases the memory for the body, but the call keeps its payload.
	ctx, end, stop, err := w.OpenCall(r, c.memoryNeeded()+int64(len(c.call.Payload)+len(c.call.PayloadBytes)))
	if err != nil {
		return err
	}
	defer stop()
	ctx, over := c.streamInput(ctx, w, r, w.StreamPool())
	defer over()
	s := rest.NewStream(w, r, format)
	if s == nil {
		return nil
	}
	how, err := h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if err := s.Event("", p.EventName(), p); err != nil {
			return err
		}
		return s.Flush()
	})
	if err != nil {
		s.Fail(ctx, err)
		return nil
	}
	if err := s.Event("", "end", &api.CallPart{End: &how}); err != nil {
		return nil //nolint:nilerr // the client has gone
	}
	_ = s.Flush()
	return nil
}

// admitCall admits the payload of a call. Calls run the same handlers as jobs.
func (h *Handler) admitCall(namespace string, c *wire.Call) error {
	return submission.RejectionError(rest.FieldPath{}, h.Admitter.Payload(namespace, c.Type, c.Payload, c.PayloadBytes))
}
