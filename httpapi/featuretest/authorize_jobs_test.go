package featuretest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

const submitterOfMailQueue = `{"role":"submitter","namespace":"default","queues":["mail"]}`

func (r *testResponse) wantPermissionDenied() { r.wantProblem(403, "permission_denied") }

func (p *testAPI) wantJobCreator(id job.ID, want string) {
	p.t.Helper()
	if got := p.get("/v1/jobs/" + id.String()).job().CreatedBy; got != want {
		p.t.Errorf("job %d was created by %q, want %q", id, got, want)
	}
}

func TestEditorMustBeAbleToSubmitTheJob(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, ops := a.signInAs("ann", submitterOfMailQueue), a.signInAs("ops", "operator")
		id := a.post("/v1/jobs", `{"type":"echo","queue":"mail"}`, ann...).wantStatus(201).job().ID
		path := "/v1/jobs/" + id.String()
		a.patch(path, `{"queue":"prod"}`, ann...).wantPermissionDenied()
		a.patch(path, `{"payload":1}`, ann...).wantStatus(200)
		a.patch(path, `{"priority":9}`, ops...).wantStatus(200)
		a.wantJobCreator(id, "ann")
		a.patch(path, `{"payload":2}`, ops...).wantStatus(200)
		a.wantJobCreator(id, "ops")
		a.patch(path, `{"payload":3}`, ann...).wantPermissionDenied()

		// A submitter may act on its own exec job, but may not submit one.
		exec := a.createDeadLetter(func(s *model.Spec) { s.Type, s.Queue, s.CreatedBy = "exec", "default", "bob" })
		a.post("/v1/jobs/"+exec.String()+"/retry", "", a.signInAs("bob", "submitter")...).wantPermissionDenied()
		a.post("/v1/jobs/"+exec.String()+"/retry", "", ops...).wantStatus(200)
		a.wantJobCreator(exec, "ops")

		dead := a.createDeadLetter(func(s *model.Spec) { s.CreatedBy = "bob" })
		a.post("/v1/dead-letters/retry", fmt.Sprintf(`{"ids":[%d],"queue":"prod"}`, dead), ops...).wantStatus(200)
		a.wantJobCreator(dead, "ops")
	})
}

func TestBulkOperationUsesCreatorsCurrentRoles(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		step := func(queue string, beforeStep func()) (o api.Operation) {
			body := `{"action":"set","filter":{"type":"echo"},"set":{"queue":"` + queue + `"}}`
			a.post("/v1/operations", body, a.signInAs("ops", "operator")...).wantStatus(202).decode(&o)
			beforeStep()
			j, err := a.machine.Job(t.Context(), id)
			if err != nil {
				t.Fatal(err)
			}
			a.propose(&command.AdvanceOperation{Operation: o.ID, ExpectedRev: 1, Jobs: []job.ID{id}, JobRevs: []uint64{j.Rev}, IsLastStep: true})
			a.get("/v1/operations/" + o.ID.String()).decode(&o)
			return o
		}
		if o := step("first", func() {}); o.Done != 1 {
			t.Errorf("got %+v, want one job changed", o)
		}
		a.wantJobCreator(id, "ops")
		if o := step("second", func() { a.signInAs("ops", "submitter") }); o.State != job.OperationFailed || o.Done != 0 {
			t.Errorf("got %+v, want the operation to fail", o)
		}
	})
}

