package featuretest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestAgentActions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newCallTestAPI(t) // agents a1 and a2 have the label env=prod, and a3 has env=test
		agent := func(r *testResponse) (a api.Agent) {
			t.Helper()
			r.wantStatus(http.StatusOK).decode(&a)
			return a
		}
		selected := func(query string) string {
			t.Helper()
			var list api.AgentList
			b.get("/v1/agents?selector=" + query).wantStatus(http.StatusOK).decode(&list)
			var ids []string
			for _, a := range list.Agents {
				ids = append(ids, a.ID)
			}
			return strings.Join(ids, " ")
		}
		const patch = "application/merge-patch+json"
		a := agent(b.sendRequest("PATCH", "/v1/agents/a1", `{"server_labels":{"env":"dev","tier":"front"}}`, "Content-Type", patch))
		if env, _ := a.Label("env"); env != "dev" || selected("env=prod") != "a2" || selected("env=dev,tier") != "a1" {
			t.Errorf("got server labels %+v, and env=prod selects %q; want env=dev to override the agent's label", a.ServerLabels, selected("env=prod"))
		}
		a = agent(b.sendRequest("PATCH", "/v1/agents/a1", `{"server_labels":{"env":null}}`, "Content-Type", patch))
		if len(a.ServerLabels) != 1 || selected("env=prod") != "a1 a2" {
			t.Errorf("%+v", a.ServerLabels)
		}
		for body, pointer := range map[string]string{
			`{"labels":{}}`: "/labels", `{"server_labels":[1]}`: "/server_labels", `{"server_labels":{"a":1}}`: "/server_labels/a",
			`{"server_labels":{"":"x"}}`: "/server_labels",
		} {
			if r := b.sendRequest("PATCH", "/v1/agents/a1", body, "Content-Type", patch); r.status != 400 || !strings.Contains(string(r.body), `"`+pointer+`"`) {
				t.Errorf("%s: %d %s", body, r.status, r.body)
			}
		}

		if a = agent(b.post("/v1/agents/a3/cordon", `{"reason":"disk","for":"2h"}`)); a.Cordoned == nil || a.Cordoned.Reason != "disk" || a.Cordoned.Until == 0 {
			t.Errorf("%+v", a.Cordoned)
		}
		if a = agent(b.post("/v1/agents/a3/restart", `{"now":true}`)); a.PendingStop == nil || a.PendingStop.Action != job.StopRestart || !a.PendingStop.Immediate {
			t.Errorf("%+v", a.PendingStop)
		}
		if a = agent(b.post("/v1/agents/a3/uncordon", "")); a.Cordoned != nil || a.PendingStop != nil {
			t.Errorf("%+v, %+v", a.Cordoned, a.PendingStop)
		}
		b.post("/v1/agents/nobody/cordon", "").wantProblem(http.StatusNotFound, "agent_not_found")

		for _, tt := range []struct {
			path, agents string
			changed      int64
		}{
			{"cordon?selector=env=prod&dry_run", "a1 a2", 0},
			{"cordon?selector=env=prod", "a1 a2", 2},
			{"cordon?selector=id=*", "a1 a2 a3", 1},
			{"shutdown?selector=env=none", "", 0},
			{"uncordon?selector=id=*", "a1 a2 a3", 3},
		} {
			var result api.AgentActionResult
			if err := json.Unmarshal(b.post("/v1/agents/"+tt.path, "").wantStatus(http.StatusOK).body, &result); err != nil {
				t.Fatal(err)
			}
			slices.Sort(result.Agents)
			if strings.Join(result.Agents, " ") != tt.agents || result.Changed != tt.changed {
				t.Errorf("%s: %+v", tt.path, result)
			}
		}
		b.post("/v1/agents/cordon", "").wantProblem(http.StatusBadRequest, "missing_parameter")

		if a = agent(b.post("/v1/agents/a3/drain", `{"reason":"old","timeout":"1h"}`)); a.State != "draining" || a.PendingStop == nil || a.PendingStop.Deadline == 0 || a.Cordoned == nil {
			t.Errorf("%s, %+v, %+v", a.State, a.PendingStop, a.Cordoned)
		}
		var h api.AgentHistory
		b.get("/v1/agents/a3/history").wantStatus(http.StatusOK).decode(&h)
		if n := len(h.Changes); n < 3 || h.Changes[n-1].Event != "stop_requested" || h.Changes[n-1].Detail != "drain: old" {
			t.Errorf("%+v", h.Changes)
		}
		b.post("/v1/agents/a3/uncordon", "").wantStatus(http.StatusOK)

		var result api.AgentActionResult
		b.sendRequest("PATCH", "/v1/twins?selector=env=prod&dry_run=true", `{"fan":3}`).wantStatus(http.StatusOK).decode(&result)
		if len(result.Agents) != 2 || result.Changed != 0 {
			t.Errorf("%+v", result)
		}
		for _, changed := range []int64{2, 0} {
			if b.sendRequest("PATCH", "/v1/twins?selector=env=prod", `{"fan":3}`).wantStatus(http.StatusOK).decode(&result); result.Changed != changed {
				t.Errorf("got %+v, want %d changed", result, changed)
			}
		}
		var page api.TwinList
		b.get("/v1/twins?limit=1").wantStatus(http.StatusOK).decode(&page)
		next := page.NextCursor
		if b.get("/v1/twins?limit=1&cursor=" + next).wantStatus(http.StatusOK).decode(&page); next == "" || len(page.Twins) != 1 || page.Twins[0].Agent != "a2" {
			t.Errorf("second page: got %+v, want only a2", page)
		}

		b.sendRequest("DELETE", "/v1/agents/a1", "").wantProblem(http.StatusConflict, "agent_connected")
		b.sendRequest("DELETE", "/v1/agents/nobody", "").wantProblem(http.StatusNotFound, "agent_not_found")
	})
}
