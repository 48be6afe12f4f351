package health

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/runs"
)

func TestUnsafeDefinitionsAreNamedUntilCorrected(t *testing.T) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		c := New(Config{Machine: l.Machine, Definitions: runs.NewDefinitionCache(l.Machine, workflow.ParseOptions{}, 0)})
		causeWith := func(selector string) string {
			schedule := &command.SetSchedule{Name: "s"}
			schedule.Spec.Template.Spec = model.Spec{Type: "t", Queue: "default", Requires: selector}
			if old, err := l.Machine.Schedule("s"); err == nil {
				schedule.ExpectedRev = old.Rev
			}
			l.MustApply(schedule,
				&command.SetJobType{Name: "t", Spec: job.TypeSpec{Defaults: &job.Defaults{Requires: selector}}},
				&command.SetWorkflow{Name: "w", Source: []byte("workflow: w\nsteps: [{job: t, agents: '" + selector + "'}]")})

			n := c.listNamespaces(new(findings))[0]
			if err := c.checkDefinitions(t.Context(), n); err != nil {
				t.Fatal(err)
			}
			if len(n.conditions) == 0 {
				return ""
			}
			return Summarize(n.conditions)[0].Cause
		}

		cause := causeWith("id!=a id!=b")
		for _, want := range []string{`Schedule s: the selector "id!=a id!=b"`, "Job type t: ", "Workflow w: line 2: the selector"} {
			if !strings.Contains(cause, want) {
				t.Errorf("the cause %q lacks %q", cause, want)
			}
		}
		if cause := causeWith("id!=a,id!=b"); cause != "" {
			t.Errorf("the corrected definitions are reported: %s", cause)
		}
	})
}

func TestStoredShellOperatorsAreNamed(t *testing.T) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		const payload = `{"argv":["a","&&","b"]}`
		schedule := &command.SetSchedule{Name: "s"}
		schedule.Spec.Template.Spec = model.Spec{Type: "exec", Queue: "default", Payload: job.JSON(payload)}
		l.MustApply(schedule, &command.SetWorkflow{Name: "w", Source: []byte("workflow: w\nsteps: [{call: exec, with: " + payload + "}]")})

		c := New(Config{Machine: l.Machine, Definitions: runs.NewDefinitionCache(l.Machine, workflow.ParseOptions{}, 0)})
		n := c.listNamespaces(new(findings))[0]
		if err := c.checkDefinitions(t.Context(), n); err != nil || len(n.conditions) != 1 {
			t.Fatalf("got %+v, %v; want one condition", n.conditions, err)
		}
		for _, want := range []string{"Schedule s: argv[1] is the shell operator &&", "Workflow w: line 2: with.argv[1] is", "sh -c 'a && b'"} {
			if cause := n.conditions[0].Cause; !strings.Contains(cause, want) {
				t.Errorf("the cause %q lacks %q", cause, want)
			}
		}
	})
}
