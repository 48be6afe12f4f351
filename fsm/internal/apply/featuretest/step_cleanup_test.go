package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/retryplan"
)

// sleepWithCleanup suspends a job that cleans up when it is cancelled.
func (f stepsFixture) sleepWithCleanup() {
	f.MustApply(&command.AllowCleanup{Job: f.id, Fence: f.fence(), Timeout: job.Minute})
	f.wantWait("nap", "", job.Day, "pending")
	f.suspend("nap")
}

func TestChildCleansUpAfterItsParentIsCancelled(t *testing.T) {
	f := newStepsFixture(t)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	f.suspend("s")
	child.sleepWithCleanup()
	f.MustApply(&command.Cancel{Job: f.id})
	f.MustReject(&command.Retry{Job: f.id, From: "s"}, retryplan.CodeNeedsStep)
	child.dispatch()
	child.wantWait("nap", "", job.Day, job.JobCancelledKind)
	refund := child.childPage(job.StepInvoke, 1)
	refund.After = child.seen()
	f.child(child.spawn(refund)[0]).complete("1")
	child.complete("1")
	f.WantJobState(child.id, job.Cancelled)
	f.MustReject(&command.Retry{Job: f.id}, retryplan.CodeNeedsStep)
	f.CheckConsistency()
}

func TestForcedCancellationStopsCleanupOfChildren(t *testing.T) {
	f := newStepsFixture(t)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	f.sleepWithCleanup()
	child.sleepWithCleanup()
	f.MustApply(&command.Cancel{Job: f.id})
	f.WantJobState(child.id, job.Pending)
	f.MustApply(&command.Cancel{Job: f.id, Force: true})
	f.WantJobState(f.id, job.Cancelled)
	f.WantJobState(child.id, job.Cancelled)
}

func TestRetryResumesCleanupThatTimedOut(t *testing.T) {
	f := newStepsFixture(t)
	f.sleepWithCleanup()
	f.MustApply(&command.Cancel{Job: f.id})
	f.Now = f.Now.Add(job.Hour)
	f.MustApply(&command.StopChildren{Job: f.id})
	if j := f.Job(f.id); !j.State.Terminal() || j.Error.Kind != job.CleanupTimeoutKind {
		t.Fatalf("the job is %s with the error %+v", j.State, j.Error)
	}
	f.retry()
	f.MustApply(&command.StopChildren{Job: f.id})
	f.wantWait("nap", "", job.Day, job.JobCancelledKind)
	if j := f.Job(f.id); !j.CleaningUp() || j.CancelRequested {
		t.Errorf("the cleanup did not get a new deadline: %+v", j.Steps.Cleanup)
	}
}

func TestCancellationThatStrikesCleanupFailsJob(t *testing.T) {
	f := newStepsFixture(t)
	f.MustApply(&command.AllowCleanup{Job: f.id, Fence: f.fence(), Timeout: job.Minute})
	f.MustApply(&command.Cancel{Job: f.id})
	f.steps("work")
	f.fail() // the retry must keep the cancellation
	f.retry()
	f.MustApply(&command.EndWaits{Job: f.id, Fence: f.fence(), Seen: 1, Waits: []string{"delete"}, Cancel: true})
	f.rethrow("delete")
	if j := f.Job(f.id); j.State != job.Failed || j.Error.Kind != retryplan.CleanupSkippedKind {
		t.Fatalf("the job is %s with the error %+v", j.State, j.Error)
	}
	f.MustReject(&command.Retry{Job: f.id}, retryplan.CodeNeedsStep)
	f.MustApply(&command.Retry{Job: f.id, From: "delete"})
	f.wantHistory("work")
}

func TestCancelledCompensationOutranksOriginalError(t *testing.T) {
	f := newStepsFixture(t)
	f.MustApply(&command.AllowCleanup{Job: f.id, Fence: f.fence(), Timeout: job.Minute})
	f.steps("ship!")
	f.MustApply(&command.Cancel{Job: f.id})
	f.MustApply(&command.EndWaits{Job: f.id, Fence: f.fence(), Seen: 1, Waits: []string{"refund"}, Cancel: true})
	f.rethrow("ship!")
	if err := f.Job(f.id).Error; err.Kind != retryplan.CleanupSkippedKind || err.Step != "refund" {
		t.Errorf("got %+v, want the skipped refund", err)
	}
}

func TestFailedCleanupOutranksCancellation(t *testing.T) {
	f := newStepsFixture(t)
	f.MustApply(&command.AllowCleanup{Job: f.id, Fence: f.fence(), Timeout: job.Minute})
	f.MustApply(&command.Cancel{Job: f.id})
	f.MustApply(&command.EndWaits{Job: f.id, Fence: f.fence(), Waits: []string{"work"}, Cancel: true})
	f.steps("delete!")
	f.rethrow("work")
	if j := f.Job(f.id); j.State != job.Failed || j.Error.Step != "delete!" {
		t.Fatalf("the job is %s with the error %+v", j.State, j.Error)
	}
	f.retry()
	f.wantHistory("work")
}
