package featuretest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/workflow"
)

// fakeAgentCaller simulates agents. The call's type selects how they reply.
type fakeAgentCaller struct{ callCount atomic.Int64 }

func (c *fakeAgentCaller) CallAgents(ctx context.Context, req *agentconn.CallAgentsRequest, onMessage func(model.Key, *wire.Message) error) error {
	c.callCount.Add(1)
	call := &req.Call
	for _, a := range req.Agents {
		r := &wire.Reply{Outcome: "completed", Result: call.Payload, ResultBytes: call.PayloadBytes}
		var chunks []*wire.Chunk
		switch call.Type {
		case "fail":
			r = &wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: "smtp", Message: "no"}}
		case "late":
			r = &wire.Reply{Outcome: "timed_out", Error: &wire.Failure{Kind: "timeout", Message: "too long"}}
		case "parts":
			chunks = []*wire.Chunk{{LogLine: &wire.LogLine{Level: "info", Text: "begins"}}, {Data: job.JSON(`1`)}, {Data: job.JSON(`2`)}}
		case "bytes":
			chunks = []*wire.Chunk{{Bytes: []byte("a")}, {Bytes: []byte("bc")}}
		case "flood":
			chunks = slices.Repeat([]*wire.Chunk{{Bytes: make([]byte, 32<<10)}}, 1<<10)
		case "binary":
			r.ResultBytes = []byte("abc")
		case "away":
			r = &wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: "agent_not_connected", Message: "gone"}}
			if a.ID == "a3" {
				r = &wire.Reply{Outcome: "completed", Result: job.JSON(`"a3"`)}
			}
		case "gone":
			r = &wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: "agent_gone", Message: "in the middle"}}
		case "silent":
			if a.ID != "a1" {
				continue
			}
		}
		for _, c := range chunks {
			if err := onMessage(a.Key(), &wire.Message{Chunk: c}); err != nil {
				return err
			}
		}
		if err := onMessage(a.Key(), &wire.Message{Reply: r}); err != nil {
			return err
		}
	}
	if call.Type == "silent" {
		<-ctx.Done()
	}
	return context.Cause(ctx)
}

func newCallTestAPIWithMemory(t *testing.T, budget httpapi.MemoryBudget) *testAPI {
	return newCallTestAPI(t, func(c *httpapi.Config) { c.MemoryBudget = budget })
}

func newCallTestAPI(t *testing.T, options ...func(*httpapi.Config)) *testAPI {
	t.Helper()
	a := newTestAPI(t, func(c *httpapi.Config) {
		c.Caller = new(fakeAgentCaller)
		for _, option := range options {
			option(c)
		}
	})
	for id, env := range map[string]string{"a1": "prod", "a2": "prod", "a3": "test"} {
		var capabilities []job.Capability
		for _, typ := range []string{"echo", "fail", "late", "parts", "bytes", "flood", "binary", "away", "gone", "silent", "exec"} {
			capabilities = append(capabilities, job.Capability{Type: typ})
		}
		a.propose(&command.SetAgent{Agent: model.Agent{
			ID: id, Name: id, Slots: 1, Queues: []string{"default"}, Capabilities: capabilities, Labels: job.LabelsOf(map[string]string{"env": env}),
			Status: job.AgentReady, Session: id, Node: "n1",
		}})
	}
	return a
}

