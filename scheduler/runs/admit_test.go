package runs

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

const schemaCheckedWorkflow = `{workflow: w, input: {n: {type: integer}}, steps: [{job: checked, with: {n: "${{ input.n }}"}}]}`

var setCheckedTypeCommand = &command.SetType{Name: "checked", Spec: job.TypeSpec{Schema: job.JSON(`{"properties":{"n":{"maximum":1}}}`)}}

func TestRejectedStepFailsAlone(t *testing.T) {
	runTestInBothModes(t, schemaCheckedWorkflow, func(b *harness) {
		b.MustApply(setCheckedTypeCommand)
		bad, good := b.startRun(`{"n":2}`), b.startRun(`{"n":1}`)
		if done := b.executeAllJobs(); len(done) != 1 || b.getRun(good).State != job.RunCompleted {
			b.t.Errorf("jobs %q, run %+v", done, b.getRun(good))
		}
		if r := b.getRun(bad); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "payload/n") {
			b.t.Errorf("run %+v", r)
		}
	})
}

func TestProposerEvaluatesNoSchema(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{job: checked}]}`, false, func(b *harness) {
		b.startRun(`{}`) // loads the definition
		b.executeAllJobs()
		prepared := func() bool {
			c := &command.StartRun{Spec: job.RunSpec{Workflow: "w", Version: 1, Input: job.JSON(`{}`)}}
			b.service.Prepare([]command.Item{{Command: c}})
			return c.FirstTransition != nil
		}
		if !prepared() {
			b.t.Fatal("the proposer did not start a step without a schema")
		}
		b.MustApply(setCheckedTypeCommand)
		if prepared() {
			b.t.Error("the proposer validated a payload")
		}
	})
}
