package featuretest

import (
	"reflect"
	"strconv"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

var (
	declined     = job.Failure{Kind: "error", Permanent: true}
	disconnected = job.Failure{Kind: "error"}
	timedOut     = job.Failure{Kind: "timeout"}
	snoozed      = job.Failure{Kind: job.SnoozedKind}
)

func noEffect(c *command.UpdateSaga) { c.NoEffect = true }

func retried(c *command.SaveStep) { c.RetryAt = 1 }

// failCall reports the error of one call of a function.
func (f stepsFixture) failCall(step string, number int, cause job.Failure, edits ...func(*command.SaveStep)) {
	c := &command.SaveStep{Job: f.id, Fence: f.fence(), Name: step, After: f.seen(), Attempt: number, Error: &cause}
	for _, edit := range edits {
		edit(c)
	}
	f.MustApply(c)
}

// call is like failCall for a function in the block.
func (f stepsFixture) call(step string, number int, cause job.Failure, edits ...func(*command.SaveStep)) {
	f.begin(step, func(c *command.UpdateSaga) { c.Attempt = number })
	f.failCall(step, number, cause, edits...)
}

// endWith ends the attempt with an error, as an SDK does.
func (f stepsFixture) endWith(cause job.Failure, next job.State) {
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.fence(), Outcome: job.OutcomeFailed, NextState: next, Error: &cause})
}

// leave fails the job with the error of a step, which has left the block.
func (f stepsFixture) leave(step string) {
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.rethrow(step)
}

func (f stepsFixture) wantOutcome(want job.SagaOutcome) {
	f.T.Helper()
	if got := f.Job(f.id).Sagas().Outcome; !reflect.DeepEqual(got, &want) {
		f.T.Errorf("the outcome is %+v, want %+v", got, want)
	}
}

// wantVerdict checks a job that has charged, and has then failed in the given step.
func (f stepsFixture) wantVerdict(step string, isUnknown bool) {
	f.T.Helper()
	if isUnknown {
		f.wantUndecided("as permanent, or give the block's step the option always or no_effect")
		f.wantOutcome(job.SagaOutcome{Standing: []string{"charge"}, Unknown: []string{step}})
		return
	}
	f.undo("charge")
	f.wantError(job.Failed, "boom", "undone: charge")
	f.wantOutcome(job.SagaOutcome{Undone: []string{"charge"}})
}

func TestOnlyConclusiveCallsHadNoEffect(t *testing.T) {
	for name, test := range map[string]struct {
		calls     []job.Failure
		isUnknown bool
	}{
		"permanent error":                {calls: []job.Failure{declined}},
		"snooze, permanent error":        {calls: []job.Failure{snoozed, declined}},
		"unusable result":                {calls: []job.Failure{{Kind: "bad_result", Permanent: true}}, isUnknown: true},
		"plain error":                    {calls: []job.Failure{disconnected}, isUnknown: true},
		"plain error, permanent":         {calls: []job.Failure{disconnected, declined}, isUnknown: true},
		"plain error, snooze, permanent": {calls: []job.Failure{disconnected, snoozed, declined}, isUnknown: true},
	} {
		run := func(call func(string, int, job.Failure, ...func(*command.SaveStep))) {
			last := len(test.calls) - 1
			for i, cause := range test.calls[:last] {
				call("ship", i+1, cause, retried, func(c *command.SaveStep) { c.Snoozed = true }) // as by an open circuit
			}
			call("ship", last+1, test.calls[last])
		}

		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			f.compensated("charge")
			run(f.call)
			f.leave("ship")
			f.wantVerdict("ship", test.isUnknown)
		})
		t.Run(name+" in a child", func(t *testing.T) {
			f := newSagaFixture(t, nil)
			child := f.chargeAndInvoke()
			run(child.failCall)
			child.endWith(job.Failure{Kind: "error", Step: "ship", Permanent: true}, job.Failed)
			f.leave("s")
			f.wantVerdict("s", test.isUnknown)
		})
	}
}

func (f stepsFixture) chargeAndInvoke() (child stepsFixture) {
	f.compensated("charge")
	f.begin("s", ofChildren)
	return f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
}

func (f stepsFixture) snoozeAndWake() {
	f.end(job.OutcomeSnoozed, job.Scheduled)
	f.MustApply(&command.Promote{Job: f.id})
}

