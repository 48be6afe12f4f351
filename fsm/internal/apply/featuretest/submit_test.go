package featuretest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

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
		h := machinetest.New(t, fsm.Config{})
		for want := job.ID(1); want < 4; want++ {
			if r := h.MustApply(machinetest.SubmitCommand(nil)); r.Job != want {
				t.Errorf("got ID %d, want %d", r.Job, want)
			}
			h.Reopen()
		}
	})
	t.Run("a future run time schedules the job", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		at := h.Now.Add(job.Minute)
		j := h.Job(h.MustApply(machinetest.SubmitCommand(func(spec *model.Spec) { spec.RunAt = at })).Job)
		if j.State != job.Scheduled || j.ReadyAt != at {
			t.Errorf("got state %s, ready at %s; want scheduled at the run time", j.State, j.ReadyAt)
		}
	})
	t.Run("a past run time does not move the job ahead in the queue", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		j := h.Job(h.MustApply(machinetest.SubmitCommand(func(spec *model.Spec) { spec.RunAt = 5 })).Job)
		if j.State != job.Pending || j.ReadyAt != h.Now {
			t.Errorf("got state %s, ready at %s; want pending as of now", j.State, j.ReadyAt)
		}
	})
	t.Run("an assigned job is dispatched in the same entry", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		feed := h.Machine.Feed().Subscribe(job.EventID{})
		s := machinetest.SubmitCommand(nil)
		a := machinetest.Assignment()
		s.Assign = &a
		r := h.MustApply(s)
		j := h.Job(r.Job)
		if !r.Dispatched || j.State != job.Dispatched || j.Fence != job.Fence(h.LastIndex) || j.Agent != "agent-1" || j.Rev != 2 {
			t.Errorf("got %+v, %+v", r, j)
		}
		events, err := feed.Next(t.Context())
		if err != nil || !slices.Equal(eventTypes(events), []job.EventType{job.JobSubmitted, job.JobDispatched}) {
			t.Fatalf("got events %v, %v; want JobSubmitted and JobDispatched", events, err)
		}
		if events[0].State != job.Pending || events[1].State != job.Dispatched || events[1].Row != j || events[1].Fence != j.Fence {
			t.Errorf("events %+v", events)
		}
		if q, _ := h.Machine.Queue("default"); q.CountsByState[job.Dispatched] != 1 || q.CountsByState[job.Pending] != 0 {
			t.Errorf("got queue counts %v, want 1 dispatched job", q.CountsByState)
		}
	})
	t.Run("the assignment is ignored for a delayed job or a paused queue", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		a := machinetest.Assignment()
		s := machinetest.SubmitCommand(func(spec *model.Spec) { spec.RunAt = h.Now.Add(job.Hour) })
		s.Assign = &a
		if r := h.MustApply(s); r.Dispatched {
			t.Error("a delayed job was dispatched")
		}
		h.MustApply(&command.PauseQueue{Queue: "default", Paused: true})
		s = machinetest.SubmitCommand(nil)
		s.Assign = &a
		if r := h.MustApply(s); r.Dispatched || h.Job(r.Job).State != job.Pending {
			t.Error("a job in a paused queue was dispatched")
		}
	})
}

