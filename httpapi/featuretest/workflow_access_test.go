package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/workflow"
)

// workflowRole returns a role binding that is narrowed to one workflow.
func workflowRole(role, name string) string {
	return fmt.Sprintf(`{"role":%q,"namespace":"default","workflows":[%q]}`, role, name)
}

// saveWorkflowAs saves a workflow with the given YAML fields.
func (a *testAPI) saveWorkflowAs(auth []string, name, fields string) *testResponse {
	a.t.Helper()
	return a.put("/v1/workflows/"+name, "{workflow: "+name+", "+fields+"}", append([]string{"Content-Type", "application/yaml"}, auth...)...)
}

func (r *testResponse) wantRunIdentities(createdBy, runAs string) *api.Run {
	r.t.Helper()
	run := new(api.Run)
	if r.decode(run); run.CreatedBy != createdBy || run.RunAs != runAs {
		r.t.Errorf("the run was created by %q and runs as %q, want %q and %q", run.CreatedBy, run.RunAs, createdBy, runAs)
	}
	return run
}

func TestNarrowedRoleListsOnlyItsWorkflows(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, name := range []string{"audit", "ship-web", "wipe"} {
			a.saveWorkflowAs(nil, name, `steps: [{job: echo}]`).wantStatus(201)
		}

		var list api.WorkflowList
		a.get("/v1/workflows?limit=1", a.signInAs("dev", workflowRole("submitter", "ship-*"))...).wantStatus(200).decode(&list)
		if len(list.Workflows) != 1 || list.Workflows[0].Name != "ship-web" || list.NextCursor != "" {
			t.Errorf("got %+v, want only ship-web and no next page", list)
		}

		a.get("/v1/workflows", a.signInAs("app", `{"role":"operator","namespace":"default","queues":["*"]}`)...).wantStatus(200).decode(&list)
		if len(list.Workflows) > 0 {
			t.Errorf("a role for queues lists %+v", list.Workflows)
		}
	})
}

func TestSavingWorkflowChecksItsEffects(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ops := a.signInAs("ops", "operator")
		dev := a.signInAs("dev", workflowRole("operator", "w"), `{"role":"submitter","namespace":"default","queues":["default"]}`)
		a.put("/v1/types/pay", `{"defaults":{"queue":"money"}}`).wantStatus(201)
		a.saveWorkflowAs(dev, "w", `steps: [{job: echo}]`).wantStatus(201)
		for _, fields := range []string{
			`steps: [{job: exec, with: {argv: [id]}}]`, `steps: [{job: pay}]`, `steps: [{job: echo, queue: money}]`, `defaults: {queue: money}, steps: [{job: echo}]`,
			`on_failure: stop, steps: [{job: echo, compensate: {job: exec, with: {argv: [id]}}}]`, `steps: [{foreach: [1], steps: [{job: exec, with: {argv: [id]}}]}]`, `steps: [{job: echo}], finally: [{job: exec, with: {argv: [id]}}]`,
			`steps: [{call: echo}]`, `steps: [{workflow: other}]`, `steps: [{job: echo, agents: env=prod}]`, `steps: [{notify: "http://127.0.0.1:1"}]`,
			`steps: [{emit: {type: order.paid}}]`, `steps: [{wait: {event: {type: job.completed}}}]`,
			`triggers: [{event: {type: job.completed}}], steps: [{job: echo}]`, `allow_old_versions: true, steps: [{job: echo}]`,
		} {
			a.saveWorkflowAs(dev, "w", fields).wantProblem(403, "permission_denied")
			a.saveWorkflowAs(ops, "w", fields).wantStatus(200)
		}
	})
}

