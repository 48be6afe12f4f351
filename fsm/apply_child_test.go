package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// childPage returns a command that starts all n children of the step "s".
func (f stepsFixture) childPage(kind job.StepKind, n int) *command.StartChildren {
	c := &command.StartChildren{Job: f.id, Fence: f.job(f.id).Fence, Name: "s", StepKind: kind, Count: n, Digest: "d"}
	for i := range n {
		c.Children = append(c.Children, command.Child{Job: submitCommand(func(s *model.Spec) { s.Payload = job.JSON(strconv.Itoa(i)) })})
	}
	return c
}

// spawn applies c twice, as a resent message does, and returns the IDs of the step's children.
func (f stepsFixture) spawn(c *command.StartChildren) (ids []job.ID) {
	f.mustApply(c)
	f.mustApply(c)
	for _, child := range f.children() {
		ids = append(ids, child.ID)
	}
	return ids
}

func (f stepsFixture) children() (all []job.Child) {
	for {
		page, err := f.machine.Query().JobChildren(f.t.Context(), f.id, "s", len(all), 100)
		if err != nil {
			f.t.Fatal(err)
		}
		if all = append(all, page...); len(page) == 0 {
			return all
		}
	}
}

func (f stepsFixture) child(id job.ID) stepsFixture {
	child := stepsFixture{f.harness, id}
	child.dispatch()
	return child
}

func (f stepsFixture) complete(result string) {
	f.mustApply(&command.FinishAttempt{Job: f.id, Fence: f.job(f.id).Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, Result: job.JSON(result)})
}

func (f stepsFixture) fail() {
	f.mustApply(&command.FinishAttempt{Job: f.id, Fence: f.job(f.id).Fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "boom"}})
}

func (f stepsFixture) retry() {
	f.mustApply(&command.Retry{Job: f.id})
	f.dispatch()
}

func TestMapWakesParentOnceAndOutlivesItsChildren(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepMap, 3))
	f.suspend("s")
	f.mustApply(&command.Promote{Job: f.id}) // must not end the step
	f.dispatch()
	f.suspend("s")
	for _, id := range slices.Backward(ids) {
		f.wantJobState(f.id, job.Scheduled)
		f.child(id).complete(id.String())
		f.mustApply(&command.Delete{Jobs: []job.ID{id}})
		f.reopen()
	}
	f.wantJobState(f.id, job.Pending)
	for i, c := range f.children() {
		if string(c.Result) != ids[i].String() || f.machine.LastID() != f.id+3 {
			t.Errorf("child %d is %+v, and the last ID is %d", i, c, f.machine.LastID())
		}
	}
	f.checkConsistency()
	f.completeAndDelete([]job.ID{f.id})
	if f.flush(); f.selectNumber("SELECT count(*) FROM job_children") != 0 {
		t.Error("the records of the children outlived their parent")
	}
}

func TestRaceKeepsFirstSuccess(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepRace, 4))
	slow := f.child(ids[0])
	f.child(ids[1]).fail()
	f.child(ids[2]).complete("2")
	f.wantJobState(ids[3], job.Cancelled)
	slow.complete("0")
	if s := f.job(f.id).Steps.Finished("s"); string(s.Result) != "2" || s.Error != nil {
		t.Errorf("got %+v, want the third child's result", s)
	}
	f.checkConsistency()
}

func TestNoDescendantStartsDuringCancellation(t *testing.T) {
	f := newStepsFixture(t)
	last := f.child(f.spawn(f.childPage(job.StepMap, jobs.MaxNotifyCostPerEntry+1))[jobs.MaxNotifyCostPerEntry])
	grandchild := last.spawn(last.childPage(job.StepInvoke, 1))[0]
	last.suspend("s")
	f.complete("1")
	f.mustReject(&command.Dispatch{Job: grandchild, Assign: testAssignment()}, fact.CodeRunStopping)
	f.mustApply(&command.Delete{Jobs: []job.ID{f.id}})
	f.reopen()
	if due, _, _ := f.machine.Query().JobIDsDueForCheck(t.Context(), 1, 10); !slices.Equal(due, []job.ID{f.id}) {
		t.Fatalf("a new leader would continue with jobs %v", due)
	}
	f.mustApply(&command.StopChildren{Job: f.id})
	f.wantJobState(grandchild, job.Cancelled)
	f.checkConsistency()
}

