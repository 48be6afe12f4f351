package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestDebounce(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 10)
		submit := func(payload string) command.Result {
			return h.mustApply(&command.Submit{Spec: specWithTestDefaults(model.Spec{Payload: job.JSON(payload), Debounce: &job.Debounce{Wait: 10 * job.Second}})})[0]
		}
		id := submit(`1`).Job
		for _, payload := range []string{`2`, `3`} {
			h.advanceClock(9 * time.Second)
			if r := submit(payload); r.Job != id {
				t.Errorf("got %+v", r)
			}
		}
		h.advanceClock(9 * time.Second)
		h.wantJobState(id, job.Scheduled)
		h.advanceClock(time.Second)
		if d := a.acceptOnlyDispatch(); d.Job != id || string(d.Payload) != `3` {
			t.Errorf("got job %d with payload %s, want the first job with the last payload", d.Job, d.Payload)
		}
	})
}

// TestDeduplicatedSubmitReleasesTentativeSlot checks that the leader releases the agent slot that it
// took for a submission if the submission turns out to be a duplicate. If the slot
// leaked, the scheduler's audit would repair it, and the harness would report the repair.
func TestDeduplicatedSubmitReleasesTentativeSlot(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		x := h.connectAgent("x", 3)
		submit := func(x job.OnConflict) command.Result {
			return h.mustApply(&command.Submit{Spec: specWithTestDefaults(model.Spec{Unique: &model.Unique{Digest: "d", OnConflict: x}})})[0]
		}
		first := submit(job.ConflictReturn).Job
		for range 20 {
			if r := submit(job.ConflictReturn); r.Job != first || r.Dispatched {
				t.Fatalf("got %+v", r)
			}
		}
		second := submit(job.ConflictReplace).Job
		h.wantJobState(second, job.Scheduled)
		x.completeAttempt(x.acceptOnlyDispatch())
		h.wantJobState(second, job.Dispatched)
		x.completeAttempt(x.acceptOnlyDispatch())
		for range 3 {
			h.submitJob(model.Spec{})
		}
		if n := len(x.takeDispatches()); n != 3 {
			t.Errorf("got %d dispatches, want 3", n)
		}
	})
}

// TestUniqueReplaceUpdatesPriority checks that replacing a unique job changes its position in the
// leader's window.
func TestUniqueReplaceUpdatesPriority(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		submit := func(priority int, payload string) job.ID {
			return h.submitJob(model.Spec{Priority: priority, Payload: job.JSON(payload), Unique: &model.Unique{Digest: "d", OnConflict: job.ConflictReplace}})
		}
		id := submit(1, `1`)
		other := h.submitJob(model.Spec{Priority: 5})
		h.advanceClock(time.Second)
		if submit(9, `2`) != id {
			t.Error("the submission created a new job instead of replacing the pending one")
		}
		a := h.connectAgent("x", 1)
		d := a.acceptOnlyDispatch()
		if d.Job != id || string(d.Payload) != `2` {
			t.Errorf("first dispatch is job %d with payload %s, want the replaced job with payload 2", d.Job, d.Payload)
		}
		a.completeAttempt(d)
		if d := a.acceptOnlyDispatch(); d.Job != other {
			t.Errorf("second dispatch is job %d, want the job with priority 5", d.Job)
		}
	})
}

func TestDependsOn(t *testing.T) {
	t.Parallel()
	t.Run("a job starts when its dependency has finished", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 10)
			first := h.submitJob(model.Spec{})
			second := h.submitJob(model.Spec{DependsOn: &job.DependsOn{Jobs: []job.ID{first}}})
			d := a.acceptOnlyDispatch()
			h.advanceClock(time.Minute)
			h.wantJobState(second, job.Scheduled)
			a.completeAttempt(d)
			h.wantJobState(second, job.Dispatched)
		})
	})
	t.Run("many dependents are released in chunks without delay", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			first := h.submitJob(model.Spec{})
			all := &command.SubmitAll{Jobs: make([]command.Submit, 3000)}
			for i := range all.Jobs {
				all.Jobs[i].Spec = specWithTestDefaults(model.Spec{Type: "nobody's", DependsOn: &job.DependsOn{Jobs: []job.ID{first}}})
			}
			h.mustApply(all)
			a := h.connectAgent("x", 1)
			a.completeAttempt(a.acceptOnlyDispatch())
			h.advanceClock(time.Second)
			if q, err := h.machine.Queue("default"); err != nil || q.CountsByState[job.Pending] != 3000 {
				t.Errorf("got counts %v and error %v, want 3000 pending jobs", q.CountsByState, err)
			}
		})
	})
	t.Run("a new leader continues to release dependents", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			first := h.submitJob(model.Spec{})
			all := &command.SubmitAll{Jobs: make([]command.Submit, 3000)}
			for i := range all.Jobs {
				all.Jobs[i].Spec = specWithTestDefaults(model.Spec{DependsOn: &job.DependsOn{Jobs: []job.ID{first}}})
			}
			h.mustApply(all)
			h.stopTerm()
			h.mustApply(&command.Cancel{Job: first})
			h.startTerm()
			h.advanceClock(time.Second)
			if q, err := h.machine.Queue("default"); err != nil || q.CountsByState[job.Failed] != 3000 {
				t.Errorf("got counts %v and error %v, want 3000 failed jobs", q.CountsByState, err)
			}
		})
	})
}
