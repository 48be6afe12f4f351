package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (ha *harness) submitToMailQueue(change func(*model.Spec)) job.ID {
	ha.t.Helper()
	return ha.mustApply(submitCommand(func(s *model.Spec) {
		s.Queue = "mail"
		if change != nil {
			change(s)
		}
	})).Job
}

func (ha *harness) dispatchAndFinish(id job.ID, outcome job.Outcome, next job.State) {
	ha.t.Helper()
	ha.mustApply(&command.FinishAttempt{Job: id, Fence: ha.dispatch(id), Outcome: outcome, NextState: next})
}

// queueRowCount flushes and returns the number of rows in the queues table.
func (ha *harness) queueRowCount() (n int) {
	ha.t.Helper()
	ha.flush()
	if err := ha.machine.liveStore.DB.ScanPool.QueryRowContext(ha.t.Context(), "SELECT count(*) FROM queues").Scan(&n); err != nil {
		ha.t.Fatal(err)
	}
	return n
}

// wantNoQueue checks that no queue is visible through Queue, Queues or Stats.
func (ha *harness) wantNoQueue() {
	ha.t.Helper()
	if q, err := ha.machine.Queue("mail"); err == nil {
		ha.t.Errorf("got queue %+v, want none", q)
	}
	if n := len(ha.machine.Queues()); n != 0 || ha.machine.Stats().Queues != 0 {
		ha.t.Errorf("got %d listed and %d counted queues, want 0", n, ha.machine.Stats().Queues)
	}
}

func TestDeleteQueue(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		fill func(h *harness)
		want string // substring of the error, or "" if the deletion succeeds
		hint string
	}{
		{"only paused", func(h *harness) { h.mustApply(&command.PauseQueue{Queue: "mail", Paused: true}) }, "", ""},
		{"a completed job", func(h *harness) { h.dispatchAndFinish(h.submitToMailQueue(nil), job.OutcomeCompleted, job.Completed) }, "", ""},
		{"a cancelled job", func(h *harness) { h.mustApply(&command.Cancel{Job: h.submitToMailQueue(nil)}) }, "", ""},
		{"a pending job", func(h *harness) { h.submitToMailQueue(nil) }, "1 pending", "cancel its jobs or wait for them to finish, then delete the queue"},
		{"a delayed job", func(h *harness) { h.submitToMailQueue(func(s *model.Spec) { s.RunAt = h.now + 1000 }) }, "1 scheduled", "cancel its jobs"},
		{"a running job", func(h *harness) {
			id := h.submitToMailQueue(nil)
			h.mustApply(&command.StartAttempt{Job: id, Fence: h.dispatch(id)})
		}, "1 running", "cancel its jobs"},
		{"a dead-letter job", func(h *harness) { h.dispatchAndFinish(h.submitToMailQueue(nil), job.OutcomeFailed, job.Failed) }, "1 failed", "retry or purge its dead-letter jobs, then delete the queue"},
		{"jobs in several states", func(h *harness) {
			h.dispatchAndFinish(h.submitToMailQueue(nil), job.OutcomeTimedOut, job.TimedOut)
			h.submitToMailQueue(nil)
			h.dispatch(h.submitToMailQueue(nil))
		}, `queue "mail" still has jobs (1 pending, 1 dispatched, 1 timed_out)`, "cancel its jobs or wait for them to finish, retry or purge its dead-letter jobs, then delete the queue"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newHarness(t, Config{})
			tt.fill(h)
			if tt.want != "" {
				e := h.mustReject(&command.DeleteQueue{Queue: "mail"}, "queue_not_empty")
				if e.Kind != job.Conflict || !strings.Contains(e.Message, tt.want) || !strings.Contains(e.Hint, tt.hint) {
					t.Errorf("wrong error: message %q, hint %q", e.Message, e.Hint)
				}
				if _, err := h.machine.Queue("mail"); err != nil {
					t.Error(err)
				}
				return
			}
			h.mustApply(&command.DeleteQueue{Queue: "mail"})
			for range 2 {
				h.wantNoQueue()
				h.reopen()
			}
			h.mustReject(&command.DeleteQueue{Queue: "mail"}, "queue_not_found")
			h.mustReject(&command.PauseQueue{Queue: "mail"}, "queue_not_found")
		})
	}
	t.Run("emits an event", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.mustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		h.mustApply(&command.DeleteQueue{Queue: "mail"})
		events := allFeedEvents(t, h.machine)
		if e := events[len(events)-1]; e.Type != job.QueueDeleted || e.Subject != (model.Subject{Kind: job.KindQueue, Namespace: job.DefaultNamespace, Name: "mail"}) || e.Time != h.now {
			t.Errorf("got %+v", events)
		}
	})
	t.Run("a repeated request replays the first result", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.mustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		item := command.Item{Request: command.NewIdempotentRequest("r", []byte("remove")), Command: &command.DeleteQueue{Queue: "mail"}}
		for range 2 {
			if r := h.applyItems(item)[0]; r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	})
}

