package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func idempotentSubmit(key, hash string) *command.Submit {
	s := submitCommand(func(spec *model.Spec) { spec.IdempotencyKey = key })
	s.BodyHash = []byte(hash)
	return s
}

func eventTypes(events []model.Event) []job.EventType {
	list := make([]job.EventType, len(events))
	for i := range events {
		list[i] = events[i].Type
	}
	return list
}

func TestSubmit(t *testing.T) {
	t.Parallel()
	t.Run("IDs are sequential across restarts", func(t *testing.T) {
		h := newHarness(t, Config{})
		for want := job.ID(1); want < 4; want++ {
			if r := h.mustApply(submitCommand(nil)); r.Job != want {
				t.Errorf("got ID %d, want %d", r.Job, want)
			}
			h.reopen()
		}
	})
	t.Run("a future run time schedules the job", func(t *testing.T) {
		h := newHarness(t, Config{})
		at := h.now.Add(job.Minute)
		j := h.job(h.mustApply(submitCommand(func(spec *model.Spec) { spec.RunAt = at })).Job)
		if j.State != job.Scheduled || j.ReadyAt != at {
			t.Errorf("got state %s, ready at %s; want scheduled at the run time", j.State, j.ReadyAt)
		}
	})
	t.Run("a past run time does not move the job ahead in the queue", func(t *testing.T) {
		h := newHarness(t, Config{})
		j := h.job(h.mustApply(submitCommand(func(spec *model.Spec) { spec.RunAt = 5 })).Job)
		if j.State != job.Pending || j.ReadyAt != h.now {
			t.Errorf("got state %s, ready at %s; want pending as of now", j.State, j.ReadyAt)
		}
	})
	t.Run("an assigned job is dispatched in the same entry", func(t *testing.T) {
		h := newHarness(t, Config{})
		feed := h.machine.Feed().Subscribe(job.EventID{})
		s := submitCommand(nil)
		a := testAssignment()
		s.Assign = &a
		r := h.mustApply(s)
		j := h.job(r.Job)
		if !r.Dispatched || j.State != job.Dispatched || j.Fence != job.Fence(h.lastIndex) || j.Agent != "agent-1" || j.Rev != 2 {
			t.Errorf("got %+v, %+v", r, j)
		}
		events, err := feed.Next(t.Context())
		if err != nil || !slices.Equal(eventTypes(events), []job.EventType{job.JobSubmitted, job.JobDispatched}) {
			t.Fatalf("got events %v, %v; want JobSubmitted and JobDispatched", events, err)
		}
		if events[0].State != job.Pending || events[1].State != job.Dispatched || events[1].Row != j || events[1].Fence != j.Fence {
			t.Errorf("events %+v", events)
		}
		if q, _ := h.machine.Queue("default"); q.CountsByState[job.Dispatched] != 1 || q.CountsByState[job.Pending] != 0 {
			t.Errorf("got queue counts %v, want 1 dispatched job", q.CountsByState)
		}
	})
	t.Run("the assignment is ignored for a delayed job or a paused queue", func(t *testing.T) {
		h := newHarness(t, Config{})
		a := testAssignment()
		s := submitCommand(func(spec *model.Spec) { spec.RunAt = h.now.Add(job.Hour) })
		s.Assign = &a
		if r := h.mustApply(s); r.Dispatched {
			t.Error("a delayed job was dispatched")
		}
		h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
		s = submitCommand(nil)
		s.Assign = &a
		if r := h.mustApply(s); r.Dispatched || h.job(r.Job).State != job.Pending {
			t.Error("a job in a paused queue was dispatched")
		}
	})
}

func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	for _, flushed := range []bool{false, true} {
		t.Run(fmt.Sprintf("flushed %v", flushed), func(t *testing.T) {
			h := newHarness(t, Config{})
			first := h.mustApply(idempotentSubmit("k", "h")).Job
			if flushed {
				h.reopen()
			}
			if r := h.mustApply(idempotentSubmit("k", "h")); r.Job != first || !r.Existing {
				t.Errorf("the same key and body returned %+v, want the existing job", r)
			}
			if err := h.mustReject(idempotentSubmit("k", "other"), "idempotency_key_reused"); err.Kind != job.IdempotencyMismatch {
				t.Errorf("got error kind %v, want IdempotencyMismatch", err.Kind)
			}
			if r := h.mustApply(idempotentSubmit("k2", "h")); r.Job == first {
				t.Error("a different key returned the same job")
			}
			h.mustApply(&command.Cancel{Job: first})
			h.mustApply(&command.Delete{Jobs: []job.ID{first}})
			if flushed {
				h.reopen()
			}
			if r := h.mustApply(idempotentSubmit("k", "other")); r.Existing {
				t.Error("the key still exists after its job was deleted")
			}
		})
	}
}

