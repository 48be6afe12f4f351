package runs

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

const checkedStep = `{workflow: w, input: {n: {type: integer}}, steps: [{job: checked, with: {n: "${{ input.n }}"}}]}`

var checkedType = &command.SetType{Name: "checked", Spec: job.TypeSpec{Schema: job.JSON(`{"properties":{"n":{"maximum":1}}}`)}}

func TestRejectedStepFailsAlone(t *testing.T) {
	runTest(t, checkedStep, func(b *harness) {
		b.MustApply(checkedType)
		bad, good := b.start(`{"n":2}`), b.start(`{"n":1}`)
		if done := b.work(); len(done) != 1 || b.run(good).State != job.RunCompleted {
			b.t.Errorf("jobs %q, run %+v", done, b.run(good))
		}
		if r := b.run(bad); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "payload/n") {
			b.t.Errorf("run %+v", r)
		}
	})
}

func TestProposerEvaluatesNoSchema(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{job: checked}]}`, false, func(b *harness) {
		b.start(`{}`) // loads the definition
		b.work()
		prepared := func() bool {
			c := &command.StartRun{Spec: job.RunSpec{Workflow: "w", Version: 1, Input: job.JSON(`{}`)}}
			b.service.Prepare([]command.Item{{Command: c}})
			return c.FirstTransition != nil
		}
		if !prepared() {
			b.t.Fatal("the proposer did not start a step without a schema")
		}
		b.MustApply(checkedType)
		if prepared() {
			b.t.Error("the proposer validated a payload")
		}
	})
}
