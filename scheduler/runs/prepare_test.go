package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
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
