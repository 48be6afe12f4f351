package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/command"
)

// proposeAsync calls Propose in a goroutine and returns a channel that receives the result.
func (tn *testNode) proposeAsync(ctx context.Context, items ...command.Item) <-chan proposeResult {
	ch := make(chan proposeResult, 1)
	go func() {
		results, err := tn.Propose(ctx, items...)
		ch <- proposeResult{results, err}
	}()
	return ch
}

type proposeResult struct {
	results []command.Result
	err     error
}

// awaitQueued waits until the node is idle, and checks that the proposer's queue holds n items.
func (tn *testNode) awaitQueued(t testing.TB, n int) {
	t.Helper()
	synctest.Wait()
	if got := tn.proposer.Stats().QueuedItems; got != n {
		t.Fatalf("%d items are queued, want %d", got, n)
	}
}

// startWithBlockedApply starts a node whose state machine blocks on the first entry, so that later
// proposals wait in the queue.
func startWithBlockedApply(t *testing.T, cfg Config) (n *testNode, first <-chan proposeResult, release func()) {
	t.Helper()
	n = startNode(t, cfg)
	n.awaitLeadership(t)
	release = n.machine.BlockApply()
	t.Cleanup(release)
	first = n.proposeAsync(t.Context(), newSubmitItem("first"))
	<-n.machine.ApplyBlockedCh
	return n, first, release
}

// minItemsToPipeline is the number of queued commands at which the proposer starts a second entry
// while one is in flight.
const minItemsToPipeline = 256

