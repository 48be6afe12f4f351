package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestDependsOn(t *testing.T) {
	t.Parallel()
	t.Run("the job becomes ready in the entry that finishes its last dependency", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x, y := h.MustApply(machinetest.SubmitCommand(nil)).Job, h.MustApply(machinetest.SubmitCommand(nil)).Job
		id := h.MustApply(machinetest.DependentSubmit(x, y)).Job
		h.WantJobState(id, job.Scheduled, x, y)
		h.CheckConsistency()
		h.MustApply(&command.MarkPending{Jobs: []job.ID{id}})
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		h.WantJobState(id, job.Scheduled, y)
		if e := lastEvent(h, id); e.Type != job.JobDependenciesChanged || !strings.Contains(e.Detail, "completed") {
			t.Errorf("got last event %+v, want a report of the completed dependency", e)
		}
		h.Reopen()
		dispatchAndFinish(h, y, job.OutcomeCompleted, job.Completed)
		h.WantJobState(id, job.Pending)
		if j := h.Job(id); j.ReadyAt != h.Now || lastEvent(h, id).Type != job.JobReady {
			t.Errorf("got ready time offset %d and last event %+v, want 0 and JobReady", j.ReadyAt-h.Now, lastEvent(h, id))
		}
		h.CheckConsistency()
	})
	t.Run("completed dependencies are already satisfied", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		h.WantJobState(h.MustApply(machinetest.DependentSubmit(x)).Job, job.Pending)
		c := machinetest.DependentSubmit(x, 99) // job 99 does not exist, but the command lists it as already completed
		c.CompletedDeps = []job.ID{99}
		h.WantJobState(h.MustApply(c).Job, job.Pending)
	})
	t.Run("unknown dependencies are rejected", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(&command.SetNamespace{Name: "a"})
		h.MustReject(machinetest.DependentSubmit(7), "unknown_dependency")
		h.MustReject(machinetest.DependentSubmit(applyInNamespace(h, "a", machinetest.SubmitCommand(nil)).Job), "unknown_dependency")
	})
	t.Run("the job's own delay still applies", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		c := machinetest.DependentSubmit(x)
		c.Delay = 1000
		id := h.MustApply(c).Job
		at := h.Now + 1000
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		h.WantJobState(id, job.Scheduled)
		if j := h.Job(id); j.ReadyAt != at {
			t.Errorf("got ready time %d, want %d", j.ReadyAt, at)
		}
	})
	t.Run("promoting the job ignores its dependencies", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		id := h.MustApply(machinetest.DependentSubmit(x)).Job
		h.MustApply(&command.Promote{Job: id})
		h.WantJobState(id, job.Pending)
		h.CheckConsistency()
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		h.WantJobState(id, job.Pending)
	})
	t.Run("a cancelled job is unlinked and waits again when retried", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		id := h.MustApply(machinetest.DependentSubmit(x)).Job
		h.MustApply(&command.Cancel{Job: id})
		h.WantJobState(id, job.Cancelled, x)
		if h.Job(x).HasDependents() {
			t.Error("the cancelled job is still listed as a dependent")
		}
		h.MustApply(&command.Retry{Job: id})
		h.WantJobState(id, job.Scheduled, x)
		h.CheckConsistency()
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		h.WantJobState(id, job.Pending)
	})
	t.Run("jobs waiting for dependencies are not listed as due", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		for range 3 {
			h.MustApply(machinetest.DependentSubmit(x))
		}
		late := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.RunAt = h.Now + 1000 })).Job
		for range 2 {
			h.Flush()
			if due, next, err := h.Machine.Query().DueJobIDs(t.Context(), h.Now, 10); err != nil || len(due) != 0 || next != h.Job(late).ReadyAt {
				t.Errorf("DueJobIDs = %v, next in %d ms, %v; want no due jobs", due, next-h.Now, err)
			}
			if due, _, err := h.Machine.Query().DueJobIDs(t.Context(), h.Now+5000, 10); err != nil || !slices.Equal(due, []job.ID{late}) {
				t.Errorf("DueJobIDs after the delay = %v, %v; want only the delayed job", due, err)
			}
			h.Reopen()
		}
	})
}

