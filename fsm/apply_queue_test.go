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

// submitToMailQueue submits a job to the queue of the tests.
func (ha *harness) submitToMailQueue(change func(*job.Spec)) job.ID {
	ha.t.Helper()
	return ha.mustApply(submitCommand(func(x *job.Spec) {
		x.Queue = "mail"
		if change != nil {
			change(x)
		}
	})).Job
}

// dispatchAndFinish ends a job.
func (ha *harness) dispatchAndFinish(id job.ID, outcome job.Outcome, next job.State) {
	ha.t.Helper()
	ha.mustApply(&command.Finish{Job: id, Fence: ha.dispatch(id), Outcome: outcome, NextState: next})
}

// queueRowCount is what SQLite has of queues.
func (ha *harness) queueRowCount() (n int) {
	ha.t.Helper()
	ha.flush()
	if err := ha.machine.liveStore.DB.ScanPool.QueryRowContext(ha.t.Context(), "SELECT count(*) FROM queues").Scan(&n); err != nil {
		ha.t.Fatal(err)
	}
	return n
}

// wantNoQueue wants that there is no queue to be seen.
func (ha *harness) wantNoQueue() {
	ha.t.Helper()
	if q, err := ha.machine.Queue("mail"); err == nil {
		ha.t.Errorf("there is the queue %+v", q)
	}
	if n := len(ha.machine.Queues()); n != 0 || ha.machine.Stats().Queues != 0 {
		ha.t.Errorf("%d queues are listed, and %d counted", n, ha.machine.Stats().Queues)
	}
}

func TestDeleteQueue(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		fill func(b *harness)
		want string // in the refusal; "" when it is removed
		hint string
	}{
		{"only paused", func(b *harness) { b.mustApply(&command.SetQueue{Queue: "mail", Paused: true}) }, "", ""},
		{"a completed job", func(b *harness) { b.dispatchAndFinish(b.submitToMailQueue(nil), job.OutcomeCompleted, job.Completed) }, "", ""},
		{"a cancelled job", func(b *harness) { b.mustApply(&command.Cancel{Job: b.submitToMailQueue(nil)}) }, "", ""},
		{"a pending job", func(b *harness) { b.submitToMailQueue(nil) }, "1 pending", "let its jobs end or cancel them, then remove it"},
		{"a delayed job", func(b *harness) { b.submitToMailQueue(func(x *job.Spec) { x.RunAt = b.now + 1000 }) }, "1 scheduled", "let its jobs end"},
		{"a job that runs", func(b *harness) {
			id := b.submitToMailQueue(nil)
			b.mustApply(&command.Start{Job: id, Fence: b.dispatch(id)})
		}, "1 running", "let its jobs end"},
		{"a dead letter", func(b *harness) { b.dispatchAndFinish(b.submitToMailQueue(nil), job.OutcomeFailed, job.Failed) }, "1 failed", "redrive or purge its dead letters, then remove it"},
		{"all of it", func(b *harness) {
			b.dispatchAndFinish(b.submitToMailQueue(nil), job.OutcomeTimedOut, job.TimedOut)
			b.submitToMailQueue(nil)
			b.dispatch(b.submitToMailQueue(nil))
		}, `queue "mail" is not empty: it has jobs that are 1 pending, 1 dispatched, 1 timed_out`, "let its jobs end or cancel them, redrive or purge its dead letters, then remove it"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newHarnessWithLatestSchema(t)
			tt.fill(b)
			if tt.want != "" {
				e := b.mustReject(&command.DeleteQueue{Queue: "mail"}, "queue_not_empty")
				if e.Kind != job.Conflict || !strings.Contains(e.Message, tt.want) || !strings.Contains(e.Hint, tt.hint) {
					t.Errorf("refused with %q, %q", e.Message, e.Hint)
				}
				if _, err := b.machine.Queue("mail"); err != nil {
					t.Error(err)
				}
				return
			}
			b.mustApply(&command.DeleteQueue{Queue: "mail"})
			for range 2 {
				b.wantNoQueue()
				b.reopen()
			}
			b.mustReject(&command.DeleteQueue{Queue: "mail"}, "queue_not_found")
			b.mustReject(&command.SetQueue{Queue: "mail"}, "queue_not_found")
		})
	}
	t.Run("of an old schema", func(t *testing.T) {
		b := newHarness(t, Config{})
		b.submitToMailQueue(nil)
		b.mustReject(&command.DeleteQueue{Queue: "mail"}, "schema_too_old")
	})
	t.Run("is told by the feed", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		b.mustApply(&command.SetQueue{Queue: "mail", Paused: true})
		b.mustApply(&command.DeleteQueue{Queue: "mail"})
		events := allFeedEvents(t, b.machine)
		if e := events[len(events)-1]; e.Type != job.QueueDeleted || e.Subject != (job.Subject{Kind: job.KindQueue, Namespace: job.DefaultNamespace, Name: "mail"}) || e.Time != b.now {
			t.Errorf("got %+v", events)
		}
	})
	t.Run("a repeated request gets the first answer", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		b.mustApply(&command.SetQueue{Queue: "mail", Paused: true})
		item := command.Item{Request: command.NewRequest("r", []byte("remove")), Command: &command.DeleteQueue{Queue: "mail"}}
		for range 2 {
			if r := b.applyItems(item)[0]; r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	})
}

