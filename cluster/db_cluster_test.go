package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/fsmtest"
)

// dbCluster is a cluster of nodes with real databases and in-memory transports.
type dbCluster struct {
	dataDirs      []string
	initialVoters []raft.Server
	configure     func(i int, cfg *Config)

	mu         sync.Mutex
	transports []*raft.InmemTransport
	nodes      []*dbNode // nil for nodes that are not running
}

// newDBCluster starts a cluster of n voters. It also creates data directories for a given number of
// other nodes, but does not start those nodes. It must be called in a synctest bubble.
func newDBCluster(t *testing.T, n, others int, change func(i int, cfg *Config)) *dbCluster {
	t.Helper()
	t.Cleanup(func() { time.Sleep(time.Minute) }) // let Raft's remaining goroutines time out
	return newRealTimeDBCluster(t, n, others, change)
}

// newRealTimeDBCluster is like newDBCluster, but for use outside a synctest bubble.
func newRealTimeDBCluster(t *testing.T, n, others int, change func(i int, cfg *Config)) *dbCluster {
	t.Helper()
	c := &dbCluster{configure: change, transports: make([]*raft.InmemTransport, n+others), nodes: make([]*dbNode, n+others)}
	for i := range c.nodes {
		c.dataDirs = append(c.dataDirs, t.TempDir())
		fsmtest.CreateMigratedDatabase(t, filepath.Join(c.dataDirs[i], "db"))
		if i < n {
			c.initialVoters = append(c.initialVoters, raft.Server{ID: dbNodeID(i), Address: raft.ServerAddress(dbNodeID(i))})
		}
	}
	for i := range n {
		c.start(t, i)
	}
	return c
}

func dbNodeID(i int) raft.ServerID { return raft.ServerID(fmt.Sprintf("n%d", i+1)) }

// dbPeers implements Peers by calling the handlers of the other nodes of a dbCluster directly.
type dbPeers struct {
	c           *dbCluster
	callerIndex int
}

func (p dbPeers) Send(node, method string, body []byte) bool {
	_, err := p.Call(context.Background(), node, method, body)
	return err == nil
}

func (p dbPeers) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	for i := range p.c.nodes {
		if string(dbNodeID(i)) != node {
			continue
		}
		n := p.c.node(i)
		if n == nil {
			break
		}
		h := n.Handlers()[method]
		if h == nil {
			return nil, fmt.Errorf("no handler for %s", method)
		}
		return h(ctx, string(dbNodeID(p.callerIndex)), bytes.Clone(body))
	}
	return nil, job.Errorf(job.Unavailable, codeUnreachable, "node %s is unreachable", node)
}

func (c *dbCluster) node(i int) *dbNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[i]
}

// start starts node i on its data directory and connects it to the other nodes.
func (c *dbCluster) start(t *testing.T, i int) {
	t.Helper()
	addr, trans := raft.NewInmemTransportWithTimeout(raft.ServerAddress(dbNodeID(i)), 500*time.Millisecond)
	c.mu.Lock()
	c.transports[i] = trans
	for j, other := range c.transports {
		if j != i && other != nil {
			other.Disconnect(addr)
			other.Connect(addr, trans)
			trans.Connect(other.LocalAddr(), other)
		}
	}
	c.mu.Unlock()
	n := startDBNode(t, c.dataDirs[i], func(cfg *Config) {
		cfg.ID, cfg.Transport, cfg.Peers = string(dbNodeID(i)), trans, dbPeers{c, i}
		cfg.SnapshotLogRetention = time.Second
		if i < len(c.initialVoters) {
			cfg.InitialVoters = c.initialVoters
		}
		if c.configure != nil {
			c.configure(i, cfg)
		}
	})
	c.mu.Lock()
	c.nodes[i] = n
	c.mu.Unlock()
}

func (c *dbCluster) stop(t *testing.T, i int) {
	t.Helper()
	n := c.node(i)
	c.mu.Lock()
	c.nodes[i] = nil
	c.mu.Unlock()
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
}

