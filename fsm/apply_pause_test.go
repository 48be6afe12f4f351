package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/schema"
)

func (ha *harness) readyJobIDs() (ids []job.ID) {
	ha.t.Helper()
	ha.flush()
	rows, err := ha.machine.Query().ReadyJobs(ha.t.Context(), query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyPos{}, 10)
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
	begin := func(t *testing.T) (b *harness, first, second job.ID) {
		t.Helper()
		b = newHarness(t, Config{})
		b.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion})
		return b, b.mustApply(submitCommand(nil)).Job, b.mustApply(submitCommand(nil)).Job
	}

	t.Run("it leaves those that are ready, and gets its place back", func(t *testing.T) {
		b, first, second := begin(t)
		b.mustApply(pause(first))
		if j := b.job(first); j.State != job.Scheduled || j.Paused == nil || j.Paused.Reason != "wait" || j.Paused.At != b.now {
			t.Errorf("%+v", j)
		}
		if ids := b.readyJobIDs(); len(ids) != 1 || ids[0] != second {
			t.Errorf("ready are %v", ids)
		}
		if due, next := b.dueJobs(); len(due) != 0 || next != 0 {
			t.Errorf("due are %v, next at %s", due, next)
		}
		b.reopen() // now the database tells, not memory
		if due, next := b.dueJobs(); len(due) != 0 || next != 0 {
			t.Errorf("after a restart due are %v, next at %s", due, next)
		}
		if r := b.mustApply(&command.Ready{Jobs: []job.ID{first}}); r.AffectedCount != 0 {
			t.Error("it was made ready")
		}
		b.mustApply(&command.PauseJob{Job: first})
		if ids := b.readyJobIDs(); len(ids) != 2 || ids[0] != first || b.job(first).Paused != nil {
			t.Errorf("ready are %v", ids)
		}
		b.mustApply(&command.PauseJob{Job: first}) // nothing to do
	})

	t.Run("its end is when it comes due", func(t *testing.T) {
		b, first, _ := begin(t)
		c := pause(first)
		c.Until = b.now + 1000
		b.mustApply(c)
		if due, next := b.dueJobs(); len(due) != 0 || next != c.Until {
			t.Errorf("due are %v, next at %s", due, next)
		}
		b.now = c.Until
		if due, _ := b.dueJobs(); len(due) != 1 || due[0] != first {
			t.Errorf("due are %v", due)
		}
		b.mustApply(&command.Ready{Jobs: []job.ID{first}})
		if j := b.job(first); j.State != job.Pending || j.Paused != nil || j.ReadyAt != j.CreatedAt {
			t.Errorf("%+v", j)
		}
		if e := b.lastEvent(first); e.Type != job.JobResumed || e.Detail == "" {
			t.Errorf("event %+v", e)
		}
	})

	t.Run("a delayed one waits for its time as well", func(t *testing.T) {
		b, _, _ := begin(t)
		at := b.now + 5000
		id := b.mustApply(submitCommand(func(x *job.Spec) { x.RunAt = at })).Job
		b.mustApply(pause(id))
		b.mustReject(&command.Promote{Job: id}, "job_paused")
		b.mustReject(&command.Retry{Job: id}, "job_paused")
		b.mustApply(&command.PauseJob{Job: id})
		if j := b.job(id); j.State != job.Scheduled || j.ReadyAt != at {
			t.Errorf("%+v", j)
		}
		if _, next := b.dueJobs(); next != at {
			t.Errorf("next is at %s", next)
		}
	})

	t.Run("a running one is refused, an ended one too", func(t *testing.T) {
		b, first, second := begin(t)
		b.dispatch(first)
		if e := b.mustReject(pause(first), "wrong_state"); e.Hint == "" {
			t.Error("it is not said what to do")
		}
		b.mustApply(pause(second))
		b.mustApply(&command.Cancel{Job: second})
		if j := b.job(second); j.Paused != nil {
			t.Errorf("cancelled it is still paused: %+v", j)
		}
		b.mustReject(pause(second), "wrong_state")
		b.mustReject(&command.PauseJob{Job: second}, "wrong_state")
	})
}

func TestSnoozedJob(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	id := b.mustApply(submitCommand(nil)).Job
	f := b.dispatch(id)
	at := b.now + 60_000
	c := &command.Finish{Job: id, Fence: f, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled, RunAt: at, Error: &job.Failure{Kind: "snoozed", Message: "not yet"}}
	b.mustApply(c)
	j := b.job(id)
	if j.State != job.Scheduled || j.ReadyAt != at || j.Snoozed != 1 || j.Failures != 0 || j.Attempts[0].Outcome != job.OutcomeSnoozed {
		t.Errorf("%+v", j)
	}
	if e := b.lastEvent(id); e.Type != job.JobSnoozed || e.Detail != "not yet" || e.Attempt != 1 {
		t.Errorf("event %+v", e)
	}
	b.mustApply(&command.Retry{Job: id})
	c.Fence, c.NextState = b.dispatch(id), job.Failed
	b.mustReject(c, "wrong_state")
}
