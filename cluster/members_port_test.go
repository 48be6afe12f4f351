package cluster

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/cluster/link"
	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/cluster/transport"
	"github.com/orrery-io/orrery/internal/shared/nettest"
)

// portCluster is a cluster of nodes with real databases, cluster ports and RPC links on an
// in-memory network. A shared address table replaces gossip.
type portCluster struct {
	t             *testing.T
	host          *nettest.Host
	key           string // the initial cluster key
	rings         map[string]*keyring.Ring
	initialVoters []raft.Server

	mu    sync.Mutex
	ports map[string]*port.Port
	nodes map[string]*portNode
}

type portNode struct {
	id, dir string
	*dbNode
	stop func() error
}

// newPortCluster starts the voters n1, n2 and n3. It must be called in a synctest bubble.
func newPortCluster(t *testing.T) *portCluster {
	t.Helper()
	t.Cleanup(func() { time.Sleep(time.Minute) }) // let Raft's remaining goroutines time out
	c := &portCluster{
		t: t, host: nettest.New(1).Host("127.0.0.1"), key: keyring.GenerateKey(),
		rings: map[string]*keyring.Ring{}, ports: map[string]*port.Port{}, nodes: map[string]*portNode{},
	}
	for _, id := range []string{"n1", "n2", "n3"} {
		c.initialVoters = append(c.initialVoters, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(c.openPort(id).AdvertisedAddress())})
	}
	for _, voter := range c.initialVoters {
		c.startNode(string(voter.ID), t.TempDir(), c.initialVoters)
	}
	return c
}

// openPort opens a new cluster port for a node.
func (po *portCluster) openPort(id string) *port.Port {
	po.t.Helper()
	ring, err := keyring.New(po.key)
	mustSucceed(po.t, err)
	po.rings[id] = ring
	p, err := port.Listen(port.Config{Network: po.host, Listen: "127.0.0.1:0", NodeID: id, Keyring: ring, Log: newTestLogger(po.t)})
	if err != nil {
		po.t.Fatal(err)
	}
	po.mu.Lock()
	defer po.mu.Unlock()
	po.ports[id] = p
	return p
}

func (po *portCluster) address(id string) string {
	po.mu.Lock()
	defer po.mu.Unlock()
	if p := po.ports[id]; p != nil {
		return p.AdvertisedAddress()
	}
	return ""
}

func (po *portCluster) otherIDs(id string) (ids []string) {
	po.mu.Lock()
	defer po.mu.Unlock()
	for other := range po.ports {
		if other != id {
			ids = append(ids, other)
		}
	}
	return ids
}

// startNode starts a node on the port that openPort created for it.
func (po *portCluster) startNode(id, dir string, initialVoters []raft.Server) *portNode {
	po.t.Helper()
	po.mu.Lock()
	p := po.ports[id]
	po.mu.Unlock()
	dial := func(proto string) func(context.Context, string) (net.Conn, error) {
		return func(ctx context.Context, node string) (net.Conn, error) {
			return p.Dial(ctx, proto, po.address(node), node)
		}
	}
	mesh := link.New(link.Config{
		NodeID: id, Dial: dial(port.ProtoLink), Listener: p.Listener(port.ProtoLink), Log: newTestLogger(po.t),
		PeerID: func(c net.Conn) string {
			if pc, ok := c.(*port.Conn); ok {
				return pc.Peer.NodeID
			}
			return ""
		},
	})
	trans := transport.New(transport.Config{
		Listener: p.Listener(port.ProtoRaft), LookupAddress: po.address, Log: newTestLogger(po.t),
		Dial: func(ctx context.Context, node, addr string) (net.Conn, error) {
			return p.Dial(ctx, port.ProtoRaft, addr, node)
		},
	})
	ctx, endPort := context.WithCancel(context.WithoutCancel(po.t.Context()))
	linked, endLinks := context.WithCancel(ctx)
	var ports, links sync.WaitGroup
	ports.Go(func() {
		if err := p.Run(ctx); err != nil {
			po.t.Errorf("port of %s: %v", id, err)
		}
	})
	w := startDBNode(po.t, dir, func(cfg *Config) {
		cfg.ID, cfg.Transport, cfg.InitialVoters, cfg.Peers = id, trans, initialVoters, mesh
		cfg.RaftAddress, cfg.HTTPAddress, cfg.SnapshotProgress = p.AdvertisedAddress(), "http://"+id, trans.SnapshotProgress
		cfg.SeedNodeIDs = func() []string { return po.otherIDs(id) }
		cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.Log = 1, 1<<40, newTestLogger(po.t)
	})
	for method, f := range w.Handlers() {
		mesh.Handle(method, f)
	}
	links.Go(func() {
		if err := mesh.Run(linked); err != nil {
			po.t.Errorf("links of %s: %v", id, err)
		}
	})
	n := &portNode{id: id, dir: dir, dbNode: w}
	n.stop = sync.OnceValue(func() error {
		err := w.stop()
		endLinks()
		links.Wait()
		err = errors.Join(err, trans.Close())
		endPort()
		ports.Wait()
		return err
	})
	po.t.Cleanup(func() {
		if err := n.stop(); err != nil {
			po.t.Errorf("%s: %v", id, err)
		}
	})
	po.mu.Lock()
	defer po.mu.Unlock()
	po.nodes[id] = n
	return n
}

func (po *portCluster) await(description string, is func() bool) {
	po.t.Helper()
	for limit := time.Now().Add(2 * time.Minute); !is(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(limit) {
			po.t.Fatalf("timed out waiting for: %s", description)
		}
	}
}

