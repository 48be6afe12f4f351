package gossip

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
)

func TestNodesFindEachOther(t *testing.T) {
	t.Parallel()
	runCase(t, "through one seed address", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{meta: Meta{ClusterID: "c", HTTPAddress: "http://a:7700", BootstrapExpect: 3, Draining: true}})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		c := nw.start(t, "n-c", nodeOptions{seedAddresses: []string{b.addr()}})
		a.awaitAlive("n-b", "n-c")
		b.awaitAlive("n-a", "n-c")
		c.awaitAlive("n-a", "n-b")
		p, ok := c.Peer("n-a")
		if want := (Meta{ClusterID: "c", HTTPAddress: "http://a:7700", BootstrapExpect: 3, Draining: true}); !ok || p.Meta != want || p.Address != a.addr() {
			t.Errorf("peer n-a = %+v, want its metadata and address", p)
		}
		if text := a.log.String() + b.log.String() + c.log.String(); text != "" {
			t.Errorf("a normal startup logged messages:\n%s", text)
		}
	})
	runCase(t, "when the seed starts later", func(t *testing.T, nw *testNetwork) {
		const addr = "127.0.0.9:7701"
		a := nw.start(t, "n-a", nodeOptions{seedAddresses: []string{addr}})
		a.awaitLog("cannot reach another node yet")
		nw.start(t, "n-b", nodeOptions{listen: addr})
		a.awaitAlive("n-b")
	})
	runCase(t, "over IPv6", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{listen: "[::1]:7701"})
		b := nw.start(t, "n-b", nodeOptions{listen: "[::1]:7702", seedAddresses: []string{a.addr()}})
		a.awaitAddress("n-b", b.addr())
		b.awaitAddress("n-a", a.addr())
	})
	runCase(t, "through a call to Join", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{})
		synctest.Wait()
		if err := a.Join(t.Context(), b.addr()); err != nil {
			t.Fatal(err)
		}
		b.awaitAlive("n-a")
		a.awaitAlive("n-b")
		if err := a.Join(t.Context(), "127.0.0.1:1"); err == nil ||
			!strings.Contains(err.Error(), "127.0.0.1:1: ") {
			t.Errorf("Join = %v", err)
		}
		a.joinUnreached(t.Context(), func(addr string, _ error) { t.Errorf("the node keeps retrying %s after a failed join", addr) })
	})
}

func TestPeerChangesPropagate(t *testing.T) {
	t.Parallel()
	runCase(t, "metadata change with UpdateMeta", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{meta: Meta{BootstrapUndecided: true}})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		b.awaitAlive("n-a")
		a.meta.Store(&Meta{ClusterID: "c"})
		a.UpdateMeta()
		b.await("the new cluster ID", func([]Peer) bool { p, _ := b.Peer("n-a"); return p.ClusterID == "c" && !p.BootstrapUndecided })
	})
	runCase(t, "metadata change without UpdateMeta", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		b.awaitAlive("n-a")
		a.meta.Store(&Meta{Draining: true})
		b.await("the draining flag", func([]Peer) bool { p, _ := b.Peer("n-a"); return p.Draining })
	})
	runCase(t, "node leaves gracefully", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		a.awaitAlive("n-b")
		b.stop()
		a.awaitAlive()
		if p, ok := a.Peer("n-b"); !ok || p.Alive || p.Address != b.addr() || p.StateChangedAt.IsZero() {
			t.Errorf("peer n-b = %+v, want a dead peer with its last address", p)
		}
	})
	runCase(t, "node crashes", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		a.awaitAlive("n-b")
		b.kill()
		a.awaitAlive()
	})
}

func TestAddressMayChange(t *testing.T) {
	t.Parallel()
	runOnNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		c := nw.start(t, "n-c", nodeOptions{seedAddresses: []string{a.addr()}})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		a.awaitAddress("n-b", b.addr())
		c.awaitAddress("n-b", b.addr())
		b.kill()
		// Restart at a new address before the peers detect that the old process is dead.
		again := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		a.awaitAddress("n-b", again.addr())
		c.awaitAddress("n-b", again.addr())
		again.awaitAlive("n-a", "n-c")
	})
}

