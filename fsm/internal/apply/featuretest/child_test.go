package featuretest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// childPage returns a command that starts all n children of the step "s".
func (f stepsFixture) childPage(kind job.StepKind, n int) *command.StartChildren {
	c := &command.StartChildren{Job: f.id, Fence: f.Job(f.id).Fence, Name: "s", StepKind: kind, Count: n, Digest: "d"}
	for i := range n {
		c.Children = append(c.Children, command.Child{Job: machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = job.JSON(strconv.Itoa(i)) })})
	}
	return c
}

// spawn applies c twice, as a resent message does, and returns the IDs of the step's children.
func (f stepsFixture) spawn(c *command.StartChildren) (ids []job.ID) {
	f.MustApply(c)
	f.MustApply(c)
	for _, child := range f.children() {
		ids = append(ids, child.ID)
	}
	return ids
}

func (f stepsFixture) children() (all []job.Child) {
	for {
		page, err := f.Machine.Query().JobChildren(f.T.Context(), f.id, "s", len(all), 100)
		if err != nil {
			f.T.Fatal(err)
		}
		if all = append(all, page...); len(page) == 0 {
			return all
		}
	}
}

func (f stepsFixture) child(id job.ID) stepsFixture {
	child := stepsFixture{f.Harness, id}
	child.dispatch()
	return child
}

func (f stepsFixture) complete(result string) {
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.Job(f.id).Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: job.JSON(result)}})
}

func (f stepsFixture) fail() {
	f.MustApply(&command.FinishAttempt{Job: f.id, Fence: f.Job(f.id).Fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "boom"}})
}

func (f stepsFixture) retry() {
	f.MustApply(&command.Retry{Job: f.id})
	f.dispatch()
}

func TestMapWakesParentOnceAndOutlivesItsChildren(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepMap, 3))
	f.suspend("s")
	f.MustApply(&command.Promote{Job: f.id}) // must not end the step
	f.dispatch()
	f.suspend("s")
	for _, id := range slices.Backward(ids) {
		f.WantJobState(f.id, job.Scheduled)
		f.child(id).complete(id.String())
		f.MustApply(&command.Delete{Jobs: []job.ID{id}})
		f.Reopen()
	}
	f.WantJobState(f.id, job.Pending)
	for i, c := range f.children() {
		if string(c.Result) != ids[i].String() || f.Machine.LastID() != f.id+3 {
			t.Errorf("child %d is %+v, and the last ID is %d", i, c, f.Machine.LastID())
		}
	}
	f.CheckConsistency()
	f.CompleteAndDelete([]job.ID{f.id})
	if f.Flush(); f.SelectNumber("SELECT count(*) FROM job_children") != 0 {
		t.Error("the records of the children outlived their parent")
	}
}

func TestRaceKeepsFirstSuccess(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepRace, 4))
	slow := f.child(ids[0])
	f.child(ids[1]).fail()
	f.child(ids[2]).complete("2")
	f.WantJobState(ids[3], job.Cancelled)
	slow.complete("0")
	if s := f.Job(f.id).Steps.Finished("s"); string(s.Result) != "2" || s.Error != nil {
		t.Errorf("got %+v, want the third child's result", s)
	}
	f.CheckConsistency()
}

func TestNoDescendantStartsDuringCancellation(t *testing.T) {
	f := newStepsFixture(t)
	last := f.child(f.spawn(f.childPage(job.StepMap, jobs.MaxNotifyCostPerEntry+1))[jobs.MaxNotifyCostPerEntry])
	grandchild := last.spawn(last.childPage(job.StepInvoke, 1))[0]
	last.suspend("s")
	f.complete("1")
	f.MustReject(&command.Dispatch{Job: grandchild, Assign: machinetest.Assignment()}, fact.CodeRunStopping)
	f.MustApply(&command.Delete{Jobs: []job.ID{f.id}})
	f.Reopen()
	if due, _, _ := f.Machine.Query().JobIDsDueForCheck(t.Context(), 1, 10); !slices.Equal(due, []job.ID{f.id}) {
		t.Fatalf("a new leader would continue with jobs %v", due)
	}
	f.MustApply(&command.StopChildren{Job: f.id})
	f.WantJobState(grandchild, job.Cancelled)
	f.CheckConsistency()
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
	f.MustReject(&command.Retry{Job: middle.id}, "job_owned_by_parent")
	f.MustApply(&command.Delete{Jobs: []job.ID{leaves[0], leaves[2]}})

	f.retry()
	f.spawn(f.childPage(job.StepInvoke, 1))
	middle.dispatch()
	reordered := middle.childPage(job.StepMap, 3)
	slices.Reverse(reordered.Children)
	reordered.Digest = "reordered"
	f.MustApply(reordered)
	f.WantJobState(leaves[1], job.Failed)
	want := []job.ID{leaves[0], leaves[1], leaves[2] + 1}
	if got := middle.spawn(middle.childPage(job.StepMap, 3)); !slices.Equal(got, want) {
		t.Fatalf("got children %v, want %v", got, want)
	}
	middle.suspend("s")
	f.child(want[1]).complete("2")
	f.child(want[2]).complete("3")
	f.WantJobState(middle.id, job.Pending)
	f.CheckConsistency()
}

