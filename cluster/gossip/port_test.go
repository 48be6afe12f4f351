package gossip

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/cluster/port"
)

// startOnPort runs a node on a real cluster port.
func (nw *testNetwork) startOnPort(t *testing.T, id string, ring *keyring.Ring, o nodeOptions) *testNode {
	t.Helper()
	p, err := port.Listen(port.Config{
		Network: nw.Host("127.0.0.1"), Listen: "127.0.0.1:0", NodeID: id, Version: "test", Keyring: ring,
		ClusterID: func() string { return o.meta.ClusterID },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var running sync.WaitGroup
	running.Go(func() {
		if err := p.Run(ctx); err != nil {
			t.Errorf("Run of the port of %s: %v", id, err)
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	o.configure = func(cfg *Config) {
		_, _ = cfg.PacketConn.Close(), cfg.Listener.Close()
		cfg.AdvertiseAddress, cfg.PacketConn, cfg.Listener, cfg.PacketKeys = p.AdvertisedAddress(), p.PacketConn(), p.Listener(port.ProtoGossip), ring.GossipKeys
		cfg.Dial = func(ctx context.Context, addr, node string) (net.Conn, error) {
			conn, err := p.Dial(ctx, port.ProtoGossip, addr, node)
			if err != nil {
				return nil, err
			}
			return conn, nil
		}
	}
	return nw.start(t, id, o)
}

func newRing(t *testing.T, keys ...string) *keyring.Ring {
	t.Helper()
	ring, err := keyring.New(keys...)
	if err != nil {
		t.Fatal(err)
	}
	return ring
}

func TestOverTheClusterPort(t *testing.T) {
	t.Parallel()
	runOnNetwork(t, func(t *testing.T, nw *testNetwork) {
		one, two := keyring.GenerateKey(), keyring.GenerateKey()
		rings := []*keyring.Ring{newRing(t, one), newRing(t, one), newRing(t, two)}
		a := nw.startOnPort(t, "n-a", rings[0], nodeOptions{meta: Meta{ClusterID: "c"}})
		b := nw.startOnPort(t, "n-b", rings[1], nodeOptions{seedAddresses: []string{a.addr()}})
		a.awaitAlive("n-b")
		b.awaitAlive("n-a")

		// A wrong key is logged.
		c := nw.startOnPort(t, "n-c", rings[2], nodeOptions{seedAddresses: []string{a.addr()}})
		c.awaitLog("cluster key")
		a.awaitAlive("n-b")

		// A foreign cluster is logged.
		c.stop()
		c = nw.startOnPort(t, "n-c", newRing(t, one), nodeOptions{meta: Meta{ClusterID: "d"}, seedAddresses: []string{a.addr()}})
		c.awaitLog("belongs to another cluster (c), not to this node's cluster (d)")
		a.awaitAlive("n-b")

		// The key is rotated while nodes run.
		for i, keys := range [][]string{{one, two}, {two, one}, {two}} {
			for _, ring := range rings[:2] {
				if _, err := ring.SetKeys(keys...); err != nil {
					t.Fatal(err)
				}
			}
			b.meta.Store(&Meta{BootstrapExpect: i + 1})
			b.UpdateMeta()
			a.await("the new metadata", func([]Peer) bool { p, _ := a.Peer("n-b"); return p.Alive && p.BootstrapExpect == i+1 })
		}
	})
}
