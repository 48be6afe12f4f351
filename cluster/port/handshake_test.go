package port

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/sockets"
	"github.com/orrery-io/orrery/internal/testenv"
)

// dialRaw opens a plain TCP connection and sends nothing.
func dialRaw(t testing.TB, nw sockets.Network, addr string) net.Conn {
	t.Helper()
	c, err := nw.Dial(t.Context(), new(net.Dialer), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	return c
}

// dialTLS performs a TLS handshake as node n9.
func dialTLS(t *testing.T, nw sockets.Network, addr string, ring *keyring.Ring, change func(*tls.Config)) *tls.Conn {
	t.Helper()
	cfg := ring.ClientConfig("n9", ProtoRaft)
	if change != nil {
		change(cfg)
	}
	c := tls.Client(dialRaw(t, nw, addr), cfg)
	_ = c.Handshake() // ignore the error: in TLS 1.3, a rejection may appear only in a later read
	return c
}

func lengthPrefixed(body string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(body))), body...)
}

// oversizedHandshake returns the first 32 KiB of a 256 KiB TLS certificate message.
func oversizedHandshake() []byte {
	record := append([]byte{22, 3, 1, 0x40, 0, 11, 4, 0, 0}, make([]byte, 16<<10-4)...)
	return bytes.Repeat(record, 2)
}