// awaitMember waits until the member with the given ID satisfies the condition. It polls the member
// list through the given node, and ignores stale results.
func (po *portCluster) awaitMember(by *portNode, id string, is func(api.Member) bool) {
	po.t.Helper()
	po.await("member "+id, func() bool {
		list, err := by.Members(po.t.Context())
		for _, m := range list {
			if err == nil && !m.Stale && m.ID == id && is(m) {
				return true
			}
		}
		return false
	})
}

// submitJob submits a job through the given node, and retries until it succeeds.
func (po *portCluster) submitJob(by *portNode, payload string) (id job.ID) {
	po.t.Helper()
	po.await("job "+payload, func() bool {
		results, err := by.Propose(po.t.Context(), validSubmitItem(payload))
		if err == nil {
			id = results[0].Job
		}
		return err == nil
	})
	return id
}

// TestMembershipOverPorts adds a node that needs a snapshot, moves a node to a new address and
// removes the leader.
func TestMembershipOverPorts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testMembershipOverPorts)
}

func testMembershipOverPorts(t *testing.T) {
	c := newPortCluster(t)
	n1 := c.nodes["n1"]
	var last job.ID
	for i := range 20 {
		last = c.submitJob(n1, strconv.Itoa(i))
	}
	for _, n := range c.nodes {
		if err := n.machine.WaitApplied(t.Context(), n1.applier.LastCommandIndex()); err != nil {
			t.Fatal(err)
		}
		if err := n.takeSnapshot(n.raft.Load()); err != nil {
			t.Fatal(err)
		}
	}

	// Add a node after the log has been compacted, so that it needs a snapshot.
	c.openPort("n4")
	n4 := c.startNode("n4", t.TempDir(), nil)
	c.awaitMember(n4, "n4", func(m api.Member) bool { return m.Voter && m.Alive && m.HTTP == "http://n4" })
	a, err := n1.machine.Job(t.Context(), last)
	if err != nil {
		t.Fatal(err)
	}
	if b, err := n4.machine.Job(t.Context(), last); err != nil || string(a.Payload) != string(b.Payload) {
		t.Errorf("job %d: %+v, %v", last, b, err)
	}
	if m, ok := n4.machine.LatestSnapshotMarker(); !ok || m.Index < 10 {
		t.Errorf("the new node did not install a snapshot: LatestSnapshotMarker = %+v, %v", m, ok)
	}

	// Move a node to a new address.
	n2 := c.nodes["n2"]
	if !raceDetector {
		if err := n2.stop(); err != nil {
			t.Fatal(err)
		}
		before := c.address("n2")
		c.openPort("n2")
		n2 = c.startNode("n2", n2.dir, c.initialVoters)
		c.awaitMember(n4, "n2", func(m api.Member) bool { return m.Voter && m.Address == c.address("n2") && m.Address != before })
	}

	// Ask a follower to remove the leader.
	leader, caller := c.nodes[n4.Leader()], n4
	if leader == nil {
		t.Fatalf("no leader: %q", n4.Leader())
	}
	if leader == n4 {
		caller = n2
	}
	if err := caller.Remove(t.Context(), leader.id, false); err != nil {
		t.Fatal(err)
	}
	<-leader.done
	if err := leader.stop(); !errors.Is(err, ErrRemoved) {
		t.Errorf("Run on the removed leader returned %v, want ErrRemoved", err)
	}
	leader.stop = func() error { return nil }
	leader.dbNode.stop = leader.stop
	c.submitJob(caller, "20")
	list, err := caller.Members(t.Context())
	if err != nil || len(list) != 3 {
		t.Errorf("Members = %+v, %v; want 3 members", list, err)
	}
}

// TestKeyRotationUnderLoad rotates the cluster key twice while jobs are being submitted. No
// submission may fail, and the leader must not change.
func TestKeyRotationUnderLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newPortCluster(t)
		c.submitJob(c.nodes["n1"], "0")
		leader := c.nodes[c.nodes["n1"].Leader()]
		term := leader.Status().Term
		setKeys := func(keys ...string) {
			for id, ring := range c.rings {
				var clients sync.WaitGroup
				for range 4 {
					clients.Go(func() {
						if _, err := leader.Propose(t.Context(), validSubmitItem("1")); err != nil {
							t.Errorf("a submission failed while %s changed its keys: %v", id, err)
						}
					})
				}
				_, err := ring.SetKeys(keys...)
				clients.Wait()
				mustSucceed(t, err)
				time.Sleep(2 * time.Second)
				for _, n := range c.nodes {
					if got, want := n.applier.LastCommandIndex(), leader.applier.LastCommandIndex(); got != want {
						t.Fatalf("after %s changed its keys, %s is at entry %d, want %d", id, n.id, got, want)
					}
				}
			}
		}
		keys := []string{c.key, keyring.GenerateKey(), keyring.GenerateKey()}
		for i := range 2 {
			old, fresh := keys[i], keys[i+1]
			setKeys(old, fresh)
			setKeys(fresh, old)
			setKeys(fresh)
		}
		if now := leader.Status(); now.Term != term || now.State != "leader" {
			t.Errorf("the leader of term %d is now %s in term %d", term, now.State, now.Term)
		}
		outsider := c.openPort("n4")
		defer outsider.Close()
		if _, err := outsider.Dial(t.Context(), port.ProtoRaft, c.address("n1"), "n1"); !errors.Is(err, port.ErrWrongKey) {
			t.Errorf("dial with the retired key: got %v, want ErrWrongKey", err)
		}
	})
}
