//go:build linux

package chaos

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestWorkflowCasesParse(t *testing.T) {
	for _, f := range allWorkflows() {
		if d, problems := workflow.Parse([]byte(f.definition()), workflow.Options{ParseSubmission: workflow.ParseSubmission}); d == nil {
			t.Errorf("%s: %v\n%s", f.name, problems, f.definition())
		}
	}
}

func TestCheckRun(t *testing.T) {
	all := allWorkflows()
	f := &all[slices.IndexFunc(all, func(f workflowCase) bool { return f.name == "flow-undone" })]
	failed := runOutcome{state: job.RunFailed, completedSteps: []string{"a", "b"}, failedSteps: []string{"c"}, compensationSteps: []string{"~b", "~a"}}
	for _, tt := range []struct {
		name   string
		change func(*runOutcome)
		want   string
	}{
		{"as it should be", func(*runOutcome) {}, ""},
		{"a step was done twice", func(x *runOutcome) { x.completedSteps = []string{"a", "a", "b"} }, "21"},
		{"something is left", func(x *runOutcome) { x.compensationSteps = []string{"~b"} }, "21"},
		{"undone in the wrong order", func(x *runOutcome) { x.compensationSteps = []string{"~a", "~b"} }, "21"},
		{"it has ended otherwise", func(x *runOutcome) { x.state = job.RunCompleted }, "20"},
	} {
		x := failed
		x.completedSteps = slices.Clone(failed.completedSteps)
		tt.change(&x)
		if got := violatedInvariants(func(found *violationLog) {
			checkRun(&workflowRun{workflowCase: f, input: runInput{FailingSteps: []int{3}}}, 1, x, found)
		}); got != tt.want {
			t.Errorf("%s: saw %q, want %q", tt.name, got, tt.want)
		}
	}
}
