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
	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/internal/testing/testenv"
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
		{"garbage", send(bytes.Repeat([]byte{0xde, 0xad, 0xbe, 0xef}, 4096)), rejectHandshake, ""},
		{"zeros", send(make([]byte, 64)), rejectHandshake, ""},
		{"HTTP request", send([]byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")), rejectHandshake, "This is the cluster port"},
		{"large HTTP request", send([]byte("POST /v1/jobs HTTP/1.1\r\nHost: x\r\n\r\n" + strings.Repeat("x", 200<<10))), rejectHandshake, ""},
		{"SSH", send([]byte("SSH-2.0-OpenSSH_9.9\r\n")), rejectHandshake, ""},
		{"oversized TLS record", send([]byte{22, 3, 1, 0xff, 0xff, 1}), rejectHandshake, ""},
		{"oversized handshake message", send(oversizedHandshake()), rejectHandshake, ""},
		{"corrupt ClientHello", send(append(recorded[:len(recorded)/2:len(recorded)/2], bytes.Repeat([]byte{0xff}, len(recorded)-len(recorded)/2)...)), rejectHandshake, ""},
		{"wrong key", handshake(wrong, func(c *tls.Config) { c.VerifyConnection = nil }), rejectWrongKey, ""},
		{"wrong key, client rejects the server", handshake(wrong, nil), rejectWrongKey, ""},
		{"no client certificate", handshake(ring, func(c *tls.Config) { c.GetClientCertificate = nil }), rejectHandshake, ""},
		{"unknown protocol", handshake(ring, func(c *tls.Config) { c.NextProtos = []string{"h2", "http/1.1"} }), rejectHandshake, ""},
		{"no protocol", handshake(ring, func(c *tls.Config) { c.NextProtos = nil }), rejectHandshake, ""},
		{"TLS 1.2", handshake(ring, func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS12 }), rejectHandshake, ""},
		{"oversized hello", greet(append([]byte{0xff, 0xff}, make([]byte, 1<<16)...)), rejectHandshake, ""},
		{"hello is not JSON", greet(lengthPrefixed("hello")), rejectHandshake, ""},
		{"hello without a node ID", greet(lengthPrefixed("{}")), rejectHandshake, ""},
		{"hello with another node's ID", greet(lengthPrefixed(`{"node":"n1"}`)), rejectHandshake, ""},
		{"foreign cluster", greet(lengthPrefixed(fmt.Sprintf(`{"node":"n9","cluster":"c2","protocol":%d}`, NodeProtocol))), rejectForeignCluster, `"refused":"foreign_cluster"`},
		{"closed immediately", func(s side) net.Conn { c := dialRaw(s.t, s.nw, s.addr); c.Close(); return c }, rejectHandshake, ""},
		{"closed during the handshake", func(s side) net.Conn {
			c := send(recorded[:len(recorded)-5])(s)
			c.(interface{ CloseWrite() error }).CloseWrite()
			return c
		}, rejectHandshake, ""},
		{"closed after the first message", func(s side) net.Conn {
			c := send(recorded)(s)
			_, _ = c.Read(make([]byte, 1))
			c.Close()
			return c
		}, rejectHandshake, ""},
		{"closed before the hello", func(s side) net.Conn { c := dialTLS(s.t, s.nw, s.addr, ring, nil); c.Close(); return c }, rejectHandshake, ""},
		{"closed during the hello", func(s side) net.Conn {
			c := greet(lengthPrefixed(`{"node":"n9"}`)[:5])(s)
			c.Close()
			return c
		}, rejectHandshake, ""},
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
				for _, r := range []string{rejectHandshake, rejectWrongKey, rejectForeignCluster} {
					total += b.metric(t, "orrery_port_rejected_total", r)
				}
				if total != 1 {
					t.Errorf("counted %g rejected connections, want 1", total)
				}
				if n := b.connCount(); n != 0 {
					t.Errorf("%d connections were accepted, want 0", n)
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
				p.awaitMetric(t, "orrery_port_rejected_total", rejectHandshake, 1)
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
		b.awaitMetric(t, "orrery_port_rejected_total", rejectEvicted, 1)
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
	p.awaitMetric(t, "orrery_port_rejected_total", rejectEvicted, flood-limit)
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
	l := handshakeLimiter{maxPending: 4}
	enter := func(host string) net.Conn {
		c, _ := net.Pipe()
		l.add(c, host)
		return c
	}
	quiet := enter("quiet")
	var flood []net.Conn
	for range 50 {
		flood = append(flood, enter("loud"))
	}
	for i, c := range flood {
		if evicted := l.release(c); evicted != (i < 47) {
			t.Errorf("connection %d of the flooding host: evicted = %v, want only the oldest 47 evicted", i, evicted)
		}
	}
	if l.release(quiet) || l.unauthenticatedCount() != 0 {
		t.Error("the quiet host's connection was evicted or is still counted")
	}
}
