package featuretest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// largeResult moves its step, and all later ones, out of the job's row.
var largeResult = job.JSON(strconv.Quote(strings.Repeat("x", jobs.MaxInlineStepBytes)))

func (f stepsFixture) fence() job.Fence { return f.Job(f.id).Fence }

func (f stepsFixture) seen() int { return f.Job(f.id).Steps.FinishedCount() }

// steps records a sequence of steps. A name that ends with "!" fails.
func (f stepsFixture) steps(names ...string) {
	for _, name := range names {
		c := &command.SaveStep{Job: f.id, Fence: f.fence(), Name: name, After: f.seen(), Attempt: 1, Digest: "d"}
		if strings.HasSuffix(name, "!") {
			c.Error = &job.Failure{Kind: "boom", Permanent: true}
		} else {
			c.Result = largeResult
		}
		f.MustApply(c)
	}
}

// rethrow fails the job with the error of a step.
func (f stepsFixture) rethrow(step string) {
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.fence(), Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "boom", Step: step}})
}

// history returns the names of the finished steps, and checks their numbers.
func (f stepsFixture) history() (names []string) {
	f.T.Helper()
	for len(names) < f.seen() {
		page := entry.Must(f.Machine.Query().JobSteps(f.T.Context(), f.Job(f.id), len(names), 3))
		if len(page) == 0 {
			f.T.Fatalf("the history ends after %v, but has %d steps", names, f.seen())
		}
		for _, step := range page {
			names = append(names, step.Name)
			if step.Number != len(names) || step.After >= step.Number {
				f.T.Fatalf("the last step of %v has the number %d, and follows %d", names, step.Number, step.After)
			}
		}
	}
	return names
}

func (f stepsFixture) wantHistory(want ...string) {
	f.T.Helper()
	if got := f.history(); !slices.Equal(got, want) {
		f.T.Errorf("the history is %q, want %q", got, want)
	}
}

func TestPlainRetryReopensAWithheldFailure(t *testing.T) {
	f := newStepsFixture(t)
	f.steps("quote!", "fallback", "flight!", "hotel", "car")
	failure := &job.Failure{Kind: "boom", Step: "flight!"}
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.fence(), Outcome: job.OutcomeFailed, NextState: job.Failed, Error: failure, Unhandled: 3})
	f.MustApply(&command.Retry{Job: f.id})
	f.wantHistory("quote!", "fallback", "hotel", "car")
}

func TestPlainRetryReopensOnlyUnhandledFailures(t *testing.T) {
	f := newStepsFixture(t)
	f.steps("charge", "ship!", "refund!")
	f.MustApply(&command.SaveStep{Job: f.id, Fence: f.fence(), Name: "sibling", After: 1, Result: job.JSON(`1`)})
	f.rethrow("refund!")
	f.Flush()
	f.retry()
	f.wantHistory("charge", "ship!", "sibling")
	f.fail() // the refund is no longer on record, but it may have had an effect
	f.retry()
	f.wantHistory("charge", "ship!", "sibling")
	f.CheckConsistency()
}

func TestRetryKeepsFailureWhoseReactionWasInterrupted(t *testing.T) {
	f := newStepsFixture(t)
	f.steps("ship!")
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.fence(), Outcome: job.OutcomeTimedOut, NextState: job.TimedOut, Error: &job.Failure{Kind: "timeout"}})
	f.retry()
	f.wantHistory("ship!")
}

func TestRetryFromStepNeedsNewApproval(t *testing.T) {
	f := newStepsFixture(t)
	f.steps("load", "quote")
	f.signal("ok", "1")
	f.signal("ok", "2")
	f.wantWait("approval", "ok", 0, "1")
	f.steps("pay!", "alert")
	f.rethrow("pay!")
	f.MustReject(&command.Retry{Job: f.id}, retryplan.CodeNeedsStep)
	if r := f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}}); r.AffectedCount != 0 {
		t.Error("a bulk retry accepted the job")
	}
	f.MustReject(&command.Retry{Job: f.id, From: "typo"}, "unknown_step")
	f.MustApply(&command.Retry{Job: f.id, From: "quote"})
	f.dispatch()
	f.wantHistory("load")
	f.wantWait("approval", "ok", 0, "pending")
	if f.Job(f.id).Ledger.Epoch == 0 {
		t.Error("the steps kept their idempotency keys")
	}
	f.CheckConsistency()
}

