package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// proposeAndWantRejected proposes c and checks the code of its rejection.
func (h *harness) proposeAndWantRejected(c command.Command, code string) {
	h.t.Helper()
	results, err := h.Propose(h.t.Context(), command.Item{Command: c})
	if err != nil {
		h.t.Fatal(err)
	}
	if e := results[0].Err; e == nil || e.Code != code {
		h.t.Fatalf("%T: error = %v, want %s", c, e, code)
	}
}

func TestOpenChildRunPreventsWorkflowDeletion(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{workflow: other}]}", false, func(b *harness) {
		b.setWorkflow("other", "steps: [{foreach: [1], steps: [{job: one}]}]")
		id := b.startRun("{}")
		synctest.Wait()
		b.proposeAndWantRejected(&command.DeleteWorkflow{Name: "other"}, "runs_open")

		b.stopTerm()
		b.Restore(b.Backup())
		b.startTerm()
		if w := b.Machine.Workflow("other"); w.Runs != (job.RunCounts{}) || w.OpenChildRunCount != 2 {
			b.t.Errorf("runs = %v, open children = %d; want none and 2", w.Runs, w.OpenChildRunCount)
		}
		b.executeJobsAndWantOutcome(id, job.RunCompleted, "")
		b.MustApply(&command.DeleteWorkflow{Name: "other"})
	})
}

func TestRetryOfChildOfDeletedWorkflowFailsStep(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(b *harness) {
		b.setWorkflow("other", "steps: [{job: one}]")
		b.failingJobTypes["one"] = true
		id := b.startRun("{}")
		b.executeJobsAndWantOutcome(id, job.RunFailed, "")
		b.MustApply(&command.DeleteWorkflow{Name: "other"})

		// A transition that was computed before the deletion cannot reopen the child.
		child := b.getRun(b.getRun(id).Step("a").Run)
		reopen := &command.AdvanceRun{Run: child.ID, ExpectedTransitionCount: child.TransitionCount, Transition: model.RunTransition{Status: job.RunStatus{State: job.RunRunning}}}
		b.proposeAndWantRejected(reopen, "workflow_not_found")

		b.retryRun(id)
		b.executeJobsAndWantOutcome(id, job.RunFailed, "no workflow")
	})
}

func TestChildStartAfterWorkflowDeletionFailsStep(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: other}]}", false, func(b *harness) {
		b.setWorkflow("other", "steps: [{job: one}]")
		b.stopTerm()
		r := b.getRun(b.startRun("{}"))
		leader := &leaderTerm{Service: New(Config{Machine: b.Machine, Propose: b.Propose, Definitions: b.definitions})}
		x, err := leader.computeTransitionThatFits(b.t.Context(), r, &runEnv{term: leader, ctx: b.t.Context(), run: r, now: r.CreatedAt})
		if err != nil {
			b.t.Fatal(err)
		}
		b.MustApply(&command.DeleteWorkflow{Name: "other"}, x.command)
		if child := b.getRun(r.ID).Step("a").Run; child != 0 {
			b.t.Errorf("run %d of the deleted workflow was started", child)
		}
		b.startTerm()
		b.executeJobsAndWantOutcome(r.ID, job.RunFailed, "no workflow")
	})
}
