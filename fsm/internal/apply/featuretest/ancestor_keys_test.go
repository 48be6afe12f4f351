package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func orderedByAccount(s *model.Spec) { s.OrderingKey = "account" }

// leaveOrderedTreeUndecided returns an ordered job and its child, whose sagas are undecided, and the running job that
// has received the key.
func leaveOrderedTreeUndecided(t *testing.T) (parent, child, next stepsFixture) {
	t.Helper()
	parent = newSagaFixture(t, orderedByAccount)
	child = parent.chargeAndInvoke()
	child.compensated("seat")
	child.call("ship", 1, disconnected)
	child.leave("ship")
	parent.leave("s")
	parent.wantUndecided("unknown outcome: s")
	return parent, child, parent.submitOrdered().start()
}

func (f stepsFixture) submitOrdered() stepsFixture {
	return stepsFixture{f.Harness, f.MustApply(machinetest.SubmitCommand(orderedByAccount)).Job}
}

func (f stepsFixture) start() stepsFixture { return f.child(f.id) }

func TestRollbackOfChildWaitsForKeyOfFinishedAncestor(t *testing.T) {
	parent, child, next := leaveOrderedTreeUndecided(t)
	child.MustApply(&command.RollBackJob{Job: child.id})
	if j := child.Job(child.id); j.JobAhead != next.id || len(j.Steps.ChildSteps) > 0 {
		t.Fatalf("the child is behind job %d and has started %+v, want it to wait for job %d", j.JobAhead, j.Steps.ChildSteps, next.id)
	}
	child.CheckConsistency()

	last := parent.submitOrdered()
	next.complete("1")
	last.WantJobState(last.id, job.Scheduled)
	child.undo("seat")
	last.WantJobState(last.id, job.Pending)

	parent.MustApply(&command.RollBackJob{Job: parent.id})
	last.start().complete("1")
	parent.undo("charge")
}

func TestChildIsNotRolledBackWhileAncestorAwaitsKey(t *testing.T) {
	parent, child, next := leaveOrderedTreeUndecided(t)
	parent.MustApply(&command.RollBackJob{Job: parent.id})
	child.MustReject(&command.RollBackJob{Job: child.id}, "job_not_first")

	next.complete("1")
	child.MustApply(&command.RollBackJob{Job: child.id})
	child.undo("seat")
	parent.undo("charge")
}

func TestRetriedChildTakesKeyOfCompletedAncestor(t *testing.T) {
	for name, retry := range map[string]func(child stepsFixture){
		"alone": func(child stepsFixture) { child.MustApply(&command.Retry{Job: child.id}) },
		"from a step": func(child stepsFixture) {
			child.MustApply(&command.Retry{Job: child.id, From: "look"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			parent := newSagaFixture(t, orderedByAccount)
			child := parent.child(parent.spawn(parent.childPage(job.StepInvoke, 1))[0])
			child.steps("look")
			child.fail()
			parent.complete("1")
			next := parent.submitOrdered().start()

			retry(child)
			child.WantJobState(child.id, job.Scheduled)
			next.complete("1")
			child.WantJobState(child.id, job.Pending)
			child.CheckConsistency()
		})
	}
}

func TestChildReturnsKeyToAncestorThatRunsAgain(t *testing.T) {
	parent, child, next := leaveOrderedTreeUndecided(t)
	next.complete("1")
	child.MustApply(&command.RollBackJob{Job: child.id})
	child.compensation("seat").fail()
	child.wantError(job.Failed, job.CompensationFailedKind, "")

	parent.MustApply(&command.RollBackJob{Job: parent.id})
	child.MustApply(&command.RollBackJob{Job: child.id})
	child.undo("seat")
	parent.undo("charge")
}

func TestCompensationDropsKeyThatItsJobHasTakenSince(t *testing.T) {
	parent := newSagaFixture(t, orderedByAccount)
	child := parent.chargeAndInvoke()
	child.begin("seat", expected)
	parent.MustApply(&command.Cancel{Job: parent.id, Force: true})
	parent.end(job.OutcomeCancelled, job.Cancelled)

	c := child.saga(command.SagaCompensate, "seat")
	c.Compensation = undoOf("seat")
	orderedByAccount(&c.Compensation.Spec) // admission keeps the key, because the parent has passed it on
	child.MustApply(c)
	child.steps("seat")
	child.end(job.OutcomeCancelled, job.Cancelled)

	child.MustApply(&command.RollBackJob{Job: child.id})
	child.undo("seat")
	child.WantJobState(child.id, job.Cancelled)
}