func TestHandledFailureSurvivesRetry(t *testing.T) {
	f := newStepsFixture(t)
	child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	child.fail()
	f.MustApply(&command.SaveStep{Job: f.id, Fence: f.Job(f.id).Fence, Name: "refund", Result: job.JSON(`1`), After: 1})
	f.fail()
	f.retry()
	f.spawn(f.childPage(job.StepInvoke, 1))
	f.WantJobState(child.id, job.Failed)
}

func TestQuotaThrottlesChildren(t *testing.T) {
	f := newStepsFixture(t)
	f.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: 1}})
	f.MustApply(machinetest.SubmitCommand(nil))
	ids := f.spawn(f.childPage(job.StepMap, 2))
	if s := f.Job(f.id).Steps.ChildStep("s"); len(ids) != 1 || !strings.Contains(s.Blocked, job.QuotaPendingJobs) {
		t.Fatalf("got %+v, want one child and the quota", s)
	}
	f.suspend("s")
	f.child(ids[0]).complete("1")
	f.WantJobState(f.id, job.Pending)
}

// Waiting ancestors count as pending jobs, so a detach that waited for that quota would wait forever.
func TestDetachWaitsOnlyForSubmissionRate(t *testing.T) {
	f := newStepsFixture(t)
	ids := f.spawn(f.childPage(job.StepMap, 2))
	first, second := f.child(ids[0]), f.child(ids[1])
	f.suspend("s")
	f.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: 1, SubmissionsPerMinute: 1}})
	f.MustApply(first.childPage(job.StepDetach, 1))
	f.MustReject(second.childPage(job.StepDetach, 1), "quota_exceeded")
}

func TestChildLimitsAndKinds(t *testing.T) {
	f := newStepsFixture(t)
	for range job.MaxChildDepth {
		id := f.spawn(f.childPage(job.StepInvoke, 1))[0]
		f.MustReject(f.childPage(job.StepMap, 1), "step_changed")
		f = f.child(id)
	}
	f.MustReject(f.childPage(job.StepInvoke, 1), "children_too_deep")
	f.wantWait("pending", "", job.Day, "pending")
	f.MustReject(&command.StartWait{Job: f.id, Fence: f.fence(), Name: "pending", Wait: command.Wait{Signal: "approved"}}, "step_changed")
}

func TestArtifactsInChildResultsAreReferenced(t *testing.T) {
	f := newStepsFixture(t)
	keys, ids := map[model.Key]bool{}, f.spawn(f.childPage(job.StepMap, 40))
	for _, id := range ids {
		digest := fmt.Sprintf("sha256:%064x", int64(id))
		keys[model.KeyOf("", digest)] = true
		f.child(id).complete(strconv.Quote(digest))
	}
	f.MustApply(&command.Delete{Jobs: ids})
	wantUnreferenced := func(n int) {
		if got, err := f.Machine.Query().UnreferencedArtifacts(t.Context(), keys); err != nil || len(got) != n {
			t.Errorf("%d artifacts are unreferenced, want %d; error: %v", len(got), n, err)
		}
	}
	wantUnreferenced(0)
	f.fail()
	wantUnreferenced(0)
	f.MustApply(&command.Delete{Jobs: []job.ID{f.id}})
	wantUnreferenced(len(keys))
}

// A retry of the parent runs only the unsuccessful child again.
func TestOnlyRetryableChildKeepsArtifactInPayload(t *testing.T) {
	f := newStepsFixture(t)
	page := f.childPage(job.StepMap, 2)
	digests := []model.Key{model.Key(fmt.Sprintf("sha256:%064d", 0)), model.Key(fmt.Sprintf("sha256:%064d", 1))}
	for i, digest := range digests {
		page.Children[i].Job.Spec.Payload = job.JSON(`"` + digest + `"`)
	}
	ids := f.spawn(page)

	f.child(ids[0]).complete("1")
	f.child(ids[1]).fail()
	f.fail()

	got, err := f.Machine.Query().UnreferencedArtifacts(t.Context(), map[model.Key]bool{digests[0]: true, digests[1]: true})
	if err != nil || len(got) != 1 || !got[digests[0]] {
		t.Errorf("unreferenced artifacts = %v, %v; want only %s", got, err, digests[0])
	}
	f.VerifyAndHash()
}

func TestChildStepIsAwaitedUntilASuspensionOmitsIt(t *testing.T) {
	f := newStepsFixture(t)
	f.spawn(f.childPage(job.StepInvoke, 1))
	if got := model.AwaitedSteps(f.Job(f.id).Steps); !slices.Equal(got, []string{"s"}) {
		t.Errorf("before any suspension, the awaited steps are %q, want s", got)
	}

	f.suspend("other")
	if got := model.AwaitedSteps(f.Job(f.id).Steps); len(got) > 0 {
		t.Errorf("after the suspension, the awaited steps are %q, want none", got)
	}
}
