package clustertest

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/operations"
)

// TestBulkOperationSurvivesFailovers retries failed jobs on three nodes while the leader is
// killed twice. Every job must be retried exactly once.
func TestBulkOperationSurvivesFailovers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testBulkOperationSurvivesFailovers)
}

func testBulkOperationSurvivesFailovers(t *testing.T) {
	var c atomic.Pointer[Cluster]
	config := Config{RealFSM: true, Configure: func(i int, cfg *cluster.Config) {
		m, _ := cfg.Machine.(*fsm.Machine)
		cfg.OnLeadership = func(ctx context.Context, term uint64) error {
			propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
				if c := c.Load(); c != nil {
					if n := c.Nodes[i].NodeIfRunning(); n != nil {
						return n.ProposeBackground(ctx, items...)
					}
				}
				return nil, job.ErrNotLeader
			}
			return operations.New(operations.Config{Machine: m, Propose: propose}).Lead(ctx, term)
		}
	}}
	c.Store(Start(t, config))
	x := c.Load()
	const n = 2050
	ids := createDeadLetters(t, x, n)
	x.Net.SetAllLinkFaults(LinkFaults{Delay: 5 * time.Millisecond}) // makes each step of the operation take time
	f := model.JobFilter{}
	if err := model.RestrictFilterStates(job.BulkRetry, new(job.JobChange), &f); err != nil {
		t.Fatal(err)
	}
	id := x.MustProposeWithRetry(x.AwaitLeader(), command.Item{
		Request: command.NewIdempotentRequest("retry"),
		Command: &command.StartOperation{Action: job.BulkRetry, Filter: f.String(), MatchedJobCount: n},
	})[0].Job
	for _, done := range []int64{500, 1500} {
		node := x.AwaitLeader()
		for o := awaitOperationOnNode(t, node, id); o.Done < done; o = awaitOperationOnNode(t, node, id) {
			time.Sleep(time.Millisecond)
		}
		if o := awaitOperationOnNode(t, node, id); o.State != job.OperationRunning {
			t.Fatalf("the operation ended before the failover: %+v", o)
		}
		i := x.NodeIndex(node)
		node.Crash()
		x.AwaitLeader()
		x.StartNode(i)
	}
	node := x.AwaitLeader()
	o := awaitOperationOnNode(t, node, id)
	for ; o.State == job.OperationRunning; o = awaitOperationOnNode(t, node, id) {
		time.Sleep(5 * time.Millisecond)
		node = x.AwaitLeader()
	}
	if o.State != job.OperationCompleted || o.Done != n || o.Skipped != 0 || o.Failed != 0 {
		t.Errorf("got operation %+v, want it completed with every job done", o)
	}
	for _, id := range ids {
		if j, err := node.RealMachine.Job(t.Context(), id); err != nil || j.State != job.Pending || j.Rev != 4 {
			t.Fatalf("job %d: got %+v, %v; want a pending job at revision 4", id, j, err)
		}
	}
	x.AwaitConvergence()
}

// awaitOperationOnNode waits until the operation exists on node n, and returns its current state.
func awaitOperationOnNode(t *testing.T, n *Node, id job.ID) *model.Operation {
	t.Helper()
	for {
		o, err := n.RealMachine.Operation(model.BulkOperationKey("", id))
		if err == nil {
			return o
		}
		if t.Context().Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
	}
}

// createDeadLetters creates n jobs in the dead-letter queue.
func createDeadLetters(t *testing.T, c *Cluster, n int) (ids []job.ID) {
	t.Helper()
	record := func(items []command.Item) []command.Result {
		results := c.MustProposeWithRetry(c.AwaitLeader(), items...)
		for _, r := range results {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		return results
	}
	var items []command.Item
	for range n {
		items = append(items, NewSubmitItem("1", ""))
	}
	for part := range slices.Chunk(items, 1000) {
		var dispatches, ends []command.Item
		for _, r := range record(part) {
			ids = append(ids, r.Job)
			dispatches = append(dispatches, command.Item{Command: &command.Dispatch{Job: r.Job, Assign: command.Assignment{Agent: "x"}}})
		}
		for i, r := range record(dispatches) {
			ends = append(ends, command.Item{Command: &command.FinishAttempt{
				Job: dispatches[i].Command.(*command.Dispatch).Job, Fence: job.Fence(r.Index), Outcome: job.OutcomeFailed, NextState: job.Failed,
			}})
		}
		record(ends)
	}
	return ids
}
