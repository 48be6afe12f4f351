package runs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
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

func (h *harness) setTriggeredWorkflow(name, filter string) {
	h.t.Helper()
	source := "{workflow: " + name + ", triggers: [{event: " + filter + "}], steps: [{job: " + name + "}]}"
	h.MustApply(&command.SetWorkflow{Name: name, Source: []byte(source), HasTriggers: true})
}

// wantDamageReportedOnlyBy also checks that the triggers have processed all events, so that the feed can be trimmed.
func (h *harness) wantDamageReportedOnlyBy(key model.Key) {
	h.t.Helper()
	last := h.Machine.Feed().LastEvent().Index
	time.Sleep(2 * triggerCursorSaveInterval)
	if cursor := h.Machine.MinTriggerCursor(); cursor < last {
		h.t.Errorf("the trigger cursor is at %d, want at least %d", cursor, last)
	}
	for _, w := range h.Machine.Workflows() {
		if strings.Contains(w.TriggerError, "is damaged") != (w.Key() == key) {
			h.t.Errorf("workflow %s has the trigger error %q", w.Name, w.TriggerError)
		}
	}
}

func TestLostDefinitionAffectsOnlyItsTriggers(t *testing.T) {
	runTestOnce(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", false, func(h *harness) {
		h.setTriggeredWorkflow("other", "{type: queue.paused}")
		h.stopTerm()
		h.DamageRows("workflow_versions", "name LIKE 'w@%'")
		h.startTerm()
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		h.executeJobsAndWant("[other ]")
		h.wantDamageReportedOnlyBy("w")
	})
}

func TestLostOriginAffectsOnlyItsEvents(t *testing.T) {
	runTestOnce(t, "{workflow: w, triggers: [{event: {type: [job.completed, queue.paused]}}], steps: [{job: one}]}", false, func(h *harness) {
		h.setTriggeredWorkflow("unmatched", `{type: job.completed, if: "${{ event.type == 'none' }}"}`)
		h.setTriggeredWorkflow("handler", "{type: "+string(job.WorkflowTriggerFailed)+"}")
		synctest.Wait()
		id := h.startRun("{}")
		h.executeJobsAndWant("[one ]")
		h.stopTerm() // before the position in the feed is committed
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		h.DamageRows("runs", "id = "+id.String())

		// If another node has a copy, the event is left for the next leader.
		onSingleNode := h.definitions.IsDataLost
		h.definitions.IsDataLost = func(error) bool { return false }
		cursor := h.Machine.MinTriggerCursor()
		h.startTerm()
		time.Sleep(2 * triggerCursorSaveInterval)
		h.stopTerm()
		if h.Machine.MinTriggerCursor() != cursor {
			h.t.Error("the triggers skipped an event that another node can process")
		}

		h.definitions.IsDataLost = onSingleNode
		h.startTerm()
		h.executeJobsAndWant("[one ]") // only for the paused queue
		h.wantDamageReportedOnlyBy("w")
	})
}

func TestLostRunFailsOnlyTheWaitsThatMatchItsEvent(t *testing.T) {
	const source = `{workflow: w, input: {name: {type: string}}, steps: [{wait: {event: {type: run.ended, if: "${{ event.subject.name == input.name }}"}}}]}`
	runTestOnce(t, source, false, func(h *harness) {
		h.setWorkflow("lost", "steps: [{job: one}]")
		h.setWorkflow("intact", "steps: [{job: one}]")
		waitsForLost := h.startRun(`{"name":"lost"}`)
		waitsForIntact := h.startRun(`{"name":"intact"}`)
		synctest.Wait()
		resume := h.stallMatchers()
		lost := h.startRunOfWorkflow("lost")
		h.executeJobsAndWant("[one ]")
		time.AfterFunc(time.Second, resume)
		h.stopTerm()
		h.DamageRows("runs", "id = "+lost.String())

		h.startTerm()
		h.startRunOfWorkflow("intact")
		h.executeJobsAndWantOutcome(waitsForIntact, job.RunCompleted, "")
		h.executeJobsAndWantOutcome(waitsForLost, job.RunFailed, "is damaged")
	})
}
