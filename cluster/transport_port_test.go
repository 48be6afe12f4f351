package cluster

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/cluster/transport"
	"github.com/orrery-io/orrery/cluster/transport/transporttest"
)

// threeNodeTCPCluster is three nodes that communicate over real cluster ports on the loopback
// interface.
type threeNodeTCPCluster struct {
	cfg           [3]Config
	keyFiles      [3]string
	keyrings      [3]*keyring.Ring
	nodes         [3]*testNode
	stopPortFuncs [3]func()

	mu    sync.Mutex
	ports [3]*port.Port // each node's current port
}

func newThreeNodeTCPCluster(t *testing.T, key string, change func(*Config)) *threeNodeTCPCluster {
	t.Helper()
	c := &threeNodeTCPCluster{}
	var initialVoters []raft.Server
	for i := range c.nodes {
		c.keyFiles[i] = filepath.Join(t.TempDir(), "cluster.key")
		c.writeKeyFile(t, i, key)
		var err error
		if c.keyrings[i], err = keyring.Load(c.keyFiles[i]); err != nil {
			t.Fatal(err)
		}
		c.listen(t, i)
		initialVoters = append(initialVoters, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(c.id(i)), Address: raft.ServerAddress(c.ports[i].AdvertisedAddress())})
	}
	for i := range c.nodes {
		// Use long timeouts, so that a slow machine does not trigger elections.
		c.cfg[i] = Config{
			ID: c.id(i), LogDir: t.TempDir(), Machine: machinetest.New(nil), InitialVoters: initialVoters,
			HeartbeatTimeout: 6 * time.Second, ElectionTimeout: 6 * time.Second, LeaderLeaseTimeout: 4 * time.Second,
		}
		if change != nil {
			change(&c.cfg[i])
		}
		c.start(t, i)
	}
	return c
}

func (c *threeNodeTCPCluster) id(i int) string { return "n" + strconv.Itoa(i+1) }

