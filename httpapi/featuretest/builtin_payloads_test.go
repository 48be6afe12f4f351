package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
)

func TestBuiltinPayloadsAreValidated(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const (
			payload  = `{"argv":["true"],"limits":{"memory":"256Mi"}}`
			template = `{"type":"exec","payload":` + payload + `}`
			step     = `{"job":"exec","with":` + payload + `}`
		)
		a.post("/v1/jobs", `{"type":"exec","payload":{"argv":["true"]}}`).wantStatus(201)
		a.post("/v1/jobs", `{"type":"sleep","payload":{"seconds":1}}`).wantStatus(201)
		requests := []struct{ method, path, body, pointer string }{
			{"POST", "/v1/jobs", template, "/payload/limits/memory"},
			{"POST", "/v1/jobs", `{"type":"exec","payload_bytes":"AA=="}`, "/payload_bytes"},
			{"PATCH", "/v1/jobs/1", `{"payload":` + payload + `}`, "/payload/limits/memory"},
			{"POST", "/v1/batches", `{"on_success":` + template + `}`, "/on_success/payload/limits/memory"},
			{"PUT", "/v1/schedules/s", `{"expressions":"@yearly","template":` + template + `}`, "/template/payload/limits/memory"},
			{"PUT", "/v1/workflows/w", `{"workflow":"w","steps":[` + step + `]}`, "steps[0].with.limits.memory"},
			{"PUT", "/v1/workflows/w", `{"workflow":"w","on_failure":"stop","steps":[{"foreach":[1],"steps":[{"job":"a","compensate":` + step + `}]}]}`, "steps[0].steps[0].compensate.with.limits.memory"},
			{"PUT", "/v1/workflows/w", `{"workflow":"w","steps":[{"call":"exec","with":{"argv":["${{ input.a }}",{}]}}]}`, "steps[0].with.argv[1]"},
		}
		for _, r := range requests {
			code := "invalid_payload"
			if r.path == "/v1/workflows/w" {
				code = "invalid_workflow"
			}
			problem := a.sendRequest(r.method, r.path, r.body).wantProblem(400, code)
			if len(problem.Errors) != 1 || problem.Errors[0].Pointer != r.pointer {
				t.Errorf("%s %s: got the errors %v, want one at %s", r.path, r.body, problem.Errors, r.pointer)
			}
		}

		// A schema replaces the built-in rules.
		a.put("/v1/types/exec", `{"schema":{}}`).wantStatus(201)
		a.post("/v1/jobs", template).wantStatus(201)
		a.put("/v1/schedules/s", `{"expressions":"@yearly","template":`+template+`}`).wantStatus(201)
		a.saveWorkflowAs(nil, "w", "steps: ["+step+"]").wantStatus(201)

		// The built-in rules do not apply to stored definitions.
		a.put("/v1/types/exec", `{}`).wantStatus(200)
		a.post("/v1/jobs", template).wantProblem(400, "invalid_payload")
		a.post("/v1/workflows/w/runs", `{}`).wantStatus(201)
		a.post("/v1/schedules/s/run", "").wantStatus(201)
		var schedule api.Schedule
		a.sendRequest("PATCH", "/v1/schedules/s", `{"description":"new"}`).wantStatus(200).decode(&schedule)
		if !strings.Contains(strings.Join(schedule.Warnings, " "), "limits/memory") {
			t.Errorf("the warnings %q do not mention the invalid field", schedule.Warnings)
		}
	})
}

func TestBuiltinSecretsAreValidated(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const bearer = `"secret_headers":{"Authorization":"Bearer K"}`
		check := func(method, path, body, want string) {
			t.Helper()
			r := a.sendRequest(method, path, body)
			if (r.status < 300) != (want == "") || !strings.Contains(string(r.body), want) {
				t.Errorf("%s %s: got %s, want the error %q", path, body, r.body, want)
			}
		}
		for _, c := range []struct{ jobType, payload, want string }{
			{"http", `{"url":"https://h",` + bearer + `}`, ""},
			{"http", `{"url":"https://h"}`, "is required to send"},
			{"http", `{"url":"https://h","secret_headers":{"A":"OTHER"}}`, "not in the job's secrets"},
			{"http", `{"url":"https://h","secret_headers":{"A":"Bearer $K"}}`, "optional prefix"},
			{"http", `{"url":"https://h","headers":{"host":"x"},` + bearer + `}`, "cannot set Host"},
			{"file.get", `{"path":"a"}`, "cannot use secrets"},
		} {
			template := `{"type":"` + c.jobType + `","secrets":["K"],"payload":` + c.payload + `}`
			check("POST", "/v1/jobs", template, c.want)
			check("PUT", "/v1/schedules/s", `{"expressions":"@yearly","template":`+template+`}`, c.want)
			check("PUT", "/v1/workflows/w", `{"workflow":"w","steps":[{"job":"`+c.jobType+`","secrets":["K"],"with":`+c.payload+`}]}`, c.want)
		}
		check("PATCH", "/v1/jobs/1", `{"payload":{"url":"https://h/2",`+bearer+`}}`, "")
		for with, want := range map[string]string{
			`{"url":"https://h/${{ input.a }}",` + bearer + `}`: "",
			`{"url":"https://h${{ input.a }}",` + bearer + `}`:  "literal host",
			`"${{ input }}"`: "literal host",
		} {
			step := `{"job":"http","secrets":["K"],"with":` + with + `}`
			check("PUT", "/v1/workflows/w", `{"workflow":"w","steps":[`+step+`]}`, want)
			check("PUT", "/v1/workflows/w", `{"workflow":"w","on_failure":"stop","steps":[{"job":"a","compensate":`+step+`}]}`, want)
		}
	})
}
