package gossip

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/prometheus/client_golang/prometheus"
)

// waitTimeout is the timeout for every wait in these tests. It expires only if a test is failing.
const waitTimeout = time.Minute

// testNode is a Gossip that uses real loopback sockets.
type testNode struct {
	*Gossip
	t    *testing.T
	meta atomic.Pointer[Meta]
	keys atomic.Pointer[[][]byte]
	log  *testenv.LogBuffer
	udp  *lossyPacketConn
	stop func()

	registry *prometheus.Registry

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when the peers change
}

// testKey returns a key that consists of one repeated letter.
func testKey(letter byte) []byte { return bytes.Repeat([]byte{letter}, 32) }

// defaultKey returns a key that is unique to the test. Nodes keep dialing the ports of dead peers,
// and the kernel can assign such a port to a node of another test.
func defaultKey(t *testing.T) []byte {
	key := sha256.Sum256([]byte(t.Name()))
	return key[:]
}

type nodeOptions struct {
	listen        string // "127.0.0.1:0" by default
	meta          Meta
	keys          [][]byte
	seedAddresses []string
	configure     func(*Config)
}

// listenTCPAndUDP listens on the same port for TCP and UDP.
func listenTCPAndUDP(t *testing.T, addr string) (net.PacketConn, net.Listener) {
	t.Helper()
	for range 20 {
		l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		p, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", l.Addr().String())
		if err == nil {
			return p, l
		}
		_ = l.Close()
	}
	t.Fatal("found no port that is free for both TCP and UDP")
	return nil, nil
}

// startTestNode runs a node until the test ends.
func startTestNode(t *testing.T, id string, o nodeOptions) *testNode {
	t.Helper()
	if o.listen == "" {
		o.listen = "127.0.0.1:0"
	}
	if o.keys == nil {
		o.keys = [][]byte{defaultKey(t)}
	}
	p, l := listenTCPAndUDP(t, o.listen)
	n := &testNode{t: t, registry: prometheus.NewRegistry(), log: &testenv.LogBuffer{}, udp: &lossyPacketConn{PacketConn: p}, changed: make(chan struct{})}
	n.meta.Store(&o.meta)
	n.keys.Store(&o.keys)
	keys := func() [][]byte { return *n.keys.Load() }
	cfg := Config{
		NodeID: id, AdvertiseAddress: l.Addr().String(), PacketConn: n.udp, Listener: &keyCheckingListener{Listener: l, keys: keys},
		Dial:       func(ctx context.Context, addr, _ string) (net.Conn, error) { return dialWithKey(ctx, addr, keys()[0]) },
		PacketKeys: keys, LocalMeta: func() Meta { return *n.meta.Load() }, SeedAddresses: o.seedAddresses,
		ProbeInterval: 50 * time.Millisecond, JoinRetryInterval: 20 * time.Millisecond, LeaveTimeout: waitTimeout,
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

// kill simulates a crash. It cuts the node off from the network, so that the node cannot announce
// that it is leaving.
func (n *testNode) kill() {
	n.t.Helper()
	n.udp.dropWrites.Store(true)
	_ = n.cfg.Listener.Close()
	_ = n.cfg.PacketConn.Close()
	n.cfg.Listener.(*keyCheckingListener).rejectAll.Store(true)
}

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

// keyCheckingListener is a fake cluster port. It accepts only streams that start with a valid key.
type keyCheckingListener struct {
	net.Listener
	keys      func() [][]byte
	rejectAll atomic.Bool
}

func (l *keyCheckingListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		got := make([]byte, 32)
		_ = conn.SetDeadline(time.Now().Add(waitTimeout))
		if _, err := io.ReadFull(conn, got); err == nil && !l.rejectAll.Load() &&
			slices.ContainsFunc(l.keys(), func(k []byte) bool { return bytes.Equal(k, got) }) {
			if _, err := conn.Write([]byte{1}); err == nil {
				_ = conn.SetDeadline(time.Time{})
				return conn, nil
			}
		}
		_ = conn.Close()
	}
}

var errWrongKey = errors.New("the node has a different cluster key")

func dialWithKey(ctx context.Context, addr string, key []byte) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if limit, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(limit)
	}
	_, err = conn.Write(key)
	if err == nil {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	if err != nil {
		_ = conn.Close()
		return nil, errWrongKey
	}
	_ = conn.SetDeadline(time.Time{})
	return conn, nil
}