func TestSubmitAll(t *testing.T) {
	t.Parallel()
	all := func(jobs ...*command.Submit) *command.SubmitAll {
		c := &command.SubmitAll{}
		for _, s := range jobs {
			c.Jobs = append(c.Jobs, *s)
		}
		return c
	}
	t.Run("creates all jobs", func(t *testing.T) {
		h := newHarness(t, Config{})
		r := h.mustApply(all(submitCommand(nil), submitCommand(nil)))
		if !slices.Equal(r.Jobs, []job.ID{1, 2}) || r.AffectedCount != 2 || r.Existing {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("creates no jobs if one is rejected", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.mustApply(idempotentSubmit("k", "h"))
		err := h.mustReject(all(submitCommand(nil), idempotentSubmit("new", "x"), idempotentSubmit("k", "other")), "idempotency_key_reused")
		if want := "job at index 2 of the batch: "; len(err.Message) < len(want) || err.Message[:len(want)] != want {
			t.Errorf("error %q does not start with the index of the rejected job", err.Message)
		}
		if n := h.machine.Stats().Jobs[job.Pending]; n != 1 {
			t.Errorf("got %d jobs, want 1", n)
		}
		if r := h.mustApply(idempotentSubmit("new", "y")); r.Existing || r.Job != 2 {
			t.Errorf("the rejected batch consumed a key or an ID: %+v", r)
		}
	})
	t.Run("returns existing jobs for known idempotency keys", func(t *testing.T) {
		h := newHarness(t, Config{})
		first := h.mustApply(idempotentSubmit("k", "h")).Job
		r := h.mustApply(all(idempotentSubmit("k", "h"), submitCommand(nil), idempotentSubmit("two", "h"), idempotentSubmit("two", "h")))
		if !slices.Equal(r.Jobs, []job.ID{first, 2, 3, 3}) || r.AffectedCount != 2 || r.Existing {
			t.Errorf("got %+v", r)
		}
		r = h.mustApply(all(idempotentSubmit("k", "h"), idempotentSubmit("two", "h")))
		if !slices.Equal(r.Jobs, []job.ID{first, 3}) || !r.Existing {
			t.Errorf("again: %+v", r)
		}
	})
	t.Run("rejects one key with two bodies in the same batch", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.mustReject(all(idempotentSubmit("k", "1"), idempotentSubmit("k", "2")), "idempotency_key_reused")
		if n := h.machine.Stats().Queues; n != 0 {
			t.Errorf("got %d queues, want 0", n)
		}
	})
	t.Run("an empty list creates no jobs", func(t *testing.T) {
		h := newHarness(t, Config{})
		if r := h.mustApply(all()); len(r.Jobs) != 0 || r.Existing {
			t.Errorf("got %+v", r)
		}
	})
}

// TestDelayAfterClockIsSetBack moves the leader's clock forward by a day and then
// corrects it.
func TestDelayAfterClockIsSetBack(t *testing.T) {
	t.Parallel()
	const day, hour = 24 * 3600 * 1000, 3600 * 1000
	h := harnessWithSchedule(t, job.OverlapSkip)
	right := h.now
	h.now += day
	h.mustApply(submitCommand(nil))
	h.now = right
	id := h.mustApply(submitCommand(func(s *model.Spec) { s.RunAt = right + hour })).Job
	if j := h.job(id); j.State != job.Scheduled || j.ReadyAt != right+hour || j.CreatedAt != h.now {
		t.Errorf("got state %s, ready at %+d ms, created at %+d ms; want scheduled in an hour", j.State, j.ReadyAt-right, j.CreatedAt-right)
	}
	// A delay is measured from the leader's clock, not from the clock of the node that received the
	// request.
	delayed := submitCommand(nil)
	delayed.Delay, delayed.ExpiresIn = hour, 2*hour
	if j := h.job(h.mustApply(delayed).Job); j.State != job.Scheduled || j.RunAt != h.now+hour || j.ReadyAt != j.RunAt || j.ExpiresAt != h.now+2*hour {
		t.Errorf("got state %s, run time %+d ms, expiry %+d ms; want scheduled in 1 hour and expiring in 2", j.State, j.RunAt-right, j.ExpiresAt-right)
	}
	// The log already contains a timestamp in the future. A resumed schedule must continue from the
	// leader's current time instead of waiting until that timestamp.
	h.mustApply(&command.PauseSchedule{Name: "s", Paused: true})
	h.mustApply(&command.PauseSchedule{Name: "s"})
	if s := h.scheduleRow("s"); s.LastResumedAt > right+hour {
		t.Errorf("got resume time %+d ms, want the leader's current time", s.LastResumedAt-right)
	}
	// The delay in a schedule's template is also measured from the leader's clock.
	s := h.scheduleRow("s")
	s = new(*s)
	s.Template.Delay, s.Template.ExpiresIn = hour, 2*hour
	h.mustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec})
	created := h.job(h.mustApply(&command.TriggerSchedule{Schedule: "s"}).Job)
	if created.State != job.Scheduled || created.RunAt > h.now+hour || created.ExpiresAt > h.now+2*hour {
		t.Errorf("got state %s, run time %+d ms, expiry %+d ms; want scheduled in 1 hour and expiring in 2", created.State, created.RunAt-right, created.ExpiresAt-right)
	}
}
