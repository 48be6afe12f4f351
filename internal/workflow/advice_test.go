package workflow_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/server/workflowtest"
)

// wantExplanation simulates a workflow with the given steps, and checks the explanation of its failure.
func wantExplanation(t *testing.T, steps, want string) {
	t.Helper()
	d, problems := workflowtest.Parse([]byte("{workflow: w, steps: ["+steps+"]}"), workflowtest.Options{})
	if d == nil {
		t.Fatal(problems)
	}
	c := workflowtest.Case{
		Stubs: map[string]workflowtest.Stubs{"a": {{Output: map[string]any{"stdout_truncated": "x"}}}},
		Want:  workflowtest.Expectation{State: "failed", Explain: want},
	}
	if failures := c.Run(d, nil).Failures; len(failures) > 0 {
		t.Errorf("%s: %s", steps, strings.Join(failures, "; "))
	}
}

func TestMissingStdoutMentionsTruncation(t *testing.T) {
	for _, e := range []string{"steps.a.output.stdout", "size(steps.a.output.stdout)", "[steps.a.output].map(o, o.stdout)"} {
		wantExplanation(t, `{id: a, job: x}, {set: "${{ `+e+` }}"}`, "output was truncated")
	}
}

func TestRetryAdviceAfterAFailStep(t *testing.T) {
	wantExplanation(t, "{mode: race, parallel: {work: [{wait: go}], late: [{delay: 1s}, {fail: late}]}}", "--from STEP")
}
