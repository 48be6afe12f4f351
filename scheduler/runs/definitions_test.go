package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestDefinitionIsNotStaleAfterRestore(t *testing.T) {
	runTest(t, "{workflow: w, steps: [{job: first}]}", func(b *harness) {
		backup := b.Backup()
		b.set("w", "steps: [{job: bad}]")
		b.start("{}")
		b.wantDone("[bad ]")

		b.stop()
		b.Restore(backup)
		b.lead()
		b.set("w", "steps: [{job: good}]")
		b.start("{}")
		b.wantDone("[good ]")
	})
}

func TestDefinitionIsNotStaleAfterRecreate(t *testing.T) {
	runTest(t, "{workflow: w, steps: [{job: bad}]}", func(b *harness) {
		// Cache the definition without allocating an ID.
		if _, err := b.defs.Get(b.t.Context(), "w", 1); err != nil {
			b.t.Fatal(err)
		}
		b.MustApply(&command.DeleteWorkflow{Name: "w"})
		b.set("w", "steps: [{job: good}]")
		synctest.Wait()
		b.start("{}")
		b.wantDone("[good ]")
	})
}
