package featuretest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/internal/model"
)

// uniqueSubmit returns a unique submission. Submissions with the same digest are duplicates.
func uniqueSubmit(digest string, change func(*model.Unique)) *command.Submit {
	return machinetest.SubmitCommand(func(s *model.Spec) {
		s.Unique = &model.Unique{Digest: digest}
		if change != nil {
			change(s.Unique)
		}
	})
}

func withConflictPolicy(x job.OnConflict) func(*model.Unique) {
	return func(u *model.Unique) { u.OnConflict = x }
}

func TestUnique(t *testing.T) {
	t.Parallel()
	t.Run("duplicates return the existing job until it finishes", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(uniqueSubmit("a", nil)).Job
		for range 2 {
			if r := h.MustApply(uniqueSubmit("a", nil)); r.Job != first || !r.Existing || r.DedupOutcome != job.DedupReturned {
				t.Errorf("duplicate returned %+v, want the existing job", r)
			}
			h.Reopen()
		}
		if r := h.MustApply(uniqueSubmit("b", nil)); r.Existing {
			t.Error("a submission with a different digest was deduplicated")
		}
		h.Dispatch(first)
		if r := h.MustApply(uniqueSubmit("a", nil)); r.Job != first {
			t.Errorf("while the job is running: got %+v, want the existing job", r)
		}
		h.FinishAttempt(first, job.OutcomeFailed, job.Scheduled, func(c *command.FinishAttempt) { c.RunAt = h.Now + 1000 })
		if r := h.MustApply(uniqueSubmit("a", nil)); r.Job != first {
			t.Errorf("between attempts: got %+v, want the existing job", r)
		}
		h.MustApply(&command.Cancel{Job: first})
		second := h.MustApply(uniqueSubmit("a", nil))
		if second.Existing || second.DedupOutcome != 0 {
			t.Errorf("after the job finished: got %+v, want a new job", second)
		}
		h.CheckConsistency()
	})
	t.Run("keys are scoped to a namespace", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(&command.SetNamespace{Name: "team-a"})
		here, there := applyInNamespace(h, "", uniqueSubmit("a", nil)).Job, applyInNamespace(h, "team-a", uniqueSubmit("a", nil)).Job
		if here == there || applyInNamespace(h, "team-a", uniqueSubmit("a", nil)).Job != there {
			t.Errorf("got jobs %d and %d, want one job per namespace", here, there)
		}
		h.CheckConsistency()
	})
	t.Run("the error identifies the conflicting job", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(uniqueSubmit("a", nil)).Job
		if err := h.MustReject(uniqueSubmit("a", withConflictPolicy(job.ConflictReject)), "not_unique"); err.Job != first || err.Kind != job.Conflict {
			t.Errorf("got error %+v, want a conflict with the first job", err)
		}
	})
	t.Run("uniqueness applies only in the listed states", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		waiting := func(u *model.Unique) { u.States = job.StatesOf(job.Scheduled, job.Pending) }
		first := h.MustApply(uniqueSubmit("a", waiting)).Job
		h.Dispatch(first)
		second := h.MustApply(uniqueSubmit("a", waiting))
		if second.Existing {
			t.Error("a running job blocked a duplicate although its state is not listed")
		}
		// The first job fails and returns to pending, so both jobs are now waiting. The second job
		// holds the deduplication key, so a new duplicate must match the second job.
		h.FinishAttempt(first, job.OutcomeFailed, job.Pending, nil)
		if r := h.MustApply(uniqueSubmit("a", waiting)); r.Job != second.Job {
			t.Errorf("with jobs %d and %d waiting, a duplicate matched job %d, want the second", first, second.Job, r.Job)
		}
		h.MustApply(&command.Cancel{Job: second.Job})
		h.Dispatch(first)
		h.FinishAttempt(first, job.OutcomeFailed, job.Pending, nil)
		if r := h.MustApply(uniqueSubmit("a", waiting)); r.Job != first {
			t.Errorf("job %d did not reacquire the free key: duplicate returned %+v", first, r)
		}
		h.CheckConsistency()
	})
	t.Run("a finished job in a listed state blocks duplicates until it is deleted", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		forever := func(u *model.Unique) { u.States = job.StatesOf(job.States...) }
		first := h.MustApply(uniqueSubmit("a", forever)).Job
		dispatchAndFinish(h, first, job.OutcomeCompleted, job.Completed)
		h.SubmitAndCompleteJobs(segment.MinJobsPerSegment)
		h.Reopen()
		if r := h.MustApply(uniqueSubmit("a", forever)); r.Job != first {
			t.Errorf("got %+v", r)
		}
		if err := h.MustReject(uniqueSubmit("a", withConflictPolicy(job.ConflictReplace)), "not_unique"); !strings.Contains(err.Message, "completed") {
			t.Errorf("got error %v, want it to mention the completed state", err)
		}
		h.CheckConsistency()
		h.MustApply(&command.Delete{Jobs: []job.ID{first}})
		if r := h.MustApply(uniqueSubmit("a", forever)); r.Existing {
			t.Error("the key of a deleted job still blocks duplicates")
		}
		h.CheckConsistency()
	})
	t.Run("uniqueness lasts for the period", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		hour := func(u *model.Unique) { u.Period = job.Hour }
		first := h.MustApply(uniqueSubmit("a", hour)).Job
		dispatchAndFinish(h, first, job.OutcomeCompleted, job.Completed)
		h.Now += job.Time(job.Hour) - 100
		if r := h.MustApply(uniqueSubmit("a", hour)); r.Job != first {
			t.Errorf("within the period: got %+v, want the existing job", r)
		}
		h.CheckConsistency()
		h.Now += 200
		second := h.MustApply(uniqueSubmit("a", hour))
		if second.Existing {
			t.Error("the job still blocks duplicates after the period")
		}
		h.CheckConsistency()
		h.MustApply(&command.Delete{Jobs: []job.ID{first}})
		if r := h.MustApply(uniqueSubmit("a", hour)); r.Job != second.Job {
			t.Errorf("deleting the first job released the second job's key: %+v", r)
		}
		h.CheckConsistency()
	})
	t.Run("a finished job can be retried only if its key is free", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(uniqueSubmit("a", nil)).Job
		dispatchAndFinish(h, first, job.OutcomeFailed, job.Failed)
		second := h.MustApply(uniqueSubmit("a", nil)).Job
		if err := h.MustReject(&command.Retry{Job: first}, "not_unique"); err.Job != second {
			t.Errorf("got error %+v, want a conflict with the second job", err)
		}
		dispatchAndFinish(h, second, job.OutcomeFailed, job.Failed)
		if r := h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{first, second}}); r.AffectedCount != 1 || h.Job(first).State != job.Pending || h.Job(second).State != job.Failed {
			t.Errorf("retry returned %+v with states %s and %s, want only the first job pending", r, h.Job(first).State, h.Job(second).State)
		}
		if r := h.MustApply(uniqueSubmit("a", nil)); r.Job != first {
			t.Errorf("duplicate returned %+v, want the retried job", r)
		}
		h.CheckConsistency()
	})
	t.Run("a tick is skipped while a duplicate job exists", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		c := &command.SetSchedule{Name: "s", IntervalAnchor: 1000, TickCursor: h.Now, NextTickAt: h.Now + 100, Spec: model.ScheduleSpec{
			Expressions: []string{"@daily"}, Template: model.Template{Spec: uniqueSubmit("a", nil).Spec},
		}}
		model.NormalizeScheduleSpec(&c.Spec)
		h.MustApply(c)
		by := h.MustApply(uniqueSubmit("a", nil)).Job
		if r := h.MustApply(tickCommand(h, "s", 100, job.TickFired)); r.Job != 0 {
			t.Errorf("the tick created job %d, want none", r.Job)
		}
		h.MustReject(&command.TriggerSchedule{Schedule: "s"}, "not_unique")
		h.MustApply(&command.Cancel{Job: by})
		created := h.MustApply(tickCommand(h, "s", 200, job.TickFired)).Job
		if created == 0 || h.MustApply(uniqueSubmit("a", nil)).Job != created {
			t.Errorf("the tick's job (%d) is missing or does not hold the unique key", created)
		}
		wantOutcomes(h, 0, "") // a duplicate is not a failure
		if got := tickActions(h, "s"); !slices.Equal(got, []job.TickAction{job.TickSkipped, job.TickFired}) {
			t.Errorf("got tick actions %v, want skipped, fired", got)
		}
		h.CheckConsistency()
	})
}

