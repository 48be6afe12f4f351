package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// dependentSubmit returns a submission that depends on the given jobs.
func dependentSubmit(on ...job.ID) *command.Submit {
	return dependentSubmitWithPolicy(job.DependencyFailureFail, on...)
}

func dependentSubmitWithPolicy(f job.DependencyFailurePolicy, on ...job.ID) *command.Submit {
	return submitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: on, OnFailure: f} })
}

// wantJobState checks a job's state and the dependencies that it is waiting for.
func (ha *harness) wantJobState(id job.ID, want job.State, on ...job.ID) {
	ha.t.Helper()
	if j := ha.job(id); j.State != want || !slices.Equal(j.WaitingFor, on) {
		ha.t.Errorf("job %d is %s and waiting for %v, want %s and %v", id, j.State, j.WaitingFor, want, on)
	}
}

func TestDependsOn(t *testing.T) {
	t.Parallel()
	t.Run("the job becomes ready in the entry that finishes its last dependency", func(t *testing.T) {
		h := newHarness(t, Config{})
		x, y := h.mustApply(submitCommand(nil)).Job, h.mustApply(submitCommand(nil)).Job
		id := h.mustApply(dependentSubmit(x, y)).Job
		h.wantJobState(id, job.Scheduled, x, y)
		h.checkConsistency()
		h.mustApply(&command.MarkPending{Jobs: []job.ID{id}})
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		h.wantJobState(id, job.Scheduled, y)
		if e := h.lastEvent(id); e.Type != job.JobDependenciesChanged || !strings.Contains(e.Detail, "completed") {
			t.Errorf("got last event %+v, want a report of the completed dependency", e)
		}
		h.reopen()
		h.dispatchAndFinish(y, job.OutcomeCompleted, job.Completed)
		h.wantJobState(id, job.Pending)
		if j := h.job(id); j.ReadyAt != h.now || h.lastEvent(id).Type != job.JobReady {
			t.Errorf("got ready time offset %d and last event %+v, want 0 and JobReady", j.ReadyAt-h.now, h.lastEvent(id))
		}
		h.checkConsistency()
	})
	t.Run("completed dependencies are already satisfied", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		h.wantJobState(h.mustApply(dependentSubmit(x)).Job, job.Pending)
		c := dependentSubmit(x, 99) // job 99 does not exist, but the command lists it as already completed
		c.CompletedDeps = []job.ID{99}
		h.wantJobState(h.mustApply(c).Job, job.Pending)
	})
	t.Run("unknown dependencies are rejected", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.mustApply(&command.SetNamespace{Name: "a"})
		h.mustReject(dependentSubmit(7), "unknown_dependency")
		h.mustReject(dependentSubmit(h.applyInNamespace("a", submitCommand(nil)).Job), "unknown_dependency")
	})
	t.Run("the job's own delay still applies", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		c := dependentSubmit(x)
		c.Delay = 1000
		id := h.mustApply(c).Job
		at := h.now + 1000
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		h.wantJobState(id, job.Scheduled)
		if j := h.job(id); j.ReadyAt != at {
			t.Errorf("got ready time %d, want %d", j.ReadyAt, at)
		}
	})
	t.Run("promoting the job ignores its dependencies", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		id := h.mustApply(dependentSubmit(x)).Job
		h.mustApply(&command.Promote{Job: id})
		h.wantJobState(id, job.Pending)
		h.checkConsistency()
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		h.wantJobState(id, job.Pending)
	})
	t.Run("a cancelled job is unlinked and waits again when retried", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		id := h.mustApply(dependentSubmit(x)).Job
		h.mustApply(&command.Cancel{Job: id})
		h.wantJobState(id, job.Cancelled, x)
		if h.job(x).HasDependents() {
			t.Error("the cancelled job is still listed as a dependent")
		}
		h.mustApply(&command.Retry{Job: id})
		h.wantJobState(id, job.Scheduled, x)
		h.checkConsistency()
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		h.wantJobState(id, job.Pending)
	})
	t.Run("jobs waiting for dependencies are not listed as due", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		for range 3 {
			h.mustApply(dependentSubmit(x))
		}
		late := h.mustApply(submitCommand(func(s *model.Spec) { s.RunAt = h.now + 1000 })).Job
		for range 2 {
			h.flush()
			if due, next, err := h.machine.Query().DueJobIDs(t.Context(), h.now, 10); err != nil || len(due) != 0 || next != h.job(late).ReadyAt {
				t.Errorf("DueJobIDs = %v, next in %d ms, %v; want no due jobs", due, next-h.now, err)
			}
			if due, _, err := h.machine.Query().DueJobIDs(t.Context(), h.now+5000, 10); err != nil || !slices.Equal(due, []job.ID{late}) {
				t.Errorf("DueJobIDs after the delay = %v, %v; want only the delayed job", due, err)
			}
			h.reopen()
		}
	})
}

