package featuretest

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// stepsFixture is a job that has been dispatched.
type stepsFixture struct {
	*machinetest.Harness
	id job.ID
}

func newStepsFixture(t *testing.T) stepsFixture {
	t.Helper()
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	f := stepsFixture{h, h.MustApply(machinetest.SubmitCommand(nil)).Job}
	f.dispatch()
	return f
}

func (f stepsFixture) dispatch() {
	f.MustApply(&command.MarkPending{Jobs: []job.ID{f.id}})
	f.MustApply(&command.Dispatch{Job: f.id, Assign: machinetest.Assignment()})
}

// wait starts or polls a wait, and returns its outcome: "pending", "timeout" or the result.
func (f stepsFixture) wait(name, signal string, timeout job.Duration) string {
	f.MustApply(&command.StartWait{Job: f.id, Fence: f.fence(), Name: name, After: f.seen(), Wait: command.Wait{Signal: signal, Timeout: timeout}})
	f.poll(name)
	switch done := entry.Must(f.Machine.Query().JobStep(f.T.Context(), f.Job(f.id), name)); {
	case done == nil:
		return "pending"
	case done.Error != nil:
		return done.Error.Kind
	default:
		return string(done.Result)
	}
}

func (f stepsFixture) poll(waits ...string) {
	f.MustApply(&command.EndWaits{Job: f.id, Fence: f.fence(), Seen: f.seen(), Waits: waits})
}

func (f stepsFixture) wantWait(name, signal string, timeout job.Duration, want string) {
	f.T.Helper()
	if got := f.wait(name, signal, timeout); got != want {
		f.T.Errorf("wait %s is %q, want %q", name, got, want)
	}
}

func (f stepsFixture) suspend(waits ...string) {
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.Job(f.id).Fence, Outcome: job.OutcomeSuspended, NextState: job.Scheduled, Waits: waits})
}

func (f stepsFixture) signal(name, payload string) {
	f.MustApply(&command.SignalJob{Job: f.id, Name: name, Payload: job.JSON(payload)})
}

func TestStepIsRecordedOnce(t *testing.T) {
	f := newStepsFixture(t)
	fence := f.Job(f.id).Fence
	f.MustApply(&command.SaveStep{Job: f.id, Fence: fence, Name: "charge", Result: job.JSON(`1`)})
	f.MustApply(&command.SaveStep{Job: f.id, Fence: fence, Name: "charge", Result: job.JSON(`2`)})
	f.MustApply(&command.SaveStep{Job: f.id, Fence: fence, Name: "ship", Error: &job.Failure{Kind: "k", Message: "m"}})
	if done := f.Job(f.id).Steps.Done; len(done) != 2 || string(done[0].Result) != "1" || done[1].Error.Message != "m" {
		t.Errorf("got steps %+v, want the first result and the failure", done)
	}
	f.MustReject(&command.SaveStep{Job: f.id, Fence: fence - 1, Name: "late", Result: job.JSON(`1`)}, "stale_fence")
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	f.MustReject(&command.SignalJob{Job: f.id, Name: "go", Payload: job.JSON(`1`)}, "wrong_state")
}

func TestSignalWakesOnlyAJobThatWaitsForIt(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("abandoned", "other", 0, "pending")
	f.wantWait("w", "go", 0, "pending")
	f.suspend("w")
	f.signal("other", "0")
	if j := f.Job(f.id); j.ReadyAt != 0 || !j.Steps.IsSuspended() {
		t.Errorf("got steps %+v, ready at %d; want the job still suspended", j.Steps, j.ReadyAt)
	}
	f.signal("go", "1")
	f.signal("go", "2")
	f.dispatch()
	f.wantWait("w", "go", 0, "1")
	f.wantWait("w", "go", 0, "1")
	f.wantWait("next", "go", 0, "2")
	f.wantWait("later", "other", 0, "0")
	if j := f.Job(f.id); j.Failures+j.Snoozed != 0 {
		t.Errorf("the suspension counted as %d failures and %d snoozes", j.Failures, j.Snoozed)
	}
}

func TestSignalThatOvertakesSuspensionWakesJob(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("w", "go", 0, "pending")
	f.signal("go", "1")
	f.suspend("w")
	f.dispatch()
	f.wantWait("w", "go", 0, "1")
}

func TestArrivalTimeDecidesBetweenSignalAndTimeout(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("in time", "a", job.Minute, "pending")
	f.wantWait("late", "b", job.Minute, "pending")
	f.suspend("in time", "late")
	f.signal("a", "1")
	f.Now = f.Now.Add(job.Hour)
	f.signal("b", "2")
	f.dispatch()
	f.wantWait("in time", "a", job.Minute, "1")
	f.wantWait("late", "b", job.Minute, "timeout")
	f.wantWait("next", "b", job.Minute, "2")
}