func TestRemovedQueue(t *testing.T) {
	t.Parallel()
	t.Run("finished jobs are counted until they are deleted", func(t *testing.T) {
		h := newHarness(t, Config{})
		kept, other := h.submitToMailQueue(nil), h.submitToMailQueue(nil)
		h.dispatchAndFinish(kept, job.OutcomeCompleted, job.Completed)
		h.dispatchAndFinish(other, job.OutcomeCompleted, job.Completed)
		h.mustApply(&command.DeleteQueue{Queue: "mail"})
		h.mustApply(&command.Delete{Jobs: []job.ID{other}})
		for range 2 {
			h.wantNoQueue()
			if n, _, err := h.machine.Query().CountJobsWithin(t.Context(), model.JobFilter{Queues: []string{"mail"}}, 0); n != 1 || err != nil || h.machine.Stats().Jobs[job.Completed] != 1 {
				t.Errorf("CountJobs = %d, %v, with stats %v; want 1 completed job", n, err, h.machine.Stats().Jobs)
			}
			if n := h.queueRowCount(); n != 1 {
				t.Errorf("got %d queue rows, want 1", n)
			}
			h.reopen()
		}
		h.mustApply(&command.Delete{Jobs: []job.ID{kept}})
		for range 2 {
			h.wantNoQueue()
			if n := h.queueRowCount(); n != 0 || h.machine.Stats().Jobs != [10]int64{} {
				t.Errorf("got %d queue rows and job counts %v, want all zero", n, h.machine.Stats().Jobs)
			}
			h.reopen()
		}
	})
	revive := map[string]func(h *harness, ended job.ID){
		"a submission": func(h *harness, _ job.ID) { h.submitToMailQueue(nil) },
		"a retry":      func(h *harness, ended job.ID) { h.mustApply(&command.Retry{Job: ended}) },
		"a retry into the queue": func(h *harness, _ job.ID) {
			id := h.mustApply(submitCommand(nil)).Job
			h.dispatchAndFinish(id, job.OutcomeFailed, job.Failed)
			h.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}, NewQueue: "mail"})
		},
	}
	for name, do := range revive {
		t.Run(name+" recreates the queue", func(t *testing.T) {
			h := newHarness(t, Config{})
			id := h.submitToMailQueue(nil)
			h.mustApply(&command.Cancel{Job: id})
			h.mustApply(&command.PauseQueue{Queue: "mail", Paused: true, Reason: "maintenance"})
			h.mustApply(&command.DeleteQueue{Queue: "mail"})
			do(h, id)
			for range 2 {
				q, err := h.machine.Queue("mail")
				if err != nil || q.Paused || q.Reason != "" || q.Removed || q.CountsByState[job.Pending] != 1 {
					t.Errorf("got %+v, %v; want an unpaused queue with 1 pending job", q, err)
				}
				h.reopen()
			}
		})
	}
	t.Run("a pause recreates the queue", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.mustApply(&command.Cancel{Job: h.submitToMailQueue(nil)})
		h.mustApply(&command.DeleteQueue{Queue: "mail"})
		h.mustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		if q, err := h.machine.Queue("mail"); err != nil || !q.Paused || q.CountsByState[job.Cancelled] != 1 {
			t.Errorf("got %+v, %v; want a paused queue with 1 cancelled job", q, err)
		}
	})
	t.Run("within one entry", func(t *testing.T) {
		h := newHarness(t, Config{})
		pause, remove := &command.PauseQueue{Queue: "mail", Paused: true}, &command.DeleteQueue{Queue: "mail"}
		h.apply(pause, remove, pause, remove)
		if n := h.queueRowCount(); n != 0 {
			t.Errorf("got %d queue rows, want 0", n)
		}
		h.apply(pause, remove, pause)
		if n := h.queueRowCount(); n != 1 {
			t.Errorf("got %d queue rows, want 1", n)
		}
		h.apply(remove, submitCommand(func(s *model.Spec) { s.Queue = "mail" }))
		h.reopen()
		if q, err := h.machine.Queue("mail"); err != nil || q.Paused || q.CountsByState[job.Pending] != 1 {
			t.Errorf("got %+v, %v; want an unpaused queue with 1 pending job", q, err)
		}
	})
	t.Run("the deletion survives a crash", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.dispatchAndFinish(h.submitToMailQueue(nil), job.OutcomeCompleted, job.Completed)
		h.mustApply(&command.PauseQueue{Queue: "other", Paused: true})
		h.flush()
		h.mustApply(&command.DeleteQueue{Queue: "mail"})
		h.mustApply(&command.DeleteQueue{Queue: "other"})
		want := h.verifyAndHash()
		log := h.appliedEntries
		for _, flushed := range []bool{false, true} {
			other := newHarness(t, Config{})
			other.stopFlusher()
			other.kill()
			other.reopenAndReplay()
			other.replay(log[:len(log)-2])
			if flushed {
				other.flush()
			}
			other.kill()
			other.reopenAndReplay()
			other.replay(log[other.lastIndex:])
			if got := other.stateHashAt(log[len(log)-1].Index); !bytes.Equal(got, want) {
				t.Errorf("flushed=%v: got hash %x, want %x", flushed, got, want)
			}
			other.wantNoQueue()
		}
	})
}

func TestResumeUnknownQueue(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	e := h.mustReject(&command.PauseQueue{Queue: "mail"}, "queue_not_found")
	if e.Message != `queue "mail" not found` {
		t.Errorf("wrong error message %q", e.Message)
	}
	if len(h.machine.Queues()) != 0 || slices.Contains(eventTypes(allFeedEvents(t, h.machine)), job.QueueResumed) {
		t.Errorf("resuming an unknown queue created a queue or an event; queues: %+v", h.machine.Queues())
	}
}
