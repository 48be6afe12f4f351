package fsm

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestMarkJobsReady(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	at := b.now.Add(job.Second)
	due := b.mustApply(submitCommand(func(x *job.Spec) { x.RunAt = at })).Job
	later := b.mustApply(submitCommand(func(x *job.Spec) { x.RunAt = at.Add(job.Hour) })).Job
	pending := b.mustApply(submitCommand(nil)).Job
	b.now = at
	if r := b.mustApply(&command.Ready{Jobs: []job.ID{due, later, pending, 99}}); r.AffectedCount != 1 {
		t.Errorf("counted %d", r.AffectedCount)
	}
	if j := b.job(due); j.State != job.Pending || j.ReadyAt != at {
		t.Errorf("got %s at %s; it shall queue up by when it was due", j.State, j.ReadyAt)
	}
	if j := b.job(later); j.State != job.Scheduled {
		t.Errorf("a job that is not due became %s", j.State)
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	t.Run("a running job is asked once", func(t *testing.T) {
		b := newHarness(t, Config{})
		id := b.mustApply(submitCommand(nil)).Job
		f := b.dispatch(id)
		b.mustApply(&command.Cancel{Job: id, Reason: "a"})
		b.mustApply(&command.Cancel{Job: id, Reason: "b"})
		j := b.job(id)
		if !j.CancelRequested || j.CancelReason != "a" || j.State != job.Dispatched {
			t.Errorf("got %+v", j)
		}
		e := b.lastEvent(id)
		if e.Type != job.JobCancelRequested || e.Fence != f || e.Agent != "agent-1" || e.Detail != "a" {
			t.Errorf("event %+v", e)
		}
		if events, _ := b.machine.JobEvents(t.Context(), id); len(events) != 3 {
			t.Errorf("%d events, want 3", len(events))
		}
	})
	t.Run("an unknown job is not found", func(t *testing.T) {
		b := newHarness(t, Config{})
		b.mustReject(&command.Cancel{Job: 5}, "job_not_found")
	})
}

// TestJobRevision: what is done to a job may be for one revision only.
func TestJobRevision(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	id := b.mustApply(submitCommand(func(x *job.Spec) { x.RunAt = b.now.Add(job.Hour) })).Job
	rev := b.job(id).Rev
	b.mustReject(&command.Promote{Job: id, ExpectedRev: rev + 1}, "revision_conflict")
	b.mustApply(&command.Promote{Job: id, ExpectedRev: rev})
	b.mustReject(&command.Cancel{Job: id, ExpectedRev: rev}, "revision_conflict")
	b.mustApply(&command.Cancel{Job: id, ExpectedRev: rev + 1})
	b.mustReject(&command.Retry{Job: id, ExpectedRev: rev + 1}, "revision_conflict")
	b.mustReject(&command.Retry{Job: 99, ExpectedRev: 1}, "job_not_found")
	if j := b.job(id); j.State != job.Cancelled || j.Rev != rev+2 {
		t.Errorf("it is %s at revision %d", j.State, j.Rev)
	}
	b.mustApply(&command.Retry{Job: id, ExpectedRev: rev + 2})
}

func TestExpire(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	none := b.mustApply(submitCommand(nil)).Job
	b.mustReject(&command.Expire{Job: none}, "not_expired")
	soon := b.mustApply(submitCommand(func(x *job.Spec) { x.ExpiresAt = b.now.Add(job.Hour) })).Job
	b.mustReject(&command.Expire{Job: soon}, "not_expired")
	started := b.mustApply(submitCommand(func(x *job.Spec) { x.ExpiresAt = b.now + 5 })).Job
	b.dispatch(started)
	b.finishAttempt(started, job.OutcomeFailed, job.Pending, nil)
	b.now += 10
	b.mustReject(&command.Expire{Job: started}, "not_expired") // it was started in time
	b.now = b.now.Add(job.Hour)
	b.mustApply(&command.Expire{Job: soon})
	b.mustApply(&command.Retry{Job: soon})
	if j := b.job(soon); j.ExpiresAt != 0 || j.State != job.Pending {
		t.Errorf("after retry of an expired job: %s, expires %s", j.State, j.ExpiresAt)
	}
}

func TestRetry(t *testing.T) {
	t.Parallel()
	t.Run("an ended job gets a full set of attempts and keeps its history", func(t *testing.T) {
		b := newHarness(t, Config{})
		id := b.mustApply(submitCommand(nil)).Job
		b.dispatch(id)
		b.finishAttempt(id, job.OutcomeLost, job.Pending, nil)
		b.dispatch(id)
		b.finishAttempt(id, job.OutcomeFailed, job.Failed, nil)
		b.mustApply(&command.Retry{Job: id})
		j := b.job(id)
		if j.State != job.Pending || j.Failures != 0 || j.Lost != 0 || len(j.Attempts) != 2 || j.FinishedAt != 0 || j.ReadyAt != b.now {
			t.Errorf("got %+v", j)
		}
		b.dispatch(id)
		if n := b.job(id).LatestAttemptNumber(); n != 3 {
			t.Errorf("the next attempt is number %d", n)
		}
	})
	t.Run("one between attempts runs now, its failures still count", func(t *testing.T) {
		b := newHarness(t, Config{})
		id := b.mustApply(submitCommand(nil)).Job
		b.dispatch(id)
		b.finishAttempt(id, job.OutcomeFailed, job.Scheduled, func(c *command.Finish) { c.RunAt = b.now.Add(job.Hour) })
		b.mustApply(&command.Retry{Job: id})
		if j := b.job(id); j.State != job.Pending || j.Failures != 1 || j.ReadyAt != b.now {
			t.Errorf("got %+v", j)
		}
	})
}

func TestRedrive(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	dead := b.jobInState(job.Failed).ID
	timed := b.jobInState(job.TimedOut).ID
	cancelled := b.jobInState(job.Cancelled).ID
	r := b.mustApply(&command.Redrive{Jobs: []job.ID{dead, timed, cancelled, 99, dead}, NewPayload: job.JSON(`2`), NewQueue: "repaired"})
	if r.AffectedCount != 2 {
		t.Errorf("counted %d", r.AffectedCount)
	}
	j := b.job(dead)
	if j.State != job.Pending || string(j.Payload) != "2" || j.Queue != "repaired" || j.Failures != 0 {
		t.Errorf("got %+v", j)
	}
	from, _ := b.machine.Queue("default")
	to, _ := b.machine.Queue("repaired")
	if from.CountsByState[job.Failed] != 0 || from.CountsByState[job.TimedOut] != 0 || to.CountsByState[job.Pending] != 2 || from.CountsByState[job.Cancelled] != 1 {
		t.Errorf("counters %v, %v", from.CountsByState, to.CountsByState)
	}
}

func TestDelete(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	done := b.jobInState(job.Completed).ID
	dead := b.jobInState(job.Failed).ID
	waiting := b.jobInState(job.Pending).ID
	f := b.dispatch(waiting)
	b.mustApply(&command.AppendLog{Job: waiting, Fence: f, Lines: []job.LogLine{{Seq: 1, Text: "x"}}})
	all := []job.ID{done, dead, waiting, 99}
	if r := b.mustApply(&command.Delete{Jobs: all, OnlyDeadLetters: true}); r.AffectedCount != 1 {
		t.Errorf("counted %d dead letters", r.AffectedCount)
	}
	b.finishAttempt(waiting, job.OutcomeCompleted, job.Completed, nil)
	b.flush()
	feed := b.machine.Feed().Subscribe(b.machine.Feed().LastEvent())
	if r := b.mustApply(&command.Delete{Jobs: all}); r.AffectedCount != 2 {
		t.Errorf("counted %d", r.AffectedCount)
	}
	events, err := feed.Next(t.Context())
	if err != nil || !slices.Equal(eventTypes(events), []job.EventType{job.JobDeleted, job.JobDeleted}) || events[0].Job != done || events[0].Row != nil {
		t.Errorf("events %v, %v", events, err)
	}
	for range 2 {
		for _, id := range all {
			if _, err := b.machine.Job(t.Context(), id); err == nil {
				t.Errorf("job %d is still there", id)
			}
		}
		b.reopen()
		var n int
		err := b.machine.liveStore.DB.ScanPool.QueryRowContext(t.Context(),
			"SELECT (SELECT count(*) FROM jobs) + (SELECT count(*) FROM log_heads) + (SELECT count(*) FROM log_chunks) + (SELECT count(*) FROM keys)").Scan(&n)
		if err != nil || n != 0 {
			t.Errorf("%d rows left, %v", n, err)
		}
	}
	if s := b.machine.Stats(); s.Jobs != [10]int64{} {
		t.Errorf("counters %v", s.Jobs)
	}
}

func TestSetQueue(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	feed := b.machine.Feed().Subscribe(job.EventID{})
	b.mustApply(&command.SetQueue{Queue: "q", Paused: true, Reason: "maintenance"})
	at := b.now
	b.mustApply(&command.SetQueue{Queue: "q", Paused: true, Reason: "longer"})
	for range 2 {
		q, err := b.machine.Queue("q")
		if err != nil || !q.Paused || q.Reason != "longer" || q.PausedAt != at {
			t.Errorf("got %+v, %v", q, err)
		}
		b.reopen()
	}
	id := b.mustApply(submitCommand(func(x *job.Spec) { x.Queue = "q" })).Job
	b.mustReject(&command.Dispatch{Job: id, Assign: testAssignment()}, CodeDispatchPaused)
	b.mustApply(&command.SetQueue{Queue: "q"})
	b.dispatch(id)
	if q, _ := b.machine.Queue("q"); q.Paused || q.Reason != "" || q.PausedAt != 0 {
		t.Errorf("got %+v", q)
	}
	feed = b.machine.Feed().Subscribe(feed.Cursor())
	var got []job.EventType
	for len(got) < 4 {
		events, err := feed.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, eventTypes(events)...)
	}
	if !slices.Equal(got, []job.EventType{job.QueuePaused, job.JobSubmitted, job.QueueResumed, job.JobDispatched}) {
		t.Errorf("events %v", got)
	}
	if _, err := b.machine.Queue("none"); err == nil {
		t.Error("an unknown queue was found")
	}
}

