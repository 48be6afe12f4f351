package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestPrepareLeavesExpensiveTransitionsToTheShard(t *testing.T) {
	for step, prepared := range map[string]bool{
		`{set: "${{ 1 + 1 }}"}`:                       true,
		`{set: "${{ range(20000).all(i, i >= 0) }}"}`: false,
		`{job: j, agents: "env=prod"}`:                false,
		`{workflow: other}`:                           false,
	} {
		runTestOnce(t, "workflow: w\nsteps: ["+step+"]", false, func(h *harness) {
			spec, err := h.definitions.NewRunSpec(h.t.Context(), "", "w", 0, nil)
			if err != nil {
				h.t.Fatal(err)
			}
			synctest.Wait()
			start := &command.StartRun{Spec: *spec}
			h.service.PrepareEntry([]command.Item{{Command: start}})(nil, nil)
			if (start.FirstTransition != nil) != prepared {
				h.t.Errorf("%s: prepared = %t, want the opposite", step, !prepared)
			}
		})
	}
}

func TestPreparedTransitionUsesTheNamespaceOfItsRun(t *testing.T) {
	const source = `{workflow: w, steps: [{job: a}, {job: b}]}`
	runTestOnce(t, source, true, func(h *harness) {
		h.MustApply(&command.SetNamespace{Name: "other"})
		h.proposeIn("other", &command.SetWorkflow{Name: "w", Source: []byte(source)})
		run := h.proposeIn("other", &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
		synctest.Wait()
		if result := h.proposeIn("", h.dispatchAndBuildFinish(run+1)); !result.Transitioned {
			h.t.Fatalf("the result is %+v, want a transition", result)
		}
		if got := h.Machine.JobInMemory(run + 2).Namespace; got != "other" {
			h.t.Errorf("the second job is in the namespace %q, want other", got)
		}
	})
}
