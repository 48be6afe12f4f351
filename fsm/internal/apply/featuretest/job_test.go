package featuretest

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

func TestMarkJobsReady(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	at := h.Now.Add(job.Second)
	due := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.RunAt = at })).Job
	later := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.RunAt = at.Add(job.Hour) })).Job
	pending := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.Now = at
	if r := h.MustApply(&command.MarkPending{Jobs: []job.ID{due, later, pending, 99}}); r.AffectedCount != 1 {
		t.Errorf("got AffectedCount %d, want 1", r.AffectedCount)
	}
	if j := h.Job(due); j.State != job.Pending || j.ReadyAt != at {
		t.Errorf("got state %s, ready at %s; want pending, ready at the scheduled time", j.State, j.ReadyAt)
	}
	if j := h.Job(later); j.State != job.Scheduled {
		t.Errorf("a job that is not due has state %s, want scheduled", j.State)
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	t.Run("cancellation of an active job is requested only once", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		f := h.Dispatch(id)
		h.MustApply(&command.Cancel{Job: id, Reason: "a"})
		h.MustApply(&command.Cancel{Job: id, Reason: "b"})
		j := h.Job(id)
		if !j.CancelRequested || j.CancelReason != "a" || j.State != job.Dispatched {
			t.Errorf("got %+v", j)
		}
		e := lastEvent(h, id)
		if e.Type != job.JobCancelRequested || e.Fence != f || e.Agent != "agent-1" || e.Detail != "a" {
			t.Errorf("event %+v", e)
		}
		if events, _ := h.Machine.JobEvents(t.Context(), id); len(events) != 3 {
			t.Errorf("got %d events, want 3", len(events))
		}
	})
	t.Run("an unknown job is not found", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustReject(&command.Cancel{Job: 5}, "job_not_found")
	})
}

// TestJobRevision checks that a command with ExpectedRev applies only to that revision of the job.
func TestJobRevision(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.RunAt = h.Now.Add(job.Hour) })).Job
	rev := h.Job(id).Rev
	h.MustReject(&command.Promote{Job: id, ExpectedRev: rev + 1}, "revision_conflict")
	h.MustApply(&command.Promote{Job: id, ExpectedRev: rev})
	h.MustReject(&command.Cancel{Job: id, ExpectedRev: rev}, "revision_conflict")
	h.MustApply(&command.Cancel{Job: id, ExpectedRev: rev + 1})
	h.MustReject(&command.Retry{Job: id, ExpectedRev: rev + 1}, "revision_conflict")
	h.MustReject(&command.Retry{Job: 99, ExpectedRev: 1}, "job_not_found")
	if j := h.Job(id); j.State != job.Cancelled || j.Rev != rev+2 {
		t.Errorf("got state %s at revision %d, want cancelled after two changes", j.State, j.Rev)
	}
	h.MustApply(&command.Retry{Job: id, ExpectedRev: rev + 2})
}

func TestExpire(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	none := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.MustReject(&command.Expire{Job: none}, "not_expired")
	soon := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.ExpiresAt = h.Now.Add(job.Hour) })).Job
	h.MustReject(&command.Expire{Job: soon}, "not_expired")
	started := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.ExpiresAt = h.Now + 5 })).Job
	h.Dispatch(started)
	h.FinishAttempt(started, job.OutcomeFailed, job.Pending, nil)
	h.Now += 10
	h.MustReject(&command.Expire{Job: started}, "not_expired") // the job started before its deadline
	h.Now = h.Now.Add(job.Hour)
	h.MustApply(&command.Expire{Job: soon})
	h.MustApply(&command.Retry{Job: soon})
	if j := h.Job(soon); j.ExpiresAt != 0 || j.State != job.Pending {
		t.Errorf("after retrying an expired job: got state %s, expiry %s; want pending with no expiry", j.State, j.ExpiresAt)
	}
}