func TestAbandonedWaitKeepsItsDeadline(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("old", "", job.Minute, "pending")
	f.wantWait("new", "", job.Hour, "pending")
	if f.suspend("new"); f.Job(f.id).ReadyAt < f.Now.Add(30*job.Minute) {
		t.Errorf("the abandoned wait wakes the job at %s", f.Job(f.id).ReadyAt)
	}
	f.Now = f.Now.Add(2 * job.Hour)
	f.dispatch()
	f.wantWait("old", "", job.Minute, "")
}

func TestOnlyPromotionEndsSleepEarly(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("nap", "", job.Hour, "pending")
	f.suspend("nap")
	wakeAt := f.Job(f.id).ReadyAt
	f.MustApply(&command.Cancel{Job: f.id})
	f.MustApply(&command.Retry{Job: f.id})
	f.dispatch()
	f.wantWait("nap", "", 0, "pending")
	if f.suspend("nap"); f.Job(f.id).ReadyAt != wakeAt {
		t.Errorf("the job wakes at %s, want the original time %s", f.Job(f.id).ReadyAt, wakeAt)
	}
	f.MustApply(&command.Promote{Job: f.id})
	f.dispatch()
	f.wantWait("nap", "", job.Hour, "")
}

func TestStepAndSignalLimits(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("w", "go", 0, "pending")
	for range job.MaxSignals {
		f.signal("junk", "0")
	}
	f.MustReject(&command.SignalJob{Job: f.id, Name: "junk", Payload: job.JSON(`0`)}, "too_many_signals")
	f.signal("go", "1") // an awaited signal is accepted anyway
	fence := f.Job(f.id).Fence
	var steps []command.Command
	for i := range job.MaxSteps - 1 {
		steps = append(steps, &command.SaveStep{Job: f.id, Fence: fence, Name: fmt.Sprint(i), Result: job.JSON(`1`)})
	}
	for entry := range slices.Chunk(steps, 500) {
		f.Apply(entry...)
	}
	f.MustReject(&command.StartWait{Job: f.id, Fence: fence, Name: "one more"}, "too_many_steps")
	f.wantWait("w", "go", 0, "1")
}

// The attempt consumed signal A at w1 after the backup was taken, so w2 must not receive A again.
func TestAttemptThatOutlivesRestoreReplaysBeforeConsumingSignals(t *testing.T) {
	var id job.ID
	var once sync.Once
	afterHistoryLoss(t, func(h *machinetest.Harness) {
		f := stepsFixture{h, h.MustApply(machinetest.SubmitCommand(nil)).Job}
		once.Do(func() { id = f.id })
		f.dispatch()
		f.signal("go", `"A"`)
		f.signal("go", `"B"`)
	}, func(_ *testing.T, h *machinetest.Harness) {
		f := stepsFixture{h, id}
		f.wantWait("w2", "go", 0, "pending")
		f.suspend("w2")
		f.dispatch()
		f.wantWait("w1", "go", 0, `"A"`)
		f.wantWait("w2", "go", 0, `"B"`)
	})
}

func TestLateSignalLosesToExpiredTimerAndIsKept(t *testing.T) {
	f := newStepsFixture(t)
	f.wantWait("approval", "ok", 0, "pending")
	f.wantWait("deadline", "", job.Minute, "pending")
	race := f.childPage(job.StepRace, 0)
	race.Waits = []command.Wait{{Signal: "ok"}, {Timeout: 2 * job.Minute}}
	f.spawn(race)
	f.suspend("approval", "deadline", "s")
	f.Now = f.Now.Add(job.Hour)
	f.signal("ok", "1")
	f.dispatch()
	poll := &command.EndWaits{Job: f.id, Fence: f.fence(), Waits: []string{"approval", "s", "deadline"}}
	f.MustApply(poll)
	f.MustApply(poll) // a resent poll predates the handler's reaction to the timers
	f.wantHistory("deadline", "s")
	f.wantWait("next", "ok", 0, "1")
}

func TestLateChildLosesToUnpolledSignal(t *testing.T) {
	f := newStepsFixture(t)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	f.wantWait("abort", "stop", 0, "pending")
	f.suspend("s", "abort")
	f.signal("stop", "1")
	child.complete("1")
	f.wantHistory("abort", "s")
}

func TestContinuedJobIgnoresItsEarlierChildren(t *testing.T) {
	f := newStepsFixture(t)
	f.steps("bill")
	old := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	f.signal("stop", "1")
	f.MustApply(&command.ContinueJob{Job: f.id, Fence: f.fence(), Next: model.Continuation{Payload: job.JSON(`2`)}})
	f.Flush()
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.fence(), Outcome: job.OutcomeLost, NextState: job.Pending})
	if j := f.Job(f.id); string(j.Payload) != "2" || j.Ledger.RowBytes+j.Ledger.ResultBytes+j.Ledger.Children != 0 {
		t.Errorf("got the payload %s and the ledger %+v", j.Payload, j.Ledger)
	}
	f.dispatch()
	f.spawn(f.childPage(job.StepInvoke, 1))
	old.complete("1")
	f.wantHistory()
	f.wantWait("w", "stop", 0, "1")
	f.CheckConsistency()
}