func TestDependsOn_failures(t *testing.T) {
	t.Parallel()
	t.Run("fail", func(t *testing.T) {
		h := newHarness(t, Config{})
		x, y := h.mustApply(submitCommand(nil)).Job, h.mustApply(submitCommand(nil)).Job
		id := h.mustApply(dependentSubmit(x, y)).Job
		next := h.mustApply(dependentSubmit(id)).Job
		h.mustApply(&command.Cancel{Job: x})
		h.wantJobState(id, job.Failed, x, y)
		h.wantJobState(next, job.Failed, id)
		j := h.job(id)
		if j.Error == nil || j.Error.Kind != "dependency" || !strings.Contains(j.Error.Message, "dependency job 1 ") || j.FinishedAt != h.now || h.lastEvent(id).Type != job.JobFailed {
			t.Errorf("got %+v, want a job that failed because of its dependency", j)
		}
		if h.job(y).HasDependents() {
			t.Error("the failed job is still listed as a dependent")
		}
		h.checkConsistency()
		// A job submitted after its dependency was cancelled fails immediately.
		h.wantJobState(h.mustApply(dependentSubmit(x)).Job, job.Failed, x)
		// Retried jobs run in dependency order, regardless of the order in which they were retried.
		h.mustApply(&command.Retry{Job: next})
		h.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}})
		h.wantJobState(next, job.Scheduled, id)
		h.wantJobState(id, job.Scheduled, x, y)
		h.checkConsistency()
		h.mustApply(&command.Retry{Job: x})
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		h.dispatchAndFinish(y, job.OutcomeCompleted, job.Completed)
		h.wantJobState(id, job.Pending)
		h.dispatchAndFinish(id, job.OutcomeCompleted, job.Completed)
		h.wantJobState(next, job.Pending)
		h.checkConsistency()
	})
	t.Run("continue", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		id := h.mustApply(dependentSubmitWithPolicy(job.DependencyFailureContinue, x)).Job
		h.dispatchAndFinish(x, job.OutcomeFailed, job.Failed)
		h.wantJobState(id, job.Pending)
		h.wantJobState(h.mustApply(dependentSubmitWithPolicy(job.DependencyFailureContinue, x)).Job, job.Pending)
		h.checkConsistency()
	})
	t.Run("wait", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		id := h.mustApply(dependentSubmitWithPolicy(job.DependencyFailureWait, x)).Job
		for range 2 {
			h.dispatchAndFinish(x, job.OutcomeFailed, job.Failed)
			h.wantJobState(id, job.Scheduled, x)
			late := h.mustApply(dependentSubmitWithPolicy(job.DependencyFailureWait, x)).Job
			h.wantJobState(late, job.Scheduled, x)
			h.reopen()
			if r := h.mustApply(&command.Delete{Jobs: []job.ID{x}}); r.AffectedCount != 0 {
				t.Error("a job with waiting dependents was deleted")
			}
			h.checkConsistency()
			h.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{x}})
		}
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		h.wantJobState(id, job.Pending)
		if h.job(x).Relations != nil {
			t.Errorf("got relations %+v, want nil", h.job(x).Relations)
		}
		h.checkConsistency()
	})
}

