package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestBulkRetrySkipsCancelledSaga(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.cancelUndecided()
	if n := f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}}).AffectedCount; n != 0 {
		t.Fatal("a bulk retry has continued the cancelled job")
	}

	f.MustApply(&command.RollBackJob{Job: f.id})
	f.compensation("charge").fail()
	f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}})
	f.undo("charge")
	f.WantJobState(f.id, job.Cancelled)
}

func TestCancellationOfSuspendedChild(t *testing.T) {
	sleep := func(child stepsFixture) {
		child.wantWait("nap", "", job.Day, "pending")
		child.suspend("nap")
	}
	for name, test := range map[string]struct {
		before      func(child stepsFixture)
		isUndecided bool
	}{
		"that has only waited": {before: sleep},
		"in a block with nothing to undo": {before: func(child stepsFixture) {
			child.begin("look")
			child.steps("look")
			sleep(child)
		}},
		"after a step": {isUndecided: true, before: func(child stepsFixture) {
			child.steps("ship")
			sleep(child)
		}},
		"whose own child is running": {isUndecided: true, before: func(child stepsFixture) {
			child.child(child.spawn(child.childPage(job.StepInvoke, 1))[0])
			child.suspend("s")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			f.compensated("charge")
			f.begin("s", ofChildren)
			child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
			f.suspend("s")
			test.before(child)

			f.MustApply(&command.Cancel{Job: f.id})
			if test.isUndecided {
				f.wantUndecided(`"s" may have done its work`)
				return
			}
			f.undo("charge")
			f.WantJobState(f.id, job.Cancelled)
		})
	}
}

func TestCancellationOfSuspendedSagaNeedsNoHandler(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.wantWait("packing", "packed", 0, "pending")
	f.suspend("packing")
	f.MustApply(&command.Cancel{Job: f.id, Reason: "changed my mind"})
	f.signal("packed", "1")
	f.undo("charge")
	if j := f.Job(f.id); j.State != job.Cancelled || j.CancelReason != "changed my mind" {
		t.Errorf("the job is %s, with the reason %q", j.State, j.CancelReason)
	}
}

func TestCancellationLetsRunningStepFinish(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.begin("charge", expected)
	f.MustApply(&command.Cancel{Job: f.id, Reason: "stop"})
	if j := f.Job(f.id); j.CancelRequested || !j.AwaitsHandlerStop() {
		t.Fatal("the cancellation stops the running step")
	}
	f.compensate("charge")
	f.steps("charge")
	f.begin("ship")
	f.end(job.OutcomeReplay, job.Scheduled)
	f.undo("charge")
	if j := f.Job(f.id); j.State != job.Cancelled || j.CancelReason != "stop" {
		t.Errorf("the job is %s, with the reason %q", j.State, j.CancelReason)
	}
}

func TestLateCancellationLeavesIrreversibleBlock(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("ship")
	f.MustApply(&command.Cancel{Job: f.id})
	f.steps("ship")
	f.MustApply(f.saga(command.SagaFinish, ""))
	f.end(job.OutcomeReplay, job.Scheduled)
	f.WantJobState(f.id, job.Cancelled)
	f.wantHistory("charge", "ship")
	if warning := f.Job(f.id).Warning; warning != `the saga "order" finished, and stands; standing: charge, ship` {
		t.Errorf("the warning is %q", warning)
	}
}

// finishAfterCancellation cancels the job during the last step of a reversible block, and then ends the block.
func (f stepsFixture) finishAfterCancellation() {
	f.compensated("reserve", "charge")
	f.begin("look", noEffect)
	f.MustApply(&command.Cancel{Job: f.id, Reason: "too late"})
	f.steps("look")
	f.MustApply(f.saga(command.SagaFinish, ""))
}

func TestLateCancellationRollsBackReversibleBlock(t *testing.T) {
	for name, test := range map[string]struct {
		cleansUp bool
		end      func(f stepsFixture)
	}{
		"the agent replays":   {end: func(f stepsFixture) { f.end(job.OutcomeReplay, job.Scheduled) }},
		"the agent is lost":   {end: func(f stepsFixture) { f.end(job.OutcomeLost, job.Pending) }},
		"the handler returns": {end: func(f stepsFixture) { f.complete("1") }},
		"the handler cleans up": {cleansUp: true, end: func(f stepsFixture) {
			f.wantWait("nap", "", job.Day, "pending")
			f.MustApply(&command.EndWaits{Job: f.id, Fence: f.fence(), Seen: f.seen(), Waits: []string{"nap"}, Cancel: true})
			f.end(job.OutcomeLost, job.Pending)
			f.dispatch()
			f.MustApply(f.saga(command.SagaFinish, ""))
			f.steps("clean")
			f.complete("1")
		}},
		"the handler continues as new": {cleansUp: true, end: func(f stepsFixture) {
			f.MustApply(&command.ContinueJob{Job: f.id, Fence: f.fence()})
			f.end(job.OutcomeReplay, job.Scheduled)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			if test.cleansUp {
				f.MustApply(&command.AllowCleanup{Job: f.id, Fence: f.fence(), Timeout: job.Minute})
			}
			f.finishAfterCancellation()
			test.end(f)
			f.undo("charge", "reserve")
			if j := f.Job(f.id); j.State != job.Cancelled || j.CancelReason != "too late" || j.Result != nil {
				t.Errorf("the job is %s, with the reason %q and the result %s", j.State, j.CancelReason, j.Result)
			}
		})
	}
}