func TestCallAgent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		const at = "/v1/agents/a1/call/"
		if r := a.sendRequest("POST", at+"echo", `{"a": 1}`).wantStatus(200); strings.TrimSpace(string(r.body)) != `{"a": 1}` || r.header.Get("Content-Type") != "application/json" {
			t.Errorf("got body %q and headers %v, want the JSON payload echoed", r.body, r.header)
		}
		if r := a.sendRequest("POST", at+"echo", "\x00x", "Content-Type", "application/octet-stream").wantStatus(200); string(r.body) != "\x00x" || r.header.Get("Content-Type") != "application/octet-stream" {
			t.Errorf("got body %q and headers %v, want the binary payload echoed", r.body, r.header)
		}
		if r := a.sendRequest("POST", at+"parts", `3`).wantStatus(200); string(r.body) != "1\n2\n3\n" || r.header.Get("Content-Type") != "application/x-ndjson" {
			t.Errorf("got body %q and headers %v, want three NDJSON lines", r.body, r.header)
		}
		if r := a.sendRequest("POST", at+"parts?sentinel=2", `3`).wantStatus(200); string(r.body) != "1\n2\n" {
			t.Errorf("got %q, want the output up to the sentinel", r.body)
		}
		a.sendRequest("POST", at+"echo?sentinel=done", `1`).wantProblem(http.StatusBadRequest, "invalid_value")
		a.sendRequest("POST", at+"fail", `{}`).wantProblem(http.StatusBadGateway, "handler_failed")
		a.sendRequest("POST", at+"late", `{}`).wantProblem(http.StatusGatewayTimeout, "call_timed_out")
		a.sendRequest("POST", at+"away", `{}`).wantProblem(http.StatusServiceUnavailable, "agent_not_connected")
		a.sendRequest("POST", at+"echo", `{`).wantProblem(http.StatusBadRequest, "invalid_json")
		a.sendRequest("POST", at+"echo?timeout=2d", `1`).wantProblem(http.StatusBadRequest, "invalid_value")
		a.sendRequest("POST", "/v1/agents/nobody/call/echo", `1`).wantProblem(http.StatusNotFound, "agent_not_found")
		a.sendRequest("POST", at+"silent?timeout=1ms", `1`).wantStatus(200)
		a.sendRequest("POST", "/v1/agents/a2/call/silent?timeout=1ms", `1`).wantProblem(http.StatusGatewayTimeout, "call_timed_out")
	})
}

func TestCallAgents(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		call := func(query string) (res api.CallResult, agentIDs []string) {
			t.Helper()
			if err := json.Unmarshal(a.sendRequest("POST", "/v1/call/"+query, `1`).wantStatus(200).body, &res); err != nil {
				t.Fatal(err)
			}
			for _, answer := range res.Replies {
				agentIDs = append(agentIDs, answer.Agent)
			}
			slices.Sort(agentIDs)
			return res, agentIDs
		}
		for _, tt := range []struct {
			query, who, reason string
		}{
			{"echo?target=all", "a1 a2 a3", "all_replied"},
			{"echo?target=all&selector=env=prod", "a1 a2", "all_replied"},
			{"echo?target=all&selector=env=prod,id!=a1", "a2", "all_replied"},
			{"echo?selector=env=test", "a3", "all_replied"},
			{"echo?target=all&selector=" + url.QueryEscape(`labels.env == "prod" && id != "a1"`), "a2", "all_replied"},
			{"echo?target=9&selector=name=a2", "a2", "all_replied"},
			{"fail?target=all&selector=env=test", "a3", "all_replied"},
			{"away", "a3", "all_replied"}, // only a3 is reachable, so the call fails over to it
			{"silent?target=all&timeout=1ms", "a1", "timeout"},
			{"silent?target=all&idle_timeout=20ms", "a1", "idle_timeout"},
			{"silent?target=all&selector=id=a1&max_replies=1", "a1", "max_replies"},
			{"echo?target=all&selector=id=a1&mode=wait&sentinel=7", "a1", "all_replied"},
			{"echo?target=one&selector=id=a1&sentinel=1", "a1", "sentinel"},
		} {
			res, agentIDs := call(tt.query)
			if strings.Join(agentIDs, " ") != tt.who || res.Reason != tt.reason || len(res.UnresponsiveAgents) != res.CalledAgentCount-len(agentIDs) {
				t.Errorf("%s: %+v", tt.query, res)
			}
		}
		before := a.cfg.Caller.(*fakeAgentCaller).callCount.Load()
		if res, _ := call("gone"); len(res.Replies) != 1 || res.Replies[0].Error == nil || a.cfg.Caller.(*fakeAgentCaller).callCount.Load() != before+1 {
			t.Errorf("got %+v, want one error and no failover, because the agent that disconnected may have executed the call", res)
		}
		if res, agentIDs := call("echo?target=50%25"); res.CalledAgentCount != 2 || len(agentIDs) != 2 {
			t.Errorf("got %+v, want 2 of the 3 agents called", res)
		}
		r := a.sendRequest("POST", "/v1/call/parts?selector=id=a1", `3`, "Accept", "application/x-ndjson").wantStatus(200)
		var names []string
		for line := range strings.Lines(string(r.body)) {
			var p api.CallPart
			if err := json.Unmarshal([]byte(line), &p); err != nil {
				t.Fatal(err)
			}
			names = append(names, p.EventName())
		}
		if got := strings.Join(names, " "); got != "line data data reply end" {
			t.Errorf("unexpected stream events: %s", got)
		}
		for query, detail := range map[string]string{
			"ecko":                        `did you mean "echo"`,
			"echo?selector=env=dev":       "matches no connected agent",
			"echo?selector=evn=dev":       `connected agent: no agent has the label "evn"; did you mean "env"?`,
			"echo?selector==prod":         "expected a name, as in env=prod",
			"echo?target=0":               "a positive number, a percentage",
			"echo?target=101%25":          "a positive number, a percentage",
			"echo?target=all&max_replies": "must be an integer",
		} {
			r := a.sendRequest("POST", "/v1/call/"+query, `1`)
			if r.status < 400 || !strings.Contains(string(r.body), strings.ReplaceAll(detail, `"`, `\"`)) {
				t.Errorf("%s: %d %s", query, r.status, r.body)
			}
		}
	})
}

