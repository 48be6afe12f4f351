package featuretest

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func submitToMailQueue(ha *machinetest.Harness, change func(*model.Spec)) job.ID {
	ha.T.Helper()
	return ha.MustApply(machinetest.SubmitCommand(func(s *model.Spec) {
		s.Queue = "mail"
		if change != nil {
			change(s)
		}
	})).Job
}

func dispatchAndFinish(ha *machinetest.Harness, id job.ID, outcome job.Outcome, next job.State) {
	ha.T.Helper()
	ha.MustApply(&command.FinishAttempt{Job: id, Fence: ha.Dispatch(id), Outcome: outcome, NextState: next})
}

// queueRowCount flushes and returns the number of rows in the queues table.
func queueRowCount(ha *machinetest.Harness) (n int) {
	ha.T.Helper()
	ha.Flush()
	if err := ha.Live().DB.ScanPool.QueryRowContext(ha.T.Context(), "SELECT count(*) FROM queues").Scan(&n); err != nil {
		ha.T.Fatal(err)
	}
	return n
}

// wantNoQueue checks that no queue is visible through Queue, Queues or Stats.
func wantNoQueue(ha *machinetest.Harness) {
	ha.T.Helper()
	if q, err := ha.Machine.Queue("mail"); err == nil {
		ha.T.Errorf("got queue %+v, want none", q)
	}
	if n := len(ha.Machine.Queues()); n != 0 || ha.Machine.Stats().Queues != 0 {
		ha.T.Errorf("got %d listed and %d counted queues, want 0", n, ha.Machine.Stats().Queues)
	}
}

func TestDeleteQueue(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		fill func(h *machinetest.Harness)
		want string // substring of the error, or "" if the deletion succeeds
		hint string
	}{
		{"only paused", func(h *machinetest.Harness) { h.MustApply(&command.PauseQueue{Queue: "mail", Paused: true}) }, "", ""},
		{"a completed job", func(h *machinetest.Harness) {
			dispatchAndFinish(h, submitToMailQueue(h, nil), job.OutcomeCompleted, job.Completed)
		}, "", ""},
		{"a cancelled job", func(h *machinetest.Harness) { h.MustApply(&command.Cancel{Job: submitToMailQueue(h, nil)}) }, "", ""},
		{"a pending job", func(h *machinetest.Harness) { submitToMailQueue(h, nil) }, "1 pending", "cancel its jobs or wait for them to finish, then delete the queue"},
		{"a delayed job", func(h *machinetest.Harness) { submitToMailQueue(h, func(s *model.Spec) { s.RunAt = h.Now + 1000 }) }, "1 scheduled", "cancel its jobs"},
		{"a running job", func(h *machinetest.Harness) {
			id := submitToMailQueue(h, nil)
			h.MustApply(&command.StartAttempt{Job: id, Fence: h.Dispatch(id)})
		}, "1 running", "cancel its jobs"},
		{"a dead-letter job", func(h *machinetest.Harness) {
			dispatchAndFinish(h, submitToMailQueue(h, nil), job.OutcomeFailed, job.Failed)
		}, "1 failed", "retry or purge its dead-letter jobs, then delete the queue"},
		{"jobs in several states", func(h *machinetest.Harness) {
			dispatchAndFinish(h, submitToMailQueue(h, nil), job.OutcomeTimedOut, job.TimedOut)
			submitToMailQueue(h, nil)
			h.Dispatch(submitToMailQueue(h, nil))
		}, `queue "mail" still has jobs (1 pending, 1 dispatched, 1 timed_out)`, "cancel its jobs or wait for them to finish, retry or purge its dead-letter jobs, then delete the queue"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{})
			tt.fill(h)
			if tt.want != "" {
				e := h.MustReject(&command.DeleteQueue{Queue: "mail"}, "queue_not_empty")
				if e.Kind != job.Conflict || !strings.Contains(e.Message, tt.want) || !strings.Contains(e.Hint, tt.hint) {
					t.Errorf("wrong error: message %q, hint %q", e.Message, e.Hint)
				}
				if _, err := h.Machine.Queue("mail"); err != nil {
					t.Error(err)
				}
				return
			}
			h.MustApply(&command.DeleteQueue{Queue: "mail"})
			for range 2 {
				wantNoQueue(h)
				h.Reopen()
			}
			h.MustReject(&command.DeleteQueue{Queue: "mail"}, "queue_not_found")
			h.MustReject(&command.PauseQueue{Queue: "mail"}, "queue_not_found")
		})
	}
	t.Run("emits an event", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		h.MustApply(&command.DeleteQueue{Queue: "mail"})
		events := machinetest.AllFeedEvents(t, h.Machine)
		if e := events[len(events)-1]; e.Type != job.QueueDeleted || e.Subject != (model.Subject{Kind: job.KindQueue, Namespace: job.DefaultNamespace, Name: "mail"}) || e.Time != h.Now {
			t.Errorf("got %+v", events)
		}
	})
	t.Run("a repeated request replays the first result", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		item := command.Item{Request: command.NewIdempotentRequest("r", []byte("remove")), Command: &command.DeleteQueue{Queue: "mail"}}
		for range 2 {
			if r := h.ApplyItems(item)[0]; r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	})
}

