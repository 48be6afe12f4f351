package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestDefinitionIsNotStaleAfterRestore(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{job: first}]}", func(b *harness) {
		backup := b.Backup()
		b.setWorkflow("w", "steps: [{job: bad}]")
		b.startRun("{}")
		b.executeJobsAndWant("[bad ]")

		b.stopTerm()
		b.Restore(backup)
		b.startTerm()
		b.setWorkflow("w", "steps: [{job: good}]")
		b.startRun("{}")
		b.executeJobsAndWant("[good ]")
	})
}

func TestDefinitionIsNotStaleAfterRecreate(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{job: bad}]}", func(b *harness) {
		// Cache the definition without allocating an ID.
		if _, err := b.definitions.Get(b.t.Context(), "w", 1); err != nil {
			b.t.Fatal(err)
		}
		b.MustApply(&command.DeleteWorkflow{Name: "w"})
		b.setWorkflow("w", "steps: [{job: good}]")
		synctest.Wait()
		b.startRun("{}")
		b.executeJobsAndWant("[good ]")
	})
}