func TestWorkflowRunsAsItsIdentity(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		admin, ops, ann := a.signInAs("root", "admin"), a.signInAs("ops", "operator"), a.signInAs("ann", workflowRole("submitter", "w"))
		start := func() *testResponse { return a.post("/v1/workflows/w/runs", "", ann...).wantStatus(201) }
		a.saveWorkflowAs(ops, "w", `steps: [{job: exec, with: {argv: [id]}}]`).wantStatus(201)
		start().wantRunIdentities("ann", "ops")
		a.saveWorkflowAs(admin, "w", `steps: [{job: exec, with: {argv: [id]}}]`).wantStatus(200)
		start().wantRunIdentities("ann", "root")

		a.saveWorkflowAs(ops, "w", `run_as: root, steps: [{job: exec, with: {argv: [id]}}]`).wantProblem(403, "permission_denied")
		a.saveWorkflowAs(admin, "w", `run_as: ann, steps: [{job: exec, with: {argv: [id]}}]`).wantProblem(403, "permission_denied")
		a.saveWorkflowAs(admin, "w", `run_as: "file:ci", steps: [{job: exec, with: {argv: [id]}}]`).wantProblem(400, "unknown_identity")
		a.saveWorkflowAs(admin, "w", `run_as: ops, steps: [{job: exec, with: {argv: [id]}}]`).wantStatus(200)
		start().wantRunIdentities("ann", "ops")
	})
}

func TestStarterCannotSteerRun(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ops, dev, app := a.signInAs("ops", "operator"), a.signInAs("dev", workflowRole("submitter", "w")), a.signInAs("app", "submitter")
		a.saveWorkflowAs(ops, "w", `steps: [{id: a, wait: go}]`).wantStatus(201)
		a.post("/v1/workflows/w/runs", "", dev...).wantStatus(201)
		a.post("/v1/workflows/w/runs", "", app...).wantStatus(201)
		for _, action := range []string{"pause", "resume", "retry", "rollback", "signals/go"} {
			if r := a.post("/v1/runs/1/"+action, "", dev...); r.status != 403 {
				t.Errorf("%s returned %d, want 403", action, r.status)
			}
		}
		a.post("/v1/runs/1/cancel", "", dev...).wantStatus(200)
		a.post("/v1/runs/2/signals/go", "", app...).wantStatus(200)
		a.post("/v1/runs/1/retry", `{"input":{}}`, ops...).wantStatus(400)
	})
}

func TestRolloutRunsAsItsCreator(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newRolloutAPI(t)
		const body = `{"match":"zone","command":["true"]}`
		ops, bob, ann := a.signInAs("ops", "operator"), a.signInAs("bob", "operator"), a.signInAs("ann", "submitter")
		a.post("/v1/rollouts", body, ann...).wantProblem(403, "permission_denied")
		a.post("/v1/rollouts", body, ops...).wantStatus(201).wantRunIdentities("ops", "ops")
		name := a.post("/v1/rollouts", body, bob...).wantStatus(201).wantRunIdentities("bob", "bob").Workflow
		a.post("/v1/workflows/"+name+"/runs", "", ann...).wantProblem(409, "workflow_reserved")
		a.put("/v1/schedules/s", `{"expressions":["0 9 * * *"],"workflow":"`+name+`"}`, ops...).wantProblem(409, "workflow_reserved")
		a.saveWorkflowAs(ops, name, `steps: [{job: echo}]`).wantProblem(409, "workflow_reserved")
	})
}

func TestPlansHideAgentsFromNarrowedRoles(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newRolloutAPI(t)
		const fields = `steps: [{job: echo, agents: zone}]`
		a.saveWorkflowAs(nil, "w", fields).wantStatus(200)
		for role, want := range map[string]bool{"viewer": true, workflowRole("viewer", "w"): false} {
			auth := a.signInAs("ann", role)
			for _, r := range []*testResponse{
				a.post("/v1/workflows/w/plan", "", auth...).wantStatus(200),
				a.post("/v1/workflows/validate?input={}", "{workflow: x, "+fields+"}", auth...).wantStatus(200),
				a.post("/v1/rollouts/plan", `{"match":"zone","command":["true"]}`, auth...),
			} {
				if strings.Contains(string(r.body), `"a1"`) != want {
					t.Errorf("%s got %s, want agents listed: %t", role, r.body, want)
				}
			}
		}
	})
}