func TestUnique_replace(t *testing.T) {
	t.Parallel()
	replace := func(payload string, change func(*model.Spec)) *command.Submit {
		c := uniqueSubmit("a", withConflictPolicy(job.ConflictReplace))
		c.Spec.Payload = job.JSON(payload)
		if change != nil {
			change(&c.Spec)
		}
		return c
	}
	t.Run("a waiting job is replaced in place", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(uniqueSubmitWithIdempotencyKey("k")).Job
		was := h.Job(first)
		r := h.MustApply(replace(`2`, func(s *model.Spec) { s.IdempotencyKey, s.Tags = "other", []string{"new"} }))
		j := h.Job(first)
		if r.Job != first || r.DedupOutcome != job.DedupReplaced || string(j.Payload) != "2" || len(j.Tags) != 1 || j.IdempotencyKey != "k" || j.ReadyAt != was.ReadyAt || j.Rev != was.Rev+1 {
			t.Errorf("got %+v, %+v", r, j)
		}
		if e := lastEvent(h, first); e.Type != job.JobMerged || e.Detail == "" {
			t.Errorf("got last event %+v, want JobMerged with a detail", e)
		}
		at := h.Now.Add(job.Hour)
		h.MustApply(replace(`3`, func(s *model.Spec) { s.RunAt = at }))
		if j := h.Job(first); j.State != job.Scheduled || j.ReadyAt != at {
			t.Errorf("with run_at: got state %s, ready at %s; want scheduled in an hour", j.State, j.ReadyAt)
		}
		h.MustApply(replace(`4`, nil))
		if j := h.Job(first); j.State != job.Pending || j.ReadyAt != h.Now || string(j.Payload) != "4" {
			t.Errorf("without run_at: got %+v, want a pending job", j)
		}
		h.MustApply(replace(`5`, func(s *model.Spec) { s.Queue = "other" }))
		if j, e := h.Job(first), lastEvent(h, first); j.Queue != "other" || !j.QueueChanged || e.FromQueue != "default" {
			t.Errorf("the queue change was not recorded: job %+v, event %+v", j, e)
		}
		h.MustReject(replace(`6`, func(s *model.Spec) { s.FairnessKey = "x" }), "not_unique")
		h.CheckConsistency()
	})
	t.Run("the replacement of a running job waits for it", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(uniqueSubmit("a", nil)).Job
		h.Dispatch(first)
		second := h.MustApply(replace(`2`, nil))
		if j := h.Job(second.Job); second.Existing || j.State != job.Scheduled || !slices.Equal(j.WaitingFor, []job.ID{first}) {
			t.Fatalf("got %+v, %+v", second, j)
		}
		third := h.MustApply(replace(`3`, nil))
		if j := h.Job(second.Job); third.Job != second.Job || third.DedupOutcome != job.DedupReplaced || j.State != job.Scheduled || string(j.Payload) != "3" {
			t.Errorf("the waiting job was not replaced: result %+v, job %+v", third, j)
		}
		h.CheckConsistency()
		h.FinishAttempt(first, job.OutcomeFailed, job.Pending, nil)
		if h.Job(second.Job).State != job.Scheduled {
			t.Error("the second job became ready before the first finished")
		}
		dispatchAndFinish(h, first, job.OutcomeFailed, job.Failed)
		if j := h.Job(second.Job); j.State != job.Pending || j.WaitingFor != nil {
			t.Errorf("after the first job finished: got %+v, want the second job pending", j)
		}
		h.CheckConsistency()
	})
}

