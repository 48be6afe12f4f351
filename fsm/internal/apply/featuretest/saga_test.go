package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

func newSagaFixture(t *testing.T, edit func(*model.Spec)) stepsFixture {
	t.Helper()
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	f := stepsFixture{h, h.MustApply(machinetest.SubmitCommand(edit)).Job}
	f.dispatch()
	return f
}

// saga returns a command for the block "order".
func (f stepsFixture) saga(action command.SagaAction, step string) *command.UpdateSaga {
	return &command.UpdateSaga{Job: f.id, Fence: f.fence(), Action: action, Saga: "order", Step: step}
}

func undoOf(step string) *command.Submit {
	return machinetest.SubmitCommand(func(s *model.Spec) { s.Type = "undo." + step })
}

// begin begins the first call of a function that has no compensation.
func (f stepsFixture) begin(step string, edits ...func(*command.UpdateSaga)) {
	c := f.saga(command.SagaBegin, step)
	c.Attempt = 1
	for _, edit := range edits {
		edit(c)
	}
	f.MustApply(c)
}

func expected(c *command.UpdateSaga) { c.Expected = true }

func ofChildren(c *command.UpdateSaga) { c.Attempt = 0 }

func always(c *command.UpdateSaga) {
	c.Expected = true
	c.Compensation = undoOf(c.Step)
}

func (f stepsFixture) compensate(step string) {
	c := f.saga(command.SagaCompensate, step)
	c.Compensation = undoOf(step)
	f.MustApply(c)
}

// compensated runs functions that succeed and have compensations.
func (f stepsFixture) compensated(steps ...string) {
	for _, step := range steps {
		f.begin(step, expected)
		f.compensate(step)
		f.steps(step)
	}
}

// failInSaga runs a function whose error leaves the block and fails the job.
func (f stepsFixture) failInSaga(step string) {
	f.begin(step)
	f.steps(step)
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.rethrow(step)
}

func (f stepsFixture) end(outcome job.Outcome, next job.State) {
	c := &command.FinishAttempt{Job: f.id, Fence: f.fence(), Outcome: outcome, NextState: next}
	if outcome == job.OutcomeLost {
		c.Error = &job.Failure{Kind: "lost"}
	}
	f.MustApply(c)
}

// compensation returns the running compensation, which must be that of the given step.
func (f stepsFixture) compensation(step string) stepsFixture {
	f.T.Helper()
	j := f.Job(f.id)
	member := j.Sagas().Step(step)
	if !j.IsRollingBack() || member == nil || j.Steps.ChildStep(member.CompensationStep) == nil {
		f.T.Fatalf("the job is %s and is not undoing %s: %+v, error %+v", j.StateLabel(), step, j.Sagas(), wording.Job(j).Error)
	}
	children, err := f.Machine.Query().JobChildren(f.T.Context(), f.id, member.CompensationStep, 0, 10)
	if err != nil || len(children) != 1 || children[0].Type != "undo."+step {
		f.T.Fatalf("the compensation of %s is %+v: %v", step, children, err)
	}
	return f.child(children[0].ID)
}

// undo completes the compensations of the given steps, which must run in that order.
func (f stepsFixture) undo(steps ...string) {
	f.T.Helper()
	for _, step := range steps {
		f.compensation(step).complete("null")
		f.CheckConsistency()
	}
}

func (f stepsFixture) wantError(state job.State, kind, text string) {
	f.T.Helper()
	j := wording.Job(f.Job(f.id))
	if j.State != state || j.Error == nil || j.Error.Kind != kind || !strings.Contains(j.Error.Message, text) {
		f.T.Fatalf("the job is %s with the error %+v, want %s with %s and %q", j.StateLabel(), j.Error, state, kind, text)
	}
}

func (f stepsFixture) wantUndecided(text string) {
	f.T.Helper()
	f.wantError(job.Failed, job.SagaUndecidedKind, text)
	f.CheckConsistency()
}

