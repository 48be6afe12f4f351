package runs

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// A workflow must not trigger itself because the job or the run behind an event cannot be read.
func TestTriggerWaitsForAnUnreadableOrigin(t *testing.T) {
	runTestOnce(t, "{workflow: w, triggers: [{event: {type: [job.completed, queue.paused]}}], steps: [{job: one}]}", false, func(h *harness) {
		h.startRun("{}")
		h.executeJobsAndWant("[one ]")
		h.stopTerm() // before the position in the feed is committed
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})

		repair := h.FailReads("runs")
		proposed := false
		h.SetRejectHook(func([]command.Item) error {
			proposed = true
			return job.ErrNotLeader
		})
		// The rest of the service cannot start without the table.
		stop := h.StartLeaderService((&leaderTerm{Service: h.service, log: h.service.Log}).triggerLoop)
		time.Sleep(2 * triggerCursorSaveInterval)
		stop()
		if proposed {
			h.t.Error("the trigger started a run or moved its cursor without reading the event's origin")
		}

		repair()
		h.SetRejectHook(nil)
		h.startTerm()
		h.executeJobsAndWant("[one ]") // for the paused queue
	})
}

func TestTriggerWaitsForAnUnreadableDefinition(t *testing.T) {
	runTestOnce(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", false, func(h *harness) {
		h.stopTerm()
		repair := h.FailReads("workflow_versions")
		h.startTerm()
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		time.Sleep(2 * triggerCursorSaveInterval)
		repair()
		time.Sleep(2 * triggerRetryDelay)
		h.executeJobsAndWant("[one ]")
	})
}
