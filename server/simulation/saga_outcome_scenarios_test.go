package simulation

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// timingOut returns a step whose outcome is unknown.
func timingOut(name string) action {
	return functionStep(name, time.Hour, agent.MaxAttempts(1), agent.Timeout(100*time.Millisecond))
}

// endAfterRollback checks the outcomes, other than a failure or a cancellation, that a rollback can postpone.
func endAfterRollback(s *scenarioRun) {
	// The first step has the name that the compensation of the second would get.
	completed := s.submitScript(scriptOf(functionStep(job.CompensationStepPrefix+"charge", 0), ignoringError(inSaga(charge, failingStep))))
	s.wantStarts("refund")
	s.want(completed.path, jsonObject{"state": "completed", "steps": containing("compensate: charge #2")})

	lookup := functionStep("lookup", time.Hour, agent.NoEffect())
	timedOut := s.submitScript(scriptOf(inSaga(charge, lookup)), jsonObject{"timeout": "1s", "max_attempts": 1})
	time.Sleep(3 * time.Second)
	s.wantStarts("refund")
	s.wantState("timed_out", timedOut)
}

func listDoubts(s *scenarioRun) {
	var unknown []action
	for i := range 11 {
		unknown = append(unknown, timingOut(fmt.Sprint("unknown-", i)))
	}
	many := s.submitScript(scriptOf(inSaga(inParallel(unknown...))))
	s.wantFailure(many, job.SagaUndecidedKind, "1 more")

	outside := s.submitScript(func(ctx context.Context, j *agent.Job[string]) error {
		if j.Attempt > 1 {
			return agent.Permanent(errPlanned)
		}
		return inSaga(charge, awaitGo)(ctx)
	})
	s.post(outside.path+"/signals/go", nil)
	s.wantFailure(outside, job.SagaUndecidedKind, "charge")
	s.post(outside.path+"/rollback", nil)
	s.wantStarts("refund")
}

// rejectSagaRequests checks that the cluster stores neither an unusable compensation nor a continuation inside a block.
func rejectSagaRequests(s *scenarioRun) {
	displacing := task.Definition[string, int]{Type: "task", Concurrency: []job.Concurrency{{Key: "saga", Limit: 1, WhenFull: job.CancelOldest}}}
	sharesKey := s.submitScript(scriptOf(inSaga(functionStep("charge", 0, undoneBy(displacing.With("refund"))))), withLock("saga"))
	s.wantFailure(sharesKey, job.SagaUndecidedKind, "shares the concurrency key")

	var large []action
	for i := range 3 {
		large = append(large, functionStep(fmt.Sprint("large-", i), 0, undoneBy(namedTask.With(strings.Repeat("x", job.MaxCompensationBytes/3)))))
	}
	tooLarge := s.submitScript(scriptOf(inSaga(large...)))
	s.wantFailure(tooLarge, job.SagaUndecidedKind, "2 MiB")
	s.request(http.MethodDelete, tooLarge.path+"?force=true", nil)
	s.wantRejection(tooLarge.path+"/rollback", nil, "job_not_found")

	continued := s.submitScript(func(ctx context.Context, j *agent.Job[string]) error {
		return inSaga(charge, func(ctx context.Context) error { return j.ContinueAsNew(ctx, j.Args) })(ctx)
	})
	s.wantFailure(continued, job.SagaUndecidedKind, "continue")
}

// sagaMessage returns the protocol message for an event in the block "order".
func sagaMessage(action string, fields ...jsonObject) jsonObject {
	return jsonObject{"step": jsonObject{"saga": withFields(jsonObject{"action": action, "name": "order"}, fields...)}}
}

// submitRaw submits a job whose first two attempts send the messages one at a time, and then the result.
func (s *scenarioRun) submitRaw(result jsonObject, messages ...jsonObject) resource {
	s.t.Helper()
	j := s.submit(jsonObject{"type": "raw", "payload": jsonObject{"send": messages, "every": 100, "ms": 1000, "result": result}})
	time.Sleep(5 * time.Second)
	return j
}