func (c *threeNodeTCPCluster) writeKeyFile(t *testing.T, i int, keys ...string) {
	t.Helper()
	if err := os.WriteFile(c.keyFiles[i], []byte(strings.Join(keys, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// setKeys rewrites the key file of node i and reloads it.
func (c *threeNodeTCPCluster) setKeys(t *testing.T, i int, keys ...string) {
	t.Helper()
	c.writeKeyFile(t, i, keys...)
	if changed, err := c.keyrings[i].Reload(); err != nil || !changed {
		t.Fatalf("Reload = %v, %v; want true, nil", changed, err)
	}
}

// listen opens a new port for node i.
func (c *threeNodeTCPCluster) listen(t *testing.T, i int) {
	t.Helper()
	p, err := port.Listen(port.Config{
		Listen: "127.0.0.1:0", NodeID: c.id(i), Keyring: c.keyrings[i], Log: newTestLogger(t),
		ClusterID: func() string { return "c1" },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	c.stopPortFuncs[i] = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("port: %v", err)
		}
	})
	t.Cleanup(c.stopPortFuncs[i])
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ports[i] = p
}

// address returns the node's current address.
func (c *threeNodeTCPCluster) address(node string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ports[node[1]-'1'].AdvertisedAddress()
}

func (c *threeNodeTCPCluster) start(t *testing.T, i int) {
	t.Helper()
	c.mu.Lock()
	p := c.ports[i]
	c.mu.Unlock()
	c.cfg[i].Transport = transport.New(transport.Config{
		Listener: p.Listener(port.ProtoRaft), LookupAddress: c.address, Log: newTestLogger(t),
		Dial: func(ctx context.Context, node, addr string) (net.Conn, error) {
			return p.Dial(ctx, port.ProtoRaft, addr, node)
		},
	})
	c.nodes[i] = startNode(t, c.cfg[i])
}

// forceElection makes node i the leader by sending it TimeoutNow requests until it wins an
// election. One request may not be enough, because node i can lose the election if it lacks the
// newest log entry.
func (c *threeNodeTCPCluster) forceElection(t *testing.T, i int) {
	t.Helper()
	from := c.cfg[(i+1)%3].Transport
	req := &raft.TimeoutNowRequest{RPCHeader: transporttest.RPCHeader(c.id((i + 1) % 3))}
	limit := time.After(2 * time.Minute)
	for {
		pause := 10 * time.Millisecond
		err := from.TimeoutNow(raft.ServerID(c.id(i)), "", req, &raft.TimeoutNowResponse{})
		if err == nil {
			pause = 3 * time.Second // long enough for a successful election
		}
		select {
		case <-c.nodes[i].leaderTermCh:
			return
		case <-time.After(pause):
		case <-limit:
			t.Fatalf("%s did not become the leader (last error: %v)", c.id(i), err)
		}
	}
}

// awaitCaughtUpTo waits until node i has applied node j's latest command.
func (c *threeNodeTCPCluster) awaitCaughtUpTo(t *testing.T, i, j int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := c.nodes[i].machine.WaitApplied(ctx, c.nodes[j].applier.LastCommandIndex()); err != nil {
		t.Fatalf("%s has not caught up with %s: %v", c.id(i), c.id(j), err)
	}
}

// TestClusterOverRealPorts tests elections, replication, snapshot installation and an address
// change over real ports.
func TestClusterOverRealPorts(t *testing.T) {
	t.Parallel()
	c := newThreeNodeTCPCluster(t, keyring.GenerateKey(), func(cfg *Config) {
		cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
	})
	record := func(l, from, to int) {
		t.Helper()
		for _, p := range numberedPayloads(from, to) {
			if _, err := c.nodes[l].Propose(t.Context(), newSubmitItem(p)); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.forceElection(t, 0)
	record(0, 1, 20)
	c.forceElection(t, 1)
	record(1, 21, 40)
	for i := range 3 {
		c.awaitCaughtUpTo(t, i, 1)
	}

	// Stop a node, compact the log and restart the node at a new address.
	if err := c.nodes[2].stop(); err != nil {
		t.Fatal(err)
	}
	c.stopPortFuncs[2]()
	before := c.address("n3")
	record(1, 41, 200)
	for i := range 2 {
		c.awaitCaughtUpTo(t, i, 1)
		c.nodes[i].machine.Flush()
		if err := c.nodes[i].takeSnapshot(c.nodes[i].raft.Load()); err != nil {
			t.Fatal(err)
		}
	}
	for c.address("n3") == before { // the kernel can assign the old port again
		c.stopPortFuncs[2]()
		c.listen(t, 2)
	}
	c.start(t, 2)
	c.awaitCaughtUpTo(t, 2, 1)
	if marker, ok := c.nodes[2].machine.LatestSnapshotMarker(); !ok || marker.Index < 200 {
		t.Errorf("the node did not install a snapshot: LatestSnapshotMarker = %+v, %v", marker, ok)
	}
	record(1, 201, 220)
	c.awaitCaughtUpTo(t, 2, 1)
	if got := len(c.nodes[2].machine.JobPayloads()); got != 220 {
		t.Errorf("got %d jobs, want 220", got)
	}
	c.forceElection(t, 2)
	record(2, 221, 222)
}

// TestKeyRotationUnderLoad rotates the cluster key twice while jobs are being submitted. No
// submission may fail, and the leader must not change.
func TestKeyRotationUnderLoad(t *testing.T) {
	t.Parallel()
	keys := []string{keyring.GenerateKey(), keyring.GenerateKey(), keyring.GenerateKey()}
	c := newThreeNodeTCPCluster(t, keys[0], nil)
	c.forceElection(t, 0)
	term := c.nodes[0].Status().Term

	var recorded atomic.Int64
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for client := range 4 {
		clients.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				if _, err := c.nodes[0].Propose(t.Context(), newSubmitItem(strconv.Itoa(client*1e6+i))); err != nil {
					t.Errorf("a commit failed: %v", err)
					return
				}
				recorded.Add(1)
			}
		})
	}
	// step changes one node's keys, and waits until further jobs have been committed and replicated
	// to every node.
	step := func(i int, keys ...string) {
		t.Helper()
		c.setKeys(t, i, keys...)
		for want, until := recorded.Load()+50, time.Now().Add(time.Minute); recorded.Load() < want; time.Sleep(time.Millisecond) {
			if time.Now().After(until) {
				t.Fatalf("commits stopped after %s switched to keys %q", c.id(i), c.keyrings[i].KeyIDs())
			}
		}
		for j := range 3 {
			c.awaitCaughtUpTo(t, j, 0)
		}
		// Every node can still open a new connection to every other node.
		for a, from := range c.ports {
			for b, to := range c.ports {
				conn, err := from.Dial(t.Context(), port.ProtoLink, to.AdvertisedAddress(), c.id(b))
				if err != nil {
					t.Fatalf("dial from %s to %s: %v", c.id(a), c.id(b), err)
				}
				conn.Close()
				if accepted, err := to.Listener(port.ProtoLink).Accept(); err == nil {
					accepted.Close()
				}
			}
		}
	}
	for n := range 2 {
		old, fresh := keys[n], keys[n+1]
		for i := range 3 {
			step(i, old, fresh)
		}
		for i := range 3 {
			step(i, fresh, old)
		}
		for i := range 3 {
			step(i, fresh)
		}
	}
	close(stop)
	clients.Wait()
	for i := range 3 {
		c.awaitCaughtUpTo(t, i, 0)
		if got := int64(len(c.nodes[i].machine.JobPayloads())); got != recorded.Load() {
			t.Errorf("%s has %d jobs, want %d", c.id(i), got, recorded.Load())
		}
	}
	if now := c.nodes[0].Status(); now.Term != term || now.State != "leader" {
		t.Errorf("leadership changed: the leader of term %d is now %s in term %d", term, now.State, now.Term)
	}

	// A node that has only the old key is rejected.
	outside, err := keyring.New(keys[0])
	if err != nil {
		t.Fatal(err)
	}
	outsider, err := port.Listen(port.Config{Listen: "127.0.0.1:0", NodeID: "n4", Keyring: outside})
	if err != nil {
		t.Fatal(err)
	}
	defer outsider.Close()
	if _, err := outsider.Dial(t.Context(), port.ProtoRaft, c.address("n1"), "n1"); !errors.Is(err, port.ErrWrongKey) {
		t.Errorf("dial with the retired key: got %v, want ErrWrongKey", err)
	}
}

// TestStalledSnapshotSenderIsAbandoned freezes a leader while it sends a snapshot over a real port.
// The receiver must abort the transfer and vote for another node.
func TestStalledSnapshotSenderIsAbandoned(t *testing.T) {
	t.Parallel()
	ring, err := keyring.New(keyring.GenerateKey())
	if err != nil {
		t.Fatal(err)
	}
	open := func(id string) (*port.Port, *transport.Transport) {
		p, err := port.Listen(port.Config{Listen: "127.0.0.1:0", NodeID: id, Keyring: ring})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
		done := make(chan error, 1)
		go func() { done <- p.Run(ctx) }()
		t.Cleanup(func() { cancel(); <-done })
		tr := transport.New(transport.Config{
			Listener: p.Listener(port.ProtoRaft), SnapshotReceiveStallTimeout: time.Second, Log: newTestLogger(t),
			Dial: func(ctx context.Context, node, addr string) (net.Conn, error) {
				return p.Dial(ctx, port.ProtoRaft, addr, node)
			},
		})
		t.Cleanup(func() { tr.Close() })
		return p, tr
	}
	at, receiver := open("n1")
	_, leader := open("n2")
	_, candidate := open("n3")
	addr := raft.ServerAddress(at.AdvertisedAddress())
	n := startNode(t, Config{ID: "n1", LogDir: t.TempDir(), Transport: receiver, HeartbeatTimeout: time.Hour, ElectionTimeout: time.Hour, InitialVoters: []raft.Server{
		{Suffrage: raft.Voter, ID: "n1", Address: addr}, {Suffrage: raft.Voter, ID: "n2", Address: "n2"}, {Suffrage: raft.Voter, ID: "n3", Address: "n3"},
	}})
	unblock, sent := make(chan struct{}), make(chan error, 1)
	go func() {
		data := &transporttest.SlowReader{ChunksLeft: 10, Chunk: make([]byte, 1<<20), BlockEOFUntil: unblock}
		sent <- leader.InstallSnapshot("n1", addr, transporttest.InstallSnapshotRequest("n2", 5, 20<<20), &raft.InstallSnapshotResponse{}, data)
	}()
	// Raft adopts the sender's term before it reads the snapshot. Unlike the transfer's progress, the
	// term is still visible after the transfer is aborted.
	for until := time.Now().Add(time.Minute); n.Status().Term != 5; time.Sleep(time.Millisecond) {
		if time.Now().After(until) {
			t.Fatal("the node did not start to receive the snapshot")
		}
	}
	vote := &raft.RequestVoteResponse{}
	err = candidate.RequestVote("n1", addr, &raft.RequestVoteRequest{RPCHeader: transporttest.RPCHeader("n3"), Term: 6, LastLogIndex: 100, LastLogTerm: 5, LeadershipTransfer: true}, vote)
	if err != nil || !vote.Granted {
		t.Errorf("RequestVote = %+v, %v; want the vote granted", vote, err)
	}
	close(unblock)
	if err := <-sent; err == nil {
		t.Error("InstallSnapshot succeeded although the transfer was aborted")
	}
}
