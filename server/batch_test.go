package server

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestBatchCallbacksFireOnceAcrossFailovers kills the leader three times while a batch runs. Some
// of the jobs add more jobs to the batch after it has been closed. Each callback must be created
// exactly once.
func TestBatchCallbacksFireOnceAcrossFailovers(t *testing.T) {
	t.Parallel()
	const first, more = 2000, 200
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	cluster := newTestCluster(t)
	nodes := cluster.startAndBootstrap(3)
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "http://"+n.httpAddr)
	}
	c, err := client.New(client.Config{Addrs: urls})
	if err != nil {
		t.Fatal(err)
	}

	// One agent keeps running through all the failovers. Its handler reports each finished job, and
	// the test uses those reports to decide when to kill the leader.
	a, err := agent.New(agent.Config{Addrs: urls, ID: "worker", Slots: 20})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{}, first+more+10)
	agent.Handle(a, "work", func(ctx context.Context, j *agent.Job[int]) (int, error) {
		if j.Args%(first/more) == 0 && j.Args < first {
			// This handler may run again if its job is retried. The idempotency key prevents the
			// second run from adding a duplicate job to the batch.
			next := api.Submission{Type: "work", Payload: first + j.Args, IdempotencyKey: j.ID.String()}
			if _, err := c.AddToBatch(ctx, j.Batch, []api.Submission{next}, client.AddOptions{Atomic: true, From: client.Attempt{Job: j.ID, Fence: j.Fence}}); err != nil {
				return 0, err
			}
		}
		ended <- struct{}{}
		return j.Args, nil
	})
	agent.Handle(a, "callback", func(_ context.Context, j *agent.Job[string]) (string, error) { return j.Args, nil })
	actx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := a.Run(actx); err != nil {
			t.Errorf("agent: %v", err)
		}
	})
	defer wg.Wait()
	defer stop()

	d := api.BatchDefinition{
		OnSuccess: &api.ScheduleTemplate{Type: "callback", Payload: "success"}, OnFailure: &api.ScheduleTemplate{Type: "callback", Payload: "failure"},
		OnComplete: &api.ScheduleTemplate{Type: "callback", Payload: "complete"},
	}
	for i := range first {
		d.Jobs = append(d.Jobs, api.Submission{Type: "work", Payload: i, Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 100 * time.Millisecond}, MaxAttempts: 50})
	}
	b, err := c.CreateBatch(ctx, d, client.Attempt{})
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		for range (first + more) / 4 {
			select {
			case <-ended:
			case <-ctx.Done():
				t.Fatal("timed out waiting for jobs to finish")
			}
		}
		leader := cluster.waitForAgreement(3, nodes...).Leader
		for _, n := range nodes {
			if n.fetchNodeID() == leader {
				n.Kill()
				n.spawn(joinEnvFor(nodes...), bootstrapExpectEnvFor(3))
				waitForNodesReady(t, n)
				break
			}
		}
	}
	last, err := c.WaitBatch(ctx, b.ID)
	if err != nil {
		t.Fatal(err)
	}
	if last.State != job.BatchSucceeded || last.Jobs[job.Completed] != first+more || last.Progress.Total != first+more {
		t.Errorf("got batch state %s with job counts %v, want succeeded with %d completed jobs", last.State, last.Jobs, first+more)
	}
	callbacks := map[string]job.ID{}
	for j, err := range c.List(ctx, client.ListOptions{Filter: client.Filter{Types: []string{"callback"}}, Linearizable: true}) {
		if err != nil {
			t.Fatal(err)
		}
		if callbacks[string(j.Payload)] != 0 || j.CallbackOf != b.ID {
			t.Errorf("callback %s is a duplicate or belongs to the wrong batch (%d)", j.Payload, j.CallbackOf)
		}
		callbacks[string(j.Payload)] = j.ID
	}
	if len(callbacks) != 2 || callbacks[`"success"`] != last.Callbacks.Success || callbacks[`"complete"`] != last.Callbacks.Complete {
		t.Errorf("got callback jobs %v, want the success and completion callbacks in %+v", callbacks, last.Callbacks)
	}
	for _, id := range callbacks {
		if j, err := c.Wait(ctx, id); err != nil || j.State != job.Completed {
			t.Errorf("callback %d: %+v, %v", id, j, err)
		}
	}
	jobs := 0
	for _, err := range c.List(ctx, client.ListOptions{Filter: client.Filter{Batches: []job.ID{b.ID}}, PageSize: 500, Linearizable: true}) {
		if err != nil {
			t.Fatal(err)
		}
		jobs++
	}
	if jobs != first+more {
		t.Errorf("got %d jobs in the batch, want %d", jobs, first+more)
	}
}