func TestOverridingTypeDefaultsNeedsOperate(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, ops := a.signInAs("ann", "submitter"), a.signInAs("ops", "operator")
		const limits = `"concurrency":[{"key_from":"'c-' + type","limit":1}],"rate":[{"key":"r","n":1,"per":"1s"}],"fairness_key":"f"`
		a.put("/v1/types/mail", `{"defaults":{"queue":"mail","requires":"zone=a",`+limits+`}}`).wantStatus(201)
		for _, field := range []string{
			`"queue":"default"`, `"requires":"zone=b"`, `"concurrency":[{"key":"c-mail","limit":1}]`, `"concurrency":[{"key_from":"'c-' + type","limit":2}]`,
			`"rate":[{"key":"r","n":9,"per":"1s"}]`, `"fairness_key":"g"`, `"fairness_key_from":"type"`,
		} {
			body := `{"type":"mail",` + field + `}`
			a.post("/v1/jobs", body, ann...).wantPermissionDenied()
			a.post("/v1/batches", `{"on_success":`+body+`}`, ann...).wantPermissionDenied()
			a.post("/v1/jobs", body, ops...).wantStatus(201)
		}
		a.post("/v1/jobs", `{"type":"mail","queue":"mail","priority":9,`+limits+`}`, ann...).wantStatus(201)
		path := "/v1/jobs/" + a.post("/v1/jobs", `{"type":"mail"}`, ann...).wantStatus(201).job().ID.String()
		a.patch(path, `{"queue":"default"}`, ann...).wantPermissionDenied()
		a.patch(path, `{"payload":1}`, ann...).wantStatus(200)

		owner := a.signInAs("owner", `{"role":"operator","namespace":"default","types":["mail"]}`)
		a.put("/v1/types/mail", `{"defaults":{"timeout":"1m","queue":"mail","requires":"zone=a",`+limits+`}}`, owner...).wantStatus(200)
		for _, routing := range []string{`"queue":"dev","requires":"zone=a",`, `"queue":"mail","requires":"id=dev",`, ""} {
			a.put("/v1/types/mail", `{"defaults":{`+routing+limits+`}}`, owner...).wantPermissionDenied()
		}
		a.put("/v1/types/mail", `{}`, owner...).wantPermissionDenied()
		a.sendRequest("DELETE", "/v1/types/mail", "", owner...).wantPermissionDenied()
		a.put("/v1/types/mail", `{"defaults":{"queue":"mail","requires":"zone=a","concurrency":[{"key":"deploy","limit":1,"when_full":"cancel_oldest"}]}}`, owner...).wantPermissionDenied()
		inQueue := a.signInAs("queue-owner", `{"role":"operator","namespace":"default","types":["mail"],"queues":["mail"]}`)
		a.put("/v1/types/mail", `{"defaults":{"queue":"prod"}}`, inQueue...).wantPermissionDenied()
	})
}

