package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// dependentSubmit is a submission that waits for the end of other jobs.
func dependentSubmit(on ...job.ID) *command.Submit {
	return dependentSubmitWithPolicy(job.DependencyFailureFail, on...)
}

func dependentSubmitWithPolicy(f job.DependencyFailurePolicy, on ...job.ID) *command.Submit {
	return submitCommand(func(s *job.Spec) { s.DependsOn = &job.DependsOn{Jobs: on, OnFailure: f} })
}

// wantJobState checks the state of a job, and for whom it waits.
func (ha *harness) wantJobState(id job.ID, want job.State, on ...job.ID) {
	ha.t.Helper()
	if j := ha.job(id); j.State != want || !slices.Equal(j.WaitingFor, on) {
		ha.t.Errorf("job %d is %s and waits for %v, want %s and %v", id, j.State, j.WaitingFor, want, on)
	}
}

func TestDependsOn(t *testing.T) {
	t.Parallel()
	t.Run("the last end makes it ready in the same entry", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x, y := b.mustApply(submitCommand(nil)).Job, b.mustApply(submitCommand(nil)).Job
		id := b.mustApply(dependentSubmit(x, y)).Job
		b.wantJobState(id, job.Scheduled, x, y)
		b.checkConsistency()
		b.mustApply(&command.Ready{Jobs: []job.ID{id}})
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		b.wantJobState(id, job.Scheduled, y)
		if e := b.lastEvent(id); e.Type != job.JobWaiting || !strings.Contains(e.Detail, "completed") {
			t.Errorf("the last event is %+v", e)
		}
		b.reopen()
		b.dispatchAndFinish(y, job.OutcomeCompleted, job.Completed)
		b.wantJobState(id, job.Pending)
		if j := b.job(id); j.ReadyAt != b.now || b.lastEvent(id).Type != job.JobReady {
			t.Errorf("it is ready at %d, and the last event is %+v", j.ReadyAt-b.now, b.lastEvent(id))
		}
		b.checkConsistency()
	})
	t.Run("what has completed is not waited for", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		b.wantJobState(b.mustApply(dependentSubmit(x)).Job, job.Pending)
		c := dependentSubmit(x, 99) // the node that took it had found 99
		c.CompletedDeps = []job.ID{99}
		b.wantJobState(b.mustApply(c).Job, job.Pending)
	})
	t.Run("unknown ones are refused", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		b.mustApply(&command.SetNamespace{Name: "a"})
		b.mustReject(dependentSubmit(7), "unknown_dependency")
		b.mustReject(dependentSubmit(b.applyInNamespace("a", submitCommand(nil)).Job), "unknown_dependency")
	})
	t.Run("its own time counts as well", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		c := dependentSubmit(x)
		c.Delay = 1000
		id := b.mustApply(c).Job
		at := b.now + 1000
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		b.wantJobState(id, job.Scheduled)
		if j := b.job(id); j.ReadyAt != at {
			t.Errorf("ready at %d, want %d", j.ReadyAt, at)
		}
	})
	t.Run("promote runs it without waiting", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		id := b.mustApply(dependentSubmit(x)).Job
		b.mustApply(&command.Promote{Job: id})
		b.wantJobState(id, job.Pending)
		b.checkConsistency()
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		b.wantJobState(id, job.Pending)
	})
	t.Run("a cancelled one leaves no trace, and waits again when it is retried", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		id := b.mustApply(dependentSubmit(x)).Job
		b.mustApply(&command.Cancel{Job: id})
		b.wantJobState(id, job.Cancelled, x)
		if b.job(x).HasDependents() {
			t.Error("somebody still waits")
		}
		b.mustApply(&command.Retry{Job: id})
		b.wantJobState(id, job.Scheduled, x)
		b.checkConsistency()
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		b.wantJobState(id, job.Pending)
	})
	t.Run("the due jobs are not held up by those that wait for others", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		for range 3 {
			b.mustApply(dependentSubmit(x))
		}
		late := b.mustApply(submitCommand(func(s *job.Spec) { s.RunAt = b.now + 1000 })).Job
		for range 2 {
			b.flush()
			if due, next, err := b.machine.Query().DueJobIDs(t.Context(), b.now, 10); err != nil || len(due) != 0 || next != b.job(late).ReadyAt {
				t.Errorf("due are %v, next %d, %v", due, next-b.now, err)
			}
			if due, _, err := b.machine.Query().DueJobIDs(t.Context(), b.now+5000, 10); err != nil || !slices.Equal(due, []job.ID{late}) {
				t.Errorf("later are due %v, %v", due, err)
			}
			b.reopen()
		}
	})
}