func TestRetry(t *testing.T) {
	t.Parallel()
	t.Run("a finished job resets its attempt counters and keeps its history", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeLost, job.Pending, nil)
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeFailed, job.Failed, nil)
		h.MustApply(&command.Retry{Job: id})
		j := h.Job(id)
		if j.State != job.Pending || j.Failures != 0 || j.Lost != 0 || len(j.Attempts) != 2 || j.FinishedAt != 0 || j.ReadyAt != h.Now {
			t.Errorf("got %+v", j)
		}
		h.Dispatch(id)
		if n := h.Job(id).LatestAttemptNumber(); n != 3 {
			t.Errorf("got attempt number %d, want 3", n)
		}
	})
	t.Run("a job in backoff runs immediately and keeps its failure count", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeFailed, job.Scheduled, func(c *command.FinishAttempt) { c.RunAt = h.Now.Add(job.Hour) })
		h.MustApply(&command.Retry{Job: id})
		if j := h.Job(id); j.State != job.Pending || j.Failures != 1 || j.ReadyAt != h.Now {
			t.Errorf("got %+v", j)
		}
	})
}

func TestRetryDeadLetters(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	dead := jobInState(h, job.Failed).ID
	timed := jobInState(h, job.TimedOut).ID
	cancelled := jobInState(h, job.Cancelled).ID
	r := h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{dead, timed, cancelled, 99, dead}, NewPayload: job.JSON(`2`), NewQueue: "repaired"})
	if r.AffectedCount != 2 {
		t.Errorf("got AffectedCount %d, want 2", r.AffectedCount)
	}
	j := h.Job(dead)
	if j.State != job.Pending || string(j.Payload) != "2" || j.Queue != "repaired" || j.Failures != 0 {
		t.Errorf("got %+v", j)
	}
	from, _ := h.Machine.Queue("default")
	to, _ := h.Machine.Queue("repaired")
	if from.CountsByState[job.Failed] != 0 || from.CountsByState[job.TimedOut] != 0 || to.CountsByState[job.Pending] != 2 || from.CountsByState[job.Cancelled] != 1 {
		t.Errorf("wrong queue counts: source %v, destination %v", from.CountsByState, to.CountsByState)
	}
}

func TestDelete(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	done := jobInState(h, job.Completed).ID
	dead := jobInState(h, job.Failed).ID
	waiting := jobInState(h, job.Pending).ID
	f := h.Dispatch(waiting)
	h.MustApply(&command.AppendLog{Job: waiting, Fence: f, Lines: []job.LogLine{{Seq: 1, Text: "x"}}})
	all := []job.ID{done, dead, waiting, 99}
	if r := h.MustApply(&command.Delete{Jobs: all, OnlyDeadLetters: true}); r.AffectedCount != 1 {
		t.Errorf("deleted %d dead-letter jobs, want 1", r.AffectedCount)
	}
	h.FinishAttempt(waiting, job.OutcomeCompleted, job.Completed, nil)
	h.Flush()
	feed := h.Machine.Feed().Subscribe(h.Machine.Feed().LastEvent())
	if r := h.MustApply(&command.Delete{Jobs: all}); r.AffectedCount != 2 {
		t.Errorf("deleted %d jobs, want 2", r.AffectedCount)
	}
	events, err := feed.Next(t.Context())
	if err != nil || !slices.Equal(eventTypes(events), []job.EventType{job.JobDeleted, job.JobDeleted}) || events[0].Job != done || events[0].Row != nil {
		t.Errorf("got events %v, %v; want two JobDeleted events", events, err)
	}
	for range 2 {
		for _, id := range all {
			if _, err := h.Machine.Job(t.Context(), id); err == nil {
				t.Errorf("job %d was not deleted", id)
			}
		}
		h.Reopen()
		var n int
		err := h.Live().DB.ScanPool.QueryRowContext(t.Context(),
			"SELECT (SELECT count(*) FROM jobs) + (SELECT count(*) FROM log_heads) + (SELECT count(*) FROM log_chunks)").Scan(&n)
		if err != nil || n != 0 {
			t.Errorf("got %d remaining rows (error %v), want 0", n, err)
		}
	}
	if s := h.Machine.Stats(); s.Jobs != [10]int64{} {
		t.Errorf("got job counts %v, want all zero", s.Jobs)
	}
}

