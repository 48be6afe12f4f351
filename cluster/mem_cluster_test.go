package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// memCluster is an in-memory cluster for membership tests. It must be used in a synctest bubble.
type memCluster struct {
	t          *testing.T
	logOutput  testenv.LogBuffer // combined log output of all nodes
	rpcTimeout time.Duration     // zero means 200ms

	mu               sync.Mutex
	nodes            map[string]*memNode
	partitionedPairs map[[2]string]bool // pairs of nodes that cannot reach each other
	raftBlockedByID  map[string]bool    // nodes that are reachable by RPC but not by Raft

	// losesAcks is the ID of a node whose acknowledgments of entries get lost, unless they are pipelined.
	losesAcks atomic.Pointer[string]
}

// memNode is a node of a memCluster. It keeps the node's configuration across restarts.
type memNode struct {
	cfg         Config
	runningNode *testNode // nil while the node is stopped
	addr        raft.ServerAddress
	transport   *raft.InmemTransport
}

// newMemCluster bootstraps a cluster with the given number of voters, named n1, n2 and so on.
func newMemCluster(t *testing.T, initialVoters int, change func(*Config)) *memCluster {
	t.Helper()
	c := &memCluster{t: t, nodes: map[string]*memNode{}, partitionedPairs: map[[2]string]bool{}, raftBlockedByID: map[string]bool{}}
	t.Cleanup(func() { time.Sleep(10 * time.Second) }) // let Raft's pending requests time out after shutdown
	c.bootstrap(initialVoters, change)
	return c
}

// bootstrap starts the first nodes of an empty cluster.
func (mc *memCluster) bootstrap(initialVoters int, change func(*Config)) {
	mc.t.Helper()
	var list []raft.Server
	for i := range initialVoters {
		id := fmt.Sprintf("n%d", i+1)
		list = append(list, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id + ":1")})
	}
	for _, s := range list {
		mc.addNode(string(s.ID), func(cfg *Config) {
			cfg.InitialVoters = list
			if change != nil {
				change(cfg)
			}
		})
	}
	for _, s := range list {
		mc.start(string(s.ID))
	}
}

// addNode creates a node's configuration and log directory without starting it.
func (mc *memCluster) addNode(id string, change func(*Config)) *memNode {
	mc.t.Helper()
	n := &memNode{addr: raft.ServerAddress(id + ":1"), cfg: Config{
		ID: id, LogDir: mc.t.TempDir(), Machine: machinetest.New(nil), RaftAddress: id + ":1", HTTPAddress: "http://" + id, Version: "v1",
		Peers: memPeers{mc, id}, SeedNodeIDs: func() []string { return mc.otherIDs(id) },
		Log: slog.New(slog.NewTextHandler(io.MultiWriter(&mc.logOutput, mc.t.Output()), &slog.HandlerOptions{Level: slog.LevelDebug})),
	}}
	if change != nil {
		change(&n.cfg)
	}
	mc.mu.Lock()
	defer mc.mu.Unlock()
	mc.nodes[id] = n
	return n
}

func (mc *memCluster) otherIDs(id string) (ids []string) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	for other := range mc.nodes {
		if other != id {
			ids = append(ids, other)
		}
	}
	slices.Sort(ids)
	return ids
}

// start starts a node with its existing state, at the address in its configuration.
func (mc *memCluster) start(id string) *testNode {
	mc.t.Helper()
	node := mc.nodeByID(id)
	mc.attachTransport(node)
	n := startNode(mc.t, node.cfg)
	mc.mu.Lock()
	defer mc.mu.Unlock()
	node.runningNode = n
	return n
}

// attachTransport creates a new transport at the node's configured address.
func (mc *memCluster) attachTransport(n *memNode) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	n.addr = raft.ServerAddress(n.cfg.RaftAddress)
	_, n.transport = raft.NewInmemTransportWithTimeout(n.addr, cmp.Or(mc.rpcTimeout, 200*time.Millisecond))
	n.cfg.Transport = &memTransport{InmemTransport: n.transport, cluster: mc, from: n.cfg.ID}
	mc.applyPartitions()
}

// applyPartitions connects and disconnects the transports to match the current partitions. The
// caller must hold mc.mu.
func (mc *memCluster) applyPartitions() {
	for _, a := range mc.nodes {
		for _, b := range mc.nodes {
			if a == b || a.transport == nil {
				continue
			}
			a.transport.Disconnect(raft.ServerAddress(b.cfg.ID))
			if b.transport != nil && !mc.raftBlockedByID[a.cfg.ID] && !mc.raftBlockedByID[b.cfg.ID] && !mc.partitionedPairs[[2]string{a.cfg.ID, b.cfg.ID}] {
				a.transport.Connect(raft.ServerAddress(b.cfg.ID), b.transport)
			}
		}
	}
}

// stop stops a node and returns the error from its Run method.
func (mc *memCluster) stop(id string) error {
	n := mc.nodeByID(id)
	err := n.runningNode.stop()
	n.runningNode.machine.Flush()
	mc.mu.Lock()
	defer mc.mu.Unlock()
	n.cfg.Machine = machinetest.New(n.runningNode.machine.Disk)
	n.runningNode, n.transport = nil, nil
	mc.applyPartitions()
	return err
}

// setIsolated partitions a node from all other nodes, or reconnects it.
func (mc *memCluster) setIsolated(id string, cut bool) {
	mc.setPartitioned(cut, id, mc.otherIDs(id)...)
}

// setPartitioned blocks or restores traffic in both directions between a node and the given other
// nodes.
func (mc *memCluster) setPartitioned(cut bool, id string, others ...string) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	for _, other := range others {
		mc.partitionedPairs[[2]string{id, other}], mc.partitionedPairs[[2]string{other, id}] = cut, cut
	}
	mc.applyPartitions()
}