func TestPropose(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "queued calls are batched into one entry, in order", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		var outcomes []<-chan proposeResult
		for i, p := range numberedPayloads(1, 100) {
			outcomes = append(outcomes, node.proposeAsync(t.Context(), newSubmitItem(p)))
			node.awaitQueued(t, i+1)
		}
		release()
		if o := <-first; o.err != nil {
			t.Fatal(o.err)
		}
		var index uint64
		for i, ch := range outcomes {
			o := <-ch
			if o.err != nil || len(o.results) != 1 || int(o.results[0].Job) != i+2 {
				t.Fatalf("call %d returned an unexpected result: %+v", i, o)
			}
			if index == 0 {
				index = o.results[0].Index
			}
			if o.results[0].Index != index {
				t.Errorf("call %d is in entry %d, want entry %d", i, o.results[0].Index, index)
			}
		}
		if got := strings.Join(node.machine.JobPayloads(), " "); got != "first "+strings.Join(numberedPayloads(1, 100), " ") {
			t.Errorf("got jobs %s, want them in submission order", got)
		}
	})

	runSynctestCase(t, "a long queue starts a second entry while the first is in flight", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		var many []command.Item
		for _, p := range numberedPayloads(1, minItemsToPipeline) {
			many = append(many, newSubmitItem(p))
		}
		second := node.proposeAsync(t.Context(), many...)
		synctest.Wait()
		if n := node.proposer.Stats().InFlightEntries; n != 2 {
			t.Fatalf("%d entries are in flight, want 2", n)
		}
		third := node.proposeAsync(t.Context(), many...)
		node.awaitQueued(t, minItemsToPipeline)
		release()
		for _, ch := range []<-chan proposeResult{first, second, third} {
			if o := <-ch; o.err != nil {
				t.Error(o.err)
			}
		}
		if n := len(node.machine.JobPayloads()); n != 1+2*minItemsToPipeline {
			t.Errorf("got %d jobs, want %d", n, 1+2*minItemsToPipeline)
		}
	})

	runSynctestCase(t, "ten thousand items return ten thousand results", func(t *testing.T) {
		node := startNode(t, Config{})
		node.awaitLeadership(t)
		var many []command.Item
		for _, p := range numberedPayloads(1, 10_000) {
			many = append(many, newSubmitItem(p))
		}
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() { node.mustPropose(t, newSubmitItem("x")) })
		}
		results := node.mustPropose(t, many...)
		wg.Wait()
		if len(results) != len(many) {
			t.Fatalf("got %d results, want %d", len(results), len(many))
		}
		jobs := node.machine.JobPayloads()
		for i, res := range results {
			if jobs[res.Job-1] != string(many[i].Command.(*command.Submit).Spec.Payload) {
				t.Fatalf("result %d refers to job %d, which has the wrong payload %s", i, res.Job, jobs[res.Job-1])
			}
			if i > 0 && res.Job <= results[i-1].Job {
				t.Fatalf("result %d is out of order: job %d follows job %d", i, res.Job, results[i-1].Job)
			}
		}
	})

	runSynctestCase(t, "an oversized item gets its own entry", func(t *testing.T) {
		node := startNode(t, Config{MaxEntryBytes: 1 << 10})
		node.awaitLeadership(t)
		big := `"` + strings.Repeat("x", 5<<10) + `"`
		results := node.mustPropose(t, newSubmitItem("1"), newSubmitItem(big), newSubmitItem("2"))
		if results[0].Index == results[1].Index || results[1].Index == results[2].Index {
			t.Errorf("the items are in entries %d, %d and %d, want three separate entries", results[0].Index, results[1].Index, results[2].Index)
		}
		if got := fmt.Sprint(node.machine.JobPayloads()); got != "[1 "+big+" 2]" {
			t.Errorf("got jobs %.80s, want the large job between two small ones", got)
		}
	})

	runSynctestCase(t, "a call that is cancelled while queued is not committed", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		ctx, cancel := context.WithCancelCause(t.Context())
		cause := errors.New("cancelled by the test")
		gone := node.proposeAsync(ctx, newSubmitItem("gone"))
		node.awaitQueued(t, 1)
		stays := node.proposeAsync(t.Context(), newSubmitItem("stays"))
		node.awaitQueued(t, 2)
		cancel(cause)
		if o := <-gone; !errors.Is(o.err, cause) || errors.Is(o.err, job.ErrOutcomeUnknown) {
			t.Errorf("the cancelled call returned %v, want the cancellation cause", o.err)
		}
		release()
		<-first
		if o := <-stays; o.err != nil {
			t.Error(o.err)
		}
		if got := fmt.Sprint(node.machine.JobPayloads()); got != "[first stays]" {
			t.Errorf("got jobs %s, want [first stays]", got)
		}
		if _, err := node.Propose(ctx, newSubmitItem("late")); !errors.Is(err, cause) {
			t.Errorf("Propose with a cancelled context returned %v, want the cancellation cause", err)
		}
	})

	runSynctestCase(t, "a call that is cancelled while in flight has an unknown outcome", func(t *testing.T) {
		node := startNode(t, Config{})
		node.awaitLeadership(t)
		release := node.machine.BlockApply()
		defer release()
		ctx, cancel := context.WithCancel(t.Context())
		o := node.proposeAsync(ctx, newSubmitItem("1"))
		<-node.machine.ApplyBlockedCh
		cancel()
		if got := <-o; !errors.Is(got.err, job.ErrOutcomeUnknown) || !errors.Is(got.err, context.Canceled) || job.KindOf(got.err) != job.Unknown {
			t.Errorf("got %v, want ErrOutcomeUnknown and context.Canceled", got.err)
		}
	})

	runSynctestCase(t, "callers block while the queue is full", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{MaxQueuedItems: 3})
		a := node.proposeAsync(t.Context(), newSubmitItem("a"), newSubmitItem("b"))
		node.awaitQueued(t, 2)
		ctx, cancel := context.WithCancel(t.Context())
		gone := node.proposeAsync(ctx, newSubmitItem("x"), newSubmitItem("y"))
		cancel()
		if o := <-gone; !errors.Is(o.err, context.Canceled) {
			t.Errorf("the cancelled call returned %v, want context.Canceled", o.err)
		}
		c := node.proposeAsync(t.Context(), newSubmitItem("c"), newSubmitItem("d"))
		release()
		for _, ch := range []<-chan proposeResult{first, a, c} {
			if o := <-ch; o.err != nil {
				t.Error(o.err)
			}
		}
		if n := len(node.machine.JobPayloads()); n != 5 {
			t.Errorf("got %d jobs, want 5", n)
		}
	})

	runSynctestCase(t, "calls are rejected before the node is the leader", func(t *testing.T) {
		n, err := New(Config{ID: "a", LogDir: t.TempDir(), Machine: machinetest.New(nil)})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if _, err := n.Propose(t.Context(), newSubmitItem("1")); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("Propose returned %v, want ErrNotLeader", err)
		}
		if _, err := n.ReadIndex(t.Context()); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("ReadIndex returned %v, want ErrNotLeader", err)
		}
		if n.IsLeader() || n.Status().State != "starting" {
			t.Errorf("unexpected status before Run: %+v", n.Status())
		}
	})

	runSynctestCase(t, "shutdown rejects queued calls and completes in-flight calls", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		waits := node.proposeAsync(t.Context(), newSubmitItem("waits"))
		node.awaitQueued(t, 1)
		stopped := make(chan error, 1)
		go func() { stopped <- node.stop() }()
		if o := <-waits; !errors.Is(o.err, job.ErrClosed) && !errors.Is(o.err, job.ErrNotLeader) {
			t.Errorf("the queued call returned %v, want ErrClosed or ErrNotLeader", o.err)
		}
		release()
		if o := <-first; o.err != nil {
			t.Errorf("the in-flight call failed: %v", o.err)
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
		if _, err := node.Propose(t.Context(), newSubmitItem("late")); !errors.Is(err, job.ErrClosed) {
			t.Errorf("Propose after shutdown returned %v, want ErrClosed", err)
		}
		if _, err := node.ReadIndex(t.Context()); !errors.Is(err, job.ErrClosed) {
			t.Errorf("ReadIndex after shutdown returned %v, want ErrClosed", err)
		}
	})

	runSynctestCase(t, "items that could not be decoded are not proposed", func(t *testing.T) {
		node := startNode(t, Config{})
		node.awaitLeadership(t)
		if _, err := node.Propose(t.Context(), command.Item{}); err == nil {
			t.Error("an item without a command was accepted")
		}
		it := newSubmitItem("1")
		it.Request = command.NewIdempotentRequest(strings.Repeat("x", command.MaxRequestIDBytes+1))
		if _, err := node.Propose(t.Context(), it); job.KindOf(err) != job.Invalid {
			t.Errorf("long request ID: got %v, want a validation error", err)
		}
		if results, err := node.Propose(t.Context()); results != nil || err != nil {
			t.Errorf("Propose without items = %v, %v; want nil, nil", results, err)
		}
	})

	runSynctestCase(t, "PrepareEntry sees every entry and receives the results in order", func(t *testing.T) {
		var mu sync.Mutex
		var done []job.ID
		node := startNode(t, Config{PrepareEntry: func(items []command.Item) func([]command.Result, error) {
			for _, it := range items {
				it.Command.(*command.Submit).Assign = &command.Assignment{Agent: "a"}
			}
			n := len(items)
			return func(results []command.Result, err error) {
				mu.Lock()
				defer mu.Unlock()
				if err != nil || len(results) != n {
					t.Errorf("done received %d results for %d items, error %v", len(results), n, err)
				}
				for _, res := range results {
					done = append(done, res.Job)
				}
			}
		}})
		node.awaitLeadership(t)
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 50 {
					node.mustPropose(t, newSubmitItem("1"))
				}
			})
		}
		wg.Wait()
		mu.Lock()
		defer mu.Unlock()
		for i, id := range done {
			if int(id) != i+1 {
				t.Fatalf("done received job %d out of order, at position %d", id, i)
			}
		}
		if len(done) != 400 {
			t.Errorf("done received %d jobs, want 400", len(done))
		}
	})
}

func TestMachineFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := machinetest.New(nil)
		n, err := New(Config{ID: "n1", LogDir: t.TempDir(), Machine: m, Log: newTestLogger(t)})
		if err != nil {
			t.Fatal(err)
		}
		isLeader := make(chan struct{}, 1)
		n.cfg.OnLeadership = func(ctx context.Context, _ uint64) error { isLeader <- struct{}{}; <-ctx.Done(); return nil }
		ended := make(chan error, 1)
		go func() { ended <- n.Run(context.WithoutCancel(t.Context())) }()
		<-isLeader
		m.Mu.Lock()
		m.ApplyErr = errors.New("injected apply failure")
		m.Mu.Unlock()
		if _, err := n.Propose(t.Context(), newSubmitItem("1")); !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Errorf("Propose returned %v, want ErrOutcomeUnknown", err)
		}
		if err := <-ended; err == nil || !strings.Contains(err.Error(), "injected apply failure") {
			t.Errorf("Run returned %v, want the injected error", err)
		}
		if _, err := n.Propose(t.Context(), newSubmitItem("2")); !errors.Is(err, job.ErrClosed) {
			t.Errorf("Propose returned %v, want ErrClosed", err)
		}
	})
}

func TestOnLeadershipErrorStopsNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, err := New(Config{
			ID: "n1", LogDir: t.TempDir(), Machine: machinetest.New(nil), Log: newTestLogger(t),
			OnLeadership: func(context.Context, uint64) error { return errors.New("injected leader failure") },
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "injected leader failure") {
			t.Errorf("Run returned %v, want the injected error", err)
		}
	})
}