func TestErrorRollsBackSagaLatestFirst(t *testing.T) {
	f := newSagaFixture(t, func(s *model.Spec) { s.OnFailure = "alarm" })
	f.compensated("charge", "reserve")
	f.failInSaga("ship!")
	f.MustReject(&command.Retry{Job: f.id}, "wrong_state")
	f.MustReject(&command.Promote{Job: f.id}, "wrong_state")
	f.MustReject(&command.PauseJob{Job: f.id, Paused: true}, "wrong_state")
	f.MustApply(&command.Cancel{Job: f.id})
	f.CheckConsistency()
	f.undo("reserve", "charge")

	f.wantError(job.Failed, "boom", "")
	j := f.Job(f.id)
	if undone := j.EndedByRollback().Undone; !slices.Equal(undone, []string{"reserve", "charge"}) || j.Failures != 1 {
		t.Errorf("the job has undone %q, and has %d failures", undone, j.Failures)
	}
	if n := len(j.Relations.UnhandledFailures); n != 1 {
		t.Errorf("the job needs %d failure handlers, want 1", n)
	}

	f.MustReject(&command.RollBackJob{Job: f.id}, "nothing_to_roll_back")
	f.MustReject(&command.Retry{Job: f.id}, retryplan.CodeNeedsStep)
	f.MustReject(&command.Retry{Job: f.id, Only: "ship!"}, retryplan.CodeNeedsStep)
	f.MustApply(&command.Retry{Job: f.id, From: "ship!"})
	f.wantHistory()
	f.dispatch()
	f.compensated("charge")
	f.failInSaga("ship!")
	f.undo("charge")
}

func TestFinishedSagaIsNotRolledBack(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.MustApply(f.saga(command.SagaFinish, ""))
	if j := f.Job(f.id); j.InSaga() || len(j.SagaLedger().Compensations) > 0 {
		t.Errorf("the finished block has left %+v and %+v", j.Steps.Sagas, j.Ledger.Sagas)
	}
	f.steps("mail!")
	f.rethrow("mail!")
	f.wantError(job.Failed, "boom", `the saga "order" finished, and stands; standing: charge`)
}

func TestSagaWithNothingToUndoCanBeRetried(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.failInSaga("charge!")
	f.wantError(job.Failed, "boom", "")
	f.retry()
	f.wantHistory()
}

func TestRetriedAttemptUndoesNothing(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("ship")
	f.end(job.OutcomeLost, job.Pending)
	f.dispatch()
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.end(job.OutcomeFailed, job.Pending)
	f.dispatch()
	f.begin("ship")
	f.steps("ship")
	f.MustApply(f.saga(command.SagaFinish, ""))
	f.complete("1")
	f.WantJobState(f.id, job.Completed)
}

func TestLastAttemptCrashes(t *testing.T) {
	for name, test := range map[string]struct {
		before    func(f stepsFixture)
		undone    []string
		undecided string
	}{
		"between steps": {before: func(stepsFixture) {}, undone: []string{"charge"}},
		"in a step":     {before: func(f stepsFixture) { f.begin("ship") }, undecided: `"ship" may have done its work`},
		"in a step that is always compensated": {
			before: func(f stepsFixture) { f.begin("reserve", always) },
			undone: []string{"reserve", "charge"},
		},
		"in a step without an effect": {
			before: func(f stepsFixture) { f.begin("look", func(c *command.UpdateSaga) { c.NoEffect = true }) },
			undone: []string{"charge"},
		},
		"before the result of a step that returned": {
			before: func(f stepsFixture) { f.begin("reserve", expected); f.compensate("reserve") },
			undone: []string{"reserve", "charge"},
		},
		"after what may be the last step": {
			before:    func(f stepsFixture) { f.begin("ship"); f.steps("ship") },
			undecided: "may have been the last step",
		},
		"after a step that another follows": {
			before: func(f stepsFixture) { f.begin("mail"); f.steps("mail"); f.begin("reserve", always) },
			undone: []string{"reserve", "charge"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			f.compensated("charge")
			test.before(f)
			f.end(job.OutcomeLost, job.Failed)
			if test.undecided != "" {
				f.wantUndecided(test.undecided)
				return
			}
			f.undo(test.undone...)
			f.wantError(job.Failed, "lost", "")
		})
	}
}

func TestCrashedStepStaysUnknownAfterCleanFailure(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("ship!")
	f.end(job.OutcomeLost, job.Pending)
	f.dispatch()
	f.failInSaga("ship!")
	f.wantUndecided("not undone: charge")

	f.retry()
	f.wantHistory("charge")
}

func TestFailureOutsideSagaWaitsForOperator(t *testing.T) {
	f := newSagaFixture(t, func(s *model.Spec) { s.OnFailure = "alarm" })
	f.compensated("charge")
	f.fail()
	f.wantUndecided("no error left the block")
	if f.Job(f.id).AwaitsFailureHandler() {
		t.Error("an undecided saga has started the failure handler")
	}

	f.MustReject(&command.Cancel{Job: f.id}, "wrong_state")
	f.MustReject(&command.Retry{Job: f.id, From: "charge"}, "rollback_owed")
	f.MustApply(&command.Delete{Jobs: []job.ID{f.id}})
	f.CheckConsistency()

	f.MustApply(&command.RollBackJob{Job: f.id})
	f.undo("charge")
	f.wantError(job.Failed, "boom", "")
	if !f.Job(f.id).AwaitsFailureHandler() {
		t.Error("the final failure has no handler")
	}
}

