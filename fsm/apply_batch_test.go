package fsm

import (
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

func callbackTemplate(typ string) *job.Template {
	t := &job.Template{Spec: job.Spec{Type: typ, Priority: job.DefaultPriority}}
	model.NormalizeSpec(&t.Spec)
	return t
}

// createBatchCommand is a batch with n jobs and all callbacks.
func createBatchCommand(n int) *command.CreateBatch {
	c := &command.CreateBatch{Spec: job.BatchSpec{OnSuccess: callbackTemplate("on-success"), OnFailure: callbackTemplate("on-failure"), OnComplete: callbackTemplate("on-complete")}}
	for range n {
		c.Jobs = append(c.Jobs, *submitCommand(nil))
	}
	return c
}

func (ha *harness) batch(id job.ID) *job.Batch {
	ha.t.Helper()
	x, err := ha.machine.Batch(ha.t.Context(), id)
	if err != nil {
		ha.t.Fatal(err)
	}
	return x
}

// failJob ends a job badly.
func (ha *harness) failJob(id job.ID) {
	ha.t.Helper()
	ha.dispatch(id)
	ha.mustApply(&command.Finish{Job: id, Fence: ha.job(id).Fence, Outcome: job.OutcomeFailed, NextState: job.Failed})
}

// callbackJobTypes returns the types of the jobs that batches have made at their end, in order.
func (ha *harness) callbackJobTypes(of job.ID) (types []string) {
	ha.t.Helper()
	for id := job.ID(1); id <= ha.machine.state.lastIssuedID; id++ {
		if j, err := ha.machine.Job(ha.t.Context(), id); err == nil && j.CallbackOf == of {
			types = append(types, j.Type)
		}
	}
	return types
}

// wantBatch fails the test when a batch is in another state, or has made other callbacks.
func (ha *harness) wantBatch(id job.ID, state job.BatchState, callbacks ...string) {
	ha.t.Helper()
	x := ha.batch(id)
	if got := ha.callbackJobTypes(id); x.State != state || !slices.Equal(got, callbacks) {
		ha.t.Errorf("batch %d is %s with %+v and has made %q, want %s and %q", id, x.State, x.Jobs, got, state, callbacks)
	}
	if x.State.Ended() != (x.EndedAt != 0) {
		ha.t.Errorf("batch %d is %s and ended at %q", id, x.State, x.EndedAt)
	}
}

func TestBatch(t *testing.T) {
	t.Parallel()
	t.Run("ends with the last of its jobs, and makes its callbacks once", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		r := b.mustApply(createBatchCommand(3))
		if len(r.Jobs) != 3 || r.AffectedCount != 3 || r.Jobs[0] != r.Job+1 {
			t.Fatalf("result %+v", r)
		}
		b.completeJob(r.Jobs[0])
		b.completeJob(r.Jobs[1])
		if got := b.batch(r.Job).Jobs; got[job.Completed] != 2 || got[job.Pending] != 1 {
			t.Errorf("counts %+v", got)
		}
		b.wantBatch(r.Job, job.BatchRunning)
		b.completeJob(r.Jobs[2])
		b.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
		x := b.batch(r.Job)
		if j := b.job(x.Callbacks.Success); j.Type != "on-success" || j.State != job.Pending || j.Batch != 0 {
			t.Errorf("the callback is %+v", j)
		}
		if j := b.job(x.Callbacks.Complete); j.Type != "on-complete" || x.Callbacks.Failure != 0 {
			t.Errorf("callbacks %+v", x.Callbacks)
		}
		b.completeJob(x.Callbacks.Success)
		b.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("without jobs ends at once, unless it is open", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		b.wantBatch(b.mustApply(createBatchCommand(0)).Job, job.BatchSucceeded, "on-success", "on-complete")
		c := createBatchCommand(0)
		c.KeepOpen = true
		id := b.mustApply(c).Job
		b.wantBatch(id, job.BatchOpen)
		b.mustApply(&command.CloseBatch{Batch: id})
		b.wantBatch(id, job.BatchSucceeded, "on-success", "on-complete")
		b.mustApply(&command.CloseBatch{Batch: id})
		b.wantBatch(id, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("that is open does not end before it is closed", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		c := createBatchCommand(1)
		c.KeepOpen = true
		r := b.mustApply(c)
		b.completeJob(r.Jobs[0])
		b.wantBatch(r.Job, job.BatchOpen)
		more := b.mustApply(submitCommand(func(s *job.Spec) { s.Batch = r.Job })).Job
		b.mustApply(&command.CloseBatch{Batch: r.Job})
		b.wantBatch(r.Job, job.BatchRunning)
		b.completeJob(more)
		b.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("ends however its jobs do", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		c := createBatchCommand(5)
		c.Jobs[4].Spec.ExpiresAt = b.now + 20
		r := b.mustApply(c)
		b.completeJob(r.Jobs[0])
		b.failJob(r.Jobs[1])
		b.mustApply(&command.Cancel{Job: r.Jobs[2]})
		// Asked to stop while it runs, it ends when the agent says so.
		b.dispatch(r.Jobs[3])
		b.mustApply(&command.Cancel{Job: r.Jobs[3]})
		b.now += 30
		b.mustApply(&command.Expire{Job: r.Jobs[4]})
		b.wantBatch(r.Job, job.BatchRunning)
		b.mustApply(&command.Finish{Job: r.Jobs[3], Fence: b.job(r.Jobs[3]).Fence, Outcome: job.OutcomeCancelled, NextState: job.Cancelled})
		b.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		if got := b.batch(r.Job).Jobs; got[job.Completed] != 1 || got[job.Failed] != 1 || got[job.Cancelled] != 2 || got[job.Expired] != 1 || got.Total() != 5 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("waits for an attempt that is made again", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		r := b.mustApply(createBatchCommand(1))
		for _, end := range []command.Finish{
			{Outcome: job.OutcomeFailed, NextState: job.Scheduled, RunAt: b.now + 50}, {Outcome: job.OutcomeLost, NextState: job.Pending}, {Outcome: job.OutcomeRevoked, NextState: job.Pending},
		} {
			b.now += 100
			b.mustApply(&command.Ready{Jobs: r.Jobs})
			b.dispatch(r.Jobs[0])
			end.Job, end.Fence = r.Jobs[0], b.job(r.Jobs[0]).Fence
			b.mustApply(&end)
			b.wantBatch(r.Job, job.BatchRunning)
		}
		b.completeJob(r.Jobs[0])
		b.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
}

// TestBatchEndsAgainAfterRetry is about jobs that run again, or are deleted, after the batch has ended.
func TestBatchEndsAgainAfterRetry(t *testing.T) {
	t.Parallel()
	t.Run("what had failed is retried, and the batch succeeds", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		r := b.mustApply(createBatchCommand(3))
		b.completeJob(r.Jobs[0])
		b.failJob(r.Jobs[1])
		b.failJob(r.Jobs[2])
		b.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		ended := b.batch(r.Job).EndedAt
		b.mustApply(&command.Retry{Job: r.Jobs[1]})
		if x := b.batch(r.Job); x.Jobs[job.Pending] != 1 || x.Jobs[job.Failed] != 1 {
			t.Errorf("counts %+v", x.Jobs)
		}
		b.failJob(r.Jobs[1])
		b.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		b.mustApply(&command.Redrive{Jobs: r.Jobs})
		b.completeJob(r.Jobs[1])
		b.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		b.completeJob(r.Jobs[2])
		b.wantBatch(r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
		if b.batch(r.Job).EndedAt != ended {
			t.Error("it ended a second time")
		}
	})
	t.Run("a job that was deleted stays counted", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		r := b.mustApply(createBatchCommand(3))
		b.completeJob(r.Jobs[0])
		b.failJob(r.Jobs[1])
		b.mustApply(&command.Delete{Jobs: r.Jobs})
		b.wantBatch(r.Job, job.BatchRunning)
		b.completeJob(r.Jobs[2])
		b.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		b.mustApply(&command.Delete{Jobs: r.Jobs})
		if got := b.batch(r.Job).Jobs; got[job.Completed] != 2 || got[job.Failed] != 1 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("a batch that was deleted troubles no job", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		r := b.mustApply(createBatchCommand(2))
		b.completeJob(r.Jobs[0])
		if n := b.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}}).AffectedCount; n != 0 {
			t.Error("a batch was deleted that has not ended")
		}
		b.failJob(r.Jobs[1])
		b.mustApply(&command.Retry{Job: r.Jobs[1]})
		if n := b.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}}).AffectedCount; n != 0 {
			t.Error("a batch was deleted of which a job runs again")
		}
		b.failJob(r.Jobs[1])
		if n := b.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job, 99}}).AffectedCount; n != 1 {
			t.Errorf("%d batches were deleted", n)
		}
		_, err := b.machine.Batch(t.Context(), r.Job)
		wantCode(t, err, "batch_not_found")
		b.mustApply(&command.Retry{Job: r.Jobs[1]})
		b.completeJob(r.Jobs[1])
		b.mustReject(submitCommand(func(s *job.Spec) { s.Batch = r.Job }), "batch_not_found")
	})
}

