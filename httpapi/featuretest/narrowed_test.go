package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler"
)

// Each response must show a fact to an administrator, and hide it from a narrowed role.
func TestNarrowedRoleLearnsNothingOutsideItsScope(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		app := a.signInAs("app", `{"role":"operator","namespace":"default","types":["echo","exe"]}`, workflowRole("viewer", "own"))
		a.propose(&command.SetAgent{Agent: model.Agent{ID: "vault", Status: job.AgentReady, Session: "s"}})
		a.saveWorkflowAs(nil, "merger", `steps: [{job: echo}]`).wantStatus(201)
		a.saveWorkflowAs(nil, "own", `steps: [{job: echo}]`).wantStatus(201)
		a.post("/v1/batches", `{"open":true}`, app...).wantStatus(201)                  // 1
		a.post("/v1/jobs", `{"type":"payroll","queue":"hr","batch":1}`).wantStatus(201) // 2
		a.post("/v1/jobs", `{"type":"echo"}`).wantStatus(201)                           // 3
		a.post("/v1/jobs", `{"type":"echo","depends_on":[2]}`).wantStatus(201)          // 4
		a.post("/v1/workflows/merger/runs", "").wantStatus(201)                         // 5
		target := &model.RunAgent{ID: "a1", Labels: job.Labels{{Key: "env", Value: "prod"}}}
		a.propose(&command.StartRun{Spec: model.RunSpec{Workflow: "own", Version: 1, Agent: target}}) // 6
		a.put("/v1/schedules/other", `{"expressions":["@daily"],"template":{"type":"payroll"}}`).wantStatus(201)
		const typo = `{"expressions":["@daily"],"template":{"type":"exe"}}`
		a.put("/v1/schedules/own", typo).wantStatus(201)
		a.put("/v1/types/bonus", `{"defaults":{"queue":"finance"}}`).wantStatus(201)
		a.explainer[0] = nil
		a.explainer[2] = []scheduler.WaitReason{{Kind: api.ReasonTypePaused}}
		a.explainer[3] = []scheduler.WaitReason{
			{Kind: api.ReasonFairnessWait, Text: "tenant globex"},
			{Kind: api.ReasonNoAgent, Text: "env is prod"},
			{Kind: api.ReasonAgentCordoned, Agent: "vault", Text: "vault"},
			{Kind: api.ReasonAgentBusy, Text: "vault"},
		}

		for _, tt := range []struct{ method, path, body, fact string }{
			{"GET", "jobs/2", "", "payroll"},
			{"GET", "runs/5", "", "merger"},
			{"GET", "workflows", "", "merger"},
			{"GET", "runs/6", "", "prod"},
			{"GET", "runs?workflow=own", "", "prod"},
			{"GET", "schedules/other", "", "payroll"},
			{"GET", "schedules/own", "", "did you mean"},
			{"POST", "schedules/preview", typo, "did you mean"},
			{"GET", "jobs/3/explain", "", "globex"},
			{"GET", "jobs/3/explain", "", "prod"},
			{"GET", "jobs/3/explain", "", "vault"},
			{"GET", "jobs/4/explain", "", "pending"},
			{"GET", "batches/1/explain", "", "payroll"},
			{"POST", "explain", `{"type":"echo"}`, "a1"},
			{"POST", "call/exe", "", "did you mean"},
			{"POST", "call/echo?selector=evn=x", "", "did you mean"},
			{"POST", "call/echo?target=all", "1", "vault"},
			{"POST", "explain", `{"type":"bonus"}`, "finance"},
			{"POST", "jobs", `{"type":"bonus"}`, "finance"},
			{"POST", "jobs/2/cancel", "", "payroll"},
		} {
			narrowed, full := a.sendRequest(tt.method, "/v1/"+tt.path, tt.body, app...).body, a.sendRequest(tt.method, "/v1/"+tt.path, tt.body).body
			if strings.Contains(string(narrowed), tt.fact) || !strings.Contains(string(full), tt.fact) {
				t.Errorf("%s: want %q in only the second response:\n%s\n%s", tt.path, tt.fact, narrowed, full)
			}
		}
		denied := a.sendRequest("PUT", "/v1/schedules/new", `{"expressions":["@daily"],"template":{"type":"bonus"}}`, app...)
		if denied.wantStatus(403); strings.Contains(string(denied.body), "finance") {
			t.Errorf("the denial names the type's default queue: %s", denied.body)
		}
	})
}

func TestUniqueConflictHidesJobOutsideRole(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		app := a.signInAs("app", `{"role":"operator","namespace":"default","queues":["mail"]}`)
		const own = `{"type":"echo","queue":"mail","unique":{"by":["type"]}}`
		a.post("/v1/jobs", own, app...).wantStatus(201)
		a.post("/v1/jobs/1/cancel", "").wantStatus(200)
		a.post("/v1/jobs", strings.Replace(own, "mail", "hr", 1)).wantStatus(201)
		a.put("/v1/schedules/s", `{"expressions":["@daily"],"template":`+own+`}`).wantStatus(201)
		for _, path := range []string{"/v1/jobs/1/retry", "/v1/schedules/s/run"} {
			a.post(path, "").wantProblem(409, "not_unique")
			a.post(path, "", app...).wantPermissionDenied()
		}
	})
}