func TestDependsOnInAtomicSubmit(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	on := func(places ...int) command.Submit {
		return *submitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Items: places} })
	}
	r := h.mustApply(&command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil), on(0), on(0, 1)}})
	h.wantJobState(r.Jobs[1], job.Scheduled, r.Jobs[0])
	h.wantJobState(r.Jobs[2], job.Scheduled, r.Jobs[0], r.Jobs[1])
	h.mustReject(&command.SubmitAll{Jobs: []command.Submit{on(0)}}, "unknown_dependency")
	h.mustReject(&command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil), on(2), on(0)}}, "unknown_dependency")
	alone := on(0)
	h.mustReject(&alone, "unknown_dependency")
	h.checkConsistency()
}

// TestManyDependentsAreNotifiedInSteps creates more dependents than one log entry may notify, both
// as a fan-out and as a chain. The dependents that exceed the limit must be notified by repeated
// NotifyDependents commands.
func TestManyDependentsAreNotifiedInSteps(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const n = 2*jobs.MaxNotifyCostPerEntry + 7
	rest := func(h *harness) (steps int) {
		h.t.Helper()
		for {
			h.flush()
			ids, _, err := h.machine.Query().JobIDsDueForCheck(t.Context(), h.now, 100)
			if err != nil {
				h.t.Fatal(err)
			}
			if len(ids) == 0 {
				return steps
			}
			if !h.job(ids[0]).NotifyingDependents() || h.jobIDOfLastReleaseEvent() != ids[0] {
				h.t.Fatalf("job %d is due for a check, but the last release event is for job %d", ids[0], h.jobIDOfLastReleaseEvent())
			}
			h.reopen()
			h.mustApply(&command.NotifyDependents{Job: ids[0]})
			steps++
		}
	}
	t.Run("fan-out", func(t *testing.T) {
		h := newHarness(t, Config{})
		x := h.mustApply(submitCommand(nil)).Job
		all := &command.SubmitAll{Jobs: make([]command.Submit, n)}
		for i := range all.Jobs {
			all.Jobs[i] = *dependentSubmit(x)
		}
		h.mustApply(all)
		h.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		if got := h.machine.Stats().Jobs[job.Pending]; got != jobs.MaxNotifyCostPerEntry {
			t.Errorf("one entry made %d jobs ready, want maxNotifyCostPerEntry", got)
		}
		if r := h.mustApply(&command.Delete{Jobs: []job.ID{x}}); r.AffectedCount != 0 {
			t.Error("the job was deleted before all its dependents were notified")
		}
		if steps := rest(h); steps != 2 {
			t.Errorf("got %d NotifyDependents commands, want 2", steps)
		}
		if s := h.machine.Stats(); s.Jobs[job.Pending] != n || s.Jobs[job.Scheduled] != 0 {
			t.Errorf("got job counts %v, want all dependents pending", s.Jobs)
		}
		h.checkConsistency()
	})
	t.Run("chain", func(t *testing.T) {
		h := newHarness(t, Config{})
		all := &command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil)}}
		for i := range n {
			all.Jobs = append(all.Jobs, *submitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Items: []int{i}} }))
		}
		first := h.mustApply(all).Jobs[0]
		h.mustApply(&command.Cancel{Job: first})
		if got := h.machine.Stats().Jobs[job.Failed]; got != jobs.MaxNotifyCostPerEntry {
			t.Errorf("one entry failed %d jobs, want maxNotifyCostPerEntry", got)
		}
		rest(h)
		if s := h.machine.Stats(); s.Jobs[job.Failed] != n || s.Jobs[job.Scheduled] != 0 {
			t.Errorf("got job counts %v, want all dependents failed", s.Jobs)
		}
		h.checkConsistency()
	})
}

// jobIDOfLastReleaseEvent returns the job of the latest JobReleasingDependents event.
func (ha *harness) jobIDOfLastReleaseEvent() (id job.ID) {
	ha.t.Helper()
	for _, e := range allFeedEvents(ha.t, ha.machine) {
		if e.Type == job.JobReleasingDependents {
			id = e.Job
		}
	}
	return id
}

func TestDependentCountIsLimited(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := newHarness(t, Config{})
	x := h.mustApply(submitCommand(nil)).Job
	all := &command.SubmitAll{Jobs: make([]command.Submit, job.MaxDependents)}
	for i := range all.Jobs {
		all.Jobs[i] = *dependentSubmit(x)
	}
	h.mustApply(all)
	h.mustReject(dependentSubmit(x), "too_many_dependents")
}
