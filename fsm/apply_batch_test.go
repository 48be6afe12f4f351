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
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func callbackTemplate(typ string) *model.Template {
	t := &model.Template{Spec: model.Spec{Type: typ, Priority: job.DefaultPriority}}
	model.NormalizeSpec(&t.Spec)
	return t
}

// createBatchCommand returns a command that creates a batch with n jobs and all three callbacks.
func createBatchCommand(n int) *command.CreateBatch {
	c := &command.CreateBatch{Spec: model.BatchSpec{OnSuccess: callbackTemplate("on-success"), OnFailure: callbackTemplate("on-failure"), OnComplete: callbackTemplate("on-complete")}}
	for range n {
		c.Jobs = append(c.Jobs, *submitCommand(nil))
	}
	return c
}

func (ha *harness) batch(id job.ID) *model.Batch {
	ha.t.Helper()
	b, err := ha.machine.Batch(ha.t.Context(), id)
	if err != nil {
		ha.t.Fatal(err)
	}
	return b
}

// failJob dispatches a job and fails it permanently.
func (ha *harness) failJob(id job.ID) {
	ha.t.Helper()
	ha.dispatch(id)
	ha.mustApply(&command.FinishAttempt{Job: id, Fence: ha.job(id).Fence, Outcome: job.OutcomeFailed, NextState: job.Failed})
}

// callbackJobTypes returns the types of a batch's callback jobs, in creation order.
func (ha *harness) callbackJobTypes(of job.ID) (types []string) {
	ha.t.Helper()
	for id := job.ID(1); id <= ha.machine.state.LastIssuedID; id++ {
		if j, err := ha.machine.Job(ha.t.Context(), id); err == nil && j.CallbackOf == of {
			types = append(types, j.Type)
		}
	}
	return types
}

// wantBatch checks a batch's state and the types of the callback jobs that it has created.
func (ha *harness) wantBatch(id job.ID, state job.BatchState, callbacks ...string) {
	ha.t.Helper()
	b := ha.batch(id)
	if got := ha.callbackJobTypes(id); b.State != state || !slices.Equal(got, callbacks) {
		ha.t.Errorf("batch %d is %s with job counts %+v and callbacks %q, want %s and %q", id, b.State, b.Jobs, got, state, callbacks)
	}
	if b.State.Ended() != (b.FinishedAt != 0) {
		ha.t.Errorf("batch %d has state %s, which is inconsistent with finish time %q", id, b.State, b.FinishedAt)
	}
}