func TestRetryFromStepOfDescendantRewindsAncestors(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepMap, 2))
	f.child(ids[0]).complete("1")
	child := f.child(ids[1])
	child.steps("charge", "ship!", "alert")
	child.rethrow("ship!")
	f.steps("alert")
	f.rethrow("s")
	if err := f.MustReject(&command.Retry{Job: f.id, Only: "s"}, retryplan.CodeNeedsStep); err.Job != child.id {
		t.Errorf("the refusal names job %d, want the child", err.Job)
	}
	f.MustApply(&command.Retry{Job: child.id, From: "ship!"})
	f.dispatch()
	f.wantHistory()
	if got := f.spawn(f.childPage(job.StepMap, 2)); !slices.Equal(got, ids) {
		t.Errorf("got children %v, want %v", got, ids)
	}
	child.wantHistory("charge")
	f.WantJobState(child.id, job.Pending)
}

func TestPlainRetryDoesNotRestartDeletedChild(t *testing.T) {
	f := newStepsFixture(t)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	child.steps("charge")
	child.fail()
	f.rethrow("s")
	f.MustApply(&command.Delete{Jobs: []job.ID{child.id}})
	f.MustReject(&command.Retry{Job: f.id}, retryplan.CodeNeedsStep)
	f.MustApply(&command.Retry{Job: f.id, Only: "s"})
	f.dispatch()
	f.WantJobState(f.spawn(f.childPage(job.StepInvoke, 1))[0], job.Pending)
}

func TestRetryWithRecordedInput(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepMap, 3))
	f.fail()
	f.MustApply(&command.Retry{Job: f.id, UseRecorded: true})
	f.dispatch()
	changed := f.childPage(job.StepMap, 1)
	changed.Digest = "changed"
	changed.Children[0].Job.Spec.Payload = job.JSON(`"changed"`)
	f.spawn(changed)
	for i, id := range ids {
		if j := f.Job(id); j.State != job.Pending || string(j.Payload) != strconv.Itoa(i) {
			t.Errorf("child %d is %s with the payload %s", i, j.State, j.Payload)
		}
	}
}

func TestRetryOfHandledMap(t *testing.T) {
	for _, retry := range []command.Retry{{From: "s"}, {Only: "s"}} {
		t.Run("from="+retry.From, func(t *testing.T) {
			f := newStepsFixture(t)
			ids := f.spawn(f.childPage(job.StepMap, 2))
			f.child(ids[0]).complete("1")
			f.child(ids[1]).fail()
			f.steps("later")
			f.rethrow("s")
			retry.Job = f.id
			f.MustApply(&retry)
			f.dispatch()
			keptChild := f.spawn(f.childPage(job.StepMap, 2))[0] == ids[0]
			if want := retry.Only != ""; keptChild != want || slices.Contains(f.history(), "later") != want {
				t.Errorf("kept the completed child: %t; the history is %q", keptChild, f.history())
			}
		})
	}
}

func TestRetryOfOnlyOneStepReusesNoApproval(t *testing.T) {
	f := newStepsFixture(t)
	f.steps("quote!")
	f.signal("ok", "1")
	f.wantWait("approval", "ok", 0, "1")
	f.fail()
	f.MustReject(&command.Retry{Job: f.id, Only: "quote!"}, retryplan.CodeNeedsStep)
}