func TestUniqueKeyReturnsToRunningJobWhenSuccessorEnds(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(h *machinetest.Harness, id job.ID){
		"cancelled": func(h *machinetest.Harness, id job.ID) { h.MustApply(&command.Cancel{Job: id}) },
		"expired":   func(h *machinetest.Harness, id job.ID) { h.MustApply(&command.Expire{Job: id}) },
	} {
		t.Run(name, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{})
			first := h.MustApply(uniqueSubmit("d", nil)).Job
			h.Dispatch(first)
			c := uniqueSubmit("d", withConflictPolicy(job.ConflictReplace))
			c.Spec.ExpiresAt = h.Now + 1
			next := h.MustApply(c).Job
			if next == first {
				t.Fatal("no successor was created for the running job")
			}
			h.Now += 10
			end(h, next)
			if !h.Job(next).State.Terminal() {
				t.Fatalf("successor has state %s, want a terminal state", h.Job(next).State)
			}
			if r := h.MustApply(uniqueSubmit("d", nil)); r.Job != first {
				t.Errorf("duplicate job %d was created while job %d is running", r.Job, first)
			}
			h.FinishAttempt(first, job.OutcomeCompleted, job.Completed, nil)
			if r := h.MustApply(uniqueSubmit("d", nil)); r.Existing {
				t.Error("the key was not released after the job completed")
			}
			h.CheckConsistency()
		})
	}
}