func TestDependsOn_failures(t *testing.T) {
	t.Parallel()
	t.Run("fail", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x, y := b.mustApply(submitCommand(nil)).Job, b.mustApply(submitCommand(nil)).Job
		id := b.mustApply(dependentSubmit(x, y)).Job
		next := b.mustApply(dependentSubmit(id)).Job
		b.mustApply(&command.Cancel{Job: x})
		b.wantJobState(id, job.Failed, x, y)
		b.wantJobState(next, job.Failed, id)
		j := b.job(id)
		if j.Error == nil || j.Error.Kind != "dependency" || !strings.Contains(j.Error.Message, "job 1,") || j.FinishedAt != b.now || b.lastEvent(id).Type != job.JobFailed {
			t.Errorf("it failed as %+v", j)
		}
		if b.job(y).HasDependents() {
			t.Error("a job that has failed still waits")
		}
		b.checkConsistency()
		// One that comes later ends the same way.
		b.wantJobState(b.mustApply(dependentSubmit(x)).Job, job.Failed, x)
		// Whoever runs them again gets them in their order, whichever comes first.
		b.mustApply(&command.Retry{Job: next})
		b.mustApply(&command.Redrive{Jobs: []job.ID{id}})
		b.wantJobState(next, job.Scheduled, id)
		b.wantJobState(id, job.Scheduled, x, y)
		b.checkConsistency()
		b.mustApply(&command.Retry{Job: x})
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		b.dispatchAndFinish(y, job.OutcomeCompleted, job.Completed)
		b.wantJobState(id, job.Pending)
		b.dispatchAndFinish(id, job.OutcomeCompleted, job.Completed)
		b.wantJobState(next, job.Pending)
		b.checkConsistency()
	})
	t.Run("go on", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		id := b.mustApply(dependentSubmitWithPolicy(job.DependencyFailureContinue, x)).Job
		b.dispatchAndFinish(x, job.OutcomeFailed, job.Failed)
		b.wantJobState(id, job.Pending)
		b.wantJobState(b.mustApply(dependentSubmitWithPolicy(job.DependencyFailureContinue, x)).Job, job.Pending)
		b.checkConsistency()
	})
	t.Run("wait", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		id := b.mustApply(dependentSubmitWithPolicy(job.DependencyFailureWait, x)).Job
		for range 2 {
			b.dispatchAndFinish(x, job.OutcomeFailed, job.Failed)
			b.wantJobState(id, job.Scheduled, x)
			late := b.mustApply(dependentSubmitWithPolicy(job.DependencyFailureWait, x)).Job
			b.wantJobState(late, job.Scheduled, x)
			b.reopen()
			if r := b.mustApply(&command.Delete{Jobs: []job.ID{x}}); r.AffectedCount != 0 {
				t.Error("a job was deleted that others wait for")
			}
			b.checkConsistency()
			b.mustApply(&command.Redrive{Jobs: []job.ID{x}})
		}
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		b.wantJobState(id, job.Pending)
		if b.job(x).Relations != nil {
			t.Errorf("left are %+v", b.job(x).Relations)
		}
		b.checkConsistency()
	})
}

