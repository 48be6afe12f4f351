package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

const chainedArgv = `["rm","-rf","build","&&","cp","-r","src","dist"]`

func TestShellOperatorIsRefusedOnEveryRoute(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const (
			payload  = `{"argv":` + chainedArgv + `}`
			template = `{"type":"exec","payload":` + payload + `}`
			step     = `{"job":"exec","with":` + payload + `}`
		)
		requests := []struct{ method, path, body string }{
			{"POST", "/v1/jobs", template},
			{"POST", "/v1/jobs/batch", "[" + template + "]"},
			{"POST", "/v1/batches", `{"jobs":[` + template + `]}`},
			{"POST", "/v1/batches", `{"on_success":` + template + `}`},
			{"POST", "/v1/agents/a1/call/exec", payload},
			{"POST", "/v1/call/exec", payload},
			{"PUT", "/v1/schedules/s", `{"expressions":"@yearly","template":` + template + `}`},
			{"PUT", "/v1/workflows/w", `{"workflow":"w","steps":[` + step + `]}`},
			{"PUT", "/v1/workflows/w", `{"workflow":"w","steps":[{"call":"exec","with":` + payload + `}]}`},
			{"PUT", "/v1/workflows/w", `{"workflow":"w","on_failure":"stop","steps":[{"foreach":[1],"steps":[{"job":"a","compensate":` + step + `}]}]}`},
			{"POST", "/v1/workflows/validate", `{"workflow":"w","steps":[` + step + `]}`},
			{"POST", "/v1/rollouts", `{"match":"id=*","command":` + chainedArgv + `}`},
			{"POST", "/v1/rollouts", `{"match":"id=*","command":["true"],"rollback_command":` + chainedArgv + `}`},
			{"POST", "/v1/rollouts/plan", `{"match":"id=*","command":["true"],"health_command":` + chainedArgv + `}`},
		}
		for _, definition := range []string{`{}`, `{"schema":{}}`} {
			a.put("/v1/types/exec", definition)
			for _, r := range requests {
				if body := string(a.sendRequest(r.method, r.path, r.body).body); !strings.Contains(body, "sh -c 'rm -rf build ") {
					t.Errorf("%s %s %s with the type %s: got %s, want the sh -c form", r.method, r.path, r.body, definition, body)
				}
			}
		}

		a.post("/v1/jobs", `{"type":"exec","payload":{"argv":["ssh","h","a","&&","b"]}}`).wantStatus(201)
		a.post("/v1/jobs", `{"type":"other","payload":`+payload+`}`).wantStatus(201)
		a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"job":"exec","with":{"argv":["echo","${{ '&&' }}"]}}]}`).wantStatus(201)
	})
}

func TestStoredShellOperatorsKeepWorking(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const (
			stored   = `{"argv":` + chainedArgv + `}`
			sameArgv = `{"dir":"/srv","argv":` + chainedArgv + `}`
			newArgv  = `{"argv":["a","&&","b"]}`
		)
		setCommand := func(s *model.Spec) {
			s.Type = "exec"
			s.Payload = job.JSON(stored)
		}
		workflow := func(payload string) string { return `{"workflow":"w","steps":[{"job":"exec","with":` + payload + `}]}` }

		failed := "/v1/jobs/" + a.createDeadLetter(setCommand).String()
		a.put("/v1/schedules/s", `{"expressions":"@yearly","template":{"type":"exec","payload":{"argv":["true"]}}}`).wantStatus(201)
		row := a.storedSchedule("s")
		schedule := &command.SetSchedule{Name: "s", Spec: row.ScheduleSpec}
		schedule.ExpectedRev = row.Rev
		setCommand(&schedule.Spec.Template.Spec)
		a.propose(schedule, &command.SetWorkflow{Name: "w", Source: []byte(workflow(stored))})

		a.post("/v1/dead-letters/retry", `{"ids":[`+strings.TrimPrefix(failed, "/v1/jobs/")+`],"payload":`+newArgv+`}`).wantStatus(400)
		a.post(failed+"/retry", "").wantStatus(200)
		a.post("/v1/schedules/s/run", "").wantStatus(201)
		a.post("/v1/workflows/w/runs", `{}`).wantStatus(201)
		var shown api.Schedule
		a.get("/v1/schedules/s").wantStatus(200).decode(&shown)
		if warnings := strings.Join(shown.Warnings, " "); strings.Contains(warnings, "no longer valid") {
			t.Errorf("the schedule still fires, but has the warnings %q", warnings)
		}

		for payload, status := range map[string]int{sameArgv: 200, newArgv: 400} {
			a.patch(failed, `{"payload":`+payload+`}`).wantStatus(status)
			a.patch("/v1/schedules/s", `{"template":{"payload":`+payload+`}}`).wantStatus(status)
			if r := a.put("/v1/workflows/w", workflow(payload)); r.status/100 != status/100 {
				t.Errorf("saving the workflow with %s: got %s", payload, r.body)
			}
		}
	})
}