func TestSetQueue(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	feed := h.Machine.Feed().Subscribe(job.EventID{})
	h.MustApply(&command.PauseQueue{Queue: "q", Paused: true, Reason: "maintenance"})
	at := h.Now
	h.MustApply(&command.PauseQueue{Queue: "q", Paused: true, Reason: "longer"})
	for range 2 {
		q, err := h.Machine.Queue("q")
		if err != nil || !q.Paused || q.Reason != "longer" || q.PausedAt != at {
			t.Errorf("got %+v, %v; want a paused queue with the new reason and the original time", q, err)
		}
		h.Reopen()
	}
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Queue = "q" })).Job
	h.MustReject(&command.Dispatch{Job: id, Assign: machinetest.Assignment()}, fact.CodeDispatchPaused)
	h.MustApply(&command.PauseQueue{Queue: "q"})
	h.Dispatch(id)
	if q, _ := h.Machine.Queue("q"); q.Paused || q.Reason != "" || q.PausedAt != 0 {
		t.Errorf("got %+v", q)
	}
	feed = h.Machine.Feed().Subscribe(feed.Cursor())
	var got []job.EventType
	for len(got) < 4 {
		events, err := feed.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, eventTypes(events)...)
	}
	if !slices.Equal(got, []job.EventType{job.QueuePaused, job.JobSubmitted, job.QueueResumed, job.JobDispatched}) {
		t.Errorf("got events %v, want paused, submitted, resumed, dispatched", got)
	}
	if _, err := h.Machine.Queue("none"); err == nil {
		t.Error("Queue returned no error for an unknown queue")
	}
}

func TestAgents(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	row := model.Agent{ID: "a", Name: "A", Slots: 2, Status: job.AgentReady, Session: "s1", ConnectedAt: h.Now}
	h.MustApply(&command.SetAgent{Agent: row})
	seen := h.Now
	h.MustApply(&command.SetAgent{Agent: func() model.Agent { r := row; r.FirstSeenAt = seen; return r }()}) // no change
	row.Session, row.ConnectedAt = "s2", h.Now+1
	h.MustApply(&command.SetAgent{Agent: row})
	row.Status = job.AgentDraining
	h.MustApply(&command.SetAgent{Agent: row})
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "s1", Status: job.AgentDisconnected}) // stale session
	h.MustApply(&command.EndAgentSession{AgentKey: "x", Session: "s1", Status: job.AgentDisconnected}) // unknown agent
	if r := h.MustApply(&command.PruneAgents{IDs: []string{"a", "x"}}); r.AffectedCount != 0 {
		t.Errorf("deleted %d connected agents, want 0", r.AffectedCount)
	}
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "s2", Status: job.AgentDisconnected})
	gone := h.Now
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "s2", Status: job.AgentLost})
	for range 2 {
		a, err := h.Machine.Agent("a")
		if err != nil || a.FirstSeenAt != seen || a.Session != "s2" || a.Status != job.AgentLost || a.DisconnectedAt != gone {
			t.Errorf("got %+v, %v; want a lost agent with session s2", a, err)
		}
		if list := h.Machine.Agents(); len(list) != 1 || list[0].ID != "a" {
			t.Errorf("got agents %v, want only a", list)
		}
		h.Reopen()
	}
	events, err := h.Machine.Feed().Subscribe(job.EventID{}).Next(t.Context())
	if err != nil || !slices.Equal(eventTypes(events), []job.EventType{job.AgentConnected, job.AgentConnected, job.AgentChanged, job.AgentOffline, job.AgentOffline}) {
		t.Errorf("wrong events: %v, error %v", events, err)
	}
	if r := h.MustApply(&command.PruneAgents{IDs: []string{"a"}}); r.AffectedCount != 1 {
		t.Errorf("deleted %d agents, want 1", r.AffectedCount)
	}
	h.Reopen()
	if _, err := h.Machine.Agent("a"); err == nil || len(h.Machine.Agents()) != 0 {
		t.Error("the deleted agent still exists")
	}
}

func TestInit(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "c1"})
	h.MustReject(&command.InitCluster{ClusterID: "c2"}, "already_initialized")
	h.Reopen()
	if id := h.Machine.ClusterID(); id != "c1" {
		t.Errorf("got cluster ID %q, want \"c1\"", id)
	}
}
