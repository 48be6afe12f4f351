package port

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/sys/sockets"
)

// testTimeout is the timeout for every wait in these tests. It expires only if a test is failing.
const testTimeout = time.Minute

// testPort is a running Port and its metrics registry.
type testPort struct {
	*Port
	reg  *prometheus.Registry
	stop func()
}

// runInVirtualTime runs a test on an in-memory network in a synctest bubble.
func runInVirtualTime(t *testing.T, test func(*testing.T, sockets.Network)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, nettest.New(1).Host("127.0.0.1")) })
}

func newRing(t testing.TB, keys ...string) *keyring.Ring {
	t.Helper()
	if len(keys) == 0 {
		keys = []string{keyring.GenerateKey()}
	}
	r, err := keyring.New(keys...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// startTestPort runs the port of node id on loopback.
func startTestPort(t testing.TB, nw sockets.Network, id string, ring *keyring.Ring, change func(*Config)) *testPort {
	t.Helper()
	p := &testPort{reg: prometheus.NewRegistry()}
	cfg := Config{Listen: "127.0.0.1:0", NodeID: id, Version: "test", Keyring: ring, Registerer: p.reg}
	cfg.Network, cfg.HandshakeTimeout = nw, testTimeout
	if change != nil {
		change(&cfg)
	}
	var err error
	if p.Port, err = Listen(cfg); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("run: %v", err)
		}
	})
	t.Cleanup(p.stop)
	return p
}

// serveEcho echoes the input of every connection for proto.
func (p *testPort) serveEcho(proto string) {
	l := p.Listener(proto)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
}

// checkEcho writes word to c and checks that it is echoed.
func checkEcho(c net.Conn, word string) error {
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	if _, err := io.WriteString(c, word); err != nil {
		return err
	}
	got := make([]byte, len(word))
	if _, err := io.ReadFull(c, got); err != nil {
		return err
	}
	if string(got) != word {
		return fmt.Errorf("sent %q, received %q", word, got)
	}
	return nil
}

// metric returns the value of a counter or gauge. The "label" parameter is the value of the
// metric's only label, or "" if the metric has no labels.
func (p *testPort) metric(t testing.TB, name, label string) float64 {
	t.Helper()
	families, err := p.reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			if label == "" || len(m.GetLabel()) == 1 && m.GetLabel()[0].GetValue() == label {
				return m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return 0
}

// awaitMetric waits until a metric has reached a value.
func (p *testPort) awaitMetric(t testing.TB, name, label string, least float64) {
	t.Helper()
	for end := time.Now().Add(testTimeout); p.metric(t, name, label) < least; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s{%s} is %g, want %g", name, label, p.metric(t, name, label), least)
		}
	}
}

func TestDial(t *testing.T) {
	ring := newRing(t)
	inCluster := func(cfg *Config) { cfg.ClusterID = func() string { return "c1" } }
	a, b := startTestPort(t, sockets.System, "n1", ring, inCluster), startTestPort(t, sockets.System, "n2", ring, inCluster)
	for _, proto := range []string{ProtoRaft, ProtoLink, ProtoGossip} {
		t.Run(proto, func(t *testing.T) {
			c, err := a.Dial(t.Context(), proto, b.AdvertisedAddress(), "n2")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			accepted, err := b.Listener(proto).Accept()
			if err != nil {
				t.Fatal(err)
			}
			other := accepted.(*Conn)
			if got, want := c.Peer.NodeID, "n2"; got != want {
				t.Errorf("dialed %+v, want %+v", got, want)
			}
			if got, want := other.Peer.NodeID, "n1"; got != want {
				t.Errorf("accepted %+v, want %+v", got, want)
			}
			if got := b.Listener(proto).Addr().String(); got != b.AdvertisedAddress() {
				t.Errorf("the listener is at %s, want %s", got, b.AdvertisedAddress())
			}
			go func() { _, _ = io.Copy(other, other); other.Close() }()
			if err := checkEcho(c, "hello"); err != nil {
				t.Error(err)
			}
			c.Close()
			if c.Close(); a.connCount() != 0 {
				t.Errorf("got %d connections after Close, want 0", a.connCount())
			}
		})
	}
	// A node can dial itself. Passing an empty node ID makes Dial accept any node.
	a.serveEcho(ProtoGossip)
	c, err := a.Dial(t.Context(), ProtoGossip, a.Addr(), "")
	if err != nil {
		t.Fatal(err)
	}
	if err := checkEcho(c, "myself"); err != nil || c.Peer.NodeID != "n1" {
		t.Errorf("dialing itself: peer %+v, error %v; want n1", c.Peer, err)
	}
}