func TestKeysDoNotReachJobsOfOtherIdentities(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, bob, ops := a.signInAs("ann", "submitter"), a.signInAs("bob", "submitter"), a.signInAs("ops", "operator")
		for i, field := range []string{
			`"idempotency_key":"k"`, `"unique":{"on_conflict":"replace"}`, `"unique":{"on_conflict":"return"}`,
			`"debounce":{"key":"k","wait":"1h"}`, `"collect":{"key":"k","wait":"1h","max":9}`,
		} {
			body := fmt.Sprintf(`{"type":"t%d",%s}`, i, field)
			a.post("/v1/jobs", body, ann...).wantStatus(201)
			a.post("/v1/jobs", body, bob...).wantPermissionDenied()
			a.post("/v1/jobs/batch?atomic=true", "["+body+"]", bob...).wantPermissionDenied()
			if r := a.post("/v1/explain", body, bob...); !strings.Contains(string(r.body), "permission_denied") {
				t.Errorf("the dry run of %s returned %s, want a denial", body, r.body)
			}
			a.post("/v1/jobs", body, ann...).wantStatus(200)
			a.post("/v1/jobs", body, ops...).wantStatus(200)
		}

		a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"job":"echo"}]}`).wantStatus(201)
		a.post("/v1/workflows/w/runs", `{"idempotency_key":"k"}`, ann...).wantStatus(201)
		a.post("/v1/workflows/w/runs", `{"idempotency_key":"k"}`, bob...).wantPermissionDenied()
		a.post("/v1/workflows/w/runs", `{"idempotency_key":"k"}`, ann...).wantStatus(200)
		for _, key := range []string{"webhook/w/1", "trigger/w/t/1"} {
			a.post("/v1/workflows/w/runs", `{"idempotency_key":"`+key+`"}`, ops...).wantProblem(400, "invalid_value")
		}
	})
}

func TestDependenciesMustBeVisible(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann := a.signInAs("ann", submitterOfMailQueue)
		pending, completed := a.submitJob(), a.submitJob()
		a.finishJob(completed, a.dispatchJob(completed), job.Completed)
		const format = `{"type":"echo","queue":"mail","depends_on":[%d]}`
		for _, id := range []job.ID{pending, completed} {
			body := fmt.Sprintf(format, id)
			a.post("/v1/jobs", body, ann...).wantProblem(400, "unknown_dependency")
			a.post("/v1/batches", `{"jobs":[`+body+`]}`, ann...).wantProblem(400, "unknown_dependency")
		}
		a.post("/v1/jobs", fmt.Sprintf(format, a.submitJob(func(s *model.Spec) { s.Queue = "mail" })), ann...).wantStatus(201)
	})
}

func TestDisplacementScopeOfSubmissions(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, ops := a.signInAs("ann", "submitter"), a.signInAs("ops", "operator")
		const limit = `"concurrency":[{"key":"k","limit":1,"when_full":"cancel_oldest"}]`
		a.put("/v1/types/deploy", `{"defaults":{`+limit+`}}`).wantStatus(201)
		wantScope := func(id job.ID, want string) {
			t.Helper()
			if j, err := a.machine.Job(t.Context(), id); err != nil || j.DisplacementScope != want {
				t.Errorf("got job %+v and error %v, want the scope %q", j, err, want)
			}
		}
		wantScope(a.post("/v1/jobs", `{"type":"echo",`+limit+`}`, ann...).job().ID, "ann")
		wantScope(a.post("/v1/batches", `{"on_success":{"type":"echo",`+limit+`}}`, ann...).batch().Callbacks.Success, "ann")
		wantScope(a.post("/v1/jobs", `{"type":"deploy"}`, ann...).job().ID, "")
		wantScope(a.post("/v1/jobs", `{"type":"echo",`+limit+`}`, ops...).job().ID, "")
	})
}

func TestBatchOfAnotherIdentityNeedsOperate(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, bob, ops := a.signInAs("ann", "submitter"), a.signInAs("bob", "submitter"), a.signInAs("ops", "operator")
		b := a.post("/v1/batches", `{"open":true,"jobs":[{"type":"echo"}]}`, ann...).wantStatus(201).batch()
		path, member := "/v1/batches/"+b.ID.String(), fmt.Sprintf(`{"type":"echo","batch":%d}`, b.ID)
		a.post(path+"/jobs", `[{"type":"echo"}]`, bob...).wantPermissionDenied()
		a.post(path+"/close", "", bob...).wantPermissionDenied()
		a.post(path+"/cancel", "", bob...).wantPermissionDenied()
		a.post("/v1/jobs", member, bob...).wantPermissionDenied()
		a.post("/v1/jobs/batch?atomic=true", "["+member+"]", bob...).wantPermissionDenied()
		a.post("/v1/batches", fmt.Sprintf(`{"parent":%d}`, b.ID), bob...).wantPermissionDenied()
		a.post("/v1/jobs", member, ops...).wantStatus(201)
		a.post(path+"/close", "", ann...).wantStatus(200)

		worker := a.signInAs("worker", "agent", "submitter")
		fromJob := fmt.Sprintf("%s/jobs?atomic=true&from_job=%d", path, b.JobIDs[0])
		fence := fmt.Sprintf("&fence=%d", a.dispatchJob(b.JobIDs[0]))
		a.post(fromJob, `[{"type":"echo"}]`, worker...).wantPermissionDenied()
		a.post(fromJob+fence, `[{"type":"echo"}]`, bob...).wantPermissionDenied() // any viewer can read the fence
		a.post(fromJob+fence, `[{"type":"echo"}]`, worker...).wantStatus(200)
	})
}

func TestDeniedCallbackBecomesDeadLetter(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann := a.signInAs("ann", "submitter")
		a.post("/v1/batches", `{"on_success":{"type":"exec"}}`, ann...).wantPermissionDenied()
		b := a.post("/v1/batches", `{"open":true,"on_success":{"type":"echo"}}`, ann...).wantStatus(201).batch()
		if b.OnSuccess.CreatedBy != "" {
			t.Errorf("the callback has created_by %q, which a request cannot contain", b.OnSuccess.CreatedBy)
		}
		a.signInAs("ann", "viewer")
		id := a.post("/v1/batches/"+b.ID.String()+"/close", "").wantStatus(200).batch().Callbacks.Success
		if j := a.get("/v1/jobs/" + id.String()).job(); j.State != job.Failed || j.Error.Kind != "permission_denied" || j.ErrorGroup == "" {
			t.Errorf("got callback %+v, want a dead letter", j)
		}
		a.post("/v1/jobs/"+id.String()+"/retry", "", a.signInAs("ops", "operator")...).wantStatus(200)
		a.wantJobCreator(id, "ops")
	})
}

func TestScheduleRunAs(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		admin, ops := a.signInAs("root", "admin"), a.signInAs("ops", "operator")
		a.signInAs("robot", submitterOfMailQueue)
		const path, asRobot = "/v1/schedules/s", `{"expressions":"@daily","run_as":"robot","template":{"type":"echo","queue":"mail"}}`
		a.put(path, asRobot, ops...).wantPermissionDenied()
		a.put(path, strings.Replace(asRobot, "mail", "prod", 1), admin...).wantPermissionDenied()
		a.put(path, strings.Replace(asRobot, "robot", "file:x", 1), admin...).wantProblem(400, "unknown_identity")
		a.put(path, asRobot, admin...).wantStatus(201)
		a.patch(path, `{"template":{"payload":1}}`, ops...).wantPermissionDenied()
		a.wantJobCreator(a.post(path+"/run", "", ops...).wantStatus(201).job().ID, "robot")

		a.signInAs("robot", "viewer")
		a.post(path+"/run", "", admin...).wantPermissionDenied()
		a.post(path+"/backfill", `{"from":"2020-01-01T00:00:00Z","to":"2020-01-03T00:00:00Z"}`, admin...).wantPermissionDenied()
		if r := a.get(path); !strings.Contains(string(r.body), "the schedule cannot fire") {
			t.Errorf("got %s, want a warning", r.body)
		}
		a.patch(path, `{"run_as":null}`, ops...).wantStatus(200)
		a.wantJobCreator(a.post(path+"/run", "", admin...).wantStatus(201).job().ID, "ops")

		// Another identity can reapply the definition without taking it over, and can send back its template.
		a.put(path, `{"expressions":"@daily","template":{"type":"echo","queue":"mail"}}`, admin...).wantStatus(200)
		var got struct {
			UpdatedBy string          `json:"updated_by"`
			Template  json.RawMessage `json:"template"`
		}
		if err := json.Unmarshal(a.get(path).body, &got); err != nil || got.UpdatedBy != "ops" {
			t.Errorf("got updated_by %q and error %v, want ops", got.UpdatedBy, err)
		}
		a.put(path, `{"expressions":"@daily","template":`+string(got.Template)+`}`, admin...).wantStatus(200)
	})
}

func TestNarrowedOperatorSavesOnlyCoveredSchedules(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann := a.signInAs("ann", "submitter", `{"role":"operator","namespace":"default","queues":["mail"]}`)
		a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"job":"echo"}]}`).wantStatus(201)
		for _, target := range []string{`"template":{"type":"echo"}`, `"workflow":"w"`} {
			a.put("/v1/schedules/s", `{"expressions":"@daily",`+target+`}`, ann...).wantPermissionDenied()
		}
		a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"echo","queue":"mail"}}`, ann...).wantStatus(201)
	})
}

func TestTicksUseTheSchedulesIdentity(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"job":"echo"}]}`).wantStatus(201)
		tick := func(name string, action job.TickAction, run *model.RunSpec) command.Result {
			s := a.storedSchedule(name)
			return a.propose(&command.RecordTick{Schedule: name, ScheduleRev: s.Rev, Planned: s.TickCursor + 1, Count: 1, Action: action, RunSpec: run})[0]
		}
		ops := a.signInAs("ops", "operator")
		a.put("/v1/schedules/runs", `{"expressions":"@daily","workflow":"w"}`, ops...).wantStatus(201)
		a.put("/v1/schedules/jobs", `{"expressions":"@daily","overlap":"queue_one","template":{"type":"echo"}}`, ops...).wantStatus(201)
		spec := &model.RunSpec{Workflow: "w", Version: 1}
		if run, err := a.machine.WorkflowRun(t.Context(), tick("runs", job.TickFired, spec).Run); err != nil || run.CreatedBy != "ops" {
			t.Errorf("got run %+v and error %v, want it created by ops", run, err)
		}
		first := tick("jobs", job.TickFired, nil).Job
		a.wantJobCreator(first, "ops")
		tick("jobs", job.TickQueued, nil)

		a.signInAs("ops", "viewer")
		tick("runs", job.TickFired, spec)
		a.propose(&command.Cancel{Job: first}) // releases the queued tick
		for _, name := range []string{"runs", "jobs"} {
			if got := a.storedSchedule(name).Ticks; got.Fired != 1 || got.Skipped != 1 {
				t.Errorf("schedule %s has the ticks %+v, want one fired and one skipped", name, got)
			}
		}
	})
}