func TestEffectOfFailedChild(t *testing.T) {
	for name, test := range map[string]struct {
		before    func(child stepsFixture)
		step      string
		isUnknown bool
	}{
		"after nothing": {before: func(stepsFixture) {}},
		"after a plain error": {isUnknown: true, before: func(child stepsFixture) {
			child.endWith(disconnected, job.Pending)
			child.dispatch()
		}},
		"after a plain error and a step": {isUnknown: true, before: func(child stepsFixture) {
			child.endWith(disconnected, job.Pending)
			child.dispatch()
			child.steps("audit")
		}},
		"after a timeout that the job no longer lists": {isUnknown: true, before: func(child stepsFixture) {
			child.end(job.OutcomeTimedOut, job.Pending)
			for range job.MaxAttemptsKept {
				child.dispatch()
				child.snoozeAndWake()
			}
			child.dispatch()
		}},
		"after a snooze": {before: func(child stepsFixture) {
			child.snoozeAndWake()
			child.dispatch()
		}},
		"after a crash and a step": {before: func(child stepsFixture) {
			child.end(job.OutcomeLost, job.Pending)
			child.dispatch()
			child.steps("look")
		}},
		"after a block and a continuation": {isUnknown: true, before: func(child stepsFixture) {
			child.compensated("seat")
			child.MustApply(child.saga(command.SagaFinish, ""))
			child.MustApply(&command.ContinueJob{Job: child.id, Fence: child.fence()})
			child.end(job.OutcomeLost, job.Pending)
			child.dispatch()
			child.steps("look")
		}},
		"after a step that recovered": {before: func(child stepsFixture) {
			child.failCall("look", 1, disconnected, retried)
			child.steps("look")
		}},
		"after a caught unknown step": {isUnknown: true, before: func(child stepsFixture) {
			child.failCall("ship", 1, disconnected)
			child.steps("log")
		}},
		"after a block that stands": {isUnknown: true, before: func(child stepsFixture) {
			child.compensated("seat")
			child.MustApply(child.saga(command.SagaFinish, ""))
		}},
		"because of its own unknown child": {step: "s", isUnknown: true, before: func(child stepsFixture) {
			child.child(child.spawn(child.childPage(job.StepInvoke, 1))[0]).endWith(disconnected, job.Failed)
		}},
		"because of its own declined child": {step: "s", before: func(child stepsFixture) {
			child.child(child.spawn(child.childPage(job.StepInvoke, 1))[0]).endWith(declined, job.Failed)
		}},
		"while its own child runs": {isUnknown: true, before: func(child stepsFixture) {
			child.child(child.spawn(child.childPage(job.StepInvoke, 1))[0])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			child := f.chargeAndInvoke()
			test.before(child)
			child.endWith(job.Failure{Kind: "error", Step: test.step, Permanent: true}, job.Failed)
			f.leave("s")
			f.wantVerdict("s", test.isUnknown)
		})
	}
}

func TestCancellationBetweenRetriesLeavesSagaUndecided(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.call("charge", 1, disconnected, func(c *command.SaveStep) { c.RetryAt = f.Now.Add(job.Hour) })
	f.suspend("charge")
	f.MustApply(&command.Cancel{Job: f.id, Reason: "changed my mind"})
	f.wantUndecided("cancellation reason: changed my mind; unknown outcome: charge")
}

func TestCaughtUnknownStepLeavesSagaUndecided(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.call("express", 1, disconnected)
	f.failInSaga("post!")
	f.wantVerdict("express", true)
}

func TestCompensationOfSettledMapHidesNoUnknownChild(t *testing.T) {
	for name, test := range map[string]struct {
		cause     job.Failure
		option    func(*command.UpdateSaga)
		isUnknown bool
	}{
		"plain error":         {cause: disconnected, option: expected, isUnknown: true},
		"plain error, always": {cause: disconnected, option: always},
		"permanent error":     {cause: declined, option: expected},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			f.compensated("charge")
			f.begin("s", ofChildren, test.option)
			items := f.spawn(f.childPage(job.StepMap, 2))
			f.child(items[0]).complete("1")
			f.child(items[1]).endWith(test.cause, job.Failed)
			f.compensate("s")
			f.failInSaga("post!")

			if test.isUnknown {
				f.wantUndecided("unknown outcome: s")
				f.wantOutcome(job.SagaOutcome{Standing: []string{"charge", "s"}, Unknown: []string{"s"}})
				return
			}
			f.undo("s", "charge")
		})
	}
}

func TestEndingNamesEveryStep(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("reserve")
	f.begin("label")
	f.steps("label")
	f.begin("s", ofChildren)
	items := f.spawn(f.childPage(job.StepMap, 2))
	f.child(items[0]).complete("1")
	f.child(items[1]).endWith(declined, job.Failed)
	f.begin("charge", expected)
	f.wantOutcome(job.SagaOutcome{Standing: []string{"reserve", "label", "s"}, Running: []string{"charge"}})

	f.MustApply(&command.Cancel{Job: f.id, Force: true})
	f.end(job.OutcomeCancelled, job.Cancelled)
	f.MustApply(&command.RollBackJob{Job: f.id})
	f.undo("reserve")
	f.wantOutcome(job.SagaOutcome{Undone: []string{"reserve"}, Standing: []string{"label", "s"}, Unknown: []string{"charge"}})
	if warning := f.Job(f.id).Warning; warning != "undone: reserve; standing: label, s; unknown outcome: charge" {
		t.Errorf("the warning is %q", warning)
	}
}

func TestClosedSagasAreLimited(t *testing.T) {
	f := newSagaFixture(t, nil)
	for i := range 102 {
		name := strconv.Itoa(i)
		f.begin(name, func(c *command.UpdateSaga) { c.Saga = name })
		f.MustApply(&command.SaveStep{Job: f.id, Fence: f.fence(), Name: name, Result: job.JSON("1")})
		f.MustApply(&command.UpdateSaga{Job: f.id, Fence: f.fence(), Action: command.SagaFinish, Saga: name})
	}
	f.fail()
	f.wantError(job.Failed, "boom", "earlier sagas that are not listed: 2; standing: 2, 3,")
}
