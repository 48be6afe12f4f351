package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

func (ha *harness) readyJobIDs() (ids []job.ID) {
	ha.t.Helper()
	ha.flush()
	rows, err := ha.machine.Query().ReadyJobs(ha.t.Context(), query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 10)
	if err != nil {
		ha.t.Fatal(err)
	}
	for _, r := range rows {
		ids = append(ids, r.ID)
	}
	return ids
}

func (ha *harness) dueJobs() (due []job.ID, next job.Time) {
	ha.t.Helper()
	ha.flush()
	due, next, err := ha.machine.Query().DueJobIDs(ha.t.Context(), ha.now, 10)
	if err != nil {
		ha.t.Fatal(err)
	}
	return due, next
}

func TestPauseJob(t *testing.T) {
	t.Parallel()
	pause := func(id job.ID) *command.PauseJob { return &command.PauseJob{Job: id, Paused: true, Reason: "wait"} }
	begin := func(t *testing.T) (h *harness, first, second job.ID) {
		t.Helper()
		h = newHarness(t, Config{})
		return h, h.mustApply(submitCommand(nil)).Job, h.mustApply(submitCommand(nil)).Job
	}

	t.Run("a paused job leaves the ready queue and regains its position when resumed", func(t *testing.T) {
		h, first, second := begin(t)
		h.mustApply(pause(first))
		if j := h.job(first); j.State != job.Scheduled || j.Paused == nil || j.Paused.Reason != "wait" || j.Paused.At != h.now {
			t.Errorf("%+v", j)
		}
		if ids := h.readyJobIDs(); len(ids) != 1 || ids[0] != second {
			t.Errorf("got ready jobs %v, want only the second job", ids)
		}
		if due, next := h.dueJobs(); len(due) != 0 || next != 0 {
			t.Errorf("got due jobs %v, next at %s; want none", due, next)
		}
		h.reopen() // read from the database instead of memory
		if due, next := h.dueJobs(); len(due) != 0 || next != 0 {
			t.Errorf("after a restart: got due jobs %v, next at %s; want none", due, next)
		}
		if r := h.mustApply(&command.MarkPending{Jobs: []job.ID{first}}); r.AffectedCount != 0 {
			t.Error("a paused job was made ready")
		}
		h.mustApply(&command.PauseJob{Job: first})
		if ids := h.readyJobIDs(); len(ids) != 2 || ids[0] != first || h.job(first).Paused != nil {
			t.Errorf("got ready jobs %v, want both, with the resumed job first", ids)
		}
		h.mustApply(&command.PauseJob{Job: first}) // nothing to do
	})

	t.Run("a job is due when its pause expires", func(t *testing.T) {
		h, first, _ := begin(t)
		c := pause(first)
		c.Until = h.now + 1000
		h.mustApply(c)
		if due, next := h.dueJobs(); len(due) != 0 || next != c.Until {
			t.Errorf("got due jobs %v, next at %s; want none until the pause expires", due, next)
		}
		h.now = c.Until
		if due, _ := h.dueJobs(); len(due) != 1 || due[0] != first {
			t.Errorf("got due jobs %v, want only the first job", due)
		}
		h.mustApply(&command.MarkPending{Jobs: []job.ID{first}})
		if j := h.job(first); j.State != job.Pending || j.Paused != nil || j.ReadyAt != j.CreatedAt {
			t.Errorf("%+v", j)
		}
		if e := h.lastEvent(first); e.Type != job.JobResumed || e.Detail == "" {
			t.Errorf("event %+v", e)
		}
	})

	t.Run("a resumed job still waits for its run time", func(t *testing.T) {
		h, _, _ := begin(t)
		at := h.now + 5000
		id := h.mustApply(submitCommand(func(s *model.Spec) { s.RunAt = at })).Job
		h.mustApply(pause(id))
		h.mustReject(&command.Promote{Job: id}, "job_paused")
		h.mustReject(&command.Retry{Job: id}, "job_paused")
		h.mustApply(&command.PauseJob{Job: id})
		if j := h.job(id); j.State != job.Scheduled || j.ReadyAt != at {
			t.Errorf("%+v", j)
		}
		if _, next := h.dueJobs(); next != at {
			t.Errorf("got next due time %s, want the job's run time", next)
		}
	})

	t.Run("active and finished jobs cannot be paused", func(t *testing.T) {
		h, first, second := begin(t)
		h.dispatch(first)
		if e := h.mustReject(pause(first), "wrong_state"); e.Hint == "" {
			t.Error("the error has no hint")
		}
		h.mustApply(pause(second))
		h.mustApply(&command.Cancel{Job: second})
		if j := h.job(second); j.Paused != nil {
			t.Errorf("the cancelled job is still paused: %+v", j)
		}
		h.mustReject(pause(second), "wrong_state")
		h.mustReject(&command.PauseJob{Job: second}, "wrong_state")
	})
}

func TestSnoozedJob(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	id := h.mustApply(submitCommand(nil)).Job
	f := h.dispatch(id)
	at := h.now + 60_000
	c := &command.FinishAttempt{Job: id, Fence: f, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled, RunAt: at, Error: &job.Failure{Kind: "snoozed", Message: "not yet"}}
	h.mustApply(c)
	j := h.job(id)
	if j.State != job.Scheduled || j.ReadyAt != at || j.Snoozed != 1 || j.Failures != 0 || j.Attempts[0].Outcome != job.OutcomeSnoozed {
		t.Errorf("%+v", j)
	}
	if e := h.lastEvent(id); e.Type != job.JobSnoozed || e.Detail != "not yet" || e.Attempt != 1 {
		t.Errorf("event %+v", e)
	}
	h.mustApply(&command.Retry{Job: id})
	c.Fence, c.NextState = h.dispatch(id), job.Failed
	h.mustReject(c, "wrong_state")
}