func TestRemovedQueue(t *testing.T) {
	t.Parallel()
	t.Run("counts the jobs that ended until they are gone", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		kept, other := b.submitToMailQueue(nil), b.submitToMailQueue(nil)
		b.dispatchAndFinish(kept, job.OutcomeCompleted, job.Completed)
		b.dispatchAndFinish(other, job.OutcomeCompleted, job.Completed)
		b.mustApply(&command.DeleteQueue{Queue: "mail"})
		b.mustApply(&command.Delete{Jobs: []job.ID{other}})
		for range 2 {
			b.wantNoQueue()
			if n, err := b.machine.Query().CountJobs(t.Context(), model.Filter{Queues: []string{"mail"}}); n != 1 || err != nil || b.machine.Stats().Jobs[job.Completed] != 1 {
				t.Errorf("%d jobs are counted, %v, and %v", n, err, b.machine.Stats().Jobs)
			}
			if n := b.queueRowCount(); n != 1 {
				t.Errorf("SQLite has %d rows", n)
			}
			b.reopen()
		}
		b.mustApply(&command.Delete{Jobs: []job.ID{kept}})
		for range 2 {
			b.wantNoQueue()
			if n := b.queueRowCount(); n != 0 || b.machine.Stats().Jobs != [10]int64{} {
				t.Errorf("SQLite has %d rows, counted are %v", n, b.machine.Stats().Jobs)
			}
			b.reopen()
		}
	})
	revive := map[string]func(b *harness, ended job.ID){
		"a submission": func(b *harness, _ job.ID) { b.submitToMailQueue(nil) },
		"a retry":      func(b *harness, ended job.ID) { b.mustApply(&command.Retry{Job: ended}) },
		"a redrive": func(b *harness, _ job.ID) {
			id := b.mustApply(submitCommand(nil)).Job
			b.dispatchAndFinish(id, job.OutcomeFailed, job.Failed)
			b.mustApply(&command.Redrive{Jobs: []job.ID{id}, NewQueue: "mail"})
		},
	}
	for name, do := range revive {
		t.Run(name+" makes it anew", func(t *testing.T) {
			b := newHarnessWithLatestSchema(t)
			id := b.submitToMailQueue(nil)
			b.mustApply(&command.Cancel{Job: id})
			b.mustApply(&command.SetQueue{Queue: "mail", Paused: true, Reason: "maintenance"})
			b.mustApply(&command.DeleteQueue{Queue: "mail"})
			do(b, id)
			for range 2 {
				q, err := b.machine.Queue("mail")
				if err != nil || q.Paused || q.Reason != "" || q.Removed || q.CountsByState[job.Pending] != 1 {
					t.Errorf("got %+v, %v", q, err)
				}
				b.reopen()
			}
		})
	}
	t.Run("a pause makes it anew", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		b.mustApply(&command.Cancel{Job: b.submitToMailQueue(nil)})
		b.mustApply(&command.DeleteQueue{Queue: "mail"})
		b.mustApply(&command.SetQueue{Queue: "mail", Paused: true})
		if q, err := b.machine.Queue("mail"); err != nil || !q.Paused || q.CountsByState[job.Cancelled] != 1 {
			t.Errorf("got %+v, %v", q, err)
		}
	})
	t.Run("within one entry", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		pause, remove := &command.SetQueue{Queue: "mail", Paused: true}, &command.DeleteQueue{Queue: "mail"}
		b.apply(pause, remove, pause, remove)
		if n := b.queueRowCount(); n != 0 {
			t.Errorf("SQLite has %d rows", n)
		}
		b.apply(pause, remove, pause)
		if n := b.queueRowCount(); n != 1 {
			t.Errorf("SQLite has %d rows", n)
		}
		b.apply(remove, submitCommand(func(x *job.Spec) { x.Queue = "mail" }))
		b.reopen()
		if q, err := b.machine.Queue("mail"); err != nil || q.Paused || q.CountsByState[job.Pending] != 1 {
			t.Errorf("got %+v, %v", q, err)
		}
	})
	t.Run("stays so after a kill", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		b.dispatchAndFinish(b.submitToMailQueue(nil), job.OutcomeCompleted, job.Completed)
		b.mustApply(&command.SetQueue{Queue: "other", Paused: true})
		b.flush()
		b.mustApply(&command.DeleteQueue{Queue: "mail"})
		b.mustApply(&command.DeleteQueue{Queue: "other"})
		want := b.verifyAndHash()
		log := b.appliedEntries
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
				t.Errorf("flushed %v: the hash is %x, want %x", flushed, got, want)
			}
			other.wantNoQueue()
		}
	})
}

func TestResumeUnknownQueue(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	e := b.mustReject(&command.SetQueue{Queue: "mail"}, "queue_not_found")
	if e.Message != `there is no queue "mail"` {
		t.Errorf("refused with %q", e.Message)
	}
	if len(b.machine.Queues()) != 0 || slices.Contains(eventTypes(allFeedEvents(t, b.machine)), job.QueueResumed) {
		t.Errorf("there are %+v", b.machine.Queues())
	}
}