func TestBatch(t *testing.T) {
	t.Parallel()
	t.Run("ends with its last job and creates its callbacks once", func(t *testing.T) {
		h := newHarness(t, Config{})
		r := h.mustApply(createBatchCommand(3))
		if len(r.Jobs) != 3 || r.AffectedCount != 3 || r.Jobs[0] != r.Job+1 {
			t.Fatalf("result %+v", r)
		}
		h.completeJob(r.Jobs[0])
		h.completeJob(r.Jobs[1])
		if got := h.batch(r.Job).Jobs; got[job.Completed] != 2 || got[job.Pending] != 1 {
			t.Errorf("counts %+v", got)
		}
		h.wantBatch(r.Job, job.BatchRunning)
		h.completeJob(r.Jobs[2])
		h.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
		batch := h.batch(r.Job)
		if j := h.job(batch.Callbacks.Success); j.Type != "on-success" || j.State != job.Pending || j.Batch != 0 {
			t.Errorf("got callback %+v, want a pending on-success job outside any batch", j)
		}
		if j := h.job(batch.Callbacks.Complete); j.Type != "on-complete" || batch.Callbacks.Failure != 0 {
			t.Errorf("callbacks %+v", batch.Callbacks)
		}
		h.completeJob(batch.Callbacks.Success)
		h.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("an empty batch ends immediately unless it is open", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.wantBatch(h.mustApply(createBatchCommand(0)).Job, job.BatchSucceeded, "on-success", "on-complete")
		c := createBatchCommand(0)
		c.KeepOpen = true
		id := h.mustApply(c).Job
		h.wantBatch(id, job.BatchOpen)
		h.mustApply(&command.CloseBatch{Batch: id})
		h.wantBatch(id, job.BatchSucceeded, "on-success", "on-complete")
		h.mustApply(&command.CloseBatch{Batch: id})
		h.wantBatch(id, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("an open batch does not end until it is closed", func(t *testing.T) {
		h := newHarness(t, Config{})
		c := createBatchCommand(1)
		c.KeepOpen = true
		r := h.mustApply(c)
		h.completeJob(r.Jobs[0])
		h.wantBatch(r.Job, job.BatchOpen)
		more := h.mustApply(submitCommand(func(s *model.Spec) { s.Batch = r.Job })).Job
		h.mustApply(&command.CloseBatch{Batch: r.Job})
		h.wantBatch(r.Job, job.BatchRunning)
		h.completeJob(more)
		h.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("ends when its jobs reach any terminal state", func(t *testing.T) {
		h := newHarness(t, Config{})
		c := createBatchCommand(5)
		c.Jobs[4].Spec.ExpiresAt = h.now + 20
		r := h.mustApply(c)
		h.completeJob(r.Jobs[0])
		h.failJob(r.Jobs[1])
		h.mustApply(&command.Cancel{Job: r.Jobs[2]})
		// A running job that is cancelled finishes only when its agent confirms the cancellation.
		h.dispatch(r.Jobs[3])
		h.mustApply(&command.Cancel{Job: r.Jobs[3]})
		h.now += 30
		h.mustApply(&command.Expire{Job: r.Jobs[4]})
		h.wantBatch(r.Job, job.BatchRunning)
		h.mustApply(&command.FinishAttempt{Job: r.Jobs[3], Fence: h.job(r.Jobs[3]).Fence, Outcome: job.OutcomeCancelled, NextState: job.Cancelled})
		h.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		if got := h.batch(r.Job).Jobs; got[job.Completed] != 1 || got[job.Failed] != 1 || got[job.Cancelled] != 2 || got[job.Expired] != 1 || got.Total() != 5 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("waits for a job that is retried", func(t *testing.T) {
		h := newHarness(t, Config{})
		r := h.mustApply(createBatchCommand(1))
		for _, end := range []command.FinishAttempt{
			{Outcome: job.OutcomeFailed, NextState: job.Scheduled, RunAt: h.now + 50}, {Outcome: job.OutcomeLost, NextState: job.Pending}, {Outcome: job.OutcomeRevoked, NextState: job.Pending},
		} {
			h.now += 100
			h.mustApply(&command.MarkPending{Jobs: r.Jobs})
			h.dispatch(r.Jobs[0])
			end.Job, end.Fence = r.Jobs[0], h.job(r.Jobs[0]).Fence
			h.mustApply(&end)
			h.wantBatch(r.Job, job.BatchRunning)
		}
		h.completeJob(r.Jobs[0])
		h.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
}

// TestBatchEndsAgainAfterRetry checks what happens to a batch that has ended when its jobs are
// retried or deleted.
func TestBatchEndsAgainAfterRetry(t *testing.T) {
	t.Parallel()
	t.Run("a failed batch succeeds after its failed jobs are retried", func(t *testing.T) {
		h := newHarness(t, Config{})
		r := h.mustApply(createBatchCommand(3))
		h.completeJob(r.Jobs[0])
		h.failJob(r.Jobs[1])
		h.failJob(r.Jobs[2])
		h.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		ended := h.batch(r.Job).FinishedAt
		h.mustApply(&command.Retry{Job: r.Jobs[1]})
		if batch := h.batch(r.Job); batch.Jobs[job.Pending] != 1 || batch.Jobs[job.Failed] != 1 {
			t.Errorf("counts %+v", batch.Jobs)
		}
		h.failJob(r.Jobs[1])
		h.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		h.mustApply(&command.RetryDeadLetters{Jobs: r.Jobs})
		h.completeJob(r.Jobs[1])
		h.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		h.completeJob(r.Jobs[2])
		h.wantBatch(r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
		if h.batch(r.Job).FinishedAt != ended {
			t.Error("the batch's finish time changed after the retry")
		}
	})
	t.Run("a deleted job is still counted", func(t *testing.T) {
		h := newHarness(t, Config{})
		r := h.mustApply(createBatchCommand(3))
		h.completeJob(r.Jobs[0])
		h.failJob(r.Jobs[1])
		h.mustApply(&command.Delete{Jobs: r.Jobs})
		h.wantBatch(r.Job, job.BatchRunning)
		h.completeJob(r.Jobs[2])
		h.wantBatch(r.Job, job.BatchFailed, "on-failure", "on-complete")
		h.mustApply(&command.Delete{Jobs: r.Jobs})
		if got := h.batch(r.Job).Jobs; got[job.Completed] != 2 || got[job.Failed] != 1 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("deleting a batch does not affect its jobs", func(t *testing.T) {
		h := newHarness(t, Config{})
		r := h.mustApply(createBatchCommand(2))
		h.completeJob(r.Jobs[0])
		if n := h.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}}).AffectedCount; n != 0 {
			t.Error("an unfinished batch was deleted")
		}
		h.failJob(r.Jobs[1])
		h.mustApply(&command.Retry{Job: r.Jobs[1]})
		if n := h.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}}).AffectedCount; n != 0 {
			t.Error("a batch was deleted while one of its jobs was being retried")
		}
		h.failJob(r.Jobs[1])
		if n := h.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job, 99}}).AffectedCount; n != 1 {
			t.Errorf("got %d deleted batches, want 1", n)
		}
		_, err := h.machine.Batch(t.Context(), r.Job)
		wantCode(t, err, "batch_not_found")
		h.mustApply(&command.Retry{Job: r.Jobs[1]})
		h.completeJob(r.Jobs[1])
		h.mustReject(submitCommand(func(s *model.Spec) { s.Batch = r.Job }), "batch_not_found")
	})
}

// TestAddJobsToBatch checks which callers may add jobs to a batch in each state.
func TestAddJobsToBatch(t *testing.T) {
	t.Parallel()
	in := func(id job.ID, from *command.AttemptRef) *command.Submit {
		c := submitCommand(func(s *model.Spec) { s.Batch = id })
		c.CallerAttempt = from
		return c
	}
	t.Run("a running job adds to its closed batch", func(t *testing.T) {
		h := newHarness(t, Config{})
		r := h.mustApply(createBatchCommand(2))
		unrelated := h.mustApply(submitCommand(nil)).Job
		h.dispatch(unrelated)
		fence := h.dispatch(r.Jobs[0])
		h.mustReject(in(r.Job, nil), "batch_closed")
		h.mustReject(in(r.Job, &command.AttemptRef{Job: unrelated}), "batch_closed")
		h.mustReject(in(r.Job, &command.AttemptRef{Job: r.Jobs[1]}), "stale_fence") // the job is still pending
		h.mustReject(in(r.Job, &command.AttemptRef{Job: r.Jobs[0], Fence: fence - 1}), "stale_fence")
		h.mustReject(&command.SubmitAll{Jobs: []command.Submit{*submitCommand(nil), *in(r.Job, nil)}}, "batch_closed")
		h.mustApply(in(r.Job, &command.AttemptRef{Job: r.Jobs[0], Fence: fence}))
		more := h.mustApply(&command.SubmitAll{Jobs: []command.Submit{*in(r.Job, &command.AttemptRef{Job: r.Jobs[0]})}}).Jobs
		if got := h.batch(r.Job).Jobs; got.Total() != 4 {
			t.Errorf("counts %+v", got)
		}
		h.completeJob(r.Jobs[1])
		h.mustApply(&command.FinishAttempt{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		h.completeJob(more[0] - 1)
		h.wantBatch(r.Job, job.BatchRunning)
		h.completeJob(more[0])
		h.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("adding in the same entry as the last job finishes", func(t *testing.T) {
		for _, before := range []bool{true, false} {
			h := newHarness(t, Config{})
			r := h.mustApply(createBatchCommand(1))
			fence := h.dispatch(r.Jobs[0])
			add := in(r.Job, &command.AttemptRef{Job: r.Jobs[0], Fence: fence})
			end := &command.FinishAttempt{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed}
			if before {
				results := h.apply(add, end)
				if results[0].Err != nil {
					t.Fatal(results[0].Err)
				}
				h.wantBatch(r.Job, job.BatchRunning)
				h.completeJob(results[0].Job)
			} else if results := h.apply(end, add); results[1].Err == nil {
				t.Error("a job was added to a batch that had already ended")
			}
			h.wantBatch(r.Job, job.BatchSucceeded, "on-success", "on-complete")
		}
	})
	t.Run("an idempotency key that belongs to a job outside the batch is rejected", func(t *testing.T) {
		h := newHarness(t, Config{})
		keyed := func(batch job.ID) *command.Submit {
			return submitCommand(func(s *model.Spec) { s.IdempotencyKey, s.Batch = "once", batch })
		}
		c := createBatchCommand(0)
		c.KeepOpen, c.Jobs = true, []command.Submit{*keyed(0)}
		r := h.mustApply(c)
		if again := h.mustApply(keyed(r.Job)); again.Job != r.Jobs[0] || !again.Existing {
			t.Errorf("resubmission returned %+v, want the existing job", again)
		}
		h.mustApply(&command.CloseBatch{Batch: r.Job})
		if again := h.mustApply(keyed(r.Job)); again.Job != r.Jobs[0] {
			t.Errorf("resubmission after closing the batch returned %+v, want the existing job", again)
		}
		h.mustReject(c, "idempotency_key_reused")
		other := createBatchCommand(0)
		other.KeepOpen = true
		h.mustReject(keyed(h.mustApply(other).Job), "idempotency_key_reused")
		c = createBatchCommand(0)
		c.Jobs = []command.Submit{*submitCommand(func(s *model.Spec) { s.IdempotencyKey = "x" }), *submitCommand(func(s *model.Spec) { s.IdempotencyKey = "x" })}
		h.mustReject(c, "idempotency_key_reused")
	})
	t.Run("a batch is visible only in its namespace", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.mustApply(&command.SetNamespace{Name: "a"})
		c := createBatchCommand(0)
		c.KeepOpen = true
		id := h.applyInNamespace("a", c).Job
		h.mustReject(in(id, nil), "batch_not_found")
		h.mustReject(&command.CloseBatch{Batch: id}, "batch_not_found")
		h.mustReject(&command.CancelBatch{Batch: id}, "batch_not_found")
		h.mustReject(&command.CreateBatch{Spec: model.BatchSpec{Parent: id}}, "batch_not_found")
		j := h.applyInNamespace("a", in(id, nil)).Job
		h.applyInNamespace("a", &command.Cancel{Job: j})
		h.applyInNamespace("a", &command.CloseBatch{Batch: id})
		if created := h.job(h.batch(id).Callbacks.Failure); created.Namespace != "a" {
			t.Errorf("got callback %+v, want it in namespace a", created)
		}
	})
}

func TestBatch_nested(t *testing.T) {
	t.Parallel()
	inside := func(c *command.CreateBatch, parent job.ID) *command.CreateBatch {
		c.Spec.Parent = parent
		return c
	}
	t.Run("a batch waits for its child batches and their callbacks", func(t *testing.T) {
		h := newHarness(t, Config{})
		outer := createBatchCommand(0)
		outer.KeepOpen = true
		o := h.mustApply(outer).Job
		first := h.mustApply(inside(createBatchCommand(1), o))
		h.mustApply(&command.CloseBatch{Batch: o})
		h.mustReject(inside(createBatchCommand(1), o), "batch_closed")
		h.completeJob(first.Jobs[0])
		h.wantBatch(first.Job, job.BatchSucceeded, "on-success", "on-complete")
		h.wantBatch(o, job.BatchRunning)
		// The first child batch's callback creates the second child batch.
		created := h.batch(first.Job).Callbacks
		fence := h.dispatch(created.Success)
		next := inside(createBatchCommand(1), o)
		next.CallerAttempt = &command.AttemptRef{Job: created.Success, Fence: fence}
		second := h.mustApply(next)
		h.mustApply(&command.FinishAttempt{Job: created.Success, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		h.completeJob(created.Complete)
		h.wantBatch(o, job.BatchRunning)
		h.failJob(second.Jobs[0])
		created = h.batch(second.Job).Callbacks
		h.completeJob(created.Failure)
		h.wantBatch(o, job.BatchRunning)
		h.completeJob(created.Complete)
		h.wantBatch(o, job.BatchFailed, "on-failure", "on-complete")
		if got := h.batch(o).Batches; got != (model.NestedCounts{Succeeded: 1, Failed: 1}) {
			t.Errorf("got child batch counts %+v, want 1 succeeded and 1 failed", got)
		}
		// Retry the child batch's failed job, and let it complete this time. The parent batch
		// succeeds only after the child's success callback has also completed.
		h.mustApply(&command.Retry{Job: second.Jobs[0]})
		h.completeJob(second.Jobs[0])
		h.wantBatch(o, job.BatchFailed, "on-failure", "on-complete")
		h.completeJob(h.batch(second.Job).Callbacks.Success)
		h.wantBatch(o, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	})
	t.Run("nesting depth is limited", func(t *testing.T) {
		h := newHarness(t, Config{})
		parent := job.ID(0)
		for range job.MaxBatchDepth {
			parent = h.mustApply(&command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{Parent: parent}}).Job
		}
		h.mustReject(&command.CreateBatch{Spec: model.BatchSpec{Parent: parent}}, "batch_too_deep")
		// Closing the innermost batch ends all of them.
		for id := job.ID(1); id <= parent; id++ {
			h.mustApply(&command.CloseBatch{Batch: id})
		}
		for id := job.ID(1); id <= parent; id++ {
			h.wantBatch(id, job.BatchSucceeded)
		}
	})
}

func TestCancelBatch(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	c := createBatchCommand(2)
	c.KeepOpen = true
	r := h.mustApply(c)
	h.mustApply(&command.CancelBatch{Batch: r.Job, Reason: "wrong file"})
	h.mustApply(&command.CancelBatch{Batch: r.Job, Reason: "again"})
	h.wantBatch(r.Job, job.BatchCancelling)
	fence := h.dispatch(r.Jobs[0])
	add := submitCommand(func(s *model.Spec) { s.Batch = r.Job })
	add.CallerAttempt = &command.AttemptRef{Job: r.Jobs[0], Fence: fence}
	h.mustReject(add, "batch_cancelled")
	h.mustApply(&command.FinishAttempt{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	h.mustApply(&command.Cancel{Job: r.Jobs[1]})
	h.wantBatch(r.Job, job.BatchCancelled, "on-failure", "on-complete")
	if batch := h.batch(r.Job); batch.CancelReason != "wrong file" {
		t.Errorf("got cancel reason %q, want \"wrong file\"", batch.CancelReason)
	}
	h.mustReject(&command.CancelBatch{Batch: r.Job}, "batch_ended")
	// The batch stays cancelled even if its jobs later complete.
	h.mustApply(&command.Retry{Job: r.Jobs[1]})
	h.completeJob(r.Jobs[1])
	h.wantBatch(r.Job, job.BatchCancelled, "on-failure", "on-complete")

	empty := createBatchCommand(0)
	empty.KeepOpen = true
	id := h.mustApply(empty).Job
	h.mustApply(&command.CancelBatch{Batch: id})
	h.wantBatch(id, job.BatchCancelled, "on-failure", "on-complete")
}

func TestBatch_events(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	from := h.machine.Feed().LastEvent()
	c := createBatchCommand(1)
	c.Spec.Description, c.KeepOpen = "import", true
	r := h.mustApply(c)
	h.mustApply(&command.CloseBatch{Batch: r.Job})
	h.failJob(r.Jobs[0])
	h.mustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}})
	var got []string
	for _, e := range allFeedEvents(t, h.machine) {
		if from.Less(e.ID) {
			got = append(got, e.Type.String()+" "+e.Detail)
			if e.Subject.Kind == job.KindBatch && (e.Subject.ID != r.Job || e.Subject.Namespace != job.DefaultNamespace || e.Job != 0) {
				t.Errorf("event %s has the wrong subject: %+v", e.Type, e.Subject)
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

// TestBatch_restart kills the state machine at several points in a batch's life and replays the
// remaining entries. The batch must always reach the same final state.
func TestBatch_restart(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	r := h.mustApply(createBatchCommand(4))
	for _, id := range r.Jobs[:3] {
		h.completeJob(id)
	}
	h.failJob(r.Jobs[3])
	h.mustApply(&command.Retry{Job: r.Jobs[3]})
	h.completeJob(r.Jobs[3])
	want, log := h.batch(r.Job), h.appliedEntries
	for n := 1; n < len(log); n += testenv.NormalOrLong(3, 1) {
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
			t.Errorf("after a crash at entry %d: got %+v, want %+v", n, got, want)
		}
		replica.wantBatch(r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	}
}

func TestListBatches(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "a"})
	h.applyInNamespace("a", createBatchCommand(1))
	var open, all []job.ID
	for i := range 25 {
		c := createBatchCommand(i % 2)
		c.Spec.Tags = []string{"t", string(rune('a' + i%5))}
		id := h.mustApply(c).Job
		all = append(all, id)
		if i%2 == 1 {
			open = append(open, id)
		}
	}
	child := createBatchCommand(0)
	child.KeepOpen = true
	parent := h.mustApply(child).Job
	nested := createBatchCommand(0)
	nested.Spec.Parent = parent
	id := h.mustApply(nested).Job
	all = append(all, parent, id)
	h.flush()
	list := func(f query.BatchFilter, limit int) (ids []job.ID) {
		t.Helper()
		for after := job.ID(0); ; {
			rows, next, err := h.machine.Query().Batches(t.Context(), f, after, limit)
			if err != nil || len(rows) > limit {
				t.Fatalf("Batches returned %d rows, error %v", len(rows), err)
			}
			for _, batch := range rows {
				ids = append(ids, batch.ID)
			}
			if after = next; next == 0 {
				slices.Reverse(ids)
				return ids
			}
		}
	}
	for _, limit := range []int{1, 3, 100} {
		if got := list(query.BatchFilter{}, limit); !slices.Equal(got, all) {
			t.Errorf("page size %d: got %v, want %v", limit, got, all)
		}
		if got := list(query.BatchFilter{States: []job.BatchState{job.BatchRunning}}, limit); !slices.Equal(got, open) {
			t.Errorf("page size %d: got running batches %v, want %v", limit, got, open)
		}
	}
	if got := list(query.BatchFilter{Parent: parent}, 10); !slices.Equal(got, []job.ID{id}) {
		t.Errorf("wrong children of batch %d: %v", parent, got)
	}
	if got := list(query.BatchFilter{Tags: []string{"t", "b"}}, 10); len(got) != 5 {
		t.Errorf("filter by two tags returned %v, want 5 batches", got)
	}
	if got := list(query.BatchFilter{Namespace: "a"}, 10); len(got) != 1 {
		t.Errorf("filter by namespace returned %v, want 1 batch", got)
	}
	jobs, _, err := h.machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{Batches: []job.ID{open[0], open[1]}}, 0, 10)
	if err != nil || len(jobs) != 2 || jobs[0].Batch != open[1] {
		t.Errorf("filter by batch returned %+v, %v; want 2 jobs", jobs, err)
	}
	counts := h.machine.CountBatches()
	h.reopen()
	if again := h.machine.CountBatches(); again != counts || counts[job.BatchRunning] != int64(len(open)+1) || counts[job.BatchOpen] != 1 {
		t.Errorf("wrong batch counts: %v before reopening, %v after", counts, again)
	}
}

func TestBatchesAreEvictedFromCache(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := newHarness(t, Config{})
	const n = 3 * tables.MaxCachedBatches / 2 / 500 * 500
	for range n / 500 {
		commands := make([]command.Command, 500)
		for i := range commands {
			commands[i] = &command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{Description: "one of many"}}
		}
		h.apply(commands...)
	}
	h.flush()
	held := 0
	h.machine.liveStore.Tables.Batches.Each(func(job.ID, *model.Batch) { held++ })
	if held > tables.MaxCachedBatches+tables.MaxCachedBatches/4 {
		t.Errorf("%d of %d batches are in memory, which exceeds the cache limit", held, n)
	}
	h.wantBatch(1, job.BatchOpen)
	h.mustApply(&command.CloseBatch{Batch: 1})
	h.wantBatch(1, job.BatchSucceeded)
	if got := h.machine.CountBatches(); got[job.BatchOpen] != n-1 || got[job.BatchSucceeded] != 1 {
		t.Errorf("wrong batch counts: %v", got)
	}
}