func TestDependsOnInAtomicSubmit(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	on := func(places ...int) command.Submit {
		return *submitCommand(func(s *job.Spec) { s.DependsOn = &job.DependsOn{Items: places} })
	}
	r := b.mustApply(&command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil), on(0), on(0, 1)}})
	b.wantJobState(r.Jobs[1], job.Scheduled, r.Jobs[0])
	b.wantJobState(r.Jobs[2], job.Scheduled, r.Jobs[0], r.Jobs[1])
	b.mustReject(&command.SubmitAll{Jobs: []command.Submit{on(0)}}, "unknown_dependency")
	b.mustReject(&command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil), on(2), on(0)}}, "unknown_dependency")
	alone := on(0)
	b.mustReject(&alone, "unknown_dependency")
	b.checkConsistency()
}

// TestManyDependentsAreNotifiedInSteps has more jobs wait for one than an entry may tell, and a chain that is
// longer: the leader is asked for the rest again and again.
func TestManyDependentsAreNotifiedInSteps(t *testing.T) {
	t.Parallel()
	const n = 2*maxNotifyCostPerEntry + 7
	rest := func(b *harness) (steps int) {
		b.t.Helper()
		for {
			b.flush()
			ids, _, err := b.machine.Query().JobIDsDueForCheck(t.Context(), b.now, 100)
			if err != nil {
				b.t.Fatal(err)
			}
			if len(ids) == 0 {
				return steps
			}
			if !b.job(ids[0]).NotifyingDependents() || b.jobIDOfLastReleaseEvent() != ids[0] {
				b.t.Fatalf("the leader is to look at job %d, and the feed tells of %d", ids[0], b.jobIDOfLastReleaseEvent())
			}
			b.reopen()
			b.mustApply(&command.Release{Job: ids[0]})
			steps++
		}
	}
	t.Run("for one", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		x := b.mustApply(submitCommand(nil)).Job
		all := &command.SubmitAll{Jobs: make([]command.Submit, n)}
		for i := range all.Jobs {
			all.Jobs[i] = *dependentSubmit(x)
		}
		b.mustApply(all)
		b.dispatchAndFinish(x, job.OutcomeCompleted, job.Completed)
		if got := b.machine.Stats().Jobs[job.Pending]; got != maxNotifyCostPerEntry {
			t.Errorf("one entry made %d jobs ready", got)
		}
		if r := b.mustApply(&command.Delete{Jobs: []job.ID{x}}); r.AffectedCount != 0 {
			t.Error("it was deleted before all had heard of its end")
		}
		if steps := rest(b); steps != 2 {
			t.Errorf("the rest took %d steps", steps)
		}
		if s := b.machine.Stats(); s.Jobs[job.Pending] != n || s.Jobs[job.Scheduled] != 0 {
			t.Errorf("in the end there are %v", s.Jobs)
		}
		b.checkConsistency()
	})
	t.Run("in a chain", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		all := &command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil)}}
		for i := range n {
			all.Jobs = append(all.Jobs, *submitCommand(func(s *job.Spec) { s.DependsOn = &job.DependsOn{Items: []int{i}} }))
		}
		first := b.mustApply(all).Jobs[0]
		b.mustApply(&command.Cancel{Job: first})
		if got := b.machine.Stats().Jobs[job.Failed]; got != maxNotifyCostPerEntry {
			t.Errorf("one entry failed %d jobs", got)
		}
		rest(b)
		if s := b.machine.Stats(); s.Jobs[job.Failed] != n || s.Jobs[job.Scheduled] != 0 {
			t.Errorf("in the end there are %v", s.Jobs)
		}
		b.checkConsistency()
	})
}

// jobIDOfLastReleaseEvent is the job of the newest event of that type.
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
	b := newHarnessWithLatestSchema(t)
	x := b.mustApply(submitCommand(nil)).Job
	all := &command.SubmitAll{Jobs: make([]command.Submit, job.MaxDependents)}
	for i := range all.Jobs {
		all.Jobs[i] = *dependentSubmit(x)
	}
	b.mustApply(all)
	b.mustReject(dependentSubmit(x), "too_many_dependents")
}
