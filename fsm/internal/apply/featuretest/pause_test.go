package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

func readyJobIDs(ha *machinetest.Harness) (ids []job.ID) {
	ha.T.Helper()
	ha.Flush()
	rows, err := ha.Machine.Query().ReadyJobs(ha.T.Context(), query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 10)
	if err != nil {
		ha.T.Fatal(err)
	}
	for _, r := range rows {
		ids = append(ids, r.ID)
	}
	return ids
}

func dueJobs(ha *machinetest.Harness) (due []job.ID, next job.Time) {
	ha.T.Helper()
	ha.Flush()
	due, next, err := ha.Machine.Query().DueJobIDs(ha.T.Context(), ha.Now, 10)
	if err != nil {
		ha.T.Fatal(err)
	}
	return due, next
}

func TestPauseJob(t *testing.T) {
	t.Parallel()
	pause := func(id job.ID) *command.PauseJob { return &command.PauseJob{Job: id, Paused: true, Reason: "wait"} }
	begin := func(t *testing.T) (h *machinetest.Harness, first, second job.ID) {
		t.Helper()
		h = machinetest.New(t, fsm.Config{})
		return h, h.MustApply(machinetest.SubmitCommand(nil)).Job, h.MustApply(machinetest.SubmitCommand(nil)).Job
	}

	t.Run("a paused job leaves the ready queue and regains its position when resumed", func(t *testing.T) {
		h, first, second := begin(t)
		h.MustApply(pause(first))
		if j := h.Job(first); j.State != job.Scheduled || j.Paused == nil || j.Paused.Reason != "wait" || j.Paused.At != h.Now {
			t.Errorf("%+v", j)
		}
		if ids := readyJobIDs(h); len(ids) != 1 || ids[0] != second {
			t.Errorf("got ready jobs %v, want only the second job", ids)
		}
		if due, next := dueJobs(h); len(due) != 0 || next != 0 {
			t.Errorf("got due jobs %v, next at %s; want none", due, next)
		}
		h.Reopen() // read from the database instead of memory
		if due, next := dueJobs(h); len(due) != 0 || next != 0 {
			t.Errorf("after a restart: got due jobs %v, next at %s; want none", due, next)
		}
		if r := h.MustApply(&command.MarkPending{Jobs: []job.ID{first}}); r.AffectedCount != 0 {
			t.Error("a paused job was made ready")
		}
		h.MustApply(&command.PauseJob{Job: first})
		if ids := readyJobIDs(h); len(ids) != 2 || ids[0] != first || h.Job(first).Paused != nil {
			t.Errorf("got ready jobs %v, want both, with the resumed job first", ids)
		}
		h.MustApply(&command.PauseJob{Job: first}) // nothing to do
	})

	t.Run("a job is due when its pause expires", func(t *testing.T) {
		h, first, _ := begin(t)
		c := pause(first)
		c.Until = h.Now + 1000
		h.MustApply(c)
		if due, next := dueJobs(h); len(due) != 0 || next != c.Until {
			t.Errorf("got due jobs %v, next at %s; want none until the pause expires", due, next)
		}
		h.Now = c.Until
		if due, _ := dueJobs(h); len(due) != 1 || due[0] != first {
			t.Errorf("got due jobs %v, want only the first job", due)
		}
		h.MustApply(&command.MarkPending{Jobs: []job.ID{first}})
		if j := h.Job(first); j.State != job.Pending || j.Paused != nil || j.ReadyAt != j.CreatedAt {
			t.Errorf("%+v", j)
		}
		if e := lastEvent(h, first); e.Type != job.JobResumed || e.Detail == "" {
			t.Errorf("event %+v", e)
		}
	})

	t.Run("a resumed job still waits for its run time", func(t *testing.T) {
		h, _, _ := begin(t)
		at := h.Now + 5000
		id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.RunAt = at })).Job
		h.MustApply(pause(id))
		h.MustReject(&command.Promote{Job: id}, "job_paused")
		h.MustReject(&command.Retry{Job: id}, "job_paused")
		h.MustApply(&command.PauseJob{Job: id})
		if j := h.Job(id); j.State != job.Scheduled || j.ReadyAt != at {
			t.Errorf("%+v", j)
		}
		if _, next := dueJobs(h); next != at {
			t.Errorf("got next due time %s, want the job's run time", next)
		}
	})

	t.Run("active and finished jobs cannot be paused", func(t *testing.T) {
		h, first, second := begin(t)
		h.Dispatch(first)
		if e := h.MustReject(pause(first), "wrong_state"); e.Hint == "" {
			t.Error("the error has no hint")
		}
		h.MustApply(pause(second))
		h.MustApply(&command.Cancel{Job: second})
		if j := h.Job(second); j.Paused != nil {
			t.Errorf("the cancelled job is still paused: %+v", j)
		}
		h.MustReject(pause(second), "wrong_state")
		h.MustReject(&command.PauseJob{Job: second}, "wrong_state")
	})
}

func TestSnoozedJob(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	f := h.Dispatch(id)
	at := h.Now + 60_000
	c := &command.FinishAttempt{Job: id, Fence: f, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled, RunAt: at, Error: &job.Failure{Kind: "snoozed", Message: "not yet"}}
	h.MustApply(c)
	j := h.Job(id)
	if j.State != job.Scheduled || j.ReadyAt != at || j.Snoozed != 1 || j.Failures != 0 || j.Attempts[0].Outcome != job.OutcomeSnoozed {
		t.Errorf("%+v", j)
	}
	if e := lastEvent(h, id); e.Type != job.JobSnoozed || e.Detail != "not yet" || e.Attempt != 1 {
		t.Errorf("event %+v", e)
	}
	h.MustApply(&command.Retry{Job: id})
	c.Fence, c.NextState = h.Dispatch(id), job.Failed
	h.MustReject(c, "wrong_state")
}