func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	for _, flushed := range []bool{false, true} {
		t.Run(fmt.Sprintf("flushed %v", flushed), func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{})
			first := h.MustApply(machinetest.IdempotentSubmit("k", "h")).Job
			if flushed {
				h.Reopen()
			}
			if r := h.MustApply(machinetest.IdempotentSubmit("k", "h")); r.Job != first || !r.Existing {
				t.Errorf("the same key and body returned %+v, want the existing job", r)
			}
			if err := h.MustReject(machinetest.IdempotentSubmit("k", "other"), "idempotency_key_reused"); err.Kind != job.IdempotencyMismatch {
				t.Errorf("got error kind %v, want IdempotencyMismatch", err.Kind)
			}
			if r := h.MustApply(machinetest.IdempotentSubmit("k2", "h")); r.Job == first {
				t.Error("a different key returned the same job")
			}
			h.MustApply(&command.Cancel{Job: first})
			h.MustApply(&command.Delete{Jobs: []job.ID{first}})
			if flushed {
				h.Reopen()
			}
			if r := h.MustApply(machinetest.IdempotentSubmit("k", "other")); r.Existing {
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
		h := machinetest.New(t, fsm.Config{})
		r := h.MustApply(all(machinetest.SubmitCommand(nil), machinetest.SubmitCommand(nil)))
		if !slices.Equal(r.Jobs, []job.ID{1, 2}) || r.AffectedCount != 2 || r.Existing {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("creates no jobs if one is rejected", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(machinetest.IdempotentSubmit("k", "h"))
		err := h.MustReject(all(machinetest.SubmitCommand(nil), machinetest.IdempotentSubmit("new", "x"), machinetest.IdempotentSubmit("k", "other")), "idempotency_key_reused")
		if want := "job at index 2 of the batch: "; len(err.Message) < len(want) || err.Message[:len(want)] != want {
			t.Errorf("error %q does not start with the index of the rejected job", err.Message)
		}
		if n := h.Machine.Stats().Jobs[job.Pending]; n != 1 {
			t.Errorf("got %d jobs, want 1", n)
		}
		if r := h.MustApply(machinetest.IdempotentSubmit("new", "y")); r.Existing || r.Job != 2 {
			t.Errorf("the rejected batch consumed a key or an ID: %+v", r)
		}
	})
	t.Run("returns existing jobs for known idempotency keys", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		first := h.MustApply(machinetest.IdempotentSubmit("k", "h")).Job
		r := h.MustApply(all(machinetest.IdempotentSubmit("k", "h"), machinetest.SubmitCommand(nil), machinetest.IdempotentSubmit("two", "h"), machinetest.IdempotentSubmit("two", "h")))
		if !slices.Equal(r.Jobs, []job.ID{first, 2, 3, 3}) || r.AffectedCount != 2 || r.Existing {
			t.Errorf("got %+v", r)
		}
		r = h.MustApply(all(machinetest.IdempotentSubmit("k", "h"), machinetest.IdempotentSubmit("two", "h")))
		if !slices.Equal(r.Jobs, []job.ID{first, 3}) || !r.Existing {
			t.Errorf("again: %+v", r)
		}
	})
	t.Run("rejects one key with two bodies in the same batch", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustReject(all(machinetest.IdempotentSubmit("k", "1"), machinetest.IdempotentSubmit("k", "2")), "idempotency_key_reused")
		if n := h.Machine.Stats().Queues; n != 0 {
			t.Errorf("got %d queues, want 0", n)
		}
	})
	t.Run("an empty list creates no jobs", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		if r := h.MustApply(all()); len(r.Jobs) != 0 || r.Existing {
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
	right := h.Now
	h.Now += day
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Now = right
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.RunAt = right + hour })).Job
	if j := h.Job(id); j.State != job.Scheduled || j.ReadyAt != right+hour || j.CreatedAt != h.Now {
		t.Errorf("got state %s, ready at %+d ms, created at %+d ms; want scheduled in an hour", j.State, j.ReadyAt-right, j.CreatedAt-right)
	}
	// A delay is measured from the leader's clock, not from the clock of the node that received the
	// request.
	delayed := machinetest.SubmitCommand(nil)
	delayed.Delay, delayed.ExpiresIn = hour, 2*hour
	if j := h.Job(h.MustApply(delayed).Job); j.State != job.Scheduled || j.RunAt != h.Now+hour || j.ReadyAt != j.RunAt || j.ExpiresAt != h.Now+2*hour {
		t.Errorf("got state %s, run time %+d ms, expiry %+d ms; want scheduled in 1 hour and expiring in 2", j.State, j.RunAt-right, j.ExpiresAt-right)
	}
	// The log already contains a timestamp in the future. A resumed schedule must continue from the
	// leader's current time instead of waiting until that timestamp.
	h.MustApply(&command.PauseSchedule{Name: "s", Paused: true})
	h.MustApply(&command.PauseSchedule{Name: "s"})
	if s := scheduleRow(h, "s"); s.LastResumedAt > right+hour {
		t.Errorf("got resume time %+d ms, want the leader's current time", s.LastResumedAt-right)
	}
	// The delay in a schedule's template is also measured from the leader's clock.
	s := scheduleRow(h, "s")
	s = new(*s)
	s.Template.Delay, s.Template.ExpiresIn = hour, 2*hour
	h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec})
	created := h.Job(h.MustApply(&command.TriggerSchedule{Schedule: "s"}).Job)
	if created.State != job.Scheduled || created.RunAt > h.Now+hour || created.ExpiresAt > h.Now+2*hour {
		t.Errorf("got state %s, run time %+d ms, expiry %+d ms; want scheduled in 1 hour and expiring in 2", created.State, created.RunAt-right, created.ExpiresAt-right)
	}
}