func TestRetryRerunsOnlyUnsuccessfulDescendants(t *testing.T) {
	f := newStepsFixture(t)
	middle := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	leaves := middle.spawn(middle.childPage(job.StepMap, 3))
	f.child(leaves[0]).complete("1")
	f.child(leaves[1]).fail()
	f.child(leaves[2]).fail()
	middle.fail()
	f.fail()
	f.mustReject(&command.Retry{Job: middle.id}, "job_owned_by_parent")
	f.mustApply(&command.Delete{Jobs: []job.ID{leaves[0], leaves[2]}})

	f.retry()
	f.spawn(f.childPage(job.StepInvoke, 1))
	middle.dispatch()
	reordered := middle.childPage(job.StepMap, 3)
	slices.Reverse(reordered.Children)
	reordered.Digest = "reordered"
	f.mustApply(reordered)
	f.wantJobState(leaves[1], job.Failed)
	want := []job.ID{leaves[0], leaves[1], leaves[2] + 1}
	if got := middle.spawn(middle.childPage(job.StepMap, 3)); !slices.Equal(got, want) {
		t.Fatalf("got children %v, want %v", got, want)
	}
	middle.suspend("s")
	f.child(want[1]).complete("2")
	f.child(want[2]).complete("3")
	f.wantJobState(middle.id, job.Pending)
	f.checkConsistency()
}

func TestHandledFailureSurvivesRetry(t *testing.T) {
	f := newStepsFixture(t)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	child.fail()
	f.mustApply(&command.SaveStep{Job: f.id, Fence: f.job(f.id).Fence, Name: "refund", Result: job.JSON(`1`), After: 1})
	f.fail()
	f.retry()
	f.spawn(f.childPage(job.StepInvoke, 1))
	f.wantJobState(child.id, job.Failed)
}

func TestQuotaThrottlesChildren(t *testing.T) {
	f := newStepsFixture(t)
	f.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: 1}})
	f.mustApply(submitCommand(nil))
	ids := f.spawn(f.childPage(job.StepMap, 2))
	if s := f.job(f.id).Steps.ChildStep("s"); len(ids) != 1 || !strings.Contains(s.Blocked, job.QuotaPendingJobs) {
		t.Fatalf("got %+v, want one child and the quota", s)
	}
	f.suspend("s")
	f.child(ids[0]).complete("1")
	f.wantJobState(f.id, job.Pending)
}

// Waiting ancestors count as pending jobs, so a detach that waited for that quota would wait forever.
func TestDetachWaitsOnlyForSubmissionRate(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepMap, 2))
	first, second := f.child(ids[0]), f.child(ids[1])
	f.suspend("s")
	f.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: 1, SubmissionsPerMinute: 1}})
	f.mustApply(first.childPage(job.StepDetach, 1))
	f.mustReject(second.childPage(job.StepDetach, 1), "quota_exceeded")
}

func TestChildLimitsAndKinds(t *testing.T) {
	f := newStepsFixture(t)
	for range job.MaxChildDepth {
		id := f.spawn(f.childPage(job.StepInvoke, 1))[0]
		f.mustReject(f.childPage(job.StepMap, 1), "step_changed")
		f = f.child(id)
	}
	f.mustReject(f.childPage(job.StepInvoke, 1), "children_too_deep")
	f.wantWait("pending", "", job.Day, "pending")
	f.mustReject(&command.StartWait{Job: f.id, Fence: f.fence(), Name: "pending", Wait: command.Wait{Signal: "approved"}}, "step_changed")
}

func TestArtifactsInChildResultsAreReferenced(t *testing.T) {
	f := newStepsFixture(t)
	keys, ids := map[model.Key]bool{}, f.spawn(f.childPage(job.StepMap, 40))
	for _, id := range ids {
		digest := fmt.Sprintf("sha256:%064x", int64(id))
		keys[model.KeyOf("", digest)] = true
		f.child(id).complete(strconv.Quote(digest))
	}
	f.mustApply(&command.Delete{Jobs: ids})
	wantUnreferenced := func(n int) {
		if got, err := f.machine.Query().UnreferencedArtifacts(t.Context(), keys); err != nil || len(got) != n {
			t.Errorf("%d artifacts are unreferenced, want %d; error: %v", len(got), n, err)
		}
	}
	wantUnreferenced(0)
	f.fail()
	wantUnreferenced(0)
	f.mustApply(&command.Delete{Jobs: []job.ID{f.id}})
	wantUnreferenced(len(keys))
}
