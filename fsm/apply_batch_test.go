package fsm

import (
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func callback(typ string) *job.Template {
	t := &job.Template{Spec: job.Spec{Type: typ, Priority: job.DefaultPriority}}
	t.Normalize()
	return t
}

// creation is a batch with n jobs and all callbacks.
func creation(n int) *command.CreateBatch {
	c := &command.CreateBatch{Spec: job.BatchSpec{OnSuccess: callback("on-success"), OnFailure: callback("on-failure"), OnComplete: callback("on-complete")}}
	for range n {
		c.Jobs = append(c.Jobs, *submission(nil))
	}
	return c
}

func (b *bundle) batch(id job.ID) *job.Batch {
	b.t.Helper()
	x, err := b.m.Batch(b.t.Context(), id)
	if err != nil {
		b.t.Fatal(err)
	}
	return x
}

// fail ends a job badly.
func (b *bundle) fail(id job.ID) {
	b.t.Helper()
	b.dispatch(id)
	b.do(&command.Finish{Job: id, Fence: b.job(id).Fence, Outcome: job.OutcomeFailed, Next: job.Failed})
}

// callbacks returns the types of the jobs that batches have made at their end, in order.
func (b *bundle) callbacks(of job.ID) (types []string) {
	b.t.Helper()
	for id := job.ID(1); id <= b.m.state.lastID; id++ {
		if j, err := b.m.Job(b.t.Context(), id); err == nil && j.CallbackOf == of {
			types = append(types, j.Type)
		}
	}
	return types
}

// want fails the test when a batch is in another state, or has made other callbacks.
func (b *bundle) want(id job.ID, state job.BatchState, callbacks ...string) {
	b.t.Helper()
	x := b.batch(id)
	if got := b.callbacks(id); x.State != state || !slices.Equal(got, callbacks) {
		b.t.Errorf("batch %d is %s with %+v and has made %q, want %s and %q", id, x.State, x.Jobs, got, state, callbacks)
	}
	if x.State.Ended() != (x.EndedAt != 0) {
		b.t.Errorf("batch %d is %s and ended at %q", id, x.State, x.EndedAt)
	}
}

func TestBatch(t *testing.T) {
	t.Parallel()
	t.Run("ends with the last of its jobs, and makes its callbacks once", func(t *testing.T) {
		b := setupNewest(t)
		r := b.do(creation(3))
		if len(r.Jobs) != 3 || r.Count != 3 || r.Jobs[0] != r.Job+1 {
			t.Fatalf("result %+v", r)
		}
		b.end(r.Jobs[0])
		b.end(r.Jobs[1])
		if got := b.batch(r.Job).Jobs; got[job.Completed] != 2 || got[job.Pending] != 1 {
			t.Errorf("counts %+v", got)
		}
		b.want(r.Job, job.BatchRunning)
		b.end(r.Jobs[2])
		b.want(r.Job, job.BatchSucceeded, "on-success", "on-complete")
		x := b.batch(r.Job)
		if j := b.job(x.Callbacks.Success); j.Type != "on-success" || j.State != job.Pending || j.Batch != 0 {
			t.Errorf("the callback is %+v", j)
		}
		if j := b.job(x.Callbacks.Complete); j.Type != "on-complete" || x.Callbacks.Failure != 0 {
			t.Errorf("callbacks %+v", x.Callbacks)
		}
		b.end(x.Callbacks.Success)
		b.want(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("without jobs ends at once, unless it is open", func(t *testing.T) {
		b := setupNewest(t)
		b.want(b.do(creation(0)).Job, job.BatchSucceeded, "on-success", "on-complete")
		c := creation(0)
		c.Open = true
		id := b.do(c).Job
		b.want(id, job.BatchOpen)
		b.do(&command.CloseBatch{Batch: id})
		b.want(id, job.BatchSucceeded, "on-success", "on-complete")
		b.do(&command.CloseBatch{Batch: id})
		b.want(id, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("that is open does not end before it is closed", func(t *testing.T) {
		b := setupNewest(t)
		c := creation(1)
		c.Open = true
		r := b.do(c)
		b.end(r.Jobs[0])
		b.want(r.Job, job.BatchOpen)
		more := b.do(submission(func(s *job.Spec) { s.Batch = r.Job })).Job
		b.do(&command.CloseBatch{Batch: r.Job})
		b.want(r.Job, job.BatchRunning)
		b.end(more)
		b.want(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("ends however its jobs do", func(t *testing.T) {
		b := setupNewest(t)
		c := creation(5)
		c.Jobs[4].Spec.ExpiresAt = b.now + 20
		r := b.do(c)
		b.end(r.Jobs[0])
		b.fail(r.Jobs[1])
		b.do(&command.Cancel{Job: r.Jobs[2]})
		// Asked to stop while it runs, it ends when the agent says so.
		b.dispatch(r.Jobs[3])
		b.do(&command.Cancel{Job: r.Jobs[3]})
		b.now += 30
		b.do(&command.Expire{Job: r.Jobs[4]})
		b.want(r.Job, job.BatchRunning)
		b.do(&command.Finish{Job: r.Jobs[3], Fence: b.job(r.Jobs[3]).Fence, Outcome: job.OutcomeCancelled, Next: job.Cancelled})
		b.want(r.Job, job.BatchFailed, "on-failure", "on-complete")
		if got := b.batch(r.Job).Jobs; got[job.Completed] != 1 || got[job.Failed] != 1 || got[job.Cancelled] != 2 || got[job.Expired] != 1 || got.Total() != 5 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("waits for an attempt that is made again", func(t *testing.T) {
		b := setupNewest(t)
		r := b.do(creation(1))
		for _, end := range []command.Finish{
			{Outcome: job.OutcomeFailed, Next: job.Scheduled, RunAt: b.now + 50}, {Outcome: job.OutcomeLost, Next: job.Pending}, {Outcome: job.OutcomeRevoked, Next: job.Pending},
		} {
			b.now += 100
			b.do(&command.Ready{Jobs: r.Jobs})
			b.dispatch(r.Jobs[0])
			end.Job, end.Fence = r.Jobs[0], b.job(r.Jobs[0]).Fence
			b.do(&end)
			b.want(r.Job, job.BatchRunning)
		}
		b.end(r.Jobs[0])
		b.want(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
}

// TestBatch_again is about jobs that run again, or are deleted, after the batch has ended.
func TestBatch_again(t *testing.T) {
	t.Parallel()
	t.Run("what had failed is retried, and the batch succeeds", func(t *testing.T) {
		b := setupNewest(t)
		r := b.do(creation(3))
		b.end(r.Jobs[0])
		b.fail(r.Jobs[1])
		b.fail(r.Jobs[2])
		b.want(r.Job, job.BatchFailed, "on-failure", "on-complete")
		ended := b.batch(r.Job).EndedAt
		b.do(&command.Retry{Job: r.Jobs[1]})
		if x := b.batch(r.Job); x.Jobs[job.Pending] != 1 || x.Jobs[job.Failed] != 1 {
			t.Errorf("counts %+v", x.Jobs)
		}
		b.fail(r.Jobs[1])
		b.want(r.Job, job.BatchFailed, "on-failure", "on-complete")
		b.do(&command.Redrive{Jobs: r.Jobs})
		b.end(r.Jobs[1])
		b.want(r.Job, job.BatchFailed, "on-failure", "on-complete")
		b.end(r.Jobs[2])
		b.want(r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
		if b.batch(r.Job).EndedAt != ended {
			t.Error("it ended a second time")
		}
	})
	t.Run("a job that was deleted stays counted", func(t *testing.T) {
		b := setupNewest(t)
		r := b.do(creation(3))
		b.end(r.Jobs[0])
		b.fail(r.Jobs[1])
		b.do(&command.Delete{Jobs: r.Jobs})
		b.want(r.Job, job.BatchRunning)
		b.end(r.Jobs[2])
		b.want(r.Job, job.BatchFailed, "on-failure", "on-complete")
		b.do(&command.Delete{Jobs: r.Jobs})
		if got := b.batch(r.Job).Jobs; got[job.Completed] != 2 || got[job.Failed] != 1 {
			t.Errorf("counts %+v", got)
		}
	})
	t.Run("a batch that was deleted troubles no job", func(t *testing.T) {
		b := setupNewest(t)
		r := b.do(creation(2))
		b.end(r.Jobs[0])
		if n := b.do(&command.DeleteBatches{Batches: []job.ID{r.Job}}).Count; n != 0 {
			t.Error("a batch was deleted that has not ended")
		}
		b.fail(r.Jobs[1])
		b.do(&command.Retry{Job: r.Jobs[1]})
		if n := b.do(&command.DeleteBatches{Batches: []job.ID{r.Job}}).Count; n != 0 {
			t.Error("a batch was deleted of which a job runs again")
		}
		b.fail(r.Jobs[1])
		if n := b.do(&command.DeleteBatches{Batches: []job.ID{r.Job, 99}}).Count; n != 1 {
			t.Errorf("%d batches were deleted", n)
		}
		_, err := b.m.Batch(t.Context(), r.Job)
		wantCode(t, err, "batch_not_found")
		b.do(&command.Retry{Job: r.Jobs[1]})
		b.end(r.Jobs[1])
		b.refused(submission(func(s *job.Spec) { s.Batch = r.Job }), "batch_not_found")
	})
}

// TestBatch_adding is about who may add to a batch, and when.
func TestBatch_adding(t *testing.T) {
	t.Parallel()
	in := func(id job.ID, from *command.Attempt) *command.Submit {
		c := submission(func(s *job.Spec) { s.Batch = id })
		c.From = from
		return c
	}
	t.Run("a running job adds to its closed batch", func(t *testing.T) {
		b := setupNewest(t)
		r := b.do(creation(2))
		stranger := b.do(submission(nil)).Job
		b.dispatch(stranger)
		fence := b.dispatch(r.Jobs[0])
		b.refused(in(r.Job, nil), "batch_closed")
		b.refused(in(r.Job, &command.Attempt{Job: stranger}), "batch_closed")
		b.refused(in(r.Job, &command.Attempt{Job: r.Jobs[1]}), "stale_fence") // it waits
		b.refused(in(r.Job, &command.Attempt{Job: r.Jobs[0], Fence: fence - 1}), "stale_fence")
		b.refused(&command.SubmitAll{Jobs: []command.Submit{*submission(nil), *in(r.Job, nil)}}, "batch_closed")
		b.do(in(r.Job, &command.Attempt{Job: r.Jobs[0], Fence: fence}))
		more := b.do(&command.SubmitAll{Jobs: []command.Submit{*in(r.Job, &command.Attempt{Job: r.Jobs[0]})}}).Jobs
		if got := b.batch(r.Job).Jobs; got.Total() != 4 {
			t.Errorf("counts %+v", got)
		}
		b.end(r.Jobs[1])
		b.do(&command.Finish{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, Next: job.Completed})
		b.end(more[0] - 1)
		b.want(r.Job, job.BatchRunning)
		b.end(more[0])
		b.want(r.Job, job.BatchSucceeded, "on-success", "on-complete")
	})
	t.Run("in the entry in which the last job ends, before or after", func(t *testing.T) {
		for _, before := range []bool{true, false} {
			b := setupNewest(t)
			r := b.do(creation(1))
			fence := b.dispatch(r.Jobs[0])
			add := in(r.Job, &command.Attempt{Job: r.Jobs[0], Fence: fence})
			end := &command.Finish{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, Next: job.Completed}
			if before {
				results := b.apply(add, end)
				if results[0].Err != nil {
					t.Fatal(results[0].Err)
				}
				b.want(r.Job, job.BatchRunning)
				b.end(results[0].Job)
			} else if results := b.apply(end, add); results[1].Err == nil {
				t.Error("a job was added to a batch that had ended")
			}
			b.want(r.Job, job.BatchSucceeded, "on-success", "on-complete")
		}
	})
	t.Run("a job with an idempotency key is in the batch, or refused", func(t *testing.T) {
		b := setupNewest(t)
		keyed := func(batch job.ID) *command.Submit {
			return submission(func(s *job.Spec) { s.IdempotencyKey, s.Batch = "once", batch })
		}
		c := creation(0)
		c.Open, c.Jobs = true, []command.Submit{*keyed(0)}
		r := b.do(c)
		if again := b.do(keyed(r.Job)); again.Job != r.Jobs[0] || !again.Existing {
			t.Errorf("the same job again is %+v", again)
		}
		b.do(&command.CloseBatch{Batch: r.Job})
		if again := b.do(keyed(r.Job)); again.Job != r.Jobs[0] {
			t.Errorf("the same job again, after the batch was closed, is %+v", again)
		}
		b.refused(c, "idempotency_key_reused")
		other := creation(0)
		other.Open = true
		b.refused(keyed(b.do(other).Job), "idempotency_key_reused")
		c = creation(0)
		c.Jobs = []command.Submit{*submission(func(s *job.Spec) { s.IdempotencyKey = "x" }), *submission(func(s *job.Spec) { s.IdempotencyKey = "x" })}
		b.refused(c, "idempotency_key_reused")
	})
	t.Run("only in its namespace", func(t *testing.T) {
		b := setupNewest(t)
		b.do(&command.SetNamespace{Name: "a"})
		c := creation(0)
		c.Open = true
		id := b.within("a", c).Job
		b.refused(in(id, nil), "batch_not_found")
		b.refused(&command.CloseBatch{Batch: id}, "batch_not_found")
		b.refused(&command.CancelBatch{Batch: id}, "batch_not_found")
		b.refused(&command.CreateBatch{Spec: job.BatchSpec{Parent: id}}, "batch_not_found")
		j := b.within("a", in(id, nil)).Job
		b.within("a", &command.Cancel{Job: j})
		b.within("a", &command.CloseBatch{Batch: id})
		if made := b.job(b.batch(id).Callbacks.Failure); made.Namespace != "a" {
			t.Errorf("the callback is %+v", made)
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
		b := setupNewest(t)
		outer := creation(0)
		outer.Open = true
		o := b.do(outer).Job
		first := b.do(inside(creation(1), o))
		b.do(&command.CloseBatch{Batch: o})
		b.refused(inside(creation(1), o), "batch_closed")
		b.end(first.Jobs[0])
		b.want(first.Job, job.BatchSucceeded, "on-success", "on-complete")
		b.want(o, job.BatchRunning)
		// The callback of the first step makes the second one.
		made := b.batch(first.Job).Callbacks
		fence := b.dispatch(made.Success)
		next := inside(creation(1), o)
		next.From = &command.Attempt{Job: made.Success, Fence: fence}
		second := b.do(next)
		b.do(&command.Finish{Job: made.Success, Fence: fence, Outcome: job.OutcomeCompleted, Next: job.Completed})
		b.end(made.Complete)
		b.want(o, job.BatchRunning)
		b.fail(second.Jobs[0])
		made = b.batch(second.Job).Callbacks
		b.end(made.Failure)
		b.want(o, job.BatchRunning)
		b.end(made.Complete)
		b.want(o, job.BatchFailed, "on-failure", "on-complete")
		if got := b.batch(o).Batches; got != (job.NestedCounts{Succeeded: 1, Failed: 1}) {
			t.Errorf("it counts %+v", got)
		}
		// And succeeds with it.
		b.do(&command.Retry{Job: second.Jobs[0]})
		b.end(second.Jobs[0])
		b.want(o, job.BatchFailed, "on-failure", "on-complete")
		b.end(b.batch(second.Job).Callbacks.Success)
		b.want(o, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	})
	t.Run("no deeper than it may be", func(t *testing.T) {
		b := setupNewest(t)
		parent := job.ID(0)
		for range job.MaxBatchDepth {
			parent = b.do(&command.CreateBatch{Open: true, Spec: job.BatchSpec{Parent: parent}}).Job
		}
		b.refused(&command.CreateBatch{Spec: job.BatchSpec{Parent: parent}}, "batch_too_deep")
		// All of them end with the innermost one.
		for id := job.ID(1); id <= parent; id++ {
			b.do(&command.CloseBatch{Batch: id})
		}
		for id := job.ID(1); id <= parent; id++ {
			b.want(id, job.BatchSucceeded)
		}
	})
}

func TestCancelBatch(t *testing.T) {
	t.Parallel()
	b := setupNewest(t)
	c := creation(2)
	c.Open = true
	r := b.do(c)
	b.do(&command.CancelBatch{Batch: r.Job, Reason: "wrong file"})
	b.do(&command.CancelBatch{Batch: r.Job, Reason: "again"})
	b.want(r.Job, job.BatchCancelling)
	fence := b.dispatch(r.Jobs[0])
	add := submission(func(s *job.Spec) { s.Batch = r.Job })
	add.From = &command.Attempt{Job: r.Jobs[0], Fence: fence}
	b.refused(add, "batch_cancelled")
	b.do(&command.Finish{Job: r.Jobs[0], Fence: fence, Outcome: job.OutcomeCompleted, Next: job.Completed})
	b.do(&command.Cancel{Job: r.Jobs[1]})
	b.want(r.Job, job.BatchCancelled, "on-failure", "on-complete")
	if x := b.batch(r.Job); x.CancelReason != "wrong file" {
		t.Errorf("it says %q", x.CancelReason)
	}
	b.refused(&command.CancelBatch{Batch: r.Job}, "batch_ended")
	// It stays cancelled, whatever its jobs do.
	b.do(&command.Retry{Job: r.Jobs[1]})
	b.end(r.Jobs[1])
	b.want(r.Job, job.BatchCancelled, "on-failure", "on-complete")

	empty := creation(0)
	empty.Open = true
	id := b.do(empty).Job
	b.do(&command.CancelBatch{Batch: id})
	b.want(id, job.BatchCancelled, "on-failure", "on-complete")
}

// TestBatch_events: what happened is told in its order.
func TestBatch_events(t *testing.T) {
	t.Parallel()
	b := setupNewest(t)
	from := b.m.LastEvent()
	c := creation(1)
	c.Spec.Description, c.Open = "import", true
	r := b.do(c)
	b.do(&command.CloseBatch{Batch: r.Job})
	b.fail(r.Jobs[0])
	b.do(&command.DeleteBatches{Batches: []job.ID{r.Job}})
	var got []string
	for _, e := range feedOf(t, b.m) {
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
	b := setupNewest(t)
	r := b.do(creation(4))
	for _, id := range r.Jobs[:3] {
		b.end(id)
	}
	b.fail(r.Jobs[3])
	b.do(&command.Retry{Job: r.Jobs[3]})
	b.end(r.Jobs[3])
	want, log := b.batch(r.Job), b.log
	for n := 2; n < len(log); n++ {
		replica := setup(t, Config{})
		replica.stop()
		replica.kill()
		replica.openKilled()
		replica.replay(log[:n])
		if n%2 == 0 {
			replica.flush()
		}
		replica.kill()
		replica.openKilled()
		replica.replay(log[replica.index:])
		if got := replica.batch(r.Job); !reflect.DeepEqual(got, want) {
			t.Errorf("killed after entry %d it is %+v, want %+v", n, got, want)
		}
		replica.want(r.Job, job.BatchSucceeded, "on-failure", "on-complete", "on-success")
	}
}

func TestBatches_lists(t *testing.T) {
	t.Parallel()
	b := setupNewest(t)
	b.do(&command.SetNamespace{Name: "a"})
	b.within("a", creation(1))
	var open, all []job.ID
	for i := range 25 {
		c := creation(i % 2)
		c.Spec.Tags = []string{"t", string(rune('a' + i%5))}
		id := b.do(c).Job
		all = append(all, id)
		if i%2 == 1 {
			open = append(open, id)
		}
	}
	child := creation(0)
	child.Open = true
	parent := b.do(child).Job
	nested := creation(0)
	nested.Spec.Parent = parent
	id := b.do(nested).Job
	all = append(all, parent, id)
	b.flush()
	list := func(f BatchFilter, limit int) (ids []job.ID) {
		t.Helper()
		for after := job.ID(0); ; {
			rows, next, err := b.m.Batches(t.Context(), f, after, limit)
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
		if got := list(BatchFilter{}, limit); !slices.Equal(got, all) {
			t.Errorf("%d at a time: %v, want %v", limit, got, all)
		}
		if got := list(BatchFilter{States: []job.BatchState{job.BatchRunning}}, limit); !slices.Equal(got, open) {
			t.Errorf("%d at a time: running are %v, want %v", limit, got, open)
		}
	}
	if got := list(BatchFilter{Parent: parent}, 10); !slices.Equal(got, []job.ID{id}) {
		t.Errorf("in %d are %v", parent, got)
	}
	if got := list(BatchFilter{Tags: []string{"t", "b"}}, 10); len(got) != 5 {
		t.Errorf("with two tags are %v", got)
	}
	if got := list(BatchFilter{Namespace: "a"}, 10); len(got) != 1 {
		t.Errorf("in another namespace are %v", got)
	}
	jobs, _, err := b.m.Jobs(t.Context(), JobFilter{Batches: []job.ID{open[0], open[1]}}, 0, 10)
	if err != nil || len(jobs) != 2 || jobs[0].Batch != open[1] {
		t.Errorf("jobs %+v, %v", jobs, err)
	}
	counts := b.m.CountBatches()
	b.reopen()
	if again := b.m.CountBatches(); again != counts || counts[job.BatchRunning] != int64(len(open)+1) || counts[job.BatchOpen] != 1 {
		t.Errorf("counted are %v, and after opening again %v", counts, again)
	}
}

// TestBatches_memory: many batches leave memory.
func TestBatches_memory(t *testing.T) {
	t.Parallel()
	single(t)
	b := setupNewest(t)
	const n = 2 * cachedBatches / 500 * 500
	for range n / 500 {
		commands := make([]command.Command, 500)
		for i := range commands {
			commands[i] = &command.CreateBatch{Open: true, Spec: job.BatchSpec{Description: "one of many"}}
		}
		b.apply(commands...)
	}
	b.flush()
	held := 0
	b.m.state.batches.Each(func(job.ID, *job.Batch) { held++ })
	if held > cachedBatches+cachedBatches/4 {
		t.Errorf("%d of %d batches are in memory", held, n)
	}
	b.want(1, job.BatchOpen)
	b.do(&command.CloseBatch{Batch: 1})
	b.want(1, job.BatchSucceeded)
	if got := b.m.CountBatches(); got[job.BatchOpen] != n-1 || got[job.BatchSucceeded] != 1 {
		t.Errorf("counts %v", got)
	}
}
