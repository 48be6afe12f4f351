package featuretest

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/lang/schema"
)

func TestPlanRun(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/workflows/deploy", `{"workflow":"deploy","input":{"n":{"type":"integer","default":2}},"steps":[
		{"id":"a","job":"x"},{"id":"b","if":"${{ input.n > 5 }}","job":"x"},{"id":"c","if":"${{ steps.a.output.ok }}","job":"x"}]}`).wantStatus(201)
		var plan struct {
			Input map[string]int
			Steps []api.PlannedStep
		}
		a.post("/v1/workflows/deploy/plan", "").wantStatus(200).decode(&plan)
		var outcomes []string
		for _, s := range plan.Steps {
			outcomes = append(outcomes, s.ID+" "+s.Action)
		}
		if len(outcomes) != 3 || outcomes[0] != "a run" || outcomes[1] != "b skip" || outcomes[2] != "c maybe" || plan.Input["n"] != 2 {
			t.Errorf("unexpected plan %q with input %v", outcomes, plan.Input)
		}
		a.post("/v1/workflows/deploy/plan", `{"input":{"n":"two"}}`).wantStatus(400)
		a.post("/v1/workflows/none/plan", "").wantStatus(404)
	})
}

func TestValidateWorkflowDryRun(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const source = `{"workflow":"w","input":{"n":{"type":"integer","default":2}},"steps":[{"id":"a","if":"${{ input.n > 5 }}","job":"x"}]}`
		for input, want := range map[string]string{`{}`: "skip", `{"n":6}`: "run"} {
			var check struct{ Plan []api.PlannedStep }
			a.post("/v1/workflows/validate?input="+url.QueryEscape(input), source).wantStatus(200).decode(&check)
			if len(check.Plan) != 1 || check.Plan[0].Action != want {
				t.Errorf("%s: got %+v, want %s", input, check.Plan, want)
			}
		}
		for _, input := range []string{`{"n":"two"}`, `{`} {
			a.post("/v1/workflows/validate?input="+url.QueryEscape(input), source).wantStatus(400)
		}
	})
}

func TestWorkflowSourceKeepsJSONEscapes(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const source = `{"workflow":"w","description":"a\/b \ud83d\ude00","steps":[{"id":"a","job":"x"}]}`
		var stored api.Workflow
		a.put("/v1/workflows/w", source).wantStatus(201).decode(&stored)
		if stored.Source != source || stored.Description != "a/b 😀" {
			t.Errorf("got the source %s and the description %q", stored.Source, stored.Description)
		}
		a.post("/v1/workflows/w/plan", "").wantStatus(200)
	})
}

func TestDiffWorkflow(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, step := range []string{"one", "two", "three"} {
			a.sendRequest(http.MethodPut, "/v1/workflows/w", "workflow: w\nsteps:\n  - job: "+step+"\n", "Content-Type", "application/yaml")
		}
		for query, want := range map[string]api.WorkflowDiff{
			"":             {From: 2, To: 3, Diff: "-  - job: two\n+  - job: three\n"},
			"?from=1":      {From: 1, To: 3, Diff: "-  - job: one\n+  - job: three\n"},
			"?from=3&to=2": {From: 3, To: 2, Diff: "-  - job: three\n+  - job: two\n"},
			"?to=1":        {From: 1, To: 1},
		} {
			var got api.WorkflowDiff
			a.get("/v1/workflows/w/diff" + query).wantStatus(200).decode(&got)
			if got.From != want.From || got.To != want.To || !strings.Contains(got.Diff, want.Diff) || want.Diff == "" && got.Diff != "" {
				t.Errorf("%q: %+v", query, got)
			}
		}
		a.get("/v1/workflows/w/diff?to=4").wantProblem(404, "version_not_found")
	})
}

// TestWorkflowSchema checks that the workflow schema accepts every submission field that a job step
// supports.
func TestWorkflowSchema(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		s, fieldErrs := schema.New(a.get("/v1/schemas/workflow.json").wantStatus(200).body)
		if len(fieldErrs) > 0 {
			t.Fatal(fieldErrs)
		}
		for _, f := range api.SubmissionFields() {
			if f.NotInTemplate || f.Name == "type" || f.Name == "payload" || f.Name == "unique" || f.Name == "on_failure" { // see model.ValidateStepSpec
				continue
			}
			for _, fieldErr := range s.Check([]byte(`{"workflow":"w","steps":[{"job":"x","` + f.Name + `":null}]}`)) {
				if fieldErr.Detail == "is not a known field" {
					t.Errorf("the workflow schema lacks the field %s", f.Name)
				}
			}
		}
	})
}

// Without an input schema, a workflow accepts any JSON value. The test server checks each response
// against the OpenAPI document.
func TestPlanReturnsInputOfAnyType(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.sendRequest("PUT", "/v1/workflows/w", `{"workflow":"w","steps":[{"id":"a","job":"echo"}]}`).wantStatus(201)

		for _, input := range []string{`"text"`, `[1]`, `{"a":1}`} {
			var plan api.WorkflowPlan
			a.post("/v1/workflows/w/plan", `{"input":`+input+`}`).wantStatus(200).decode(&plan)
			if string(plan.Input) != input {
				t.Errorf("got the input %s, want %s", plan.Input, input)
			}
		}
	})
}