// TestAddJobsToBatch is about who may add to a batch, and when.
func TestAddJobsToBatch(t *testing.T) {
	t.Parallel()
	in := func(id job.ID, from *command.Attempt) *command.Submit {
		c := submitCommand(func(s *job.Spec) { s.Batch = id })
		c.CallerAttempt = from
		return c
	}
	t.Run("a running job adds to its closed batch", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		r := b.mustApply(createBatchCommand(2))
		unrelated := b.mustApply(submitCommand(nil)).Job
		b.dispatch(unrelated)
		fence := b.dispatch(r.Jobs[0])
		b.mustReject(in(r.Job, nil), "batch_closed")
		b.mustReject(in(r.Job, &command.Attempt{Job: unrelated}), "batch_closed")
		b.mustReject(in(r.Job, &command.Attempt{Job: r.Jobs[1]}), "stale_fence") // it waits
		b.mustReject(in(r.Job, &command.Attempt{Job: r.Jobs[0], Fence: fence - 1}), "stale_fence")
		b.mustReject(&command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil), *in(r.Job, nil)}}, "batch_closed")
		b.mustApply(in(r.Job, &command.Attempt{Job: r.Jobs[0], Fence: fence}))
		more := b.mustApply(&command.SubmitAll{Jobs: []command.Submit{*in(r.Job, &command.Attempt{Job: r.Jobs[0]})}}).Jobs
		if got := b.batch(r.Job).Jobs; got.Total() != 4 {
			t.Errorf("counts %+v", got)
		}
		b.completeJob(r.Jobs[1])
		b.mustApply(&command.Finish{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		b.completeJob(more[0] - 1)
		b.wantBatch(r.Job, job.BatchRunning)
		b.completeJob(more[0])
		b.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("in the entry in which the last job ends, before or after", func(t *testing.T) {
		for _, before := range []bool{true, false} {
			b := newHarnessWithLatestSchema(t)
			r := b.mustApply(createBatchCommand(1))
			fence := b.dispatch(r.Jobs[0])
			add := in(r.Job, &command.Attempt{Job: r.Jobs[0], Fence: fence})
			end := &command.Finish{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed}
			if before {
				results := b.apply(add, end)
				if results[0].Err != nil {
					t.Fatal(results[0].Err)
				}
				b.wantBatch(r.Job, job.BatchRunning)
				b.completeJob(results[0].Job)
			} else if results := b.apply(end, add); results[1].Err == nil {
				t.Error("a job was added to a batch that had ended")
			}
			b.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
		}
	})
	t.Run("a job with an idempotency key is in the batch, or refused", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		keyed := func(batch job.ID) *command.Submit {
			return submitCommand(func(s *job.Spec) { s.IdempotencyKey, s.Batch = "once", batch })
		}
		c := createBatchCommand(0)
		c.KeepOpen, c.Jobs = true, []command.Submit{*keyed(0)}
		r := b.mustApply(c)
		if again := b.mustApply(keyed(r.Job)); again.Job != r.Jobs[0] || !again.Existing {
			t.Errorf("the same job again is %+v", again)
		}
		b.mustApply(&command.CloseBatch{Batch: r.Job})
		if again := b.mustApply(keyed(r.Job)); again.Job != r.Jobs[0] {
			t.Errorf("the same job again, after the batch was closed, is %+v", again)
		}
		b.mustReject(c, "idempotency_key_reused")
		other := createBatchCommand(0)
		other.KeepOpen = true
		b.mustReject(keyed(b.mustApply(other).Job), "idempotency_key_reused")
		c = createBatchCommand(0)
		c.Jobs = []command.Submit{*submitCommand(func(s *job.Spec) { s.IdempotencyKey = "x" }), *submitCommand(func(s *job.Spec) { s.IdempotencyKey = "x" })}
		b.mustReject(c, "idempotency_key_reused")
	})
	t.Run("only in its namespace", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		b.mustApply(&command.SetNamespace{Name: "a"})
		c := createBatchCommand(0)
		c.KeepOpen = true
		id := b.applyInNamespace("a", c).Job
		b.mustReject(in(id, nil), "batch_not_found")
		b.mustReject(&command.CloseBatch{Batch: id}, "batch_not_found")
		b.mustReject(&command.CancelBatch{Batch: id}, "batch_not_found")
		b.mustReject(&command.CreateBatch{Spec: job.BatchSpec{Parent: id}}, "batch_not_found")
		j := b.applyInNamespace("a", in(id, nil)).Job
		b.applyInNamespace("a", &command.Cancel{Job: j})
		b.applyInNamespace("a", &command.CloseBatch{Batch: id})
		if created := b.job(b.batch(id).Callbacks.Failure); created.Namespace != "a" {
			t.Errorf("the callback is %+v", created)
		}
	})
}