func uniqueSubmitWithIdempotencyKey(key string) *command.Submit {
	c := uniqueSubmit("a", nil)
	c.Spec.IdempotencyKey = key
	return c
}

func TestUniqueInAtomicSubmit(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	all := func(jobs ...*command.Submit) *command.SubmitAll {
		c := &command.SubmitAll{}
		for _, s := range jobs {
			c.Jobs = append(c.Jobs, *s)
		}
		return c
	}
	r := h.MustApply(all(uniqueSubmit("a", nil), uniqueSubmit("b", nil), uniqueSubmit("a", nil)))
	if r.Jobs[0] != r.Jobs[2] || r.Jobs[0] == r.Jobs[1] || r.AffectedCount != 2 {
		t.Errorf("got %+v", r)
	}
	before := h.Machine.Stats().Jobs[job.Pending]
	h.MustReject(all(machinetest.SubmitCommand(nil), uniqueSubmit("c", nil), uniqueSubmit("c", withConflictPolicy(job.ConflictReject))), "not_unique")
	h.MustReject(all(machinetest.SubmitCommand(nil), uniqueSubmit("a", withConflictPolicy(job.ConflictReject))), "not_unique")
	if n := h.Machine.Stats().Jobs[job.Pending]; n != before {
		t.Errorf("rejected submissions created %d jobs, want 0", n-before)
	}
	h.CheckConsistency()
}

func debouncedSubmit(payload string) *command.Submit {
	return machinetest.SubmitCommand(func(s *model.Spec) {
		s.Payload, s.Debounce = job.JSON(payload), &job.Debounce{Key: "k", Wait: 1000, MaxWait: 2500}
	})
}