// repeatSagaMessages sends the messages of an agent that repeats itself, or whose code has changed.
func repeatSagaMessages(s *scenarioRun) {
	begin := func(call int) jsonObject {
		return sagaMessage("begin", jsonObject{"step": "charge", "attempt": call, "expected": true})
	}
	compensate := sagaMessage("compensate", jsonObject{"step": "charge", "job": newTask("refund")})
	charged := jsonObject{"step": jsonObject{"name": "charge", "result": 1}}
	failed := jsonObject{"outcome": "failed", "error": jsonObject{"message": "planned failure", "permanent": true}}

	// The result of the first call was not stored, and the last message is a late duplicate.
	s.wantState("failed", s.submitRaw(failed, begin(1), compensate, begin(2), charged, begin(2), sagaMessage("leave")))
	s.wantStarts("refund")

	// The second attempt enters a block that has been rolled back.
	s.wantState("completed", s.submitRaw(jsonObject{"outcome": "replay"}, begin(1), compensate, charged, sagaMessage("leave"), sagaMessage("abandon")))
	s.wantStarts("refund")

	// A block begins around a child that is already waiting.
	child := jsonObject{"step": jsonObject{"name": "child", "children": jsonObject{"kind": "invoke", "count": 1, "jobs": []jsonObject{{"type": "orphan"}}}}}
	parent := s.submitRaw(failed, child, sagaMessage("begin", jsonObject{"step": "child"}), sagaMessage("leave"))
	s.wantState("failed", parent)
	s.wantState("cancelled", s.child(parent, "child", 0))
}

// resumeAfterCaughtError checks the retries of jobs whose handlers catch the error of a block.
func resumeAfterCaughtError(s *scenarioRun) {
	var hasHung atomic.Bool
	hangOnce := func(ctx context.Context) error {
		if hasHung.Swap(true) {
			return functionStep("ship", 0)(ctx)
		}
		return timingOut("ship")(ctx)
	}
	undecided := s.submitScript(scriptOf(ignoringError(inSaga(charge, hangOnce)), functionStep("next", 0)))
	s.wantFailure(undecided, job.SagaUndecidedKind, "ship")
	s.post(undecided.path+"/retry", nil)
	s.wantState("completed", undecided)

	// A retry from a later step keeps the block closed.
	later := s.submitScript(scriptOf(ignoringError(inSaga(charge, failingStep)), functionStep("next", 0), awaitGo))
	s.wantStarts("refund")
	s.cancel(later)
	s.post(later.path+"/retry", jsonObject{"from": "next"})
	s.post(later.path+"/signals/go", nil)
	s.wantState("completed", later)

	// A stopped rollback cancels the child outside the block, which starts again afterward.
	s.post("/v1/queues/bulk/pause", nil)
	s.breakTasks("refund")
	caught := sequence(ignoringError(inSaga(charge, functionStep("slow", 100*time.Millisecond), failingStep)), functionStep("next", 0))
	stopped := s.submitScript(scriptOf(inParallel(childStep("outside", namedBulkTask.With("outside")), caught)))
	time.Sleep(2 * time.Second)
	s.wantFailure(stopped, job.CompensationFailedKind, "refund is broken")
	s.wantRejection(stopped.path+"/retry", jsonObject{"from": "charge"}, "rollback_owed")
	s.repairTasks()
	s.post(stopped.path+"/retry", nil)
	s.post("/v1/queues/bulk/resume", nil)
	s.wantStarts("refund refund outside")
	s.wantState("completed", stopped)
}

func failChildSagas(s *scenarioRun) {
	parentOf := func(actions ...action) resource {
		child := scriptTask.With(s.addScript(scriptOf(actions...)))
		parent := s.submitScript(scriptOf(inSaga(charge, childStep("child", child))))
		time.Sleep(2 * time.Second)
		return parent
	}

	s.wantState("failed", parentOf(inSaga(failingStep))) // the child has nothing to undo
	s.wantStarts("refund")

	undecided := parentOf(inSaga(timingOut("ship")))
	s.wantFailure(undecided, job.SagaUndecidedKind, "child")
	s.wantRejection(undecided.path+"/retry", jsonObject{"from": "child"}, "rollback_owed")

	rolledBack := s.submitChildren(nil, scriptOf(inSaga(charge, failingStep)))
	time.Sleep(2 * time.Second)
	s.wantStarts("refund")
	s.wantRejection(rolledBack.path+"/retry", nil, "retry_needs_step")
}

// skipSagasInBulk checks that a bulk operation neither continues nor deletes a cancelled saga that is undecided.
func skipSagasInBulk(s *scenarioRun) {
	unknown := functionStep("unknown", time.Hour, agent.MaxAttempts(1), agent.Timeout(2*time.Second))
	cancelled := s.submitScript(scriptOf(inSaga(charge, unknown)), jsonObject{"tags": []string{"bulk"}})
	s.cancel(cancelled)
	time.Sleep(3 * time.Second)
	s.wantFailure(cancelled, job.SagaUndecidedKind, "cancelled")

	filter := jsonObject{"tag": "bulk", "error": "UNKNOWN"}
	s.post("/v1/dead-letters/retry", jsonObject{"ids": []job.ID{cancelled.id}})
	s.want(s.runOperation("delete", filter).path, jsonObject{"total": 1, "errors": containing("has an unfinished saga")})
	s.wantFailure(cancelled, job.SagaUndecidedKind, "cancelled")
}
