package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRestoreKeepsQueuedSignalsAndWaitingIterations(t *testing.T) {
	const source = `{workflow: w, steps: [
		{id: early, foreach: [1, 2, 3], steps: [{wait: go}]},
		{id: late, foreach: [1, 2, 3], limit: 1, steps: [{wait: stored}]},
		{job: one, with: "${{ [steps.early.outputs, steps.late.outputs] }}"}]}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		signal := func(name, payload string) {
			synctest.Wait()
			h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunSignal, Name: name, Payload: job.JSON(payload)}})
		}
		signal("stored", "1")
		signal("stored", "2")
		signal("go", "0") // two iterations remain in the queue
		synctest.Wait()
		h.stopTerm()
		signal("stored", "3") // stays in the inbox
		backup := h.Backup()
		signal("go", "9") // lost in the restore
		h.Restore(backup)
		h.startTerm()
		signal("go", "0")
		h.executeJobsAndWant("[]")
		signal("go", "0")
		h.executeJobsAndWant("[one [[0,0,0],[1,2,3]]]")
		h.wantCompleted(id)
	})
}
