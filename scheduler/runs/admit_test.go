package runs

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

const schemaCheckedWorkflow = `{workflow: w, input: {n: {type: integer}}, steps: [{job: checked, with: {n: "${{ input.n }}"}}]}`

var setCheckedTypeCommand = &command.SetJobType{Name: "checked", Spec: job.TypeSpec{Schema: job.JSON(`{"properties":{"n":{"maximum":1}}}`)}}

func TestRejectedStepFailsAlone(t *testing.T) {
	runTestInBothModes(t, schemaCheckedWorkflow, func(h *harness) {
		h.MustApply(setCheckedTypeCommand)
		bad, good := h.startRun(`{"n":2}`), h.startRun(`{"n":1}`)
		if done := h.executeAllJobs(); len(done) != 1 || h.getRun(good).State != job.RunCompleted {
			h.t.Errorf("executed jobs = %q, valid run = %+v; want one job and a completed run", done, h.getRun(good))
		}
		if r := h.getRun(bad); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "payload/n") {
			h.t.Errorf("invalid run = %+v, want failed with an error about payload/n", r)
		}
	})
}

func TestProposerEvaluatesNoSchema(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{job: checked}]}`, false, func(h *harness) {
		h.startRun(`{}`) // loads the definition
		h.executeAllJobs()
		prepared := func() bool {
			c := &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Input: job.JSON(`{}`)}}
			h.service.PrepareEntry([]command.Item{{Command: c}})
			return c.FirstTransition != nil
		}
		if !prepared() {
			h.t.Fatal("the proposer did not start a step without a schema")
		}
		h.MustApply(setCheckedTypeCommand)
		if prepared() {
			h.t.Error("the proposer validated a payload")
		}
	})
}
