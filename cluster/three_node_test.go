package cluster

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
)

// threeNodeCluster is three nodes with in-memory transports. It runs in a synctest bubble, so that
// a slow disk cannot cause timeouts.
type threeNodeCluster struct {
	cfg        [3]Config
	transports [3]*raft.InmemTransport
	nodes      [3]*testNode
}

func newThreeNodeCluster(t *testing.T, change func(*Config)) *threeNodeCluster {
	t.Helper()
	t.Cleanup(func() { time.Sleep(time.Minute) }) // let Raft's remaining goroutines time out
	c := &threeNodeCluster{}
	var initialVoters []raft.Server
	for i := range c.nodes {
		id := "n" + strconv.Itoa(i+1)
		initialVoters = append(initialVoters, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	for i := range c.nodes {
		c.cfg[i] = Config{
			ID: string(initialVoters[i].ID), LogDir: t.TempDir(), Machine: machinetest.New(nil), InitialVoters: initialVoters,
		}
		c.connect(i)
		if change != nil {
			change(&c.cfg[i])
		}
		c.nodes[i] = startNode(t, c.cfg[i])
	}
	return c
}

// start starts node i with its existing log and state machine, and connects it to the other nodes.
func (c *threeNodeCluster) start(t *testing.T, i int) {
	t.Helper()
	c.connect(i)
	c.nodes[i] = startNode(t, c.cfg[i])
}

// connect gives node i a new transport.
func (c *threeNodeCluster) connect(i int) {
	addr, trans := raft.NewInmemTransportWithTimeout(raft.ServerAddress(c.cfg[i].ID), 200*time.Millisecond)
	c.transports[i] = trans
	c.cfg[i].Transport = trans
	for j, other := range c.transports {
		if j != i && other != nil {
			other.Disconnect(addr)
			other.Connect(addr, trans)
			trans.Connect(other.LocalAddr(), other)
		}
	}
}

// isolate partitions node i from the other nodes until heal is called.
func (c *threeNodeCluster) isolate(i int) (heal func()) {
	for j := range c.transports {
		if j != i {
			c.transports[i].Disconnect(c.transports[j].LocalAddr())
			c.transports[j].Disconnect(c.transports[i].LocalAddr())
		}
	}
	return func() {
		for j := range c.transports {
			if j != i {
				c.transports[i].Connect(c.transports[j].LocalAddr(), c.transports[j])
				c.transports[j].Connect(c.transports[i].LocalAddr(), c.transports[i])
			}
		}
	}
}

// awaitLeaderIndex waits for a leader that is not listed in except, and returns its index.
func (c *threeNodeCluster) awaitLeaderIndex(t *testing.T, except ...int) int {
	t.Helper()
	for t.Context().Err() == nil {
		for i, n := range c.nodes {
			if n != nil && !slices.Contains(except, i) && n.IsLeader() {
				return i
			}
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatal("the test ended before a leader was elected")
	return 0
}

// submitJob submits a job to the leader, and returns the leader's index. It retries until the
// submission succeeds, so it may create a duplicate job if an attempt has an unknown outcome.
func (c *threeNodeCluster) submitJob(t *testing.T, payload string, except ...int) int {
	t.Helper()
	for {
		l := c.awaitLeaderIndex(t, except...)
		_, err := c.nodes[l].Propose(t.Context(), newSubmitItem(payload))
		if err == nil {
			return l
		}
		if !errors.Is(err, job.ErrNotLeader) && !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
	}
}

// awaitCaughtUpTo waits until node i has caught up with node j, and checks that they have the same
// jobs.
func (c *threeNodeCluster) awaitCaughtUpTo(t *testing.T, i, j int) {
	t.Helper()
	want := c.nodes[j].machine.JobPayloads()
	if err := c.nodes[i].machine.WaitApplied(t.Context(), c.nodes[j].applier.LastCommandIndex()); err != nil {
		t.Fatal(err)
	}
	if got := c.nodes[i].machine.JobPayloads(); !slices.Equal(got, want) {
		t.Errorf("node %d has %d jobs, which differ from those of node %d (%d jobs)", i, len(got), j, len(want))
	}
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "committed entries reach every node", func(t *testing.T) {
		c := newThreeNodeCluster(t, nil)
		var l int
		for _, p := range numberedPayloads(1, 20) {
			l = c.submitJob(t, p)
		}
		index, err := c.nodes[l].ReadIndex(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for i, n := range c.nodes {
			if err := n.machine.WaitApplied(t.Context(), index); err != nil {
				t.Fatal(err)
			}
			c.awaitCaughtUpTo(t, i, l)
			if st := n.Status(); st.Leader != c.cfg[l].ID || len(st.Servers) != 3 {
				t.Errorf("got status %+v, want the same leader and 3 servers", st)
			}
			if i == l {
				continue
			}
			if _, err := n.Propose(t.Context(), newSubmitItem("x")); !errors.Is(err, job.ErrNotLeader) {
				t.Errorf("Propose on a follower returned %v, want ErrNotLeader", err)
			}
			if _, err := n.ReadIndex(t.Context()); !errors.Is(err, job.ErrNotLeader) {
				t.Errorf("ReadIndex on a follower returned %v, want ErrNotLeader", err)
			}
			if err := n.ConfirmLeadership(t.Context(), c.nodes[l].activeLeaderTerm.Load()); !errors.Is(err, job.ErrNotLeader) {
				t.Errorf("ConfirmLeadership on a follower returned %v, want ErrNotLeader", err)
			}
		}
	})

	runSynctestCase(t, "a read index covers entries that a follower applied before the leader", func(t *testing.T) {
		c := newThreeNodeCluster(t, nil)
		l := c.submitJob(t, "before")
		release := c.nodes[l].machine.BlockApply()
		o := c.nodes[l].proposeAsync(t.Context(), newSubmitItem("early"))
		var seen uint64
		for i, n := range c.nodes {
			for i != l && !slices.Contains(n.machine.JobPayloads(), "early") {
				time.Sleep(time.Millisecond)
			}
			if i != l {
				seen, _ = n.machine.AppliedPosition()
			}
		}
		index, err := c.nodes[l].readIndexBatcher.readIndexViaLeader(t.Context())
		if err != nil || index < seen {
			t.Errorf("got read index %d, %v; want at least %d, which a follower has applied", index, err, seen)
		}
		release()
		if got := <-o; got.err != nil {
			t.Error(got.err)
		}
	})

	runSynctestCase(t, "an isolated leader reports an unknown outcome and is replaced", func(t *testing.T) {
		c := newThreeNodeCluster(t, nil)
		old := c.submitJob(t, "before")
		led := c.nodes[old].activeLeaderTerm.Load()
		heal := c.isolate(old)
		o := c.nodes[old].proposeAsync(t.Context(), newSubmitItem("unknown"))
		if got := <-o; !errors.Is(got.err, job.ErrOutcomeUnknown) {
			t.Errorf("Propose returned %+v, want ErrOutcomeUnknown", got)
		}
		next := c.submitJob(t, "after", old)
		if _, err := c.nodes[old].ReadIndex(t.Context()); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("ReadIndex on the old leader returned %v, want ErrNotLeader", err)
		}
		if err := c.nodes[old].ConfirmLeadership(t.Context(), led); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("ConfirmLeadership on the old leader returned %v, want ErrNotLeader", err)
		}
		if term := c.nodes[next].activeLeaderTerm.Load(); term <= led || c.nodes[next].ConfirmLeadership(t.Context(), term) != nil {
			t.Errorf("the new leader of term %d could not confirm its leadership", term)
		}
		heal()
		c.awaitCaughtUpTo(t, old, next)
		if got := c.nodes[old].machine.JobPayloads(); slices.Contains(got, "unknown") || !slices.Contains(got, "before") || !slices.Contains(got, "after") {
			t.Errorf("got jobs %s, want only the acknowledged ones", got)
		}
	})

	runSynctestCase(t, "a follower that was offline during compaction receives a snapshot", func(t *testing.T) {
		c := newThreeNodeCluster(t, func(cfg *Config) {
			cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
		})
		l := c.submitJob(t, "0")
		offline := (l + 1) % 3
		c.awaitCaughtUpTo(t, offline, l)
		if err := c.nodes[offline].stop(); err != nil {
			t.Fatal(err)
		}
		c.nodes[offline] = nil
		for _, p := range numberedPayloads(1, 20) {
			l = c.submitJob(t, p)
		}
		for i, n := range c.nodes {
			if n == nil {
				continue
			}
			c.awaitCaughtUpTo(t, i, l)
			n.machine.Flush()
			if err := n.takeSnapshot(n.raft.Load()); err != nil {
				t.Fatal(err)
			}
			if st := n.Status(); st.FirstLogIndex < 10 {
				t.Fatalf("the log of %s still starts at %d", st.ID, st.FirstLogIndex)
			}
		}
		for _, p := range numberedPayloads(21, 25) {
			l = c.submitJob(t, p)
		}
		c.start(t, offline)
		c.awaitCaughtUpTo(t, offline, l)
		l = c.awaitLeaderIndex(t)
		copies := 0
		for _, n := range c.nodes {
			n.machine.Mu.Lock()
			copies += n.machine.DatabaseCopyCount
			n.machine.Mu.Unlock()
		}
		if copies != 1 {
			t.Errorf("the database was copied %d times, want 1", copies)
		}
		marker, ok := c.nodes[offline].machine.LatestSnapshotMarker()
		if !ok || marker.Index < 20 {
			t.Errorf("LatestSnapshotMarker = %+v, %v; want an index of at least 20", marker, ok)
		}
		// The follower's log must continue after the snapshot marker, and the leader must still
		// have all entries from the marker onward.
		if st := c.nodes[offline].Status(); st.FirstLogIndex > marker.Index+1 || st.FirstLogIndex == 0 && st.LastLogIndex != 0 {
			t.Errorf("got status %+v, want a log that continues after the marker at %d", st, marker.Index)
		}
		if limit := c.nodes[l].snapshotStore.MaxTrimmableIndex(); limit >= marker.Index {
			t.Errorf("the leader may trim its log up to entry %d, want less than the marker at %d", limit, marker.Index)
		}
		// The follower can restart from the installed snapshot.
		if err := c.nodes[offline].stop(); err != nil {
			t.Fatal(err)
		}
		c.nodes[offline] = nil
		l = c.submitJob(t, "26")
		c.start(t, offline)
		c.awaitCaughtUpTo(t, offline, l)
	})
}

func TestLeadershipTermsDoNotOverlap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testLeadershipTermsDoNotOverlap)
}

func testLeadershipTermsDoNotOverlap(t *testing.T) {
	var leading [3]atomic.Int32
	overlap := errors.New("a term began before the previous one had ended")
	c := newThreeNodeCluster(t, func(cfg *Config) {
		mine := &leading[cfg.ID[1]-'1']
		cfg.OnLeadership = func(ctx context.Context, _ uint64) error {
			if mine.Add(1) > 1 {
				return overlap
			}
			<-ctx.Done()
			mine.Add(-1)
			return nil
		}
	})
	last := c.submitJob(t, "0")
	for i := range 3 {
		if err := c.nodes[last].raft.Load().LeadershipTransfer().Error(); err != nil {
			t.Fatal(err)
		}
		next := c.submitJob(t, strconv.Itoa(i+1), last)
		for leading[last].Load() != 0 {
			if t.Context().Err() != nil {
				t.Fatal("the test ended before the old leader's OnLeadership returned")
			}
			time.Sleep(time.Millisecond)
		}
		last = next
	}
}