func TestAgentRoutesNeedOperate(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		submitter := a.signInAs("ann", "submitter")
		queueOperator := a.signInAs("bob", `{"role":"operator","namespace":"default","queues":["default"]}`)
		caller := a.signInAs("eve", `{"role":"submitter","namespace":"default","types":["echo"]}`)
		for _, auth := range [][]string{submitter, queueOperator, caller} {
			for _, rt := range a.Internals().Routes {
				if rt.Method != "GET" && (strings.HasPrefix(rt.Path, "/v1/agents") || rt.Path == "/v1/twins") {
					a.sendRequest(rt.Method, strings.NewReplacer("{id}", "a1", "{type}", "exec").Replace(rt.Path), "{}", auth...).wantProblem(403, "permission_denied")
				}
			}
			for _, call := range []string{"exec", "exec?input=true", "file.put", "service.restart", "agent.update"} {
				a.post("/v1/call/"+call, "{}", auth...).wantProblem(403, "permission_denied")
			}
			for _, agent := range []string{"a1", "unknown"} {
				a.post("/v1/agents/"+agent+"/call/exec", "{}", auth...).wantProblem(403, "permission_denied")
			}
		}
		a.post("/v1/agents/a1/call/echo", "1", submitter...).wantProblem(403, "permission_denied")
		a.post("/v1/agents/a1/call/echo", "1", caller...).wantStatus(200)
		for runAs, wantDenial := range map[string]bool{"ann": true, "eve": false} {
			_, err := a.ExecuteCallStep(t.Context(), "", &workflow.Call{Type: "echo", Timeout: job.Minute, RunAs: runAs})
			if (err != nil) != wantDenial || err != nil && err.Kind != "permission_denied" {
				t.Errorf("a call step of %s returned %+v, want a denial: %t", runAs, err, wantDenial)
			}
		}
	})
}

func TestApprovalRules(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, bob, ops := a.signInAs("ann", "submitter", "approver"), a.signInAs("bob", "approver", workflowRole("operator", "w")), a.signInAs("ops", "operator")
		eve := a.signInAs("eve", "approver", workflowRole("operator", "other"))
		for _, c := range []struct {
			approval, verb string
			voter          []string
			wantCode       string
		}{
			{"message: m", "approve", ops, "permission_denied"},
			{"message: m", "approve", ann, "self_approval"},
			{"message: m", "reject", ann, ""},
			{"allow_self: true", "approve", ann, ""},
			{"roles: [operator]", "approve", bob, ""},
			{"roles: [operator]", "approve", eve, "not_an_approver"},
			{"roles: [operator]", "reject", eve, "not_an_approver"},
			{"roles: [operator], by: [eve]", "approve", bob, "not_an_approver"},
			{"roles: [finance]", "approve", bob, "not_an_approver"},
			{"roles: [finance]", "approve", nil, ""},
			{"count: 3", "approve", eve, "already_voted"},
		} {
			a.saveWorkflowAs(ops, "w", "steps: [{id: ok, approval: {"+c.approval+"}}]")
			id := a.post("/v1/workflows/w/runs", "", ann...).wantStatus(201).wantRunIdentities("ann", "ops").ID
			step := model.RunStep{ID: "ok", State: job.StepWaiting}
			if c.wantCode == "already_voted" {
				step.Votes = []job.Vote{{By: "eve", At: now(), Approve: true}}
			}
			status := model.RunStatus{State: job.RunRunning, StateVersion: workflow.StateVersion}
			a.propose(&command.AdvanceRun{Run: id, Transition: model.RunTransition{Status: status, ChangedSteps: []model.RunStep{step}}})
			t.Log(c.approval)
			r := a.post("/v1/runs/"+id.String()+"/steps/ok/"+c.verb, "", c.voter...)
			if (r.status == 200) != (c.wantCode == "") || !strings.Contains(string(r.body), c.wantCode) {
				t.Errorf("%s returned %d %s, want the error %q", c.verb, r.status, r.body, c.wantCode)
			}
		}
	})
}

