//go:build linux

package chaos

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestWorkflowCasesParse(t *testing.T) {
	for _, c := range allWorkflows() {
		if d, problems := workflow.Parse([]byte(c.definition()), workflow.ParseOptions{ParseSubmission: workflow.ParseSubmission}); d == nil {
			t.Errorf("%s: %v\n%s", c.name, problems, c.definition())
		}
	}
}

func TestCheckRun(t *testing.T) {
	all := allWorkflows()
	c := &all[slices.IndexFunc(all, func(c workflowCase) bool { return c.name == "flow-undone" })]
	failed := runOutcome{state: job.RunFailed, completedSteps: []string{"a", "b"}, failedSteps: []string{"c"}, compensationSteps: []string{"~b", "~a"}}
	for _, tt := range []struct {
		name   string
		change func(*runOutcome)
		want   string
	}{
		{"matches the model", func(*runOutcome) {}, ""},
		{"step executed twice", func(o *runOutcome) { o.completedSteps = []string{"a", "a", "b"} }, "21"},
		{"missing compensation", func(o *runOutcome) { o.compensationSteps = []string{"~b"} }, "21"},
		{"compensations in the wrong order", func(o *runOutcome) { o.compensationSteps = []string{"~a", "~b"} }, "21"},
		{"wrong final state", func(o *runOutcome) { o.state = job.RunCompleted }, "20"},
	} {
		o := failed
		o.completedSteps = slices.Clone(failed.completedSteps)
		tt.change(&o)
		if got := violatedInvariants(func(found *violationLog) {
			checkRun(&workflowRun{workflowCase: c, input: runInput{FailingSteps: []int{3}}}, 1, o, found)
		}); got != tt.want {
			t.Errorf("%s: got violations %q, want %q", tt.name, got, tt.want)
		}
	}
}
