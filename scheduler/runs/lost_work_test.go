package runs

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestAcknowledgedSignalsAreKept(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{wait: {signal: first}}, {wait: {signal: last}}]}", false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		signal := func(name string) {
			m := model.RunMessage{Kind: model.RunSignal, Name: name}
			if _, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(id), &m); err != nil {
				h.t.Fatal(err)
			}
			h.MustApply(&command.SendRunMessage{Run: id, Message: m})
		}
		h.stopTerm() // with no leader, the signals accumulate in the inbox
		for i := range job.MaxRunSignals {
			signal("other" + strconv.Itoa(i))
		}
		signal("last")
		h.startTerm()
		synctest.Wait()
		signal("first")
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

// leadWithStricterParser starts a leader that cannot parse definitions with job steps.
func (h *harness) leadWithStricterParser() {
	h.stopTerm()
	h.definitions = NewDefinitionCache(h.Machine, workflow.ParseOptions{ParseSubmission: func([]byte) (*model.Template, []job.FieldError) {
		return nil, []job.FieldError{{Pointer: "/type", Detail: "is no longer valid"}}
	}}, 0)
	h.startTerm()
	synctest.Wait()
}

func TestWaitingRunWithUnreadableDefinitionFailsAfterFailover(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{wait: {event: {type: queue.paused}}}, {job: one}]}", false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.leadWithStricterParser()
		if r := h.getRun(id); r.State != job.RunFailed || r.Error.Kind != "definition" {
			h.t.Errorf("the run is %s with error %v, want a definition error", r.State, r.Error)
		}
	})
}

func TestUnreadableTriggersAreReportedOnTheWorkflow(t *testing.T) {
	runTestOnce(t, "{workflow: w, triggers: [{event: {type: queue.paused}}], steps: [{job: one}]}", false, func(h *harness) {
		h.leadWithStricterParser()
		if triggerErr := h.Machine.Workflow(model.KeyOf("", "w")).TriggerError; !strings.Contains(triggerErr, "cannot parse version 1") {
			h.t.Errorf("TriggerError = %q, want the parse error", triggerErr)
		}
	})
}