func TestCallsKeepBinaryOutput(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		const abc = `"YWJj"`
		for typ, want := range map[string]string{"bytes": abc, "binary": abc, "flood": "too_large"} {
			if body := string(a.post("/v1/call/"+typ, "").body); !strings.Contains(body, want) {
				t.Errorf("%s: got %.200s, want %s", typ, body, want)
			}
			output, err := a.ExecuteCallStep(t.Context(), "", &workflow.Call{Type: typ, Timeout: job.Minute})
			if len(output) > workflow.MaxCallOutputBytes {
				output = job.JSON("too_large")
			}
			if err != nil || string(output) != want {
				t.Errorf("%s: got the step output %.200q and %+v, want %s", typ, output, err, want)
			}
		}
	})
}

func TestCollectedRepliesAreCharged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		inFlight := memory.NewSemaphore(1 << 20)
		a := newCallTestAPIWithMemory(t, httpapi.MemoryBudget{InFlight: inFlight})
		payload := `"` + strings.Repeat("x", memory.FreeBytes/4) + `"`
		release := fill(inFlight, memory.Unread)
		a.post("/v1/call/echo?target=all", payload).wantProblem(413, "too_large")
		release()
		a.post("/v1/call/echo?target=all", payload).wantStatus(200)
	})
}

// busyCaller rejects calls with too_many_streams until remainingRejections reaches zero. It
// simulates a node that is out of capacity.
type busyCaller struct {
	httpapi.Caller
	remainingRejections int
}

func (c *busyCaller) CallAgents(ctx context.Context, req *agentconn.CallAgentsRequest, onMessage func(model.Key, *wire.Message) error) error {
	if c.remainingRejections == 0 {
		return c.Caller.CallAgents(ctx, req, onMessage)
	}
	c.remainingRejections--
	return onMessage(req.Agents[0].Key(), &wire.Message{Reply: &wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: "too_many_streams"}}})
}