func TestPacketConn(t *testing.T) {
	ring := newRing(t)
	a, b := startTestPort(t, sockets.System, "n1", ring, nil), startTestPort(t, sockets.System, "n2", ring, nil)
	if a.PacketConn().LocalAddr().String() != a.Addr() {
		t.Errorf("UDP is bound to %s and TCP to %s, want the same address", a.PacketConn().LocalAddr(), a.Addr())
	}
	if _, err := a.PacketConn().WriteTo([]byte("ping"), b.PacketConn().LocalAddr()); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 16)
	_ = b.PacketConn().SetReadDeadline(time.Now().Add(testTimeout))
	n, from, err := b.PacketConn().ReadFrom(buf)
	if err != nil || string(buf[:n]) != "ping" || from.String() != a.Addr() {
		t.Errorf("received %q from %v, %v; want a ping from n1", buf[:n], from, err)
	}
}

// startFakeServer accepts connections and passes each to respond. If respond is nil, it leaves them
// idle.
func startFakeServer(t *testing.T, nw sockets.Network, respond func(net.Conn)) string {
	t.Helper()
	l, err := nw.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })
			if respond != nil {
				go respond(c)
			}
		}
	}()
	return l.Addr().String()
}

func TestDial_errors(t *testing.T) {
	nw := nettest.New(1).Host("127.0.0.1")
	key, other := keyring.GenerateKey(), keyring.GenerateKey()
	in := func(id string) func(*Config) {
		return func(cfg *Config) { cfg.ClusterID = func() string { return id } }
	}
	target := startTestPort(t, nw, "n2", newRing(t, key), in("c1"))
	half := startTestPort(t, nw, "n3", newRing(t, other, key), in("c1"))
	gone := startTestPort(t, nw, "n5", newRing(t, key), nil)
	gone.stop()
	unresponsive := startTestPort(t, nw, "n6", newRing(t, key), nil)
	unresponsive.Listener(ProtoRaft).Close()
	tests := []struct {
		name, addr, proto, node string
		keys                    []string
		change                  func(*Config)
		kind                    error
		text                    string
	}{
		{name: "wrong key", addr: target.Addr(), keys: []string{other}, kind: ErrWrongKey, text: "has a different cluster key"},
		{name: "only the server rejects the key", addr: target.Addr(), keys: []string{other, key}, kind: ErrWrongKey, text: "has a different cluster key"},
		{name: "only the client rejects the key", addr: half.Addr(), kind: ErrWrongKey, text: "has a different cluster key"},
		{name: "foreign cluster", addr: target.Addr(), change: in("c2"), kind: ErrForeignCluster, text: "belongs to another cluster (c1), not to this node's cluster (c2)"},
		{name: "wrong node", addr: target.Addr(), node: "n7", kind: errWrongNode, text: "is n2, not n7"},
		{name: "unreachable", addr: gone.Addr(), node: "n5", kind: ErrUnreachable, text: "cannot reach node n5 at " + gone.Addr() + ": connection refused"},
		{name: "no such host", addr: "nowhere.invalid:7701", kind: ErrUnreachable, text: "cannot reach"},
		{name: "invalid address", addr: "nonsense", kind: ErrUnreachable, text: "missing port"},
		{name: "unknown protocol", addr: target.Addr(), proto: "orrery-raft/99", kind: errNoCommonProtocol, text: "no protocol in common"},
		{name: "the protocol's listener is closed", addr: unresponsive.Addr(), kind: ErrUnreachable, text: "is stopping"},
		{name: "server sends nothing", addr: startFakeServer(t, nw, nil), change: func(cfg *Config) { cfg.HandshakeTimeout = 20 * time.Millisecond }, kind: ErrUnreachable, text: "timed out"},
		{name: "server closes the connection", addr: startFakeServer(t, nw, func(c net.Conn) { c.Close() }), kind: ErrUnreachable, text: "closed the connection"},
		{name: "server does not use TLS", addr: startFakeServer(t, nw, func(c net.Conn) { _, _ = io.WriteString(c, "220 mail.example.org ESMTP\r\n") }), kind: errNoCommonProtocol, text: "not the cluster port"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if tt.keys == nil {
				tt.keys = []string{key}
			}
			if tt.proto == "" {
				tt.proto = ProtoRaft
			}
			p := startTestPort(t, nw, "n1", newRing(t, tt.keys...), tt.change)
			c, err := p.Dial(t.Context(), tt.proto, tt.addr, tt.node)
			if err == nil {
				c.Close()
				t.Fatal("Dial succeeded, want an error")
			}
			if _, ok := errors.AsType[*DialError](err); !errors.Is(err, tt.kind) || !ok {
				t.Errorf("got %v, want a DialError of kind %v", err, tt.kind)
			}
			if !strings.Contains(err.Error(), tt.text) {
				t.Errorf("got %q, want %q", err, tt.text)
			}
			if p.connCount() != 0 {
				t.Errorf("got %d open connections, want 0", p.connCount())
			}
		})
	}
	t.Run("cancelled", func(t *testing.T) {
		p := startTestPort(t, nw, "n1", newRing(t, key), nil)
		stop := errors.New("enough")
		ctx, cancel := context.WithCancelCause(t.Context())
		if _, err := p.Dial(ctx, ProtoRaft, startFakeServer(t, nw, func(net.Conn) { cancel(stop) }), ""); !errors.Is(err, stop) {
			t.Errorf("Dial = %v, want the context's cause", err)
		}
		p.stop()
		if _, err := p.Dial(t.Context(), ProtoRaft, target.Addr(), ""); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Dial on a closed port = %v, want net.ErrClosed", err)
		}
	})
	t.Run("deadline exceeded", func(t *testing.T) {
		p := startTestPort(t, nw, "n1", newRing(t, key), nil)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err := p.Dial(ctx, ProtoRaft, startFakeServer(t, nw, nil), "n2")
		if !errors.Is(err, ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "cannot reach node n2 at") {
			t.Errorf("Dial = %v, want ErrUnreachable and DeadlineExceeded", err)
		}
	})
	t.Run("no cluster yet", func(t *testing.T) {
		p := startTestPort(t, nw, "n1", newRing(t, key), nil)
		c, err := p.Dial(t.Context(), ProtoRaft, target.Addr(), "n2")
		if err != nil {
			t.Fatal(err)
		}
		if c.Peer.NodeID != "n2" {
			t.Errorf("peer %+v", c.Peer)
		}
	})
}