func TestRecordedInputDoesNotExcuseSkippedCompensation(t *testing.T) {
	f := newStepsFixture(t)
	f.steps("charge", "refund")
	f.fail()
	f.retry()
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.fence(), Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: job.DivergedKind, Step: "refund"}})
	f.MustReject(&command.Retry{Job: f.id, UseRecorded: true}, retryplan.CodeNeedsStep)
	f.MustApply(&command.Retry{Job: f.id, From: "charge"})
}

// Agents are not trusted, so no sequence of their commands may stop a node or corrupt a history.
func TestRandomStepCommandsKeepHistoriesConsistent(t *testing.T) {
	for seed := range uint64(testenv.NormalOrLong(3, 300)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			f, r := newStepsFixture(t), rand.New(rand.NewPCG(seed, 0))
			for range 600 {
				target := f
				if r.IntN(3) == 0 {
					target.id = max(f.id, f.Machine.LastID()-job.ID(r.IntN(4)))
				}
				f.Apply(target.randomCommands(r, target.id != f.id)...)
				target.history()
			}
			f.CheckConsistency()
		})
	}
}

func (f stepsFixture) randomCommands(r *rand.Rand, mayComplete bool) []command.Command {
	j, name, coin := f.Job(f.id), strconv.Itoa(r.IntN(8)), r.IntN(2) == 0
	after, wait := r.IntN(f.seen()+2), command.Wait{Signal: []string{"", "go"}[r.IntN(2)], Timeout: job.Duration(r.IntN(20))}
	if j.State.Terminal() {
		retries := []*command.Retry{{Job: j.ID}, {Job: j.ID, From: name}, {Job: j.ID, Only: name}, {Job: j.ID, UseRecorded: true}}
		return []command.Command{retries[r.IntN(len(retries))]}
	}
	if j.State.Waiting() && coin {
		return []command.Command{&command.Promote{Job: j.ID}, &command.Dispatch{Job: j.ID, Assign: machinetest.Assignment()}}
	}
	page := f.childPage([]job.StepKind{job.StepMap, job.StepRace}[name[0]%2], 1+r.IntN(2))
	page.Name, page.After = name, after
	page.Digest = strconv.Itoa(r.IntN(2))
	if page.StepKind == job.StepRace {
		page.Waits = []command.Wait{wait}
	}
	choices := []command.Command{
		page, page, page,
		&command.SaveStep{Job: j.ID, Fence: j.Fence, Name: name, After: after, Result: largeResult},
		&command.SaveStep{Job: j.ID, Fence: j.Fence, Name: name, After: after, Attempt: 2, Error: &job.Failure{Kind: "boom"}, RetryAt: job.Time(r.IntN(2))},
		&command.SaveStep{Job: j.ID, Fence: j.Fence, Name: name, After: after, Error: &job.Failure{Kind: job.StepCancelledKind}},
		&command.StartWait{Job: j.ID, Fence: j.Fence, Name: name, After: after, Wait: wait},
		&command.EndWaits{Job: j.ID, Fence: j.Fence, Seen: f.seen(), Waits: []string{name, "1", "3", name}, Cancel: coin},
		&command.SignalJob{Job: j.ID, Name: "go", Payload: job.JSON(`1`)},
		&command.AllowCleanup{Job: j.ID, Fence: j.Fence, Timeout: 50},
		&command.ContinueJob{Job: j.ID, Fence: j.Fence},
		&command.Cancel{Job: j.ID, Force: r.IntN(3) == 0},
		&command.StopChildren{Job: j.ID},
		&command.FinishAttempt{Job: j.ID, Fence: j.Fence, Outcome: job.OutcomeSuspended, NextState: job.Scheduled, Waits: []string{name, "1"}},
		&command.FinishAttempt{Job: j.ID, Fence: j.Fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "boom", Step: name}},
	}
	if mayComplete {
		choices[0] = &command.FinishAttempt{Job: j.ID, Fence: j.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: job.JSON(`1`)}}
	}
	return []command.Command{choices[r.IntN(len(choices))]}
}