func TestDeadLetterDenialNamesAlternatives(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann := a.signInAs("ann", `{"role":"operator","namespace":"default","queues":["mail"]}`)
		if hint := decodeProblem(t, a.post("/v1/dead-letters/retry", `{"ids":[1]}`, ann...).wantStatus(403)).Hint; !strings.Contains(hint, "job retry") {
			t.Errorf("got hint %q, want it to suggest job retry", hint)
		}
	})
}

func TestQueueLimitNeedsOperateOnQueue(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, app := a.signInAs("ann", mailOperatorRole), a.signInAs("app", submitterOfMailQueue)
		a.sendRequest("PATCH", "/v1/limits/queue:mail", `{"weight":2}`, app...).wantStatus(403)
		a.sendRequest("PATCH", "/v1/limits/queue:mail", `{"weight":2}`, ann...).wantStatus(201)
		a.sendRequest("GET", "/v1/queues/mail", "", app...).wantStatus(200)
		for _, key := range []string{"mail", "queue:other", "queue:mail*", "*"} {
			a.sendRequest("PATCH", "/v1/limits/"+key, `{"weight":2}`, ann...).wantStatus(403)
		}
	})
}

func TestFailureHandlerNeedsPermissionToSubmit(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const role = `{"role":"%s","namespace":"default","types":["mail.*"],"queues":["default"]}`
		ann := a.signInAs("ann", fmt.Sprintf(role, "submitter"))
		root := a.signInAs("root", "operator")
		id := a.post("/v1/jobs", `{"type":"mail.send","on_failure":"mail.failed"}`, ann...).wantStatus(201).job().ID
		a.post("/v1/jobs", `{"type":"mail.send","on_failure":"refund"}`, ann...).wantPermissionDenied()
		a.post("/v1/jobs", `{"type":"mail.send","on_failure":"exec"}`, root...).wantProblem(400, "invalid_value")
		a.put("/v1/types/mail.send", `{"defaults":{"on_failure":"exec"}}`, root...).wantProblem(400, "invalid_value")

		// The handler's default queue counts, also in an edit.
		a.put("/v1/types/mail.failed", `{"defaults":{"queue":"prod"}}`, root...).wantStatus(201)
		a.post("/v1/jobs", `{"type":"mail.send","on_failure":"mail.failed"}`, ann...).wantPermissionDenied()
		a.patch("/v1/jobs/"+id.String(), `{"payload":1}`, ann...).wantPermissionDenied()

		const defaults = `{"defaults":{"on_failure":"refund"}}`
		ops := a.signInAs("ops", `{"role":"operator","namespace":"default","types":["mail.*"]}`)
		a.put("/v1/types/mail.send", defaults, ops...).wantPermissionDenied()
		a.put("/v1/types/mail.send", defaults, root...).wantStatus(201)
		a.post("/v1/jobs", `{"type":"mail.send"}`, ann...).wantPermissionDenied()
	})
}

