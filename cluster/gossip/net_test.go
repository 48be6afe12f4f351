package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/prometheus/client_golang/prometheus"
)

// waitTimeout is the timeout for every wait in these tests. It expires only if a test is failing.
const waitTimeout = 5 * time.Minute

// testNode is a Gossip that runs on a testNetwork.
type testNode struct {
	*Gossip
	t    *testing.T
	meta atomic.Pointer[Meta]
	host *nettest.Host
	log  *testenv.LogBuffer
	udp  *lossyPacketConn
	stop func()

	registry *prometheus.Registry

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when the peers change
}

// testNetwork is an in-memory network for the nodes of one test.
type testNetwork struct {
	*nettest.Network

	machines int
}

// runOnNetwork runs a test with a new network in a synctest bubble.
func runOnNetwork(t *testing.T, test func(*testing.T, *testNetwork)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // let memberlist's remaining goroutines time out
		test(t, &testNetwork{Network: nettest.New(1)})
	})
}

// runCase is like runOnNetwork for a subtest.
func runCase(t *testing.T, name string, test func(*testing.T, *testNetwork)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { runOnNetwork(t, test) })
}

// testKey returns a key that consists of one repeated letter.
func testKey(letter byte) []byte { return bytes.Repeat([]byte{letter}, 32) }

type nodeOptions struct {
	listen        string // a new machine by default
	meta          Meta
	seedAddresses []string
	configure     func(*Config)
}

// start runs a node until the test ends.
func (nw *testNetwork) start(t *testing.T, id string, o nodeOptions) *testNode {
	t.Helper()
	if o.listen == "" {
		nw.machines++
		o.listen = fmt.Sprintf("127.0.0.%d:7701", nw.machines)
	}
	time.Sleep(time.Millisecond) // the start time distinguishes the incarnations of a node
	ip, _, _ := net.SplitHostPort(o.listen)
	host := nw.Host(ip)
	l, tcpErr := host.Listen(t.Context(), "tcp", o.listen)
	p, udpErr := host.ListenPacket(t.Context(), "udp", o.listen)
	if err := errors.Join(tcpErr, udpErr); err != nil {
		t.Fatal(err)
	}
	n := &testNode{t: t, host: host, registry: prometheus.NewRegistry(), log: &testenv.LogBuffer{}, udp: &lossyPacketConn{PacketConn: p}, changed: make(chan struct{})}
	n.meta.Store(&o.meta)
	cfg := Config{
		NodeID: id, AdvertiseAddress: l.Addr().String(), PacketConn: n.udp, Listener: l,
		Dial:       func(ctx context.Context, addr, _ string) (net.Conn, error) { return host.DialContext(ctx, "tcp", addr) },
		PacketKeys: func() [][]byte { return [][]byte{testKey('a')} },
		LocalMeta:  func() Meta { return *n.meta.Load() }, SeedAddresses: func() []string { return o.seedAddresses },
		Log:        slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelInfo})),
		Registerer: n.registry,
	}
	if o.configure != nil {
		o.configure(&cfg)
	}
	g, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Gossip = g
	g.OnChange(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		close(n.changed)
		n.changed = make(chan struct{})
	})
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	n.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run of %s: %v", id, err)
		}
	})
	t.Cleanup(n.stop)
	return n
}

// kill simulates a crash, so the node cannot announce that it is leaving.
func (n *testNode) kill() { n.host.Close() }

func (n *testNode) addr() string { return n.cfg.AdvertiseAddress }

// await waits until ok returns true for the node's peers.
func (n *testNode) await(description string, ok func([]Peer) bool) {
	n.t.Helper()
	limit := time.After(waitTimeout)
	for {
		n.mu.Lock()
		changed := n.changed
		n.mu.Unlock()
		if ok(n.Peers()) {
			return
		}
		select {
		case <-changed:
		case <-time.After(50 * time.Millisecond): // also poll: some conditions become true without a peer change
		case <-limit:
			n.t.Fatalf("%s: timed out waiting for %s; peers: %+v\n%s", n.cfg.NodeID, description, n.Peers(), n.log)
		}
	}
}

// awaitAlive waits until the live peers are exactly ids.
func (n *testNode) awaitAlive(ids ...string) {
	n.t.Helper()
	slices.Sort(ids)
	n.await("live peers "+strings.Join(ids, ","), func(peers []Peer) bool { return slices.Equal(aliveIDs(peers), ids) })
}

func aliveIDs(peers []Peer) []string {
	var ids []string
	for _, p := range peers {
		if p.Alive {
			ids = append(ids, p.NodeID)
		}
	}
	return ids
}

// awaitAddress waits until peer id is alive at addr.
func (n *testNode) awaitAddress(id, addr string) {
	n.t.Helper()
	n.await("peer "+id+" at "+addr, func([]Peer) bool {
		p, _ := n.Peer(id)
		return p.Alive && p.Address == addr
	})
}

// awaitLog waits until the node's log contains text.
func (n *testNode) awaitLog(text string) {
	n.t.Helper()
	n.await("log message "+text, func([]Peer) bool { return strings.Contains(n.log.String(), text) })
}

// rejectedPackets returns the number of packets that could not be decrypted.
func (n *testNode) rejectedPackets() float64 {
	return n.counterValue("orrery_gossip_packets_rejected_total")
}

func (n *testNode) counterValue(name string) float64 {
	n.t.Helper()
	families, err := n.registry.Gather()
	if err != nil {
		n.t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	n.t.Fatalf("counter %s is not registered", name)
	return 0
}

// lossyPacketConn discards outgoing packets while dropWrites is set.
type lossyPacketConn struct {
	net.PacketConn
	dropWrites atomic.Bool
}

func (c *lossyPacketConn) WriteTo(b []byte, to net.Addr) (int, error) {
	if c.dropWrites.Load() {
		return len(b), nil
	}
	return c.PacketConn.WriteTo(b, to)
}