func TestRemovedQueue(t *testing.T) {
	t.Parallel()
	t.Run("finished jobs are counted until they are deleted", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		kept, other := submitToMailQueue(h, nil), submitToMailQueue(h, nil)
		dispatchAndFinish(h, kept, job.OutcomeCompleted, job.Completed)
		dispatchAndFinish(h, other, job.OutcomeCompleted, job.Completed)
		h.MustApply(&command.DeleteQueue{Queue: "mail"})
		h.MustApply(&command.Delete{Jobs: []job.ID{other}})
		for range 2 {
			wantNoQueue(h)
			if n, _, err := h.Machine.Query().CountJobsWithin(t.Context(), model.JobFilter{Queues: []string{"mail"}}, 0); n != 1 || err != nil || h.Machine.Stats().Jobs[job.Completed] != 1 {
				t.Errorf("CountJobs = %d, %v, with stats %v; want 1 completed job", n, err, h.Machine.Stats().Jobs)
			}
			if n := queueRowCount(h); n != 1 {
				t.Errorf("got %d queue rows, want 1", n)
			}
			h.Reopen()
		}
		h.MustApply(&command.Delete{Jobs: []job.ID{kept}})
		for range 2 {
			wantNoQueue(h)
			if n := queueRowCount(h); n != 0 || h.Machine.Stats().Jobs != [10]int64{} {
				t.Errorf("got %d queue rows and job counts %v, want all zero", n, h.Machine.Stats().Jobs)
			}
			h.Reopen()
		}
	})
	revive := map[string]func(h *machinetest.Harness, ended job.ID){
		"a submission": func(h *machinetest.Harness, _ job.ID) { submitToMailQueue(h, nil) },
		"a retry":      func(h *machinetest.Harness, ended job.ID) { h.MustApply(&command.Retry{Job: ended}) },
		"a retry into the queue": func(h *machinetest.Harness, _ job.ID) {
			id := h.MustApply(machinetest.SubmitCommand(nil)).Job
			dispatchAndFinish(h, id, job.OutcomeFailed, job.Failed)
			h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}, NewQueue: "mail"})
		},
	}
	for name, do := range revive {
		t.Run(name+" recreates the queue", func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{})
			id := submitToMailQueue(h, nil)
			h.MustApply(&command.Cancel{Job: id})
			h.MustApply(&command.PauseQueue{Queue: "mail", Paused: true, Reason: "maintenance"})
			h.MustApply(&command.DeleteQueue{Queue: "mail"})
			do(h, id)
			for range 2 {
				q, err := h.Machine.Queue("mail")
				if err != nil || q.Paused || q.Reason != "" || q.Removed || q.CountsByState[job.Pending] != 1 {
					t.Errorf("got %+v, %v; want an unpaused queue with 1 pending job", q, err)
				}
				h.Reopen()
			}
		})
	}
	t.Run("a pause recreates the queue", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(&command.Cancel{Job: submitToMailQueue(h, nil)})
		h.MustApply(&command.DeleteQueue{Queue: "mail"})
		h.MustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		if q, err := h.Machine.Queue("mail"); err != nil || !q.Paused || q.CountsByState[job.Cancelled] != 1 {
			t.Errorf("got %+v, %v; want a paused queue with 1 cancelled job", q, err)
		}
	})
	t.Run("within one entry", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		pause, remove := &command.PauseQueue{Queue: "mail", Paused: true}, &command.DeleteQueue{Queue: "mail"}
		h.Apply(pause, remove, pause, remove)
		if n := queueRowCount(h); n != 0 {
			t.Errorf("got %d queue rows, want 0", n)
		}
		h.Apply(pause, remove, pause)
		if n := queueRowCount(h); n != 1 {
			t.Errorf("got %d queue rows, want 1", n)
		}
		h.Apply(remove, machinetest.SubmitCommand(func(s *model.Spec) { s.Queue = "mail" }))
		h.Reopen()
		if q, err := h.Machine.Queue("mail"); err != nil || q.Paused || q.CountsByState[job.Pending] != 1 {
			t.Errorf("got %+v, %v; want an unpaused queue with 1 pending job", q, err)
		}
	})
	t.Run("the deletion survives a crash", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		dispatchAndFinish(h, submitToMailQueue(h, nil), job.OutcomeCompleted, job.Completed)
		h.MustApply(&command.PauseQueue{Queue: "other", Paused: true})
		h.Flush()
		h.MustApply(&command.DeleteQueue{Queue: "mail"})
		h.MustApply(&command.DeleteQueue{Queue: "other"})
		want := h.VerifyAndHash()
		log := h.AppliedEntries
		for _, flushed := range []bool{false, true} {
			other := machinetest.New(t, fsm.Config{})
			other.StopFlusher()
			other.Kill()
			other.ReopenAndReplay()
			other.Replay(log[:len(log)-2])
			if flushed {
				other.Flush()
			}
			other.Kill()
			other.ReopenAndReplay()
			other.Replay(log[other.LastIndex:])
			if got := other.StateHashAt(log[len(log)-1].Index); !bytes.Equal(got, want) {
				t.Errorf("flushed=%v: got hash %x, want %x", flushed, got, want)
			}
			wantNoQueue(other)
		}
	})
}

func TestResumeUnknownQueue(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	e := h.MustReject(&command.PauseQueue{Queue: "mail"}, "queue_not_found")
	if e.Message != `queue "mail" not found` {
		t.Errorf("wrong error message %q", e.Message)
	}
	if len(h.Machine.Queues()) != 0 || slices.Contains(eventTypes(machinetest.AllFeedEvents(t, h.Machine)), job.QueueResumed) {
		t.Errorf("resuming an unknown queue created a queue or an event; queues: %+v", h.Machine.Queues())
	}
}