func TestAgents(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	row := job.Agent{ID: "a", Name: "A", Slots: 2, Status: job.AgentReady, Session: "s1", ConnectedAt: b.now}
	b.mustApply(&command.SetAgent{Agent: row})
	seen := b.now
	b.mustApply(&command.SetAgent{Agent: func() job.Agent { r := row; r.FirstSeenAt = seen; return r }()}) // nothing new
	row.Session, row.ConnectedAt = "s2", b.now+1
	b.mustApply(&command.SetAgent{Agent: row})
	row.Status = job.AgentDraining
	b.mustApply(&command.SetAgent{Agent: row})
	b.mustApply(&command.AgentGone{AgentKey: "a", Session: "s1", Status: job.AgentDisconnected}) // an old session
	b.mustApply(&command.AgentGone{AgentKey: "x", Session: "s1", Status: job.AgentDisconnected}) // nobody
	if r := b.mustApply(&command.ForgetAgents{IDs: []string{"a", "x"}}); r.AffectedCount != 0 {
		t.Errorf("forgot %d connected agents", r.AffectedCount)
	}
	b.mustApply(&command.AgentGone{AgentKey: "a", Session: "s2", Status: job.AgentDisconnected})
	gone := b.now
	b.mustApply(&command.AgentGone{AgentKey: "a", Session: "s2", Status: job.AgentLost})
	for range 2 {
		a, err := b.machine.Agent("a")
		if err != nil || a.FirstSeenAt != seen || a.Session != "s2" || a.Status != job.AgentLost || a.DisconnectedAt != gone {
			t.Errorf("got %+v, %v", a, err)
		}
		if list := b.machine.Agents(); len(list) != 1 || list[0].ID != "a" {
			t.Errorf("list %v", list)
		}
		b.reopen()
	}
	events, err := b.machine.Feed().Subscribe(job.EventID{}).Next(t.Context())
	if err != nil || !slices.Equal(eventTypes(events), []job.EventType{job.AgentConnected, job.AgentConnected, job.AgentChanged, job.AgentGone, job.AgentGone}) {
		t.Errorf("events %v, %v", events, err)
	}
	if r := b.mustApply(&command.ForgetAgents{IDs: []string{"a"}}); r.AffectedCount != 1 {
		t.Errorf("forgot %d", r.AffectedCount)
	}
	b.reopen()
	if _, err := b.machine.Agent("a"); err == nil || len(b.machine.Agents()) != 0 {
		t.Error("a forgotten agent is still there")
	}
}

func TestInit(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	b.mustApply(&command.Init{ClusterID: "c1"})
	b.mustReject(&command.Init{ClusterID: "c2"}, "already_initialized")
	b.reopen()
	if id := b.machine.ClusterID(); id != "c1" {
		t.Errorf("cluster id %q", id)
	}
}
