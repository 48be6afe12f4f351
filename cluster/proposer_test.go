package cluster

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/command"
)

// proposeAsync starts a Propose and returns where its outcome comes.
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

// awaitQueued waits until n items wait for the proposer.
func (tn *testNode) awaitQueued(t testing.TB, n int) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); tn.proposer.QueuedItemCount() != n; {
		if time.Now().After(deadline) {
			t.Fatalf("%d items are queued, want %d", tn.proposer.QueuedItemCount(), n)
		}
		runtime.Gosched()
	}
}

// awaitInFlight waits until n entries are in flight.
func (tn *testNode) awaitInFlight(t testing.TB, n int) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); tn.proposer.InFlightEntryCount() != n; {
		if time.Now().After(deadline) {
			t.Fatalf("%d entries are in flight, want %d", tn.proposer.InFlightEntryCount(), n)
		}
		runtime.Gosched()
	}
}

// startWithBlockedApply starts a node whose machine holds the first entry, so that whatever is
// proposed next waits in the queue.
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

// minItemsToPipeline is how many commands have to wait for a second entry to follow the first.
const minItemsToPipeline = 256

func TestPropose(t *testing.T) {
	t.Parallel()
	t.Run("what waits together goes into one entry, in order", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		var outcomes []<-chan proposeResult
		for i, p := range numberedPayloads(1, 100) {
			// Bypass admission control, which rejects new jobs once the queue has stalled for a while.
			done := make(chan proposeResult, 1)
			go func() {
				results, err := node.proposer.Propose(t.Context(), []command.Item{newSubmitItem(p)})
				done <- proposeResult{results, err}
			}()
			outcomes = append(outcomes, done)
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
				t.Fatalf("call %d: %+v", i, o)
			}
			if index == 0 {
				index = o.results[0].Index
			}
			if o.results[0].Index != index {
				t.Errorf("call %d is in entry %d, the first in %d", i, o.results[0].Index, index)
			}
		}
		if got := strings.Join(node.machine.JobPayloads(), " "); got != "first "+strings.Join(numberedPayloads(1, 100), " ") {
			t.Errorf("jobs %s", got)
		}
	})

	t.Run("a second entry follows while the first is in flight when much waits", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		var many []command.Item
		for _, p := range numberedPayloads(1, minItemsToPipeline) {
			many = append(many, newSubmitItem(p))
		}
		second := node.proposeAsync(t.Context(), many...)
		node.awaitInFlight(t, 2)
		third := node.proposeAsync(t.Context(), many...)
		node.awaitQueued(t, minItemsToPipeline)
		release()
		for _, ch := range []<-chan proposeResult{first, second, third} {
			if o := <-ch; o.err != nil {
				t.Error(o.err)
			}
		}
		if n := len(node.machine.JobPayloads()); n != 1+2*minItemsToPipeline {
			t.Errorf("%d jobs", n)
		}
	})

	t.Run("ten thousand items give ten thousand results", func(t *testing.T) {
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
			t.Fatalf("%d results", len(results))
		}
		jobs := node.machine.JobPayloads()
		for i, res := range results {
			if jobs[res.Job-1] != string(many[i].Command.(*command.Submit).Spec.Payload) {
				t.Fatalf("result %d names job %d with payload %s", i, res.Job, jobs[res.Job-1])
			}
			if i > 0 && res.Job <= results[i-1].Job {
				t.Fatalf("result %d is job %d after job %d", i, res.Job, results[i-1].Job)
			}
		}
	})

	t.Run("an item larger than an entry gets its own", func(t *testing.T) {
		node := startNode(t, Config{MaxEntryBytes: 1 << 10})
		node.awaitLeadership(t)
		big := `"` + strings.Repeat("x", 5<<10) + `"`
		results := node.mustPropose(t, newSubmitItem("1"), newSubmitItem(big), newSubmitItem("2"))
		if results[0].Index == results[1].Index || results[1].Index == results[2].Index {
			t.Errorf("entries %d %d %d", results[0].Index, results[1].Index, results[2].Index)
		}
		if got := fmt.Sprint(node.machine.JobPayloads()); got != "[1 "+big+" 2]" {
			t.Errorf("jobs %.80s", got)
		}
	})

	t.Run("a caller that has gone leaves nothing behind", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		ctx, cancel := context.WithCancelCause(t.Context())
		cause := errors.New("the caller has gone")
		gone := node.proposeAsync(ctx, newSubmitItem("gone"))
		node.awaitQueued(t, 1)
		stays := node.proposeAsync(t.Context(), newSubmitItem("stays"))
		node.awaitQueued(t, 2)
		cancel(cause)
		if o := <-gone; !errors.Is(o.err, cause) || errors.Is(o.err, job.ErrOutcomeUnknown) {
			t.Errorf("gone: %v", o.err)
		}
		release()
		<-first
		if o := <-stays; o.err != nil {
			t.Error(o.err)
		}
		if got := fmt.Sprint(node.machine.JobPayloads()); got != "[first stays]" {
			t.Errorf("jobs %s", got)
		}
		if _, err := node.Propose(ctx, newSubmitItem("late")); !errors.Is(err, cause) {
			t.Errorf("late: %v", err)
		}
	})

	t.Run("a caller that goes while its entry is in flight learns that nobody knows", func(t *testing.T) {
		node := startNode(t, Config{})
		node.awaitLeadership(t)
		release := node.machine.BlockApply()
		defer release()
		ctx, cancel := context.WithCancel(t.Context())
		o := node.proposeAsync(ctx, newSubmitItem("1"))
		<-node.machine.ApplyBlockedCh
		cancel()
		if got := <-o; !errors.Is(got.err, job.ErrOutcomeUnknown) || !errors.Is(got.err, context.Canceled) || job.KindOf(got.err) != job.Unknown {
			t.Errorf("error %v", got.err)
		}
	})

	t.Run("a full queue lets callers wait", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{MaxQueuedItems: 3})
		a := node.proposeAsync(t.Context(), newSubmitItem("a"), newSubmitItem("b"))
		node.awaitQueued(t, 2)
		ctx, cancel := context.WithCancel(t.Context())
		gone := node.proposeAsync(ctx, newSubmitItem("x"), newSubmitItem("y"))
		cancel()
		if o := <-gone; !errors.Is(o.err, context.Canceled) {
			t.Errorf("gone: %v", o.err)
		}
		c := node.proposeAsync(t.Context(), newSubmitItem("c"), newSubmitItem("d"))
		release()
		for _, ch := range []<-chan proposeResult{first, a, c} {
			if o := <-ch; o.err != nil {
				t.Error(o.err)
			}
		}
		if n := len(node.machine.JobPayloads()); n != 5 {
			t.Errorf("%d jobs", n)
		}
	})

	t.Run("before a term nothing is taken", func(t *testing.T) {
		n, err := New(Config{ID: "a", LogDir: t.TempDir(), Machine: machinetest.New(nil)})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if _, err := n.Propose(t.Context(), newSubmitItem("1")); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("Propose: %v", err)
		}
		if _, err := n.ReadIndex(t.Context()); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("ReadIndex: %v", err)
		}
		if n.IsLeader() || n.Status().State != "starting" {
			t.Errorf("status %+v", n.Status())
		}
	})

	t.Run("at the end what waits is refused, and what is in flight is answered", func(t *testing.T) {
		node, first, release := startWithBlockedApply(t, Config{})
		waits := node.proposeAsync(t.Context(), newSubmitItem("waits"))
		node.awaitQueued(t, 1)
		stopped := make(chan error, 1)
		go func() { stopped <- node.stop() }()
		if o := <-waits; !errors.Is(o.err, job.ErrClosed) && !errors.Is(o.err, job.ErrNotLeader) {
			t.Errorf("waits: %v", o.err)
		}
		release()
		if o := <-first; o.err != nil {
			t.Errorf("first: %v", o.err)
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
		if _, err := node.Propose(t.Context(), newSubmitItem("late")); !errors.Is(err, job.ErrClosed) {
			t.Errorf("late: %v", err)
		}
		if _, err := node.ReadIndex(t.Context()); !errors.Is(err, job.ErrClosed) {
			t.Errorf("ReadIndex: %v", err)
		}
	})

	t.Run("what the decoder would refuse is not proposed", func(t *testing.T) {
		node := startNode(t, Config{})
		node.awaitLeadership(t)
		if _, err := node.Propose(t.Context(), command.Item{}); err == nil {
			t.Error("an item without a command was taken")
		}
		it := newSubmitItem("1")
		it.Request = command.NewRequest(strings.Repeat("x", command.MaxRequestIDBytes+1))
		if _, err := node.Propose(t.Context(), it); job.KindOf(err) != job.Invalid {
			t.Errorf("long request id: %v", err)
		}
		if results, err := node.Propose(t.Context()); results != nil || err != nil {
			t.Errorf("no items: %v, %v", results, err)
		}
	})

	t.Run("Prepare sees each entry, may assign, and hears the results in order", func(t *testing.T) {
		var mu sync.Mutex
		var done []job.ID
		node := startNode(t, Config{PrepareEntry: func(items []command.Item) func([]command.Result, error) {
			for _, it := range items {
				it.Command.(*command.Submit).Assign = &command.Assign{Agent: "a"}
			}
			n := len(items)
			return func(results []command.Result, err error) {
				mu.Lock()
				defer mu.Unlock()
				if err != nil || len(results) != n {
					t.Errorf("done: %d results for %d items, %v", len(results), n, err)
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
				t.Fatalf("done heard of job %d at position %d", id, i)
			}
		}
		if len(done) != 400 {
			t.Errorf("done heard of %d jobs", len(done))
		}
	})
}

func TestMachineFailure(t *testing.T) {
	t.Parallel()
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
	m.ApplyErr = errors.New("the disk of the database is gone")
	m.Mu.Unlock()
	if _, err := n.Propose(t.Context(), newSubmitItem("1")); !errors.Is(err, job.ErrOutcomeUnknown) {
		t.Errorf("Propose: %v", err)
	}
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "the disk of the database is gone") {
		t.Errorf("Run: %v", err)
	}
	if _, err := n.Propose(t.Context(), newSubmitItem("2")); !errors.Is(err, job.ErrClosed) {
		t.Errorf("Propose: %v", err)
	}
}

func TestOnLeadershipErrorStopsNode(t *testing.T) {
	t.Parallel()
	n, err := New(Config{
		ID: "n1", LogDir: t.TempDir(), Machine: machinetest.New(nil), Log: newTestLogger(t),
		OnLeadership: func(context.Context, uint64) error { return errors.New("no schedule can be read") },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "no schedule can be read") {
		t.Errorf("Run: %v", err)
	}
}