// TestKeyRotation rotates the cluster key while connections are open in both directions.
func TestKeyRotation(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T, nw sockets.Network) {
		old, fresh := keyring.GenerateKey(), keyring.GenerateKey()
		ringA, ringB := newRing(t, old), newRing(t, old)
		a, b := startTestPort(t, nw, "n1", ringA, nil), startTestPort(t, nw, "n2", ringB, nil)
		a.serveEcho(ProtoLink)
		b.serveEcho(ProtoLink)
		dial := func() (ab, ba *Conn) {
			t.Helper()
			ab, err := a.Dial(t.Context(), ProtoLink, b.Addr(), "n2")
			if err != nil {
				t.Fatal(err)
			}
			if ba, err = b.Dial(t.Context(), ProtoLink, a.Addr(), "n1"); err != nil {
				t.Fatal(err)
			}
			// Dial can return before the other side has registered the connection.
			if err := errors.Join(checkEcho(ab, "open"), checkEcho(ba, "open")); err != nil {
				t.Fatal(err)
			}
			return ab, ba
		}
		set := func(r *keyring.Ring, keys ...string) {
			t.Helper()
			if _, err := r.SetKeys(keys...); err != nil {
				t.Fatal(err)
			}
		}
		ab1, ba1 := dial()
		set(ringA, old, fresh)
		dial()
		set(ringB, old, fresh)
		set(ringB, fresh, old)
		dial()
		set(ringA, fresh, old)
		ab2, ba2 := dial()
		for _, c := range []*Conn{ab1, ba1, ab2, ba2} {
			if err := checkEcho(c, "during"); err != nil {
				t.Errorf("%s → %s during the rotation: %v", c.LocalAddr(), c.RemoteAddr(), err)
			}
		}
		set(ringA, fresh)
		synctest.Wait()
		for _, c := range []*Conn{ab1, ba1} {
			if err := checkEcho(c, "dropped"); err == nil {
				t.Error("a connection stayed open after its key was dropped")
			}
		}
		set(ringB, fresh)
		for _, c := range []*Conn{ab2, ba2} {
			if err := checkEcho(c, "after"); err != nil {
				t.Errorf("a connection that uses the new key was closed: %v", err)
			}
		}
		dial()
	})
}

