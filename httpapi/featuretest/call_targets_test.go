package featuretest

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/model"
)

// callStatuses makes a call and returns its targets, as in "a1=succeeded a2=skipped".
func (a *testAPI) callStatuses(query string) string {
	var res api.CallResult
	if err := json.Unmarshal(a.post("/v1/call/"+query, `1`).body, &res); err != nil {
		return err.Error()
	}
	var all []string
	for _, t := range res.Targets {
		all = append(all, t.Agent+"="+string(t.Status))
	}
	return strings.Join(all, " ")
}

func TestCallReportsEveryRegisteredAgent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		check := func(query, want string) {
			t.Helper()
			if got := a.callStatuses(query); got != want {
				t.Errorf("%s: got %q, want %q", query, got, want)
			}
		}
		check("silent?target=all", "a1=succeeded a2=unknown a3=unknown")
		check("gone?selector=id=a1", "a1=unknown")
		check("fail?selector=id=a1", "a1=failed")
		check("echo?selector=id=a1&mode=fire_and_forget", "a1=unknown")

		a.reconfigure(func(c *httpapi.Config) { c.Caller = connectionAwareCaller{} })
		a.propose(&command.SetAgent{Agent: model.Agent{ID: "a4", Status: job.AgentReady, Session: "a4"}})
		a.propose(&command.EndAgentSession{AgentKey: "a1", Session: "a1", Status: job.AgentLost})
		a.propose(&command.EndAgentSession{AgentKey: "a3", Session: "a3", Status: job.AgentLeft})
		check("echo?target=all", "a1=unreachable a2=succeeded a3=unreachable a4=skipped")
		check("echo?target=all&offline=skip", "a1=skipped a2=succeeded a3=skipped a4=skipped")
		check("echo?target=all&offline=wait&timeout=1m", "a1=unreachable a2=succeeded a3=unreachable a4=skipped")
		check("echo?target=all&offline=wait&timeout=1m&input=true&selector=env=prod", "a1=unreachable a2=skipped")
		check("echo?target=2&selector=env=prod&max_replies=1", "a1=unreachable a2=succeeded")
		check("echo", "a2=succeeded")
		a.post("/v1/call/echo?offline=later", `1`).wantProblem(400, "invalid_value")
		a.post("/v1/call/echo?target=all&selector=", `1`).wantProblem(400, "invalid_selector")
		if r := a.post("/v1/call/echo?selector=id=a1", `1`).wantStatus(404); !strings.Contains(string(r.body), "draining: a1") {
			t.Errorf("the error does not name the offline agent: %s", r.body)
		}

		go check("echo?target=all&offline=wait&timeout=1m&selector=env=prod", "a1=succeeded a2=succeeded")
		done := make(chan struct{})
		go func() {
			defer close(done)
			check("echo?target=all&offline=wait&timeout=1m&selector=id!=a4", "a1=succeeded a2=succeeded a3=unreachable")
		}()
		go check("echo?offline=wait&selector=id=a1|a3", "a1=succeeded")
		synctest.Wait()
		a.propose(&command.SetAgent{Agent: model.Agent{ID: "a1", Capabilities: []job.Capability{{Type: "echo"}}, Status: job.AgentReady, Session: "a1"}})
		<-done
	})
}

func TestCallPlacement(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.agentLoads["a1"] = api.AgentLoad{Assigned: 1, Gauges: map[string]float64{"gpu": 80}}
		a.agentLoads["a2"] = api.AgentLoad{Assigned: 2, Gauges: map[string]float64{"gpu": 15}}
		choose := func(placement string) string {
			return strings.ReplaceAll(a.callStatuses("echo?placement="+url.PathEscape(placement)), "=succeeded", "")
		}
		sticky := choose("sticky k")
		for i := range 9 {
			for placement, want := range map[string]string{
				"lowest gpu": "a2", "highest gpu": "a1", "least_loaded": "a3", "pack": "a2", "sticky k": sticky,
				"round_robin": []string{"a1", "a2", "a3"}[i%3],
			} {
				if got := choose(placement); got != want || got == "" {
					t.Errorf("%s: got %q, want %q", placement, got, want)
				}
			}
			if got := a.callStatuses("echo?target=2&placement=spread+env"); !strings.HasSuffix(got, " a3=succeeded") {
				t.Errorf("spread: got %q, want one agent from each env", got)
			}
		}
		a.post("/v1/call/echo?placement=lowest", `1`).wantProblem(400, "invalid_value")
		a.post("/v1/call/echo?placement=pack&target=all", `1`).wantProblem(400, "invalid_value")
	})
}