func TestDependsOn_failures(t *testing.T) {
	t.Parallel()
	t.Run("fail", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x, y := h.MustApply(machinetest.SubmitCommand(nil)).Job, h.MustApply(machinetest.SubmitCommand(nil)).Job
		id := h.MustApply(machinetest.DependentSubmit(x, y)).Job
		next := h.MustApply(machinetest.DependentSubmit(id)).Job
		h.MustApply(&command.Cancel{Job: x})
		h.WantJobState(id, job.Failed, x, y)
		h.WantJobState(next, job.Failed, id)
		j := h.Job(id)
		if j.Error == nil || j.Error.Kind != "dependency" || !strings.Contains(j.Error.Message, "dependency job 1 ") || j.FinishedAt != h.Now || lastEvent(h, id).Type != job.JobFailed {
			t.Errorf("got %+v, want a job that failed because of its dependency", j)
		}
		if h.Job(y).HasDependents() {
			t.Error("the failed job is still listed as a dependent")
		}
		h.CheckConsistency()
		// A job submitted after its dependency was cancelled fails immediately.
		h.WantJobState(h.MustApply(machinetest.DependentSubmit(x)).Job, job.Failed, x)
		// Retried jobs run in dependency order, regardless of the order in which they were retried.
		h.MustApply(&command.Retry{Job: next})
		h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}})
		h.WantJobState(next, job.Scheduled, id)
		h.WantJobState(id, job.Scheduled, x, y)
		h.CheckConsistency()
		h.MustApply(&command.Retry{Job: x})
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		dispatchAndFinish(h, y, job.OutcomeCompleted, job.Completed)
		h.WantJobState(id, job.Pending)
		dispatchAndFinish(h, id, job.OutcomeCompleted, job.Completed)
		h.WantJobState(next, job.Pending)
		h.CheckConsistency()
	})
	t.Run("continue", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		id := h.MustApply(machinetest.DependentSubmitWithPolicy(job.DependencyFailureContinue, x)).Job
		dispatchAndFinish(h, x, job.OutcomeFailed, job.Failed)
		h.WantJobState(id, job.Pending)
		h.WantJobState(h.MustApply(machinetest.DependentSubmitWithPolicy(job.DependencyFailureContinue, x)).Job, job.Pending)
		h.CheckConsistency()
	})
	t.Run("wait", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		id := h.MustApply(machinetest.DependentSubmitWithPolicy(job.DependencyFailureWait, x)).Job
		for range 2 {
			dispatchAndFinish(h, x, job.OutcomeFailed, job.Failed)
			h.WantJobState(id, job.Scheduled, x)
			late := h.MustApply(machinetest.DependentSubmitWithPolicy(job.DependencyFailureWait, x)).Job
			h.WantJobState(late, job.Scheduled, x)
			h.Reopen()
			if r := h.MustApply(&command.Delete{Jobs: []job.ID{x}}); r.AffectedCount != 0 {
				t.Error("a job with waiting dependents was deleted")
			}
			h.CheckConsistency()
			h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{x}})
		}
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		h.WantJobState(id, job.Pending)
		if h.Job(x).Relations != nil {
			t.Errorf("got relations %+v, want nil", h.Job(x).Relations)
		}
		h.CheckConsistency()
	})
}

func TestDependsOnInAtomicSubmit(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	on := func(places ...int) command.Submit {
		return *machinetest.SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Items: places} })
	}
	r := h.MustApply(&command.SubmitAll{Jobs: []command.Submit{*machinetest.SubmitCommand(nil), on(0), on(0, 1)}})
	h.WantJobState(r.Jobs[1], job.Scheduled, r.Jobs[0])
	h.WantJobState(r.Jobs[2], job.Scheduled, r.Jobs[0], r.Jobs[1])
	h.MustReject(&command.SubmitAll{Jobs: []command.Submit{on(0)}}, "unknown_dependency")
	h.MustReject(&command.SubmitAll{Jobs: []command.Submit{*machinetest.SubmitCommand(nil), on(2), on(0)}}, "unknown_dependency")
	alone := on(0)
	h.MustReject(&alone, "unknown_dependency")
	h.CheckConsistency()
}

