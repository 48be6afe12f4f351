package featuretest

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// wantSetOperations checks the response of each operation, other than a call, that acts on the
// agents of a selector.
func (a *testAPI) wantSetOperations(t *testing.T, selector string, status int, text string) {
	t.Helper()
	query := "?selector=" + url.QueryEscape(selector)
	for _, x := range [][3]string{
		{"POST", "/v1/agents/cordon" + query + "&dry_run=true", `{}`},
		{"PATCH", "/v1/twins" + query, `{"mode":"night"}`},
		{"POST", "/v1/rollouts/plan", `{"match":"` + selector + `","command":["true"]}`},
	} {
		if body := string(a.sendRequest(x[0], x[1], x[2]).wantStatus(status).body); !strings.Contains(body, text) {
			t.Errorf("%s: got %s, want %q", x[1], body, text)
		}
	}
}

func (a *testAPI) wantCallStatuses(t *testing.T, query, want string) {
	t.Helper()
	if got := a.callStatuses(query); got != want {
		t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

func TestAgentWithUnknownGaugesIsReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.reconfigure(func(c *httpapi.Config) { c.Caller = connectionAwareCaller{} })
		const selector, call = "env=prod,cpu<1", "echo?selector=env=prod,cpu%3C1"
		a.post("/v1/call/"+call, `1`).wantProblem(503, "selector_undecided")

		a.agentLoads["a1"] = api.AgentLoad{Gauges: map[string]float64{"cpu": 0.5}}
		a.wantSetOperations(t, selector, 503, "a2")
		a.wantCallStatuses(t, call, "a1=succeeded")
		a.wantCallStatuses(t, call+"&target=all", "a1=succeeded a2=unreachable")
		a.wantCallStatuses(t, call+"&target=2&offline=wait", "a1=succeeded a2=unreachable")
		a.wantCallStatuses(t, call+"&target=all&offline=skip", "a1=succeeded a2=skipped")

		a.agentLoads["a2"] = api.AgentLoad{Gauges: map[string]float64{}}
		a.wantSetOperations(t, selector, 200, `"a1"`)
		a.wantCallStatuses(t, call+"&target=all", "a1=succeeded")

		a.propose(&command.EndAgentSession{AgentKey: "a2", Session: "a2", Status: job.AgentDisconnected})
		a.wantSetOperations(t, selector, 409, "a2")
		a.wantCallStatuses(t, call+"&target=all", "a1=succeeded a2=unreachable")
	})
}

func TestUnregisteredAgentIsReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.reconfigure(func(c *httpapi.Config) { c.Caller = connectionAwareCaller{} })
		const call = "echo?target=all&selector=id=a1|typo"
		a.wantCallStatuses(t, call, "a1=succeeded typo=unreachable")
		a.wantCallStatuses(t, call+"&offline=skip", "a1=succeeded typo=skipped")
		a.wantCallStatuses(t, call+",id!=typo", "a1=succeeded")
		a.wantCallStatuses(t, "echo?selector=id=a1|typo", "a1=succeeded")
		a.wantSetOperations(t, "id=a1|typo,env=prod", 409, "typo")
		for _, path := range []string{"/v1/agents/cordon?selector=id=a1|typo", "/v1/call/echo?selector=id=typo"} {
			if body := string(a.post(path, `{}`).wantStatus(404).body); !strings.Contains(body, "not registered: typo") {
				t.Errorf("%s: got %s, want the name of the missing agent", path, body)
			}
		}
		plan := string(a.post("/v1/rollouts/plan", `{"match":"id=a1|typo","command":["true"]}`).wantStatus(200).body)
		if !strings.Contains(plan, `"typo"`) || !strings.Contains(plan, "not registered") {
			t.Errorf("the plan does not report the missing agent: %s", plan)
		}

		go a.wantCallStatuses(t, call+"&offline=wait", "a1=succeeded typo=succeeded")
		go a.wantCallStatuses(t, call+",env=prod&offline=wait", "a1=succeeded typo=unreachable")
		synctest.Wait()
		a.propose(&command.SetAgent{Agent: model.Agent{ID: "typo", Status: job.AgentReady, Session: "s"}})
		time.Sleep(time.Minute)
	})
}

// deadNodeCaller fails the calls to every agent except a3.
type deadNodeCaller struct{}

func (deadNodeCaller) CallAgents(_ context.Context, req *agentconn.CallAgentsRequest, onMessage func(model.Key, *wire.Message) error) error {
	r := &wire.Reply{Outcome: "completed"}
	if req.Agents[0].ID != "a3" {
		r = &wire.Reply{Outcome: "failed", Error: &wire.Failure{Kind: "node_unreachable", Message: "node n1 is unreachable"}}
	}
	return onMessage(req.Agents[0].Key(), &wire.Message{Reply: r})
}

func TestCallAvoidsUnreachableNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.reconfigure(func(c *httpapi.Config) { c.Caller = deadNodeCaller{} })
		for range 3 {
			a.wantCallStatuses(t, "echo?placement=round_robin", "a3=succeeded")
		}
		a.post("/v1/agents/a1/call/echo", `1`).wantProblem(503, "node_unreachable")
	})
}

func TestCallRejectsPlacementByMissingGauge(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		const path = "/v1/call/echo?selector=id=a1&placement=lowest+gpuu"
		a.post(path, `1`).wantStatus(200) // the gauges are not known yet
		a.agentLoads["a1"] = api.AgentLoad{Gauges: map[string]float64{"gpu": 1}}
		a.post(path, `1`).wantProblem(404, "no_agent")
	})
}

func TestBulkActionNamesOfflineAgents(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.propose(&command.EndAgentSession{AgentKey: "a2", Session: "a2", Status: job.AgentLost})
		if body := string(a.post("/v1/agents/restart?selector=env=prod", `{}`).wantStatus(200).body); !strings.Contains(body, `"offline":["a2"]`) {
			t.Errorf("got %s, want a2 listed as offline", body)
		}
	})
}
