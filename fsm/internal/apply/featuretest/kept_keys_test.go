package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// cancelOrderedParent returns a cancelled job, its child, which is still stopping, and the next job with its ordering key.
func cancelOrderedParent(t *testing.T) (parent, child stepsFixture, next job.ID) {
	t.Helper()
	ordered := func(s *model.Spec) { s.OrderingKey = "site" }
	parent = newSagaFixture(t, ordered)
	next = parent.MustApply(machinetest.SubmitCommand(ordered)).Job
	child = parent.child(parent.spawn(parent.childPage(job.StepInvoke, 1))[0])
	parent.suspend("s")
	parent.MustApply(&command.Cancel{Job: parent.id})

	parent.WantJobState(parent.id, job.Cancelled)
	parent.WantJobState(next, job.Scheduled)
	parent.CheckConsistency()
	return parent, child, next
}

func TestFinishedJobKeepsOrderingKeyUntilChildStops(t *testing.T) {
	parent, child, next := cancelOrderedParent(t)
	if n := parent.MustApply(&command.Delete{Jobs: []job.ID{parent.id}}).AffectedCount; n != 0 {
		t.Error("the job was deleted with its key")
	}
	child.end(job.OutcomeCancelled, job.Cancelled)
	parent.WantJobState(next, job.Pending)
}

func TestForcedCancellationFreesKeptKeys(t *testing.T) {
	parent, _, next := cancelOrderedParent(t)
	parent.MustReject(&command.Cancel{Job: parent.id}, "wrong_state")
	parent.MustApply(&command.Cancel{Job: parent.id, Force: true})
	parent.WantJobState(next, job.Pending)
}

func TestRetryKeepsPlaceOfJobThatKeepsItsKey(t *testing.T) {
	parent, child, next := cancelOrderedParent(t)
	parent.retry()
	child.end(job.OutcomeCancelled, job.Cancelled)
	parent.WantJobState(next, job.Scheduled)
	parent.complete("1")
	parent.WantJobState(next, job.Pending)
}

func TestDeletionOfTrimmedChildFreesKeptKeys(t *testing.T) {
	f := newSagaFixture(t, func(s *model.Spec) { s.OrderingKey = "site" })
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	child.child(child.spawn(child.childPage(job.StepInvoke, 1))[0])
	child.complete("1")
	f.complete("1")
	if !f.Job(f.id).KeepsKeys() {
		t.Fatal("the job does not keep its key for its grandchild")
	}

	f.MustApply(&command.Delete{Jobs: []job.ID{child.id}, Trim: true})
	f.MustApply(&command.Delete{Jobs: []job.ID{child.id}})
	if f.Job(f.id).KeepsKeys() {
		t.Error("the job keeps its key for a descendant that can no longer reach it")
	}
}

func TestKeysAreKeptForGrandchild(t *testing.T) {
	for _, deletesChild := range []bool{false, true} {
		t.Run("", func(t *testing.T) {
			locked := func(s *model.Spec) { s.Concurrency = []job.Concurrency{{Key: "site", Limit: 1}} }
			f := newSagaFixture(t, locked)
			child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
			grandchild := child.child(child.spawn(child.childPage(job.StepInvoke, 1))[0])
			child.suspend("s")
			f.MustApply(&command.FinishAttempt{
				Job: f.id, Fence: f.fence(), Outcome: job.OutcomeTimedOut, NextState: job.TimedOut, Locks: []string{"site"},
			})
			if j := f.Job(f.id); j.KeepsKeysFor != grandchild.id || len(j.HeldLocks()) != 1 {
				t.Fatalf("the job keeps %q for job %d, want its lock for job %d", j.HeldLocks(), j.KeepsKeysFor, grandchild.id)
			}
			f.CheckConsistency()

			if deletesChild {
				f.MustApply(&command.Delete{Jobs: []job.ID{child.id}})
			} else {
				grandchild.complete("1")
			}
			if j := f.Job(f.id); j.KeepsKeys() || len(j.HeldLocks()) > 0 {
				t.Errorf("the job still keeps %q for job %d", j.HeldLocks(), j.KeepsKeysFor)
			}
		})
	}
}