func TestHandlerThatSkipsItsOpenSagaIsUndecided(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.complete("1")
	f.wantUndecided("no error left the block")
	if n := f.MustApply(&command.Delete{Jobs: []job.ID{f.id}, Force: true}).AffectedCount; n != 1 {
		t.Errorf("a forced deletion has removed %d jobs", n)
	}
}

func TestMissingCompensationLeavesSagaUndecided(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.begin("charge", expected)
	f.steps("charge")
	f.failInSaga("ship!")
	f.wantUndecided("its compensation is not stored")

	f.retry()
	f.compensate("charge")
	f.failInSaga("ship!")
	f.undo("charge")
}

func TestUndecidedSagaNamesEveryStepToCheck(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.begin("charge", expected)
	f.steps("charge")
	f.begin("flight")
	f.begin("hotel")
	f.fail()
	f.wantUndecided(`no error left the block; step "charge" has done work, but its compensation is not stored`)
	f.wantUndecided(`step "flight" may have done its work; step "hotel" may have done its work`)
}

func TestUndecidedSagaLimitsItsReasons(t *testing.T) {
	f := newSagaFixture(t, nil)
	for _, step := range "abcdefghijkl" {
		f.begin(string(step))
	}
	f.end(job.OutcomeLost, job.Failed)
	f.wantUndecided("2 more")
}

// cancelUndecided cancels the job while a step runs, and loses that step.
func (f stepsFixture) cancelUndecided() {
	f.compensated("charge")
	f.begin("ship")
	f.MustApply(&command.Cancel{Job: f.id})
	f.end(job.OutcomeLost, job.Pending)
}

func TestUndecidedSagaReportsItsCancellation(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.cancelUndecided()
	f.wantUndecided("the job was cancelled")
}

func TestFailedCompensationStopsEarlierOnes(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge", "reserve", "label")
	f.failInSaga("ship!")
	f.undo("label")
	release := f.compensation("reserve")
	release.fail()
	f.wantError(job.Failed, job.CompensationFailedKind, "not yet undone: reserve, charge")
	f.MustReject(&command.Retry{Job: f.id, From: "charge"}, "rollback_owed")
	f.CheckConsistency()

	f.MustApply(&command.Retry{Job: f.id})
	if again := f.compensation("reserve"); again.id != release.id {
		t.Errorf("the compensation was job %d, and is now job %d", release.id, again.id)
	}
	release.fail()

	f.MustApply(&command.Delete{Jobs: []job.ID{release.id}})
	f.MustApply(&command.RollBackJob{Job: f.id})
	f.undo("reserve", "charge")
	f.wantError(job.Failed, "boom", "")
}

func TestInnerSagaRollsBackFirst(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("s", ofChildren)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	f.suspend("s")
	child.compensated("seat")
	child.wantWait("nap", "", job.Day, "pending")
	child.suspend("nap")

	f.MustApply(&command.Cancel{Job: f.id})
	if step := f.Job(f.id).Sagas().Step("charge"); step.CompensationStep != "" {
		t.Fatal("the parent did not wait for its child")
	}
	child.undo("seat")
	f.undo("charge")
	f.WantJobState(child.id, job.Cancelled)
	f.WantJobState(f.id, job.Cancelled)
}

func TestUndecidedChildLeavesParentUndecided(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.begin("s", ofChildren)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	child.compensated("seat")
	child.fail()
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.rethrow("s")
	f.wantUndecided(`"s" may have done its work`)
	f.MustReject(&command.Retry{Job: f.id, From: "s"}, "rollback_owed")

	f.MustApply(&command.RollBackJob{Job: child.id})
	child.undo("seat")
	f.MustReject(&command.Retry{Job: f.id}, retryplan.CodeNeedsStep)
	f.MustApply(&command.RollBackJob{Job: f.id})
	f.undo("charge")
}