func TestSameAddressAfterRestart(t *testing.T) {
	t.Parallel()
	runOnNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}, meta: Meta{HTTPAddress: "1"}})
		a.awaitAlive("n-b")
		b.kill()
		again := nw.start(t, "n-b", nodeOptions{listen: b.addr(), meta: Meta{HTTPAddress: "2"}, seedAddresses: []string{a.addr()}})
		a.await("the new incarnation", func([]Peer) bool { p, _ := a.Peer("n-b"); return p.Alive && p.HTTPAddress == "2" })
		again.awaitAlive("n-a")
	})
}

func TestDuplicateIDIsReported(t *testing.T) {
	t.Parallel()
	runOnNetwork(t, func(t *testing.T, nw *testNetwork) {
		n := nw.start(t, "n-a", nodeOptions{})
		nw.start(t, "n-b", nodeOptions{seedAddresses: []string{n.addr()}})
		nw.start(t, "n-b", nodeOptions{seedAddresses: []string{n.addr()}})
		n.await("an ambiguous address", func(peers []Peer) bool { return len(peers) == 1 && peers[0].AliveAtOtherAddress })
	})
}

func TestForeignCluster(t *testing.T) {
	t.Parallel()
	runCase(t, "is not joined", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{meta: Meta{ClusterID: "one"}})
		b := nw.start(t, "n-b", nodeOptions{meta: Meta{ClusterID: "two"}, seedAddresses: []string{a.addr()}})
		a.awaitLog("rejected a node from another cluster")
		b.awaitLog("peer_cluster=one")
		a.awaitAlive()
		b.awaitAlive()
	})
	runCase(t, "is not admitted through a new node that joined both", func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{meta: Meta{ClusterID: "one"}})
		b := nw.start(t, "n-b", nodeOptions{meta: Meta{ClusterID: "two"}})
		c := nw.start(t, "n-c", nodeOptions{seedAddresses: []string{a.addr(), b.addr()}})
		c.awaitAlive("n-a", "n-b")
		a.awaitLog("peer_cluster=two")
		b.awaitLog("peer_cluster=one")
		a.awaitAlive("n-c")
		b.awaitAlive("n-c")
		c.meta.Store(&Meta{ClusterID: "one"})
		c.UpdateMeta()
		c.awaitAlive("n-a")
		b.awaitAlive()
	})
}

func TestPacketsLost(t *testing.T) {
	t.Parallel()
	runOnNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{})
		a.udp.dropWrites.Store(true)
		b.udp.dropWrites.Store(true)
		synctest.Wait()
		if err := a.Join(t.Context(), b.addr()); err != nil {
			t.Fatal(err)
		}
		a.awaitAlive("n-b")
		b.awaitAlive("n-a")
		// With UDP blocked, probes fall back to TCP. The warning is logged only after a TCP probe
		// succeeds.
		a.awaitLog("UDP packets do not reach another node")
		a.awaitAlive("n-b")
		b.meta.Store(&Meta{HTTPAddress: "2"})
		a.await("the new version", func([]Peer) bool { p, _ := a.Peer("n-b"); return p.HTTPAddress == "2" })
	})
}

func TestLongPartitionHeals(t *testing.T) {
	t.Parallel()
	runOnNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		a.awaitAlive("n-b")
		nw.Isolate(b.host.IP())
		a.awaitAlive()
		b.awaitAlive()
		nw.Heal()
		a.awaitAlive("n-b")
		b.awaitAlive("n-a")
	})
}