func TestCallStepWaitsForCapacity(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		busy := &busyCaller{Caller: a.cfg.Caller, remainingRejections: 10}
		a.reconfigure(func(c *httpapi.Config) { c.Caller = busy })
		call := &workflow.Call{Type: "echo", AgentSelector: "id=a1", Payload: job.JSON("7"), Timeout: job.Minute}
		if output, err := a.ExecuteCallStep(t.Context(), "", call); err != nil || string(output) != "7" {
			t.Errorf("got %s, %+v", output, err)
		}
		busy.remainingRejections = 1000
		if _, err := a.ExecuteCallStep(t.Context(), "", call); err == nil || err.Kind != "too_many_streams" {
			t.Errorf("after the timeout: got %+v", err)
		}
	})
}

// connectionAwareCaller rejects calls to agents that are offline, as a node does.
type connectionAwareCaller struct{}

func (connectionAwareCaller) CallAgents(_ context.Context, req *agentconn.CallAgentsRequest, onMessage func(model.Key, *wire.Message) error) error {
	for _, a := range req.Agents {
		r := &wire.Reply{Outcome: "completed"}
		if a.Status.Offline() {
			r = &wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: "agent_not_connected"}}
		}
		if err := onMessage(a.Key(), &wire.Message{Reply: r}); err != nil {
			return err
		}
	}
	return nil
}

// An agent that lost its connection is selected until it leaves or its lease expires.
func TestSelectionIncludesDisconnectedAgents(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.reconfigure(func(c *httpapi.Config) { c.Caller = connectionAwareCaller{} })
		end := func(id string, status job.AgentStatus) {
			a.propose(&command.EndAgentSession{AgentKey: string(model.KeyOf("", id)), Session: id, Status: status})
		}
		end("a1", job.AgentDisconnected)
		end("a3", job.AgentLeft)
		if got, _ := a.MatchingAgentIDs("", ""); !slices.Equal(got, []string{"a1", "a2", "a3"}) {
			t.Errorf("targets = %v, want every registered agent", got)
		}
		if body := string(a.sendRequest("POST", "/v1/call/echo?target=all", `{}`).wantStatus(200).body); !strings.Contains(body, "agent_not_connected") {
			t.Errorf("a call to all agents does not report the disconnected agent: %s", body)
		}

		call := &workflow.Call{Type: "echo", AgentSelector: "id=a1", Timeout: job.Minute}
		if _, err := a.ExecuteCallStep(t.Context(), "", call); err == nil || err.Kind != "agent_not_connected" {
			t.Errorf("call step for an agent that stays away: got %+v, want agent_not_connected", err)
		}
		result := make(chan *job.RunError, 1)
		go func() {
			_, err := a.ExecuteCallStep(t.Context(), "", call)
			result <- err
		}()
		synctest.Wait()
		a.propose(&command.SetAgent{Agent: model.Agent{ID: "a1", Capabilities: []job.Capability{{Type: "echo"}}, Status: job.AgentReady, Session: "a1"}})
		if err := <-result; err != nil {
			t.Errorf("call step for an agent that reconnects: %+v", err)
		}
	})
}

// lateCaller delivers every reply, and then returns only when the call times out.
type lateCaller struct{ connectionAwareCaller }

func (c lateCaller) CallAgents(ctx context.Context, req *agentconn.CallAgentsRequest, onMessage func(model.Key, *wire.Message) error) error {
	if err := c.connectionAwareCaller.CallAgents(ctx, req, onMessage); err != nil {
		return err
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

func TestCallWithEveryReplyDoesNotTimeOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.reconfigure(func(c *httpapi.Config) { c.Caller = lateCaller{} })
		for _, limit := range []string{"timeout=1s", "idle_timeout=1s"} {
			if body := string(a.post("/v1/call/echo?target=all&"+limit, "1").wantStatus(200).body); !strings.Contains(body, "all_replied") {
				t.Errorf("%s: got %s", limit, body)
			}
		}
	})
}