func TestPauseHoldsHandlerAfterRollbackOfCaughtError(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("seat")
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.MustApply(f.saga(command.SagaAbandon, ""))
	f.end(job.OutcomeReplay, job.Scheduled)

	f.MustApply(&command.PauseJob{Job: f.id, Paused: true})
	f.undo("seat")
	if j := f.Job(f.id); j.IsRollingBack() || j.State != job.Scheduled || j.Paused == nil {
		t.Fatalf("after the rollback, the job is %s, want paused", j.StateLabel())
	}

	f.MustApply(&command.PauseJob{Job: f.id})
	if j := f.Job(f.id); j.State != job.Pending {
		t.Errorf("the resumed job is %s, want pending", j.StateLabel())
	}
}

func TestCaughtErrorRollsBackBeforeHandlerContinues(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("seat")
	f.begin("card!")
	f.steps("card!")
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.MustApply(f.saga(command.SagaAbandon, ""))
	f.end(job.OutcomeReplay, job.Scheduled)
	f.undo("seat")

	f.dispatch()
	f.MustReject(f.saga(command.SagaFinish, ""), "saga_rolled_back")
	f.steps("fallback!")
	f.rethrow("fallback!")
	f.MustReject(&command.Retry{Job: f.id, Only: "card!"}, retryplan.CodeNeedsStep)
	f.retry()
	f.wantHistory("seat", "card!", "compensate: seat")

	f.fail()
	f.MustApply(&command.Retry{Job: f.id, From: "card!"})
	f.wantHistory()
	if sagas := f.Job(f.id).Steps.Sagas; sagas != nil {
		t.Errorf("the block did not start again: %+v", sagas)
	}
}

func TestHandlerThatReturnsAfterErrorCompletesAfterRollback(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("seat")
	f.MustApply(f.saga(command.SagaLeave, ""))
	f.complete(`"declined"`)
	f.undo("seat")
	if j := f.Job(f.id); j.State != job.Completed || string(j.Result) != `"declined"` || len(j.Sagas().RolledBack) != 1 {
		t.Errorf("the job is %s with the result %s and the sagas %+v", j.State, j.Result, j.Sagas())
	}
}

func TestRollbackKeepsOrderingKey(t *testing.T) {
	ordered := func(s *model.Spec) { s.OrderingKey = "account" }
	f := newSagaFixture(t, ordered)
	next := f.MustApply(machinetest.SubmitCommand(ordered)).Job
	f.compensated("charge")
	f.failInSaga("ship!")
	f.WantJobState(next, job.Scheduled)
	f.compensation("charge").fail()

	// A stopped rollback has no key, and waits for its turn when it is resumed.
	other := f.child(next)
	f.MustApply(&command.Retry{Job: f.id})
	if open := f.Job(f.id).Steps.ChildStep("compensate: charge"); open.State == job.ChildStepWaiting {
		t.Error("the rollback has overtaken the running job")
	}
	other.complete("1")
	f.undo("charge")
}

func TestCompensationAvoidsNameOfHandlersStep(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.steps("compensate: charge")
	f.compensated("charge")
	f.failInSaga("ship!")
	f.undo("charge")
	f.wantHistory("compensate: charge", "charge", "ship!", "compensate: charge #2")
}

func TestSagaLimits(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.compensated("charge")
	f.MustReject(&command.ContinueJob{Job: f.id, Fence: f.fence()}, "saga_unfinished")

	large := f.saga(command.SagaCompensate, "upload")
	large.Compensation = machinetest.SubmitCommand(func(s *model.Spec) { s.PayloadBytes = make([]byte, job.MaxCompensationBytes) })
	f.MustReject(large, "saga_too_large")
}

func TestJobStoresBuildThatLastRecordedStep(t *testing.T) {
	f := newSagaFixture(t, nil)
	wantBuild := func(want string) {
		t.Helper()
		if got := f.Job(f.id).Ledger.Build; got != want {
			t.Errorf("the build is %q, want %q", got, want)
		}
	}

	f.MustApply(&command.SaveStep{Job: f.id, Fence: f.fence(), Name: "a", Result: job.JSON("1"), Build: "one"})
	wantBuild("one")
	f.MustApply(&command.SaveStep{Job: f.id, Fence: f.fence(), Name: "a", Result: job.JSON("1"), Build: "replay"})
	wantBuild("one")
	f.steps("older SDK")
	wantBuild("")
	f.MustApply(&command.StartWait{Job: f.id, Fence: f.fence(), Name: "b", Build: "two"})
	wantBuild("two")
	page := f.childPage(job.StepInvoke, 1)
	page.Build = "three"
	f.MustApply(page)

	f.fail()
	f.retry()
	wantBuild("three")
	f.fail()
	f.MustApply(&command.Retry{Job: f.id, UseRecorded: true})
	wantBuild("")
}
