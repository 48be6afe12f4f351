package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestDefinitionIsNotStaleAfterRestore(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{job: first}]}", func(h *harness) {
		backup := h.Backup()
		h.setWorkflow("w", "steps: [{job: bad}]")
		h.startRun("{}")
		h.executeJobsAndWant("[bad ]")

		h.stopTerm()
		h.Restore(backup)
		h.startTerm()
		h.setWorkflow("w", "steps: [{job: good}]")
		h.startRun("{}")
		h.executeJobsAndWant("[good ]")
	})
}

func TestDefinitionIsNotStaleAfterRecreate(t *testing.T) {
	for _, prepared := range []bool{false, true} {
		runTestOnce(t, "{workflow: w, steps: [{job: bad}]}", prepared, func(h *harness) {
			// Cache the definition by loading it directly. Starting a run would also cache it, but
			// would allocate an ID.
			if _, err := h.definitions.Get(h.t.Context(), "w", 1); err != nil {
				h.t.Fatal(err)
			}
			h.MustApply(&command.DeleteWorkflow{Name: "w"})
			h.setWorkflow("w", "steps: [{job: good}]")
			synctest.Wait()
			h.startRun("{}")
			h.executeJobsAndWant("[good ]")
		})
	}
}
