package runs

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestAcknowledgedSignalsAreKept(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{wait: {signal: first}}, {wait: {signal: last}}]}", false, func(b *harness) {
		id := b.startRun("{}")
		synctest.Wait()
		signal := func(name string) {
			m := job.RunMessage{Kind: job.RunSignal, Name: name}
			if err := b.definitions.ValidateRunMessage(b.t.Context(), b.getRun(id), &m); err != nil {
				b.t.Fatal(err)
			}
			b.MustApply(&command.TellRun{Run: id, Message: m})
		}
		b.stopTerm() // the signals collect in the inbox
		for i := range job.MaxRunSignals {
			signal("other" + strconv.Itoa(i))
		}
		signal("last")
		b.startTerm()
		synctest.Wait()
		signal("first")
		b.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

// leadWithStricterParser starts a leader that cannot parse definitions with job steps.
func (h *harness) leadWithStricterParser() {
	h.stopTerm()
	h.definitions = NewDefinitions(h.Machine, workflow.Options{ParseSubmission: func([]byte) (*job.Template, []job.FieldError) {
		return nil, []job.FieldError{{Pointer: "/type", Detail: "is no longer valid"}}
	}}, 0)
	h.startTerm()
	synctest.Wait()
}

func TestWaitingRunWithUnreadableDefinitionFailsAfterFailover(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{wait: {event: {type: queue.paused}}}, {job: one}]}", false, func(b *harness) {
		id := b.startRun("{}")
		synctest.Wait()
		b.leadWithStricterParser()
		if r := b.getRun(id); r.State != job.RunFailed || r.Error.Kind != "definition" {
			b.t.Errorf("the run is %s with error %v, want a definition error", r.State, r.Error)
		}
	})
}

func TestUnreadableTriggersAreReportedOnTheWorkflow(t *testing.T) {
	runTestOnce(t, "{workflow: w, triggers: [{event: {type: queue.paused}}], steps: [{job: one}]}", false, func(b *harness) {
		b.leadWithStricterParser()
		if triggerErr := b.Machine.Workflow(job.KeyOf("", "w")).TriggerError; !strings.Contains(triggerErr, "can't read version 1") {
			b.t.Errorf("fault = %q, want the parse error", triggerErr)
		}
	})
}