func TestWebhooksDoNotRevealNames(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/secrets/s", `{"value":"hush-hush"}`).wantStatus(201)
		ops, ann, bob := a.signInAs("ops", "operator"), a.signInAs("ann", workflowRole("submitter", "w")), a.signInAs("bob", workflowRole("submitter", "other"))
		a.saveWorkflowAs(ops, "w", `steps: [{job: exec, with: {argv: [id]}}], triggers: [{webhook: {name: open}}, {webhook: {name: signed, secret: s}}, {webhook: {name: broken, secret: gone}}]`).wantStatus(201)
		a.propose(&command.SetNamespace{Name: "known"})
		a.reconfigure(func(c *httpapi.Config) { c.Tokens = tokenset.New(token.Token{Name: "ci", Secret: "secret"}) })

		large := strings.Repeat(" ", rest.MaxSubmissionBodyBytes+1)
		describe := func(r *testResponse) string {
			p := decodeProblem(t, r)
			return fmt.Sprint(r.status, p.Code, p.Detail, p.Hint, r.header.Get("WWW-Authenticate"), r.header.Get("Retry-After"))
		}
		for status, auth := range map[int][]string{401: nil, 403: bob} {
			want := describe(a.post("/v1/hooks/unknown", "{}", auth...).wantStatus(status))
			for _, name := range []string{"open", "signed", "broken"} {
				for _, r := range []*testResponse{
					a.post("/v1/hooks/"+name, "{}", append([]string{"X-Hub-Signature-256", "sha256=00"}, auth...)...),
					a.post("/v1/hooks/"+name, "{}", append([]string{"Content-Type", "text/html"}, auth...)...),
				} {
					if got := describe(r); got != want {
						t.Errorf("webhook %s returned %s, want %s", name, got, want)
					}
				}
				if got, want := describe(a.post("/v1/hooks/"+name, large, auth...)), describe(a.post("/v1/hooks/unknown", large, auth...)); got != want {
					t.Errorf("webhook %s returned %s for a large body, want %s", name, got, want)
				}
			}
			existing, missing := describe(a.post("/v1/hooks/open?namespace=known", "{}", auth...)), describe(a.post("/v1/hooks/open?namespace=fake", "{}", auth...))
			if strings.ReplaceAll(existing, "known", "fake") != missing {
				t.Errorf("an existing namespace returned %s, and a missing one %s", existing, missing)
			}
		}

		a.post("/v1/hooks/signed", "{}", ann...).wantProblem(401, "bad_signature")
		a.post("/v1/hooks/open", "{}", ann...).wantStatus(202)
		a.get("/v1/runs/1", ops...).wantRunIdentities("ann", "ops")
		a.post("/v1/hooks/signed", "{}", "X-Hub-Signature-256", gitHubSignature("{}")).wantStatus(202)
		a.get("/v1/runs/2", ops...).wantRunIdentities("ops", "ops")
		a.propose(&command.DeleteIdentity{Name: "ops"})
		a.post("/v1/hooks/signed", "[]", "X-Hub-Signature-256", gitHubSignature("[]")).wantProblem(403, "permission_denied")
	})
}

func TestWebhookTriggerNeedsItsSecret(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const definition = `steps: [{log: hi}], triggers: [{webhook: {name: signed, secret: s}}]`
		a.saveWorkflowAs(a.signInAs("ann", workflowRole("operator", "w")), "w", definition).wantProblem(403, "permission_denied")
		bob := a.signInAs("bob", `{"role":"operator","namespace":"default","workflows":["w"],"secrets":["s"]}`)
		a.saveWorkflowAs(bob, "w", definition).wantStatus(201)
	})
}

func TestManualScheduleRunsRecordTheirInitiator(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ops, ann := a.signInAs("ops", "operator"), a.signInAs("ann", "operator")
		a.saveWorkflowAs(ops, "w", `steps: [{approval: Continue}]`).wantStatus(201)
		a.put("/v1/schedules/s", `{"expressions":["0 9 * * *"],"workflow":"w"}`, ops...).wantStatus(201)
		a.post("/v1/schedules/s/run", "", ann...)
		a.post("/v1/schedules/s/backfill", `{"from":"2025-01-01T00:00:00Z","to":"2025-01-02T00:00:00Z"}`, ann...)
		for _, path := range []string{"/v1/runs/2", "/v1/runs/3"} {
			if got := a.get(path).wantStatus(200).wantRunIdentities("ops", "ops").Initiators; fmt.Sprint(got) != "[ann]" {
				t.Errorf("%s has the initiators %q, want ann", path, got)
			}
		}
	})
}
