package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSetJob(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	submit := func(change func(*model.Spec)) job.ID { return h.MustApply(machinetest.SubmitCommand(change)).Job }
	set := func(id job.ID, c job.JobChange) *model.Job {
		t.Helper()
		h.MustApply(&command.EditJob{Job: id, Change: c})
		return h.Job(id)
	}

	t.Run("priority, queue and payload together", func(t *testing.T) {
		id := submit(nil)
		before := h.Job(id)
		j := set(id, job.JobChange{Priority: new(0), Queue: "mail", Payload: job.JSON(`{"b":2}`)})
		if j.Priority != 0 || j.Queue != "mail" || string(j.Payload) != `{"b":2}` || j.State != job.Pending || j.Rev != 2 || j.ReadyAt != before.ReadyAt {
			t.Errorf("wrong job after the edit: %+v", j)
		}
		e := lastEvent(h, id)
		if e.Type != job.JobChanged || e.Queue != "mail" || e.FromQueue != "default" || e.Detail != "priority 0 (was 4), queue mail (was default), payload replaced" {
			t.Errorf("wrong event after the edit: %+v", e)
		}
		if q, err := h.Machine.Queue("mail"); err != nil || q.CountsByState[job.Pending] != 1 {
			t.Errorf("got new queue %+v, %v; want 1 pending job", q, err)
		}
	})
	t.Run("reschedule for later and for now", func(t *testing.T) {
		id := submit(nil)
		at := h.Now.Add(job.Day)
		if j := set(id, job.JobChange{RunAt: at}); j.State != job.Scheduled || j.ReadyAt != at || j.RunAt != at {
			t.Errorf("got %+v, want a job scheduled in one day", j)
		}
		h.Flush()
		if _, next, err := h.Machine.Query().DueJobIDs(t.Context(), h.Now, 10); next != at || err != nil {
			t.Errorf("got next due time %s, %v; want the new run time", next, err)
		}
		if j := set(id, job.JobChange{RunAt: 1}); j.State != job.Pending || j.ReadyAt != h.Now {
			t.Errorf("got %+v, want a pending job", j)
		}
		if j := set(id, job.JobChange{Delay: job.Minute}); j.State != job.Scheduled || j.ReadyAt != h.Now.Add(job.Minute) {
			t.Errorf("got %+v, want a job scheduled in one minute", j)
		}
	})
	t.Run("setting the current values changes nothing", func(t *testing.T) {
		id := submit(nil)
		if r := h.MustApply(&command.EditJob{Job: id, Change: job.JobChange{Priority: new(job.DefaultPriority), Queue: "default"}}); r.AffectedCount != 0 || h.Job(id).Rev != 1 {
			t.Errorf("got AffectedCount %d and revision %d, want 0 and 1", r.AffectedCount, h.Job(id).Rev)
		}
	})
	t.Run("invalid edits are rejected", func(t *testing.T) {
		id := submit(nil)
		h.MustReject(&command.EditJob{Job: id, ExpectedRev: 7, Change: job.JobChange{Priority: new(9)}}, "revision_conflict")
		h.Dispatch(id)
		if e := h.MustReject(&command.EditJob{Job: id, Change: job.JobChange{Priority: new(9)}}, "wrong_state"); !strings.Contains(e.Message, "is dispatched and cannot be changed") || e.Hint == "" {
			t.Errorf("%+v", e)
		}
		h.MustReject(&command.EditJob{Job: 999, Change: job.JobChange{Priority: new(9)}}, "job_not_found")
		expiring := submit(func(s *model.Spec) { s.ExpiresAt = h.Now.Add(job.Hour) })
		h.MustReject(&command.EditJob{Job: expiring, Change: job.JobChange{Delay: 2 * job.Hour}}, "expires_before")
		if j := h.Job(expiring); j.Rev != 1 || j.State != job.Pending {
			t.Errorf("a rejected edit modified the job: %+v", j)
		}
	})
	t.Run("a dispatch for the previous queue is rejected", func(t *testing.T) {
		id := submit(nil)
		h.MustApply(&command.EditJob{Job: id, Change: job.JobChange{Queue: "mail"}})
		h.MustReject(&command.Dispatch{Job: id, Assign: machinetest.Assignment()}, "job_moved")
		h.MustReject(&command.Dispatch{Job: id, Assign: machinetest.Assignment(), ExpectedQueue: "other"}, "job_moved")
		h.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment(), ExpectedQueue: "mail"})
		// ExpectedQueue is required only for the first dispatch after the move. Later dispatches
		// succeed without it.
		h.FinishAttempt(id, job.OutcomeRevoked, job.Pending, nil)
		h.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()})
	})
}

func TestStepJobKeepsItsPayloadAndQueue(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	c := machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = job.JSON(`"alice"`) })
	c.RunStep = &job.StepRef{Run: 100, Step: "pay"}
	id := h.MustApply(c).Job
	for _, change := range []job.JobChange{{Payload: job.JSON(`"mallory"`)}, {PayloadBytes: []byte{1}}, {Queue: "other", Priority: new(0)}} {
		h.MustReject(&command.EditJob{Job: id, Change: change}, "job_owned_by_run")
	}
	h.MustApply(&command.EditJob{Job: id, Change: job.JobChange{Queue: job.DefaultQueue, Priority: new(9), Delay: job.Hour}})
	if j := h.Job(id); string(j.Payload) != `"alice"` || j.Queue != job.DefaultQueue || j.Priority != 9 || j.State != job.Scheduled {
		t.Errorf("job is %s with %+v, want scheduled with priority 9 and the original payload and queue", j.State, j.Spec)
	}
}