func TestGarbagePacketsAreCounted(t *testing.T) {
	t.Parallel()
	runOnNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.start(t, "n-a", nodeOptions{})
		b := nw.start(t, "n-b", nodeOptions{seedAddresses: []string{a.addr()}})
		a.awaitAlive("n-b")
		foreign, err := encryptPacket([][]byte{testKey('x')}, []byte("hello"))
		if err != nil {
			t.Fatal(err)
		}
		garbage, err := encryptPacket([][]byte{testKey('a')}, []byte{244, 1, 2, 3})
		if err != nil {
			t.Fatal(err)
		}
		for _, packet := range [][]byte{{}, {1}, []byte("GET / HTTP/1.1\r\n\r\n"), make([]byte, 9000), foreign, garbage, foreign[:20]} {
			if _, err := b.udp.WriteTo(packet, a.udp.LocalAddr()); err != nil {
				t.Fatal(err)
			}
		}
		a.await("the rejected packets to be counted", func([]Peer) bool { return a.rejectedPackets() >= 6 })
		b.meta.Store(&Meta{HTTPAddress: "2"})
		b.UpdateMeta()
		a.await("the new version", func([]Peer) bool { p, _ := a.Peer("n-b"); return p.HTTPAddress == "2" })
	})
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	t.Parallel()
	base := Config{
		NodeID: "n-a", AdvertiseAddress: "127.0.0.1:7701", PacketConn: new(net.UDPConn), Listener: new(net.TCPListener),
		PacketKeys: func() [][]byte { return nil }, LocalMeta: func() Meta { return Meta{} },
	}
	base.Dial = (&testNode{}).refusingDialFunc
	tests := []struct {
		name   string
		change func(*Config)
		want   string
	}{
		{"addresses too long", func(c *Config) {
			c.AdvertiseAddress = strings.Repeat("a", 250) + ":7701"
			c.LocalMeta = func() Meta { return Meta{HTTPAddress: "http://" + strings.Repeat("b", 250)} }
		}, "too long"},
		{"valid", func(*Config) {}, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cfg := base
			tt.change(&cfg)
			_, err := New(cfg)
			if got := errText(err); tt.want == "" && got != "" || !strings.Contains(got, tt.want) {
				t.Errorf("New = %q, want %q", got, tt.want)
			}
		})
	}
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// TestStopWhileJoining checks that stopping a node does not wait for an unresponsive peer, either
// while dialing or while reading from the connection.
func TestStopWhileJoining(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"connecting", "connected"} {
		runCase(t, name, func(t *testing.T, nw *testNetwork) {
			asked, cause := make(chan struct{}, 10), make(chan error, 10)
			n := nw.start(t, "n1", nodeOptions{seedAddresses: []string{"127.0.0.1:1"}, configure: func(cfg *Config) {
				cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
					if name == "connecting" {
						asked <- struct{}{}
						<-ctx.Done()
						cause <- context.Cause(ctx)
						return nil, ctx.Err()
					}
					mine, other := net.Pipe()
					go func() {
						if _, err := other.Read(make([]byte, 1)); err != nil {
							return // the trial connection
						}
						asked <- struct{}{}
						_, err := io.Copy(io.Discard, other) // returns when the node closes its end
						cause <- err
					}()
					return mine, nil
				}
			}})
			<-asked
			startTime := time.Now()
			n.stop()
			if err := <-cause; errors.Is(err, os.ErrDeadlineExceeded) || time.Since(startTime) >= streamTimeout {
				t.Errorf("stop waited for the stream timeout: %v", err)
			}
		})
	}
}

// TestHostNames runs in real time, because Go's resolver cannot be used in a synctest bubble.
func TestHostNames(t *testing.T) {
	t.Parallel()
	nw := &testNetwork{Network: nettest.New(1)}
	advertise := func(addr string) func(*Config) {
		return func(cfg *Config) {
			cfg.AdvertiseAddress, cfg.ProbeInterval, cfg.JoinRetryInterval = addr, 50*time.Millisecond, 20*time.Millisecond
		}
	}
	a := nw.start(t, "n-a", nodeOptions{listen: "127.0.0.1:7701", configure: advertise("localhost:7701")})
	b := nw.start(t, "n-b", nodeOptions{listen: "127.0.0.1:7702", configure: advertise("localhost:7702"), seedAddresses: []string{a.addr()}})
	b.awaitAddress("n-a", "localhost:7701")

	unresolved := nw.start(t, "n-c", nodeOptions{listen: "127.0.0.1:7703", configure: advertise("no..such.host:7703")})
	unresolved.awaitLog("cannot resolve the advertise address yet")
	unresolved.stop()
}