func TestBatch_nested(t *testing.T) {
	t.Parallel()
	inside := func(c *command.CreateBatch, parent job.ID) *command.CreateBatch {
		c.Spec.Parent = parent
		return c
	}
	t.Run("a batch waits for those in it, and for their callbacks", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		outer := createBatchCommand(0)
		outer.KeepOpen = true
		o := b.mustApply(outer).Job
		first := b.mustApply(inside(createBatchCommand(1), o))
		b.mustApply(&command.CloseBatch{Batch: o})
		b.mustReject(inside(createBatchCommand(1), o), "batch_closed")
		b.completeJob(first.Jobs[0])
		b.wantBatch(first.Job, job.BatchSucceeded, "on-success", "on-complete")
		b.wantBatch(o, job.BatchRunning)
		// The callback of the first step makes the second one.
		created := b.batch(first.Job).Callbacks
		fence := b.dispatch(created.Success)
		next := inside(createBatchCommand(1), o)
		next.CallerAttempt = &command.Attempt{Job: created.Success, Fence: fence}
		second := b.mustApply(next)
		b.mustApply(&command.Finish{Job: created.Success, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		b.completeJob(created.Complete)
		b.wantBatch(o, job.BatchRunning)
		b.failJob(second.Jobs[0])
		created = b.batch(second.Job).Callbacks
		b.completeJob(created.Failure)
		b.wantBatch(o, job.BatchRunning)
		b.completeJob(created.Complete)
		b.wantBatch(o, job.BatchFailed, "on-failure", "on-complete")
		if got := b.batch(o).Batches; got != (job.NestedCounts{Succeeded: 1, Failed: 1}) {
			t.Errorf("it counts %+v", got)
		}
		// And succeeds with it.
		b.mustApply(&command.Retry{Job: second.Jobs[0]})
		b.completeJob(second.Jobs[0])
		b.wantBatch(o, job.BatchFailed, "on-failure", "on-complete")
		b.completeJob(b.batch(second.Job).Callbacks.Success)
		b.wantBatch(o, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	})
	t.Run("no deeper than it may be", func(t *testing.T) {
		b := newHarnessWithLatestSchema(t)
		parent := job.ID(0)
		for range job.MaxBatchDepth {
			parent = b.mustApply(&command.CreateBatch{KeepOpen: true, Spec: job.BatchSpec{Parent: parent}}).Job
		}
		b.mustReject(&command.CreateBatch{Spec: job.BatchSpec{Parent: parent}}, "batch_too_deep")
		// All of them end with the innermost one.
		for id := job.ID(1); id <= parent; id++ {
			b.mustApply(&command.CloseBatch{Batch: id})
		}
		for id := job.ID(1); id <= parent; id++ {
			b.wantBatch(id, job.BatchSucceeded)
		}
	})
}

func TestCancelBatch(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	c := createBatchCommand(2)
	c.KeepOpen = true
	r := b.mustApply(c)
	b.mustApply(&command.CancelBatch{Batch: r.Job, Reason: "wrong file"})
	b.mustApply(&command.CancelBatch{Batch: r.Job, Reason: "again"})
	b.wantBatch(r.Job, job.BatchCancelling)
	fence := b.dispatch(r.Jobs[0])
	add := submitCommand(func(s *job.Spec) { s.Batch = r.Job })
	add.CallerAttempt = &command.Attempt{Job: r.Jobs[0], Fence: fence}
	b.mustReject(add, "batch_cancelled")
	b.mustApply(&command.Finish{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	b.mustApply(&command.Cancel{Job: r.Jobs[1]})
	b.wantBatch(r.Job, job.BatchCancelled, "on-failure", "on-complete")
	if x := b.batch(r.Job); x.CancelReason != "wrong file" {
		t.Errorf("it says %q", x.CancelReason)
	}
	b.mustReject(&command.CancelBatch{Batch: r.Job}, "batch_ended")
	// It stays cancelled, whatever its jobs do.
	b.mustApply(&command.Retry{Job: r.Jobs[1]})
	b.completeJob(r.Jobs[1])
	b.wantBatch(r.Job, job.BatchCancelled, "on-failure", "on-complete")

	empty := createBatchCommand(0)
	empty.KeepOpen = true
	id := b.mustApply(empty).Job
	b.mustApply(&command.CancelBatch{Batch: id})
	b.wantBatch(id, job.BatchCancelled, "on-failure", "on-complete")
}

// TestBatch_events: what happened is told in its order.
func TestBatch_events(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	from := b.machine.Feed().LastEvent()
	c := createBatchCommand(1)
	c.Spec.Description, c.KeepOpen = "import", true
	r := b.mustApply(c)
	b.mustApply(&command.CloseBatch{Batch: r.Job})
	b.failJob(r.Jobs[0])
	b.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}})
	var got []string
	for _, e := range allFeedEvents(t, b.machine) {
		if from.Less(e.ID) {
			got = append(got, e.Type.String()+" "+e.Detail)
			if e.Subject.Kind == job.KindBatch && (e.Subject.ID != r.Job || e.Subject.Namespace != job.DefaultNamespace || e.Job != 0) {
				t.Errorf("%s is about %+v", e.Type, e.Subject)
			}
		}
	}
	want := []string{
		"batch.submitted import", "job.submitted ", "batch.closed ", "job.dispatched ", "job.failed ", "batch.ended failed: 1 of 1 jobs did not complete",
		"job.submitted ", "job.submitted ", "batch.deleted ",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// TestBatch_restart kills the machine between any two entries of a batch's life, and gives it
// what it has missed.
func TestBatch_restart(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	r := b.mustApply(createBatchCommand(4))
	for _, id := range r.Jobs[:3] {
		b.completeJob(id)
	}
	b.failJob(r.Jobs[3])
	b.mustApply(&command.Retry{Job: r.Jobs[3]})
	b.completeJob(r.Jobs[3])
	want, log := b.batch(r.Job), b.appliedEntries
	for n := 2; n < len(log); n++ {
		replica := newHarness(t, Config{})
		replica.stopFlusher()
		replica.kill()
		replica.reopenAndReplay()
		replica.replay(log[:n])
		if n%2 == 0 {
			replica.flush()
		}
		replica.kill()
		replica.reopenAndReplay()
		replica.replay(log[replica.lastIndex:])
		if got := replica.batch(r.Job); !reflect.DeepEqual(got, want) {
			t.Errorf("killed after entry %d it is %+v, want %+v", n, got, want)
		}
		replica.wantBatch(r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	}
}

func TestListBatches(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	b.mustApply(&command.SetNamespace{Name: "a"})
	b.applyInNamespace("a", createBatchCommand(1))
	var open, all []job.ID
	for i := range 25 {
		c := createBatchCommand(i % 2)
		c.Spec.Tags = []string{"t", string(rune('a' + i%5))}
		id := b.mustApply(c).Job
		all = append(all, id)
		if i%2 == 1 {
			open = append(open, id)
		}
	}
	child := createBatchCommand(0)
	child.KeepOpen = true
	parent := b.mustApply(child).Job
	nested := createBatchCommand(0)
	nested.Spec.Parent = parent
	id := b.mustApply(nested).Job
	all = append(all, parent, id)
	b.flush()
	list := func(f query.BatchFilter, limit int) (ids []job.ID) {
		t.Helper()
		for after := job.ID(0); ; {
			rows, next, err := b.machine.Query().Batches(t.Context(), f, after, limit)
			if err != nil || len(rows) > limit {
				t.Fatalf("%d rows, %v", len(rows), err)
			}
			for _, x := range rows {
				ids = append(ids, x.ID)
			}
			if after = next; next == 0 {
				slices.Reverse(ids)
				return ids
			}
		}
	}
	for _, limit := range []int{1, 3, 100} {
		if got := list(query.BatchFilter{}, limit); !slices.Equal(got, all) {
			t.Errorf("%d at a time: %v, want %v", limit, got, all)
		}
		if got := list(query.BatchFilter{States: []job.BatchState{job.BatchRunning}}, limit); !slices.Equal(got, open) {
			t.Errorf("%d at a time: running are %v, want %v", limit, got, open)
		}
	}
	if got := list(query.BatchFilter{Parent: parent}, 10); !slices.Equal(got, []job.ID{id}) {
		t.Errorf("in %d are %v", parent, got)
	}
	if got := list(query.BatchFilter{Tags: []string{"t", "b"}}, 10); len(got) != 5 {
		t.Errorf("with two tags are %v", got)
	}
	if got := list(query.BatchFilter{Namespace: "a"}, 10); len(got) != 1 {
		t.Errorf("in another namespace are %v", got)
	}
	jobs, _, err := b.machine.Query().ListJobsWithoutTimeout(t.Context(), model.Filter{Batches: []job.ID{open[0], open[1]}}, 0, 10)
	if err != nil || len(jobs) != 2 || jobs[0].Batch != open[1] {
		t.Errorf("jobs %+v, %v", jobs, err)
	}
	counts := b.machine.CountBatches()
	b.reopen()
	if again := b.machine.CountBatches(); again != counts || counts[job.BatchRunning] != int64(len(open)+1) || counts[job.BatchOpen] != 1 {
		t.Errorf("counted are %v, and after opening again %v", counts, again)
	}
}

// TestBatchesAreEvictedFromCache: many batches leave memory.
func TestBatchesAreEvictedFromCache(t *testing.T) {
	t.Parallel()
	skipIfShort(t)
	b := newHarnessWithLatestSchema(t)
	const n = 2 * tables.MaxCachedBatches / 500 * 500
	for range n / 500 {
		commands := make([]command.Command, 500)
		for i := range commands {
			commands[i] = &command.CreateBatch{KeepOpen: true, Spec: job.BatchSpec{Description: "one of many"}}
		}
		b.apply(commands...)
	}
	b.flush()
	held := 0
	b.machine.liveStore.Tables.Batches.Each(func(job.ID, *job.Batch) { held++ })
	if held > tables.MaxCachedBatches+tables.MaxCachedBatches/4 {
		t.Errorf("%d of %d batches are in memory", held, n)
	}
	b.wantBatch(1, job.BatchOpen)
	b.mustApply(&command.CloseBatch{Batch: 1})
	b.wantBatch(1, job.BatchSucceeded)
	if got := b.machine.CountBatches(); got[job.BatchOpen] != n-1 || got[job.BatchSucceeded] != 1 {
		t.Errorf("counts %v", got)
	}
}