// TestManyDependentsAreNotifiedInSteps creates more dependents than one log entry may notify, both
// as a fan-out and as a chain. The dependents that exceed the limit must be notified by repeated
// NotifyDependents commands.
func TestManyDependentsAreNotifiedInSteps(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const n = 2*jobs.MaxNotifyCostPerEntry + 7
	rest := func(h *machinetest.Harness) (steps int) {
		h.T.Helper()
		for {
			h.Flush()
			ids, _, err := h.Machine.Query().JobIDsDueForCheck(t.Context(), h.Now, 100)
			if err != nil {
				h.T.Fatal(err)
			}
			if len(ids) == 0 {
				return steps
			}
			if !h.Job(ids[0]).NotifyingDependents() || jobIDOfLastReleaseEvent(h) != ids[0] {
				h.T.Fatalf("job %d is due for a check, but the last release event is for job %d", ids[0], jobIDOfLastReleaseEvent(h))
			}
			h.Reopen()
			h.MustApply(&command.NotifyDependents{Job: ids[0]})
			steps++
		}
	}
	t.Run("fan-out", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		x := h.MustApply(machinetest.SubmitCommand(nil)).Job
		all := &command.SubmitAll{Jobs: make([]command.Submit, n)}
		for i := range all.Jobs {
			all.Jobs[i] = *machinetest.DependentSubmit(x)
		}
		h.MustApply(all)
		dispatchAndFinish(h, x, job.OutcomeCompleted, job.Completed)
		if got := h.Machine.Stats().Jobs[job.Pending]; got != jobs.MaxNotifyCostPerEntry {
			t.Errorf("one entry made %d jobs ready, want maxNotifyCostPerEntry", got)
		}
		if r := h.MustApply(&command.Delete{Jobs: []job.ID{x}}); r.AffectedCount != 0 {
			t.Error("the job was deleted before all its dependents were notified")
		}
		if steps := rest(h); steps != 2 {
			t.Errorf("got %d NotifyDependents commands, want 2", steps)
		}
		if s := h.Machine.Stats(); s.Jobs[job.Pending] != n || s.Jobs[job.Scheduled] != 0 {
			t.Errorf("got job counts %v, want all dependents pending", s.Jobs)
		}
		h.CheckConsistency()
	})
	t.Run("chain", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		all := &command.SubmitAll{Jobs: []command.Submit{*machinetest.SubmitCommand(nil)}}
		for i := range n {
			all.Jobs = append(all.Jobs, *machinetest.SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Items: []int{i}} }))
		}
		first := h.MustApply(all).Jobs[0]
		h.MustApply(&command.Cancel{Job: first})
		if got := h.Machine.Stats().Jobs[job.Failed]; got != jobs.MaxNotifyCostPerEntry {
			t.Errorf("one entry failed %d jobs, want maxNotifyCostPerEntry", got)
		}
		rest(h)
		if s := h.Machine.Stats(); s.Jobs[job.Failed] != n || s.Jobs[job.Scheduled] != 0 {
			t.Errorf("got job counts %v, want all dependents failed", s.Jobs)
		}
		h.CheckConsistency()
	})
}

// jobIDOfLastReleaseEvent returns the job of the latest JobReleasingDependents event.
func jobIDOfLastReleaseEvent(ha *machinetest.Harness) (id job.ID) {
	ha.T.Helper()
	for _, e := range machinetest.AllFeedEvents(ha.T, ha.Machine) {
		if e.Type == job.JobReleasingDependents {
			id = e.Job
		}
	}
	return id
}

func TestDependentCountIsLimited(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	x := h.MustApply(machinetest.SubmitCommand(nil)).Job
	all := &command.SubmitAll{Jobs: make([]command.Submit, job.MaxDependents)}
	for i := range all.Jobs {
		all.Jobs[i] = *machinetest.DependentSubmit(x)
	}
	h.MustApply(all)
	h.MustReject(machinetest.DependentSubmit(x), "too_many_dependents")
}