func TestShutdown(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T, nw sockets.Network) {
		ring := newRing(t)
		a, b := startTestPort(t, nw, "n1", ring, nil), startTestPort(t, nw, "n2", ring, nil)
		b.serveEcho(ProtoLink)
		kept, err := a.Dial(t.Context(), ProtoLink, b.Addr(), "n2")
		if err != nil {
			t.Fatal(err)
		}
		waiting, err := a.Dial(t.Context(), ProtoRaft, b.Addr(), "n2") // the test never accepts this connection, so it stays in the accept queue
		if err != nil {
			t.Fatal(err)
		}
		half, err := nw.Dial(t.Context(), new(net.Dialer), b.Addr())
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		b.stop()
		for _, c := range []net.Conn{kept, waiting, half} {
			_ = c.SetReadDeadline(time.Now().Add(testTimeout))
			if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("Read after the port stopped = %v, want a closed connection", err)
			}
		}
		if _, err := b.Listener(ProtoRaft).Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept = %v, want net.ErrClosed", err)
		}
		if _, err := b.PacketConn().WriteTo([]byte("x"), a.PacketConn().LocalAddr()); !errors.Is(err, net.ErrClosed) {
			t.Errorf("UDP write = %v, want net.ErrClosed", err)
		}
		b.Close()
		again := startTestPort(t, nw, "n2", ring, func(cfg *Config) { cfg.Listen = b.Addr() })
		if again.Addr() != b.Addr() {
			t.Errorf("listening at %s again, want %s", again.Addr(), b.Addr())
		}
	})
}

func TestListen_errors(t *testing.T) {
	ring := newRing(t)
	taken := startTestPort(t, sockets.System, "n1", ring, nil)
	for name, cfg := range map[string]Config{
		"taken":              {Listen: taken.Addr(), NodeID: "n2", Keyring: ring},
		"no port":            {Listen: "127.0.0.1", NodeID: "n2", Keyring: ring},
		"non-local address":  {Listen: "192.0.2.1:0", NodeID: "n2", Keyring: ring},
		"no listen address":  {NodeID: "n2", Keyring: ring},
		"wildcard advertise": {Listen: "127.0.0.1:0", AdvertiseAddress: "0.0.0.0", NodeID: "n2", Keyring: ring},
	} {
		t.Run(name, func(t *testing.T) {
			if p, err := Listen(cfg); err == nil {
				p.Close()
				t.Error("Listen succeeded, want an error")
			}
		})
	}
}

func TestAdvertiseAddress(t *testing.T) {
	bound := &net.TCPAddr{Port: 4321}
	tests := []struct{ name, listen, advertise, want string }{
		{"address", "10.0.0.1:7701", "", "10.0.0.1:4321"},
		{"name", "node1.example.org:7701", "", "node1.example.org:4321"},
		{"IPv6", "[2001:db8::1]:7701", "", "[2001:db8::1]:4321"},
		{"given", ":7701", "node1.example.org:99", "node1.example.org:99"},
		{"advertise without port", ":7701", "10.1.2.3", "10.1.2.3:4321"},
		{"advertise port 0", ":0", "10.1.2.3:0", "10.1.2.3:4321"},
		{"advertise IPv6", ":7701", "2001:db8::1", "[2001:db8::1]:4321"},
		{"advertise IPv6 in brackets", ":7701", "[2001:db8::1]", "[2001:db8::1]:4321"},
		{"advertise IPv6 with port", ":7701", "[2001:db8::1]:99", "[2001:db8::1]:99"},
		{"advertise wildcard", ":7701", "0.0.0.0:7701", ""},
		{"advertise without host", ":7701", ":7701", ""},
		{"advertise malformed", ":7701", "a:b:c", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := advertiseAddress(tt.listen, tt.advertise, bound)
			if got != tt.want || (err == nil) != (tt.want != "") {
				t.Errorf("got %q, %v; want %q", got, err, tt.want)
			}
		})
	}
	for _, all := range []string{":7701", "0.0.0.0:7701", "[::]:7701"} {
		got, err := advertiseAddress(all, "", bound)
		if host, _, _ := net.SplitHostPort(got); err == nil && !net.ParseIP(host).IsPrivate() {
			t.Errorf("listening on %s advertises %q, want a private address", all, got)
		}
		if err != nil && !strings.Contains(err.Error(), "--advertise") {
			t.Errorf("listening on %s: error %v does not mention --advertise", all, err)
		}
	}
}

func (p *testPort) Addr() string { return p.tcpListener.Addr().String() }

func (p *testPort) connCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}

func (l *handshakeLimiter) unauthenticatedCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending)
}