func (mc *memCluster) nodeByID(id string) *memNode {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return mc.nodes[id]
}

func (mc *memCluster) runningNode(id string) *testNode { return mc.nodeByID(id).runningNode }

// await polls until the condition is true. It fails the test if that takes more than ten minutes.
func (mc *memCluster) await(description string, is func() bool) {
	mc.t.Helper()
	for limit := time.Now().Add(10 * time.Minute); !is(); {
		if time.Now().After(limit) {
			mc.t.Fatalf("timed out waiting for: %s", description)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// awaitLeader waits for a leader that is not listed in except.
func (mc *memCluster) awaitLeader(except ...string) *testNode {
	mc.t.Helper()
	var found *testNode
	mc.await("a leader", func() bool {
		for _, id := range mc.otherIDs("") {
			if n := mc.nodeByID(id); n.runningNode != nil && !slices.Contains(except, id) && n.runningNode.IsLeader() {
				found = n.runningNode
			}
		}
		return found != nil
	})
	return found
}

// submitJob submits a job through the current leader, and retries until it succeeds.
func (mc *memCluster) submitJob(payload string) {
	mc.t.Helper()
	mc.await("job "+payload, func() bool {
		_, err := mc.awaitLeader().Propose(mc.t.Context(), newSubmitItem(payload))
		return err == nil
	})
}

// awaitVoters waits until the leader's configuration has exactly these voters and no non-voters.
func (mc *memCluster) awaitVoters(ids ...string) {
	mc.t.Helper()
	mc.await(fmt.Sprintf("voters %s", ids), func() bool {
		r := mc.awaitLeader().raft.Load()
		var have []string
		for _, s := range membership.RaftServers(r) {
			if !s.Voter {
				return false
			}
			have = append(have, s.ID)
		}
		slices.Sort(have)
		return slices.Equal(have, ids)
	})
}

// awaitMember waits until the leader's view of the member satisfies the condition.
func (mc *memCluster) awaitMember(id string, is func(api.Member) bool) {
	mc.t.Helper()
	mc.await("member "+id, func() bool {
		m, ok := mc.member(id)
		return ok && is(m)
	})
}

func (mc *memCluster) member(id string) (api.Member, bool) {
	list, err := mc.awaitLeader().Members(mc.t.Context())
	if err != nil {
		return api.Member{}, false
	}
	i := slices.IndexFunc(list, func(m api.Member) bool { return m.ID == id })
	if i < 0 {
		return api.Member{}, false
	}
	return list[i], true
}

// awaitConvergence waits until the given nodes have caught up, and checks that they have the same
// jobs as the leader.
func (mc *memCluster) awaitConvergence(ids ...string) {
	mc.t.Helper()
	l := mc.awaitLeader()
	want := l.machine.JobPayloads()
	for _, id := range ids {
		n := mc.runningNode(id)
		if err := n.machine.WaitApplied(mc.t.Context(), l.applier.LastCommandIndex()); err != nil {
			mc.t.Fatal(err)
		}
		if got := n.machine.JobPayloads(); !slices.Equal(got, want) {
			mc.t.Errorf("%s has %d jobs, which differ from the leader's %d", id, len(got), len(want))
		}
	}
}

// memPeers implements Peers by calling the handlers of the other nodes directly.
type memPeers struct {
	cluster  *memCluster
	callerID string
}

func (p memPeers) Send(node, method string, body []byte) bool {
	_, err := p.Call(context.Background(), node, method, body)
	return err == nil
}

func (p memPeers) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	p.cluster.mu.Lock()
	other := p.cluster.nodes[node]
	var n, caller *testNode
	if self := p.cluster.nodes[p.callerID]; self != nil {
		caller = self.runningNode
	}
	if other != nil && !p.cluster.partitionedPairs[[2]string{p.callerID, node}] {
		n = other.runningNode
	}
	p.cluster.mu.Unlock()
	if n == nil {
		return nil, job.Errorf(job.Unavailable, "node_unreachable", "node %s is unreachable", node)
	}
	h := n.Handlers()[method]
	if h == nil {
		return nil, job.Errorf(job.Invalid, "unknown_method", "%s?", method)
	}
	reply, err := h(ctx, p.callerID, body)
	// A removed node closes its connections, so the reply is lost.
	if n.wasRemoved() || caller != nil && caller.wasRemoved() {
		return nil, job.ErrOutcomeUnknown
	}
	return reply, err
}

// memTransport routes requests by node ID instead of by address, like the production transport.
type memTransport struct {
	*raft.InmemTransport
	cluster *memCluster
	from    string
}

func (t *memTransport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	return t.InmemTransport.AppendEntriesPipeline(id, raft.ServerAddress(id))
}

func (t *memTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	err := t.InmemTransport.AppendEntries(id, raft.ServerAddress(id), q, a)
	if lossy := t.cluster.losesAcks.Load(); lossy != nil && *lossy == string(id) && a.Success && len(q.Entries) > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (t *memTransport) RequestVote(id raft.ServerID, _ raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return t.InmemTransport.RequestVote(id, raft.ServerAddress(id), q, a)
}

func (t *memTransport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return t.InmemTransport.RequestPreVote(id, raft.ServerAddress(id), q, a)
}

func (t *memTransport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.InmemTransport.InstallSnapshot(id, raft.ServerAddress(id), q, a, data)
}

func (t *memTransport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return t.InmemTransport.TimeoutNow(id, raft.ServerAddress(id), q, a)
}