// setRaftIsolated disconnects node i from the Raft network, or reconnects it.
func (c *dbCluster) setRaftIsolated(i int, off bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for j, other := range c.transports {
		if j == i || other == nil {
			continue
		}
		if off {
			c.transports[i].Disconnect(other.LocalAddr())
			other.Disconnect(c.transports[i].LocalAddr())
		} else {
			c.transports[i].Connect(other.LocalAddr(), other)
			other.Connect(c.transports[i].LocalAddr(), c.transports[i])
		}
	}
}

// awaitLeaderIndex waits for a leader that is not listed in except, and returns its index.
func (c *dbCluster) awaitLeaderIndex(t *testing.T, except ...int) int {
	t.Helper()
	for t.Context().Err() == nil {
		for i := range c.nodes {
			if n := c.node(i); n != nil && !slices.Contains(except, i) && n.IsLeader() {
				return i
			}
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatal("the test ended before a leader was elected")
	return 0
}

// submitJob submits a job through node i and returns its ID.
func (c *dbCluster) submitJob(t *testing.T, i int, payload string) job.ID {
	t.Helper()
	for t.Context().Err() == nil {
		results, err := c.node(i).Propose(t.Context(), validSubmitItem(payload))
		if err == nil {
			return results[0].Job
		}
		if !errors.Is(err, job.ErrNotLeader) && !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
	}
	t.Fatal("the test ended before the job was committed")
	return 0
}

// verifyReplicasEqual checks that all running nodes have the same state, and returns the
// verification result.
func (c *dbCluster) verifyReplicasEqual(t *testing.T) api.Verification {
	t.Helper()
	running, first := 0, -1
	for i := range c.nodes {
		if c.node(i) != nil {
			running++
			first = max(first, i)
		}
	}
	for {
		v, err := c.node(first).Verify(t.Context())
		switch {
		case err != nil && t.Context().Err() != nil:
			t.Fatal(err)
		case err != nil:
			continue
		case !v.Equal:
			t.Fatalf("the replicas differ: %+v", v)
		case len(v.Hashes) >= running:
			return v
		}
		// Some nodes reported no hash, so try again. This happens when a node is installing a
		// snapshot, because it then skips the Verify log entry.
	}
}

// compactLogs takes a snapshot on every running node, so that the logs are truncated as far as
// possible.
func (c *dbCluster) compactLogs(t *testing.T) {
	t.Helper()
	index, err := c.node(c.awaitLeaderIndex(t)).ReadIndex(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// Wait for every node first. Otherwise a slow one would make the leader copy its database, and keep the copy.
	for i := range c.nodes {
		if n := c.node(i); n != nil {
			mustSucceed(t, n.machine.WaitApplied(t.Context(), index))
		}
	}
	for i := range c.nodes {
		if n := c.node(i); n != nil {
			mustSucceed(t, n.takeSnapshot(n.raft.Load()))
		}
	}
}

// addVoter adds node i, whose data directory is empty, to the cluster as a voter.
func (c *dbCluster) addVoter(t *testing.T, i int) {
	t.Helper()
	if c.node(i) == nil {
		c.start(t, i)
	}
	n := c.node(c.awaitLeaderIndex(t))
	if err := n.raft.Load().AddNonvoter(dbNodeID(i), raft.ServerAddress(dbNodeID(i)), 0, 0).Error(); err != nil {
		t.Fatal(err)
	}
	index, err := n.ReadIndex(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := c.node(i).machine.WaitApplied(t.Context(), index); err != nil {
		t.Fatal(err)
	}
	if err := n.raft.Load().AddVoter(dbNodeID(i), raft.ServerAddress(dbNodeID(i)), 0, 0).Error(); err != nil {
		t.Fatal(err)
	}
}

// withShortLog configures a node to keep only a few log entries after compaction, so that a node
// that was offline needs a snapshot.
func withShortLog(_ int, cfg *Config) { cfg.TrailingLogs, cfg.SnapshotThresholdBytes = 1, 1<<40 }
