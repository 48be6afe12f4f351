//go:build linux

package chaos

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestFlows(t *testing.T) {
	for _, f := range flows() {
		if d, problems := workflow.Parse([]byte(f.definition()), workflow.Options{ParseSubmission: workflow.ParseSubmission}); d == nil {
			t.Errorf("%s: %v\n%s", f.name, problems, f.definition())
		}
	}
}

func TestCheckRun(t *testing.T) {
	all := flows()
	f := &all[slices.IndexFunc(all, func(f flow) bool { return f.name == "flow-undone" })]
	failed := flowSeen{state: job.RunFailed, done: []string{"a", "b"}, failed: []string{"c"}, undone: []string{"~b", "~a"}}
	for _, tt := range []struct {
		name   string
		change func(*flowSeen)
		want   string
	}{
		{"as it should be", func(*flowSeen) {}, ""},
		{"a step was done twice", func(x *flowSeen) { x.done = []string{"a", "a", "b"} }, "21"},
		{"something is left", func(x *flowSeen) { x.undone = []string{"~b"} }, "21"},
		{"undone in the wrong order", func(x *flowSeen) { x.undone = []string{"~a", "~b"} }, "21"},
		{"it has ended otherwise", func(x *flowSeen) { x.state = job.RunCompleted }, "20"},
	} {
		x := failed
		x.done = slices.Clone(failed.done)
		tt.change(&x)
		if got := seen(func(found *findings) { checkRun(&flowRun{flow: f, in: flowInput{Bad: []int{3}}}, 1, x, found) }); got != tt.want {
			t.Errorf("%s: saw %q, want %q", tt.name, got, tt.want)
		}
	}
}