// TestInvalidHandshakesAreRejected sends invalid input to a real port and checks the rejection
// reason.
func TestInvalidHandshakesAreRejected(t *testing.T) {
	key := keyring.GenerateKey()
	ring, wrong := newRing(t, key), newRing(t)
	// Record the ClientHello of a valid handshake.
	recorded := captureClientHello(t, ring)
	type side struct {
		t    *testing.T
		nw   sockets.Network
		addr string
	}
	send := func(b []byte) func(side) net.Conn {
		return func(s side) net.Conn {
			c := dialRaw(s.t, s.nw, s.addr)
			_, _ = c.Write(b)
			return c
		}
	}
	greet := func(b []byte) func(side) net.Conn {
		return func(s side) net.Conn {
			c := dialTLS(s.t, s.nw, s.addr, ring, nil)
			_, _ = c.Write(b)
			return c
		}
	}
	handshake := func(ring *keyring.Ring, change func(*tls.Config)) func(side) net.Conn {
		return func(s side) net.Conn { return dialTLS(s.t, s.nw, s.addr, ring, change) }
	}
	tests := []struct {
		name      string
		do        func(side) net.Conn
		reason    string
		wantReply string // expected substring of the response
	}{
		{"garbage", send(bytes.Repeat([]byte{0xde, 0xad, 0xbe, 0xef}, 4096)), reasonNoTLS, ""},
		{"zeros", send(make([]byte, 64)), reasonNoTLS, ""},
		{"HTTP request", send([]byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")), reasonNoTLS, "This is the cluster port"},
		{"large HTTP request", send([]byte("POST /v1/jobs HTTP/1.1\r\nHost: x\r\n\r\n" + strings.Repeat("x", 200<<10))), reasonNoTLS, ""},
		{"SSH", send([]byte("SSH-2.0-OpenSSH_9.9\r\n")), reasonNoTLS, ""},
		{"oversized TLS record", send([]byte{22, 3, 1, 0xff, 0xff, 1}), reasonNoTLS, ""},
		{"oversized handshake message", send(oversizedHandshake()), reasonNoTLS, ""},
		{"corrupt ClientHello", send(append(recorded[:len(recorded)/2:len(recorded)/2], bytes.Repeat([]byte{0xff}, len(recorded)-len(recorded)/2)...)), reasonNoTLS, ""},
		{"wrong key", handshake(wrong, func(c *tls.Config) { c.VerifyConnection = nil }), reasonWrongKey, ""},
		{"wrong key, client rejects the server", handshake(wrong, nil), reasonWrongKey, ""},
		{"no client certificate", handshake(ring, func(c *tls.Config) { c.GetClientCertificate = nil }), reasonNoCertificate, ""},
		{"unknown protocol", handshake(ring, func(c *tls.Config) { c.NextProtos = []string{"h2", "http/1.1"} }), reasonUnknownProtocol, ""},
		{"no protocol", handshake(ring, func(c *tls.Config) { c.NextProtos = nil }), reasonUnknownProtocol, ""},
		{"TLS 1.2", handshake(ring, func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS12 }), reasonNoTLS, ""},
		{"oversized hello", greet(append([]byte{0xff, 0xff}, make([]byte, 1<<16)...)), reasonBadHello, ""},
		{"hello is not JSON", greet(lengthPrefixed("hello")), reasonBadHello, ""},
		{"hello without a node ID", greet(lengthPrefixed("{}")), reasonBadHello, ""},
		{"hello with a long field", greet(lengthPrefixed(`{"node":"n9","version":"` + strings.Repeat("x", 300) + `"}`)), reasonBadHello, ""},
		{"hello with control characters", greet(lengthPrefixed(`{"node":"n9","version":"\u001b[2J"}`)), reasonBadHello, ""},
		{"hello with another node's ID", greet(lengthPrefixed(`{"node":"n1"}`)), reasonBadHello, ""},
		{"foreign cluster", greet(lengthPrefixed(fmt.Sprintf(`{"node":"n9","cluster":"c2","protocol":%d}`, NodeProtocol))), reasonForeignCluster, `"refused":"foreign_cluster"`},
		{"closed immediately", func(s side) net.Conn { c := dialRaw(s.t, s.nw, s.addr); c.Close(); return c }, reasonClosedByPeer, ""},
		{"closed during the handshake", func(s side) net.Conn {
			c := send(recorded[:len(recorded)-5])(s)
			c.(interface{ CloseWrite() error }).CloseWrite()
			return c
		}, reasonClosedByPeer, ""},
		{"closed after the first message", func(s side) net.Conn {
			c := send(recorded)(s)
			_, _ = c.Read(make([]byte, 1))
			c.Close()
			return c
		}, reasonClosedByPeer, ""},
		{"closed before the hello", func(s side) net.Conn { c := dialTLS(s.t, s.nw, s.addr, ring, nil); c.Close(); return c }, reasonClosedByPeer, ""},
		{"closed during the hello", func(s side) net.Conn {
			c := greet(lengthPrefixed(`{"node":"n9"}`)[:5])(s)
			c.Close()
			return c
		}, reasonClosedByPeer, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			runInVirtualTime(t, func(t *testing.T, nw sockets.Network) {
				b := startTestPort(t, nw, "n2", newRing(t, key), func(cfg *Config) {
					cfg.ClusterID = func() string { return "c1" }
				})
				c := tt.do(side{t, nw, b.Addr()})
				received, _ := io.ReadAll(c)
				if !strings.Contains(string(received), tt.wantReply) {
					t.Errorf("received %q, want it to contain %q", received, tt.wantReply)
				}
				c.Close()
				b.awaitMetric(t, "orrery_port_rejected_total", tt.reason, 1)
				total := 0.0
				for _, r := range rejectReasons {
					total += b.metric(t, "orrery_port_rejected_total", r)
				}
				if total != 1 {
					t.Errorf("counted %g rejected connections, want 1", total)
				}
				for _, proto := range []string{ProtoRaft, ProtoLink, ProtoGossip} {
					if n := len(b.listeners[proto].acceptQueue); n != 0 {
						t.Errorf("%d connections reached the %s listener, want 0", n, proto)
					}
				}
				// The port must still accept valid connections.
				b.serveEcho(ProtoRaft)
				p := startTestPort(t, nw, "n1", newRing(t, key), nil)
				validConn, err := p.Dial(t.Context(), ProtoRaft, b.Addr(), "n2")
				if err != nil {
					t.Fatal(err)
				}
				if err := checkEcho(validConn, "still here"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// captureClientHello returns the TLS ClientHello record that a node sends.
func captureClientHello(t *testing.T, ring *keyring.Ring) []byte {
	t.Helper()
	c, s := net.Pipe()
	go func() { _ = tls.Client(c, ring.ClientConfig("n9", ProtoRaft)).Handshake() }()
	defer s.Close()
	head := make([]byte, 5)
	if _, err := io.ReadFull(s, head); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, binary.BigEndian.Uint16(head[3:]))
	if _, err := io.ReadFull(s, body); err != nil {
		t.Fatal(err)
	}
	return append(head, body...)
}

// TestHandshakeTimeout stalls at each stage of the handshake until the port times out.
func TestHandshakeTimeout(t *testing.T) {
	key := keyring.GenerateKey()
	ring := newRing(t, key)
	recorded := captureClientHello(t, ring)
	for name, do := range map[string]func(t *testing.T, nw sockets.Network, addr string) net.Conn{
		"sends nothing": func(t *testing.T, nw sockets.Network, addr string) net.Conn { return dialRaw(t, nw, addr) },
		"stalls during the TLS handshake": func(t *testing.T, nw sockets.Network, addr string) net.Conn {
			c := dialRaw(t, nw, addr)
			_, _ = c.Write(recorded[:20])
			return c
		},
		"sends no hello": func(t *testing.T, nw sockets.Network, addr string) net.Conn { return dialTLS(t, nw, addr, ring, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			runInVirtualTime(t, func(t *testing.T, nw sockets.Network) {
				p := startTestPort(t, nw, "n2", newRing(t, key), func(cfg *Config) { cfg.HandshakeTimeout = 0 })
				c := do(t, nw, p.Addr())
				_, _ = io.ReadAll(c) // returns when the port closes the connection
				c.Close()
				p.awaitMetric(t, "orrery_port_rejected_total", reasonTimeout, 1)
			})
		})
	}
}

// TestValidNodesConnectDuringFlood opens hundreds of connections that never finish their
// handshake, and checks that a valid node can still connect.
func TestValidNodesConnectDuringFlood(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T, nw sockets.Network) {
		const flood, limit = 400, 16
		ring := newRing(t)
		log := &testenv.LogBuffer{}
		b := startTestPort(t, nw, "n2", ring, func(cfg *Config) {
			cfg.MaxPendingHandshakes = limit
			cfg.Log = slog.New(slog.NewTextHandler(log, nil))
		})
		b.serveEcho(ProtoRaft)
		a := startTestPort(t, nw, "n1", ring, nil)
		before, err := a.Dial(t.Context(), ProtoRaft, b.Addr(), "n2")
		if err != nil {
			t.Fatal(err)
		}
		recorded := captureClientHello(t, ring)

		var attackers sync.WaitGroup
		half := make(chan struct{})
		for i := range 8 {
			attackers.Go(func() {
				var mine []net.Conn
				defer func() {
					for _, c := range mine {
						c.Close()
					}
				}()
				for n := range flood / 8 {
					c, err := nw.Dial(t.Context(), new(net.Dialer), b.Addr())
					if err != nil {
						t.Error(err)
						return
					}
					mine = append(mine, c)
					if n%2 == 0 {
						_, _ = c.Write(recorded) // makes the port compute a handshake response
					}
					time.Sleep(time.Millisecond)
					if i == 0 && n == flood/16 {
						close(half)
					}
					// Close the client's end of the oldest connection. The port has already evicted
					// that connection.
					if len(mine) > limit {
						mine[0].Close()
						mine = mine[1:]
					}
				}
			})
		}
		<-half
		during, err := a.Dial(t.Context(), ProtoRaft, b.Addr(), "n2")
		if err == nil {
			err = checkEcho(during, "meanwhile")
		}
		if err != nil {
			t.Errorf("connection opened during the flood: %v", err)
		}
		attackers.Wait()
		b.awaitMetric(t, "orrery_port_rejected_total", reasonEvicted, 1)
		if n := b.handshakeLimiter.unauthenticatedCount(); n > limit {
			t.Errorf("got %d pending handshakes, want at most %d", n, limit)
		}
		if err := checkEcho(before, "still here"); err != nil {
			t.Errorf("connection opened before the flood: %v", err)
		}
		c, err := a.Dial(t.Context(), ProtoRaft, b.Addr(), "n2")
		if err != nil {
			t.Fatal(err)
		}
		if err := checkEcho(c, "afterwards"); err != nil {
			t.Error(err)
		}
		if n := strings.Count(log.String(), "\n"); n > 100 {
			t.Errorf("the flood caused %d log lines, want at most 100", n)
		}
	})
}

// TestFloodResourceUseIsBounded opens more connections than the port allows, and checks that the
// port uses a bounded number of goroutines and file descriptors.
func TestFloodResourceUseIsBounded(t *testing.T) {
	const flood, limit = 500, 64
	ring := newRing(t)
	p := startTestPort(t, sockets.System, "n2", ring, func(cfg *Config) { cfg.MaxPendingHandshakes = limit })
	goroutines, files := runtime.NumGoroutine(), openFDCount()
	for range flood {
		dialRaw(t, sockets.System, p.Addr())
	}
	// All connections over the limit are evicted.
	p.awaitMetric(t, "orrery_port_rejected_total", reasonEvicted, flood-limit)
	if n := p.handshakeLimiter.unauthenticatedCount(); n > limit {
		t.Errorf("got %d pending handshakes, want at most %d", n, limit)
	}
	for end := time.Now().Add(testTimeout); runtime.NumGoroutine() > goroutines+limit+8; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d more goroutines than before the flood", runtime.NumGoroutine()-goroutines)
		}
	}
	// Allow for one extra file descriptor per flood connection, because the client end of each
	// connection is also in this process.
	if n := openFDCount() - files; files > 0 && n > flood+limit+8 {
		t.Errorf("%d more file descriptors than before the flood, of which %d are client ends", n, flood)
	}
}

// openFDCount returns the number of file descriptors that this process has open, or 0 if that
// number cannot be determined.
func openFDCount() int {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0
	}
	return len(entries)
}

// TestHandshakeGateEvictsFloodingHost checks that a flood from one host evicts only that host's
// connections.
func TestHandshakeGateEvictsFloodingHost(t *testing.T) {
	l, err := sockets.System.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	g := newHandshakeLimiter(4)
	enter := func(host string) *pendingHandshake {
		c := dialRaw(t, sockets.System, l.Addr().String())
		h := g.add(newTCPConn(c))
		g.mu.Lock()
		defer g.mu.Unlock()
		if h != nil && h.element != nil { // pretend that the connection came from the given host
			g.unauthenticatedByHost[h.host]--
			h.host = host
			g.unauthenticatedByHost[host]++
		}
		return h
	}
	quiet := enter("quiet")
	var floodConns []*pendingHandshake
	for range 50 {
		floodConns = append(floodConns, enter("loud"))
	}
	if quiet.evicted || g.unauthenticatedCount() != 4 {
		t.Errorf("quiet host evicted = %v with %d connections pending, want false and 4", quiet.evicted, g.unauthenticatedCount())
	}
	for i, h := range floodConns {
		if evicted := g.release(h); evicted != (i < 47) {
			t.Errorf("connection %d of the flooding host: evicted = %v, want only the oldest 47 evicted", i, evicted)
		}
	}
	for range 2 { // release must be idempotent
		if g.release(quiet) || g.unauthenticatedCount() != 0 {
			t.Error("the quiet host's connection was evicted or is still counted")
		}
	}
	g.close()
	if g.add(newTCPConn(dialRaw(t, sockets.System, l.Addr().String()))) != nil {
		t.Error("a closed gate accepted a connection")
	}
}