func TestFailureHandlerIsCheckedForCollectedPayloadsAndSchedules(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		root := a.signInAs("root", "operator")
		ops := a.signInAs("ops", `{"role":"operator","namespace":"default","types":["mail.*"]}`)

		const collect = `{"type":"mail.send","payload":1,"collect":{"key":%q,"wait":"1m"},"on_failure":%q}`
		for _, handler := range []string{"mail.failed", "refund"} {
			a.post("/v1/jobs", fmt.Sprintf(collect, handler, handler), root...).wantStatus(201)
		}
		a.post("/v1/jobs", fmt.Sprintf(collect, "mail.failed", "mail.failed"), ops...).wantStatus(200)
		a.post("/v1/jobs", fmt.Sprintf(collect, "refund", "mail.failed"), ops...).wantPermissionDenied()

		const schedule = `{"expressions":["0 0 1 1 *"],"template":{"type":"mail.send","on_failure":%q}}`
		a.put("/v1/schedules/own", fmt.Sprintf(schedule, "refund"), ops...).wantPermissionDenied()
		a.put("/v1/schedules/own", fmt.Sprintf(schedule, "mail.failed"), ops...).wantStatus(201)
		a.patch("/v1/schedules/own", `{"template":{"type":"mail.send","on_failure":"refund"}}`, ops...).wantPermissionDenied()
		a.put("/v1/schedules/other", fmt.Sprintf(schedule, "refund"), root...).wantStatus(201)
		a.post("/v1/schedules/other/run", `{}`, ops...).wantPermissionDenied()

		a.put("/v1/types/mail.bulk", `{"defaults":{"on_failure":"refund"}}`, root...).wantStatus(201)
		a.put("/v1/schedules/bulk", `{"expressions":["0 0 1 1 *"],"template":{"type":"mail.bulk"}}`, ops...).wantPermissionDenied()
	})
}
