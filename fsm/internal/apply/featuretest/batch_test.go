package featuretest

import (
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func batchRow(ha *machinetest.Harness, id job.ID) *model.Batch {
	ha.T.Helper()
	b, err := ha.Machine.Batch(ha.T.Context(), id)
	if err != nil {
		ha.T.Fatal(err)
	}
	return b
}

// failJob dispatches a job and fails it permanently.
func failJob(ha *machinetest.Harness, id job.ID) {
	ha.T.Helper()
	ha.Dispatch(id)
	ha.MustApply(&command.FinishAttempt{Job: id, Fence: ha.Job(id).Fence, Outcome: job.OutcomeFailed, NextState: job.Failed})
}

// callbackJobTypes returns the types of a batch's callback jobs, in creation order.
func callbackJobTypes(ha *machinetest.Harness, of job.ID) (types []string) {
	ha.T.Helper()
	for id := job.ID(1); id <= ha.Machine.LastID(); id++ {
		if j, err := ha.Machine.Job(ha.T.Context(), id); err == nil && j.CallbackOf == of {
			types = append(types, j.Type)
		}
	}
	return types
}

// wantBatch checks a batch's state and the types of the callback jobs that it has created.
func wantBatch(ha *machinetest.Harness, id job.ID, state job.BatchState, callbacks ...string) {
	ha.T.Helper()
	b := batchRow(ha, id)
	if got := callbackJobTypes(ha, id); b.State != state || !slices.Equal(got, callbacks) {
		ha.T.Errorf("batch %d is %s with job counts %+v and callbacks %q, want %s and %q", id, b.State, b.Jobs, got, state, callbacks)
	}
	if b.State.Ended() != (b.FinishedAt != 0) {
		ha.T.Errorf("batch %d has state %s, which is inconsistent with finish time %q", id, b.State, b.FinishedAt)
	}
}

func TestBatch(t *testing.T) {
	t.Parallel()
	t.Run("ends with its last job and creates its callbacks once", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		r := h.MustApply(machinetest.CreateBatchCommand(3))
		if len(r.Jobs) != 3 || r.AffectedCount != 3 || r.Jobs[0] != r.Job+1 {
			t.Fatalf("result %+v", r)
		}
		h.CompleteJob(r.Jobs[0])
		h.CompleteJob(r.Jobs[1])
		if got := batchRow(h, r.Job).Jobs; got[job.Completed] != 2 || got[job.Pending] != 1 {
			t.Errorf("counts %+v", got)
		}
		wantBatch(h, r.Job, job.BatchRunning)
		h.CompleteJob(r.Jobs[2])
		wantBatch(h, r.Job, job.BatchSucceeded, "on-success", "on-complete")
		batch := batchRow(h, r.Job)
		if j := h.Job(batch.Callbacks.Success); j.Type != "on-success" || j.State != job.Pending || j.Batch != 0 {
			t.Errorf("got callback %+v, want a pending on-success job outside any batch", j)
		}
		if j := h.Job(batch.Callbacks.Complete); j.Type != "on-complete" || batch.Callbacks.Failure != 0 {
			t.Errorf("callbacks %+v", batch.Callbacks)
		}
		h.CompleteJob(batch.Callbacks.Success)
		wantBatch(h, r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("an empty batch ends immediately unless it is open", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		wantBatch(h, h.MustApply(machinetest.CreateBatchCommand(0)).Job, job.BatchSucceeded, "on-success", "on-complete")
		c := machinetest.CreateBatchCommand(0)
		c.KeepOpen = true
		id := h.MustApply(c).Job
		wantBatch(h, id, job.BatchOpen)
		h.MustApply(&command.CloseBatch{Batch: id})
		wantBatch(h, id, job.BatchSucceeded, "on-success", "on-complete")
		h.MustApply(&command.CloseBatch{Batch: id})
		wantBatch(h, id, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("an open batch does not end until it is closed", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		c := machinetest.CreateBatchCommand(1)
		c.KeepOpen = true
		r := h.MustApply(c)
		h.CompleteJob(r.Jobs[0])
		wantBatch(h, r.Job, job.BatchOpen)
		more := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Batch = r.Job })).Job
		h.MustApply(&command.CloseBatch{Batch: r.Job})
		wantBatch(h, r.Job, job.BatchRunning)
		h.CompleteJob(more)
		wantBatch(h, r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("ends when its jobs reach any terminal state", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		c := machinetest.CreateBatchCommand(5)
		c.Jobs[4].Spec.ExpiresAt = h.Now + 20
		r := h.MustApply(c)
		h.CompleteJob(r.Jobs[0])
		failJob(h, r.Jobs[1])
		h.MustApply(&command.Cancel{Job: r.Jobs[2]})
		// A running job that is cancelled finishes only when its agent confirms the cancellation.
		h.Dispatch(r.Jobs[3])
		h.MustApply(&command.Cancel{Job: r.Jobs[3]})
		h.Now += 30
		h.MustApply(&command.Expire{Job: r.Jobs[4]})
		wantBatch(h, r.Job, job.BatchRunning)
		h.MustApply(&command.FinishAttempt{Job: r.Jobs[3], Fence: h.Job(r.Jobs[3]).Fence, Outcome: job.OutcomeCancelled, NextState: job.Cancelled})
		wantBatch(h, r.Job, job.BatchFailed, "on-failure", "on-complete")
		if got := batchRow(h, r.Job).Jobs; got[job.Completed] != 1 || got[job.Failed] != 1 || got[job.Cancelled] != 2 || got[job.Expired] != 1 || got.Total() != 5 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("waits for a job that is retried", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		r := h.MustApply(machinetest.CreateBatchCommand(1))
		for _, end := range []command.FinishAttempt{
			{Outcome: job.OutcomeFailed, NextState: job.Scheduled, RunAt: h.Now + 50}, {Outcome: job.OutcomeLost, NextState: job.Pending}, {Outcome: job.OutcomeRevoked, NextState: job.Pending},
		} {
			h.Now += 100
			h.MustApply(&command.MarkPending{Jobs: r.Jobs})
			h.Dispatch(r.Jobs[0])
			end.Job, end.Fence = r.Jobs[0], h.Job(r.Jobs[0]).Fence
			h.MustApply(&end)
			wantBatch(h, r.Job, job.BatchRunning)
		}
		h.CompleteJob(r.Jobs[0])
		wantBatch(h, r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
}

// TestBatchEndsAgainAfterRetry checks what happens to a batch that has ended when its jobs are
// retried or deleted.
func TestBatchEndsAgainAfterRetry(t *testing.T) {
	t.Parallel()
	t.Run("a failed batch succeeds after its failed jobs are retried", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		r := h.MustApply(machinetest.CreateBatchCommand(3))
		h.CompleteJob(r.Jobs[0])
		failJob(h, r.Jobs[1])
		failJob(h, r.Jobs[2])
		wantBatch(h, r.Job, job.BatchFailed, "on-failure", "on-complete")
		ended := batchRow(h, r.Job).FinishedAt
		h.MustApply(&command.Retry{Job: r.Jobs[1]})
		if batch := batchRow(h, r.Job); batch.Jobs[job.Pending] != 1 || batch.Jobs[job.Failed] != 1 {
			t.Errorf("counts %+v", batch.Jobs)
		}
		failJob(h, r.Jobs[1])
		wantBatch(h, r.Job, job.BatchFailed, "on-failure", "on-complete")
		h.MustApply(&command.RetryDeadLetters{Jobs: r.Jobs})
		h.CompleteJob(r.Jobs[1])
		wantBatch(h, r.Job, job.BatchFailed, "on-failure", "on-complete")
		h.CompleteJob(r.Jobs[2])
		wantBatch(h, r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
		if batchRow(h, r.Job).FinishedAt != ended {
			t.Error("the batch's finish time changed after the retry")
		}
	})
	t.Run("a deleted job is still counted", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		r := h.MustApply(machinetest.CreateBatchCommand(3))
		h.CompleteJob(r.Jobs[0])
		failJob(h, r.Jobs[1])
		h.MustApply(&command.Delete{Jobs: r.Jobs})
		wantBatch(h, r.Job, job.BatchRunning)
		h.CompleteJob(r.Jobs[2])
		wantBatch(h, r.Job, job.BatchFailed, "on-failure", "on-complete")
		h.MustApply(&command.Delete{Jobs: r.Jobs})
		if got := batchRow(h, r.Job).Jobs; got[job.Completed] != 2 || got[job.Failed] != 1 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("deleting a batch does not affect its jobs", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		r := h.MustApply(machinetest.CreateBatchCommand(2))
		h.CompleteJob(r.Jobs[0])
		if n := h.MustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}}).AffectedCount; n != 0 {
			t.Error("an unfinished batch was deleted")
		}
		failJob(h, r.Jobs[1])
		h.MustApply(&command.Retry{Job: r.Jobs[1]})
		if n := h.MustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}}).AffectedCount; n != 0 {
			t.Error("a batch was deleted while one of its jobs was being retried")
		}
		failJob(h, r.Jobs[1])
		if n := h.MustApply(&command.DeleteBatches{Batches: []job.ID{r.Job, 99}}).AffectedCount; n != 1 {
			t.Errorf("got %d deleted batches, want 1", n)
		}
		_, err := h.Machine.Batch(t.Context(), r.Job)
		machinetest.WantCode(t, err, "batch_not_found")
		h.MustApply(&command.Retry{Job: r.Jobs[1]})
		h.CompleteJob(r.Jobs[1])
		h.MustReject(machinetest.SubmitCommand(func(s *model.Spec) { s.Batch = r.Job }), "batch_not_found")
	})
}

// TestAddJobsToBatch checks which callers may add jobs to a batch in each state.
func TestAddJobsToBatch(t *testing.T) {
	t.Parallel()
	in := func(id job.ID, from *command.AttemptRef) *command.Submit {
		c := machinetest.SubmitCommand(func(s *model.Spec) { s.Batch = id })
		c.CallerAttempt = from
		return c
	}
	t.Run("a running job adds to its closed batch", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		r := h.MustApply(machinetest.CreateBatchCommand(2))
		unrelated := h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(unrelated)
		fence := h.Dispatch(r.Jobs[0])
		h.MustReject(in(r.Job, nil), "batch_closed")
		h.MustReject(in(r.Job, &command.AttemptRef{Job: unrelated}), "batch_closed")
		h.MustReject(in(r.Job, &command.AttemptRef{Job: r.Jobs[1]}), "stale_fence") // the job is still pending
		h.MustReject(in(r.Job, &command.AttemptRef{Job: r.Jobs[0], Fence: fence - 1}), "stale_fence")
		h.MustReject(&command.SubmitAll{Jobs: []command.Submit{*machinetest.SubmitCommand(nil), *in(r.Job, nil)}}, "batch_closed")
		h.MustApply(in(r.Job, &command.AttemptRef{Job: r.Jobs[0], Fence: fence}))
		more := h.MustApply(&command.SubmitAll{Jobs: []command.Submit{*in(r.Job, &command.AttemptRef{Job: r.Jobs[0]})}}).Jobs
		if got := batchRow(h, r.Job).Jobs; got.Total() != 4 {
			t.Errorf("counts %+v", got)
		}
		h.CompleteJob(r.Jobs[1])
		h.MustApply(&command.FinishAttempt{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		h.CompleteJob(more[0] - 1)
		wantBatch(h, r.Job, job.BatchRunning)
		h.CompleteJob(more[0])
		wantBatch(h, r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("adding in the same entry as the last job finishes", func(t *testing.T) {
		for _, before := range []bool{true, false} {
			h := machinetest.New(t, fsm.Config{})
			r := h.MustApply(machinetest.CreateBatchCommand(1))
			fence := h.Dispatch(r.Jobs[0])
			add := in(r.Job, &command.AttemptRef{Job: r.Jobs[0], Fence: fence})
			end := &command.FinishAttempt{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed}
			if before {
				results := h.Apply(add, end)
				if results[0].Err != nil {
					t.Fatal(results[0].Err)
				}
				wantBatch(h, r.Job, job.BatchRunning)
				h.CompleteJob(results[0].Job)
			} else if results := h.Apply(end, add); results[1].Err == nil {
				t.Error("a job was added to a batch that had already ended")
			}
			wantBatch(h, r.Job, job.BatchSucceeded, "on-success", "on-complete")
		}
	})
	t.Run("an idempotency key that belongs to a job outside the batch is rejected", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		keyed := func(batch job.ID) *command.Submit {
			return machinetest.SubmitCommand(func(s *model.Spec) { s.IdempotencyKey, s.Batch = "once", batch })
		}
		c := machinetest.CreateBatchCommand(0)
		c.KeepOpen, c.Jobs = true, []command.Submit{*keyed(0)}
		r := h.MustApply(c)
		if again := h.MustApply(keyed(r.Job)); again.Job != r.Jobs[0] || !again.Existing {
			t.Errorf("resubmission returned %+v, want the existing job", again)
		}
		h.MustApply(&command.CloseBatch{Batch: r.Job})
		if again := h.MustApply(keyed(r.Job)); again.Job != r.Jobs[0] {
			t.Errorf("resubmission after closing the batch returned %+v, want the existing job", again)
		}
		h.MustReject(c, "idempotency_key_reused")
		other := machinetest.CreateBatchCommand(0)
		other.KeepOpen = true
		h.MustReject(keyed(h.MustApply(other).Job), "idempotency_key_reused")
		c = machinetest.CreateBatchCommand(0)
		c.Jobs = []command.Submit{*machinetest.SubmitCommand(func(s *model.Spec) { s.IdempotencyKey = "x" }), *machinetest.SubmitCommand(func(s *model.Spec) { s.IdempotencyKey = "x" })}
		h.MustReject(c, "idempotency_key_reused")
	})
	t.Run("a batch is visible only in its namespace", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(&command.SetNamespace{Name: "a"})
		c := machinetest.CreateBatchCommand(0)
		c.KeepOpen = true
		id := applyInNamespace(h, "a", c).Job
		h.MustReject(in(id, nil), "batch_not_found")
		h.MustReject(&command.CloseBatch{Batch: id}, "batch_not_found")
		h.MustReject(&command.CancelBatch{Batch: id}, "batch_not_found")
		h.MustReject(&command.CreateBatch{Spec: model.BatchSpec{Parent: id}}, "batch_not_found")
		j := applyInNamespace(h, "a", in(id, nil)).Job
		applyInNamespace(h, "a", &command.Cancel{Job: j})
		applyInNamespace(h, "a", &command.CloseBatch{Batch: id})
		if created := h.Job(batchRow(h, id).Callbacks.Failure); created.Namespace != "a" {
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
		h := machinetest.New(t, fsm.Config{})
		outer := machinetest.CreateBatchCommand(0)
		outer.KeepOpen = true
		o := h.MustApply(outer).Job
		first := h.MustApply(inside(machinetest.CreateBatchCommand(1), o))
		h.MustApply(&command.CloseBatch{Batch: o})
		h.MustReject(inside(machinetest.CreateBatchCommand(1), o), "batch_closed")
		h.CompleteJob(first.Jobs[0])
		wantBatch(h, first.Job, job.BatchSucceeded, "on-success", "on-complete")
		wantBatch(h, o, job.BatchRunning)
		// The first child batch's callback creates the second child batch.
		created := batchRow(h, first.Job).Callbacks
		fence := h.Dispatch(created.Success)
		next := inside(machinetest.CreateBatchCommand(1), o)
		next.CallerAttempt = &command.AttemptRef{Job: created.Success, Fence: fence}
		second := h.MustApply(next)
		h.MustApply(&command.FinishAttempt{Job: created.Success, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		h.CompleteJob(created.Complete)
		wantBatch(h, o, job.BatchRunning)
		failJob(h, second.Jobs[0])
		created = batchRow(h, second.Job).Callbacks
		h.CompleteJob(created.Failure)
		wantBatch(h, o, job.BatchRunning)
		h.CompleteJob(created.Complete)
		wantBatch(h, o, job.BatchFailed, "on-failure", "on-complete")
		if got := batchRow(h, o).Batches; got != (model.NestedCounts{Succeeded: 1, Failed: 1}) {
			t.Errorf("got child batch counts %+v, want 1 succeeded and 1 failed", got)
		}
		// Retry the child batch's failed job, and let it complete this time. The parent batch
		// succeeds only after the child's success callback has also completed.
		h.MustApply(&command.Retry{Job: second.Jobs[0]})
		h.CompleteJob(second.Jobs[0])
		wantBatch(h, o, job.BatchFailed, "on-failure", "on-complete")
		h.CompleteJob(batchRow(h, second.Job).Callbacks.Success)
		wantBatch(h, o, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	})
	t.Run("nesting depth is limited", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		parent := job.ID(0)
		for range job.MaxBatchDepth {
			parent = h.MustApply(&command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{Parent: parent}}).Job
		}
		h.MustReject(&command.CreateBatch{Spec: model.BatchSpec{Parent: parent}}, "batch_too_deep")
		// Closing the innermost batch ends all of them.
		for id := job.ID(1); id <= parent; id++ {
			h.MustApply(&command.CloseBatch{Batch: id})
		}
		for id := job.ID(1); id <= parent; id++ {
			wantBatch(h, id, job.BatchSucceeded)
		}
	})
}

func TestCancelBatch(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	c := machinetest.CreateBatchCommand(2)
	c.KeepOpen = true
	r := h.MustApply(c)
	h.MustApply(&command.CancelBatch{Batch: r.Job, Reason: "wrong file"})
	h.MustApply(&command.CancelBatch{Batch: r.Job, Reason: "again"})
	wantBatch(h, r.Job, job.BatchCancelling)
	fence := h.Dispatch(r.Jobs[0])
	add := machinetest.SubmitCommand(func(s *model.Spec) { s.Batch = r.Job })
	add.CallerAttempt = &command.AttemptRef{Job: r.Jobs[0], Fence: fence}
	h.MustReject(add, "batch_cancelled")
	h.MustApply(&command.FinishAttempt{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	h.MustApply(&command.Cancel{Job: r.Jobs[1]})
	wantBatch(h, r.Job, job.BatchCancelled, "on-failure", "on-complete")
	if batch := batchRow(h, r.Job); batch.CancelReason != "wrong file" {
		t.Errorf("got cancel reason %q, want \"wrong file\"", batch.CancelReason)
	}
	h.MustReject(&command.CancelBatch{Batch: r.Job}, "batch_ended")
	// The batch stays cancelled even if its jobs later complete.
	h.MustApply(&command.Retry{Job: r.Jobs[1]})
	h.CompleteJob(r.Jobs[1])
	wantBatch(h, r.Job, job.BatchCancelled, "on-failure", "on-complete")

	empty := machinetest.CreateBatchCommand(0)
	empty.KeepOpen = true
	id := h.MustApply(empty).Job
	h.MustApply(&command.CancelBatch{Batch: id})
	wantBatch(h, id, job.BatchCancelled, "on-failure", "on-complete")
}

func TestBatch_events(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	from := h.Machine.Feed().LastEvent()
	c := machinetest.CreateBatchCommand(1)
	c.Spec.Description, c.KeepOpen = "import", true
	r := h.MustApply(c)
	h.MustApply(&command.CloseBatch{Batch: r.Job})
	failJob(h, r.Jobs[0])
	h.MustApply(&command.DeleteBatches{Batches: []job.ID{r.Job}})
	var got []string
	for _, e := range machinetest.AllFeedEvents(t, h.Machine) {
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
	h := machinetest.New(t, fsm.Config{})
	r := h.MustApply(machinetest.CreateBatchCommand(4))
	for _, id := range r.Jobs[:3] {
		h.CompleteJob(id)
	}
	failJob(h, r.Jobs[3])
	h.MustApply(&command.Retry{Job: r.Jobs[3]})
	h.CompleteJob(r.Jobs[3])
	want, log := batchRow(h, r.Job), h.AppliedEntries
	for n := 1; n < len(log); n += testenv.NormalOrLong(3, 1) {
		replica := machinetest.New(t, fsm.Config{})
		replica.StopFlusher()
		replica.Kill()
		replica.ReopenAndReplay()
		replica.Replay(log[:n])
		if n%2 == 0 {
			replica.Flush()
		}
		replica.Kill()
		replica.ReopenAndReplay()
		replica.Replay(log[replica.LastIndex:])
		if got := batchRow(replica, r.Job); !reflect.DeepEqual(got, want) {
			t.Errorf("after a crash at entry %d: got %+v, want %+v", n, got, want)
		}
		wantBatch(replica, r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	}
}

func TestListBatches(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "a"})
	applyInNamespace(h, "a", machinetest.CreateBatchCommand(1))
	var open, all []job.ID
	for i := range 25 {
		c := machinetest.CreateBatchCommand(i % 2)
		c.Spec.Tags = []string{"t", string(rune('a' + i%5))}
		id := h.MustApply(c).Job
		all = append(all, id)
		if i%2 == 1 {
			open = append(open, id)
		}
	}
	child := machinetest.CreateBatchCommand(0)
	child.KeepOpen = true
	parent := h.MustApply(child).Job
	nested := machinetest.CreateBatchCommand(0)
	nested.Spec.Parent = parent
	id := h.MustApply(nested).Job
	all = append(all, parent, id)
	h.Flush()
	list := func(f query.BatchFilter, limit int) (ids []job.ID) {
		t.Helper()
		for after := job.ID(0); ; {
			rows, next, err := h.Machine.Query().Batches(t.Context(), f, after, limit)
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
	jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{Batches: []job.ID{open[0], open[1]}}, 0, 10)
	if err != nil || len(jobs) != 2 || jobs[0].Batch != open[1] {
		t.Errorf("filter by batch returned %+v, %v; want 2 jobs", jobs, err)
	}
	counts := h.Machine.CountBatches()
	h.Reopen()
	if again := h.Machine.CountBatches(); again != counts || counts[job.BatchRunning] != int64(len(open)+1) || counts[job.BatchOpen] != 1 {
		t.Errorf("wrong batch counts: %v before reopening, %v after", counts, again)
	}
}

func TestBatchesAreEvictedFromCache(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	const n = 3 * tables.MaxCachedBatches / 2 / 500 * 500
	for range n / 500 {
		commands := make([]command.Command, 500)
		for i := range commands {
			commands[i] = &command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{Description: "one of many"}}
		}
		h.Apply(commands...)
	}
	h.Flush()
	held := 0
	h.Live().Tables.Batches.Each(func(job.ID, *model.Batch) { held++ })
	if held > tables.MaxCachedBatches+tables.MaxCachedBatches/4 {
		t.Errorf("%d of %d batches are in memory, which exceeds the cache limit", held, n)
	}
	wantBatch(h, 1, job.BatchOpen)
	h.MustApply(&command.CloseBatch{Batch: 1})
	wantBatch(h, 1, job.BatchSucceeded)
	if got := h.Machine.CountBatches(); got[job.BatchOpen] != n-1 || got[job.BatchSucceeded] != 1 {
		t.Errorf("wrong batch counts: %v", got)
	}
}
