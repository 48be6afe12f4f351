package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// wantRejected proposes c and checks the code of its rejection.
func (b *harness) wantRejected(c command.Command, code string) {
	b.t.Helper()
	results, err := b.Propose(b.t.Context(), command.Item{Command: c})
	if err != nil {
		b.t.Fatal(err)
	}
	if e := results[0].Err; e == nil || e.Code != code {
		b.t.Fatalf("%T: error = %v, want %s", c, e, code)
	}
}

func TestOpenChildRunPreventsWorkflowDeletion(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{workflow: other}]}", false, func(b *harness) {
		b.set("other", "steps: [{foreach: [1], steps: [{job: one}]}]")
		id := b.start("{}")
		synctest.Wait()
		b.wantRejected(&command.DeleteWorkflow{Name: "other"}, "runs_open")

		b.stop()
		b.Restore(b.Backup())
		b.lead()
		if w := b.Machine.Workflow("other"); w.Runs != (job.RunCounts{}) || w.OpenChildren != 2 {
			b.t.Errorf("runs = %v, open children = %d; want none and 2", w.Runs, w.OpenChildren)
		}
		b.wantEnd(id, job.RunCompleted, "")
		b.MustApply(&command.DeleteWorkflow{Name: "other"})
	})
}

func TestRetryOfChildOfDeletedWorkflowFailsStep(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(b *harness) {
		b.set("other", "steps: [{job: one}]")
		b.fails["one"] = true
		id := b.start("{}")
		b.wantEnd(id, job.RunFailed, "")
		b.MustApply(&command.DeleteWorkflow{Name: "other"})

		// A transition that was computed before the deletion cannot reopen the child.
		child := b.run(b.run(id).Step("a").Run)
		reopen := &command.AdvanceRun{Run: child.ID, ExpectedTransition: child.TransitionCount, Change: model.RunTransition{Status: job.RunStatus{State: job.RunRunning}}}
		b.wantRejected(reopen, "workflow_not_found")

		b.retry(id)
		b.wantEnd(id, job.RunFailed, "no workflow")
	})
}

func TestChildStartAfterWorkflowDeletionFailsStep(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(b *harness) {
		b.set("other", "steps: [{job: one}]")
		b.stop()
		r := b.run(b.start("{}"))
		leader := &term{Service: New(Config{Machine: b.Machine, Propose: b.Propose, Definitions: b.defs})}
		x, err := leader.transitionFor(b.t.Context(), r, &runEnv{term: leader, ctx: b.t.Context(), run: r, now: r.CreatedAt})
		if err != nil {
			b.t.Fatal(err)
		}
		b.MustApply(&command.DeleteWorkflow{Name: "other"}, x.command)
		if child := b.run(r.ID).Step("a").Run; child != 0 {
			b.t.Errorf("run %d of the deleted workflow was started", child)
		}
		b.lead()
		b.wantEnd(r.ID, job.RunFailed, "no workflow")
	})
}
