package simulation

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// inSaga returns the saga block "order".
func inSaga(actions ...action) action {
	return func(ctx context.Context) error { return agent.Saga(ctx, "order", sequence(actions...)) }
}

func undoneBy(compensation task.Child[int]) agent.RetryOption {
	return agent.Compensate(func(int) task.Child[int] { return compensation })
}

// The task "refund" undoes these steps. That of bulkCharge waits while the queue "bulk" is paused.
var (
	charge     = functionStep("charge", 0, undoneBy(namedTask.With("refund")))
	bulkCharge = functionStep("charge", 0, undoneBy(namedBulkTask.With("refund")))
)

func (s *scenarioRun) cancel(j resource) {
	s.t.Helper()
	s.post(j.path+"/cancel", nil)
}

func (s *scenarioRun) forceCancel(j resource) {
	s.t.Helper()
	s.post(j.path+"/cancel", jsonObject{"force": true})
}

func (s *scenarioRun) wantFailure(j resource, kind, text string) {
	s.t.Helper()
	s.want(j.path, jsonObject{"state": "failed", "error": jsonObject{"kind": kind, "message": containing(text)}})
}

// cancelDuringSagaStep checks that a running step finishes first. If it is the last one, the block is rolled back
// only if all its steps can be undone.
func cancelDuringSagaStep(s *scenarioRun) {
	slow := functionStep("slow", 3*time.Second, undoneBy(namedTask.With("undo-slow")))
	next := functionStep("next", 0)
	cancelTwice := func(run script) {
		j := s.submitScript(run)
		s.cancel(j)
		s.cancel(j)
		s.wantState("running", j)
		time.Sleep(5 * time.Second)
		s.wantState("cancelled", j)
	}

	cancelTwice(scriptOf(inSaga(charge, slow, next)))
	s.wantStarts("undo-slow refund")

	cancelTwice(scriptOf(inSaga(charge, slow)))
	s.wantStarts("undo-slow refund")

	irreversible := inSaga(charge, functionStep("ship", 0), slow)
	cancelTwice(scriptOf(irreversible, next))
	cancelTwice(thenContinue(irreversible))
	s.wantStarts("")

	allowCleanup := func(ctx context.Context) error { return agent.AllowCleanup(ctx, time.Minute) }
	cleansUp := sequence(allowCleanup, inSaga(charge, slow))
	for _, run := range []script{scriptOf(cleansUp), scriptOf(cleansUp, awaitGo), thenContinue(cleansUp)} {
		cancelTwice(run)
		s.wantStarts("undo-slow refund")
	}
}

// thenContinue returns a script that continues as new after the action.
func thenContinue(act action) script {
	return func(ctx context.Context, j *agent.Job[string]) error {
		if err := act(ctx); err != nil {
			return err
		}
		return j.ContinueAsNew(ctx, j.Args)
	}
}

// replayBeforeRollback checks that a cancelled job runs again if its last step may have ended the block.
func replayBeforeRollback(s *scenarioRun) {
	interruptedOnce := func(interruption action) script {
		return func(ctx context.Context, j *agent.Job[string]) error {
			actions := []action{charge, functionStep("lookup", 0)}
			if j.Attempt == 1 {
				actions = append(actions, interruption)
			}
			return inSaga(append(actions, awaitGo)...)(ctx)
		}
	}
	snooze := func(context.Context) error { return agent.Snooze(time.Hour) }

	snoozed := s.submitScript(interruptedOnce(snooze))
	s.cancel(snoozed)
	time.Sleep(5 * time.Second)
	s.wantStarts("refund")

	timedOut := s.submitScript(interruptedOnce(blockFor(3*time.Second)), jsonObject{"timeout": "2s"})
	s.cancel(timedOut)
	time.Sleep(10 * time.Second)
	s.wantStarts("refund")
	s.wantState("cancelled", snoozed, timedOut)

	forced := s.submitScript(interruptedOnce(snooze), jsonObject{"queue": "bulk"})
	s.post("/v1/queues/bulk/pause", nil)
	s.cancel(forced)
	s.wantState("pending", forced)
	s.forceCancel(forced)
	s.wantState("cancelled", forced)
	s.post("/v1/queues/bulk/resume", nil)
}

// forceCancelRollback checks the requests for a job whose rollback waits for the rollback of its child.
func forceCancelRollback(s *scenarioRun) {
	s.post("/v1/queues/bulk/pause", nil)
	nested := scriptTask.With(s.addScript(scriptOf(inSaga(bulkCharge, awaitGo))))
	parent := s.submitScript(scriptOf(inSaga(charge, childStep("nested", nested))))
	time.Sleep(2 * time.Second)
	s.cancel(parent)
	s.cancel(parent)
	s.post(parent.path+"/rollback", nil)
	s.wantRejection(parent.path+"/promote", nil, "wrong_state")
	s.wantRejection(parent.path+"/pause", nil, "wrong_state")
	s.wantState("scheduled", parent)

	s.forceCancel(parent)
	s.post("/v1/queues/bulk/resume", nil)
	s.wantState("cancelled", parent, s.child(parent, "nested", 0))
}

// interruptCaughtRollback pauses and cancels jobs that would continue after their rollbacks.
func interruptCaughtRollback(s *scenarioRun) {
	rollingBack := func() resource {
		s.post("/v1/queues/bulk/pause", nil)
		return s.submitScript(scriptOf(ignoringError(inSaga(bulkCharge, failingStep)), functionStep("next", 0)))
	}
	refund := func() {
		s.post("/v1/queues/bulk/resume", nil)
		s.wantStarts("refund")
	}

	paused := rollingBack()
	s.post(paused.path+"/pause", nil)
	refund()
	s.wantState("scheduled", paused)
	s.post(paused.path+"/resume", nil)
	s.wantState("completed", paused)

	cancelled := rollingBack()
	s.cancel(cancelled)
	refund()
	s.wantState("cancelled", cancelled)

	stopped := rollingBack()
	s.cancel(stopped)
	s.breakTasks("refund")
	refund()
	s.wantFailure(stopped, job.CompensationFailedKind, "refund is broken")
	s.repairTasks()
	s.post(stopped.path+"/retry", nil)
	s.wantStarts("refund")
	s.wantState("cancelled", stopped)
}

func cleanUpAroundSaga(s *scenarioRun) {
	allowCleanup := func(ctx context.Context) error { return agent.AllowCleanup(ctx, 10*time.Second) }
	shielded := func(act action) action {
		return func(ctx context.Context) error { return act(agent.Shield(ctx)) }
	}
	withCleanup := func(work action) script {
		return func(ctx context.Context, _ *agent.Job[string]) error {
			err := work(ctx)
			return errors.Join(err, shielded(childStep("cleanup", namedTask.With("cleanup")))(ctx))
		}
	}
	wantCancelled := func(run script, starts string) {
		j := s.submitScript(run)
		s.cancel(j)
		time.Sleep(20 * time.Second)
		s.wantStarts(starts)
		s.wantState("cancelled", j)
	}

	wantCancelled(withCleanup(sequence(allowCleanup, inSaga(charge, awaitGo))), "refund cleanup")
	// The handler allows its cleanup only after the cancellation has arrived.
	wantCancelled(withCleanup(inSaga(charge, functionStep("slow", 3*time.Second), allowCleanup, awaitGo)), "refund cleanup")
	// The cleanup times out inside the block.
	endless := func(ctx context.Context) error { return agent.Sleep(ctx, "endless", time.Hour) }
	wantCancelled(scriptOf(allowCleanup, inSaga(charge, ignoringError(awaitGo), shielded(endless))), "refund")
}