func TestDebounce(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	first := h.MustApply(debouncedSubmit(`1`)).Job
	start := h.Now
	if j := h.Job(first); j.State != job.Scheduled || j.ReadyAt != start+1000 {
		t.Fatalf("got state %s, ready after %d ms; want scheduled, 1000 ms", j.State, j.ReadyAt-start)
	}
	for i, want := range []job.Time{1900, 2500, 2500} { // each submission postpones the job, up to max_wait after the first submission
		h.Now = start + job.Time(i+1)*900 - 1
		r := h.MustApply(debouncedSubmit(fmt.Sprint(i)))
		if j := h.Job(first); r.Job != first || r.DedupOutcome != job.DedupDebounced || j.ReadyAt != start+want || string(j.Payload) != fmt.Sprint(i) {
			t.Errorf("submission %d was not debounced correctly: result %+v, ready after %d ms, payload %s", i, r, j.ReadyAt-start, j.Payload)
		}
		h.Reopen()
	}
	h.CheckConsistency()
	h.Now = start + 2500
	h.MustApply(&command.MarkPending{Jobs: []job.ID{first}})
	if r := h.MustApply(debouncedSubmit(`9`)); r.Existing {
		t.Errorf("a pending job was debounced: %+v", r)
	}
	// A job that is scheduled for a retry is not debounced.
	h.Dispatch(first)
	h.FinishAttempt(first, job.OutcomeFailed, job.Scheduled, func(c *command.FinishAttempt) { c.RunAt = h.Now + 1000 })
	if r := h.MustApply(debouncedSubmit(`10`)); r.Job == first {
		t.Error("a job that had already started was debounced")
	}
	h.CheckConsistency()
}

func collectingSubmit(payload string, maxPayloads int) *command.Submit {
	return machinetest.SubmitCommand(func(s *model.Spec) {
		s.Payload, s.Collect = job.JSON(payload), &job.Collect{Key: "k", Max: maxPayloads, Wait: 1000}
	})
}

func TestCollect(t *testing.T) {
	t.Parallel()
	t.Run("becomes ready at the maximum number of payloads", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(collectingSubmit(`{"n":1}`, 3)).Job
		if j := h.Job(first); j.State != job.Scheduled || j.ReadyAt != h.Now+1000 || len(j.Payload) != 0 {
			t.Fatalf("got %+v", j)
		}
		if r := h.MustApply(collectingSubmit(``, 3)); r.Job != first || r.DedupOutcome != job.DedupCollected {
			t.Errorf("got %+v", r)
		}
		h.CheckConsistency()
		h.Reopen()
		h.MustApply(collectingSubmit(`"x"`, 3))
		if j := h.Job(first); j.State != job.Pending || j.ReadyAt != h.Now || string(j.Payload) != `[{"n":1},null,"x"]` || j.Collected != nil {
			t.Errorf("got state %s, payload %s; want pending with three payloads", j.State, j.Payload)
		}
		if r := h.MustApply(collectingSubmit(`2`, 3)); r.Existing {
			t.Error("a full job collected another payload")
		}
		h.CheckConsistency()
	})
	t.Run("becomes ready when the wait expires", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(collectingSubmit(`1`, 3)).Job
		h.Now += 1000
		h.MustApply(&command.MarkPending{Jobs: []job.ID{first}})
		if j := h.Job(first); j.State != job.Pending || string(j.Payload) != `[1]` {
			t.Errorf("got state %s, payload %s; want pending, [1]", j.State, j.Payload)
		}
	})
	t.Run("a payload that does not fit starts a new job", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		half := `"` + strings.Repeat("x", job.MaxPayloadBytes/2) + `"`
		first := h.MustApply(collectingSubmit(half, 9)).Job
		second := h.MustApply(collectingSubmit(half, 9))
		if second.Existing || h.Job(first).State != job.Pending || len(h.Job(first).Payload) != len(half)+2 {
			t.Errorf("got %+v, want a new job; the first job is %s with %d payload bytes", second, h.Job(first).State, len(h.Job(first).Payload))
		}
		if r := h.MustApply(collectingSubmit(`1`, 9)); r.Job != second.Job {
			t.Errorf("got %+v", r)
		}
		h.CheckConsistency()
	})
	t.Run("a cancelled job keeps its collected payloads", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(collectingSubmit(`1`, 3)).Job
		h.MustApply(&command.Cancel{Job: first})
		h.MustApply(&command.Retry{Job: first})
		if j := h.Job(first); j.State != job.Pending || string(j.Payload) != `[1]` {
			t.Errorf("got state %s, payload %s; want pending, [1]", j.State, j.Payload)
		}
		h.CheckConsistency()
	})
}