func TestLateCancellationSeesStepsFromBeforeRetry(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("ship")
	f.steps("ship")
	f.compensated("points")
	f.MustApply(f.saga(command.SagaFinish, ""))
	f.fail()

	f.MustApply(&command.Retry{Job: f.id, From: "points"})
	f.dispatch()
	f.compensate("charge")
	f.begin("points", expected)
	f.MustApply(&command.Cancel{Job: f.id})
	f.compensate("points")
	f.steps("points")
	f.MustApply(f.saga(command.SagaFinish, ""))
	f.end(job.OutcomeReplay, job.Scheduled)
	f.WantJobState(f.id, job.Cancelled)
	f.wantOutcome(job.SagaOutcome{Standing: []string{"charge", "ship", "points"}})
}

func TestBulkRetrySkipsSagaThatWasCancelledWithCleanup(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.MustApply(&command.AllowCleanup{Job: f.id, Fence: f.fence(), Timeout: job.Minute})
	f.compensated("charge")
	f.call("ship", 1, timedOut, retried)
	f.suspend("ship")
	f.MustApply(&command.Cancel{Job: f.id, Reason: "changed my mind"})
	f.dispatch()
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.MustApply(f.saga(command.SagaAbandon, ""))
	f.end(job.OutcomeReplay, job.Scheduled)
	f.wantUndecided("cancellation reason: changed my mind")

	if n := f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}}).AffectedCount; n != 0 {
		t.Error("a bulk retry has continued the cancelled job")
	}
}

func TestCancellationReplaysHandlerThatMissedChild(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("s", ofChildren, expected)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	f.suspend("s")
	child.complete("1")
	f.MustApply(&command.Cancel{Job: f.id})

	f.dispatch()
	f.end(job.OutcomeLost, job.Pending)
	f.dispatch()
	f.compensate("s")
	f.end(job.OutcomeReplay, job.Scheduled)
	f.undo("s", "charge")
	f.WantJobState(f.id, job.Cancelled)
}

func TestChildThatCompletesDespiteCancellationIsNotIgnored(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("s", ofChildren)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	f.suspend("s")
	f.MustApply(&command.Cancel{Job: f.id})
	child.complete("1")
	f.wantUndecided("may have been the last step")
}

func TestCancellationDuringCaughtRollbackEndsJob(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("seat")
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.MustApply(f.saga(command.SagaAbandon, ""))
	f.end(job.OutcomeReplay, job.Scheduled)
	f.MustApply(&command.Cancel{Job: f.id})
	f.undo("seat")
	f.WantJobState(f.id, job.Cancelled)
}

func TestForcedCancellationSkipsRollback(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge", "reserve")
	f.MustApply(&command.Cancel{Job: f.id, Force: true})
	f.end(job.OutcomeCancelled, job.Cancelled)
	f.WantJobState(f.id, job.Cancelled)

	f.MustApply(&command.RollBackJob{Job: f.id})
	release := f.compensation("reserve")
	f.MustApply(&command.Cancel{Job: f.id, Force: true})
	f.WantJobState(f.id, job.Cancelled)

	f.MustApply(&command.RollBackJob{Job: f.id})
	release.complete("null") // it had not stopped yet, and is not repeated
	f.undo("charge")
	f.WantJobState(f.id, job.Cancelled)
}

func TestCleanupTimeoutStillRollsBack(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.sleepWithCleanup()
	f.MustApply(&command.Cancel{Job: f.id})
	f.Now = f.Now.Add(job.Hour)
	f.MustApply(&command.StopChildren{Job: f.id})
	f.MustApply(&command.StopChildren{Job: f.id})
	f.undo("charge")
	f.wantError(job.Cancelled, job.CleanupTimeoutKind, "")
}

func TestBulkRetrySkipsIndirectlyCancelledSaga(t *testing.T) {
	for name, cancel := range map[string]func(parent, child stepsFixture){
		"its child was cancelled": func(parent, child stepsFixture) {
			child.cancelUndecided()
			parent.leave("s")
		},
		"its rollback was waiting for a child": func(parent, child stepsFixture) {
			parent.failInSaga("ship!")
			parent.MustApply(&command.Cancel{Job: parent.id})
			child.end(job.OutcomeCancelled, job.Cancelled)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			cancel(f, f.chargeAndInvoke())
			f.wantUndecided("unknown outcome: s")
			if n := f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}}).AffectedCount; n != 0 {
				t.Error("a bulk retry has continued the cancelled work")
			}
		})
	}
}
