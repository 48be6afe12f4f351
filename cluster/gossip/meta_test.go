package gossip

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func (*testNode) refusingDialFunc(context.Context, string, string) (net.Conn, error) {
	return nil, net.ErrClosed
}

func FuzzDecodeWireMeta(f *testing.F) {
	b, err := wireMeta{Meta: Meta{ClusterID: "c", HTTPAddress: "http://h", BootstrapExpect: 3, BootstrapUndecided: true}, HostnameAddress: "h:1"}.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte{})
	f.Add([]byte{0xdf, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeWireMeta(b)
		if err != nil {
			return
		}
		if again, err := m.encode(); err == nil {
			if back, err := decodeWireMeta(again); err != nil || back != m {
				t.Errorf("round trip of %+v = %+v, %v", m, back, err)
			}
		}
	})
}

func FuzzDecryptPacket(f *testing.F) {
	packet, err := encryptPacket([][]byte{testKey('a')}, []byte("hello"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(packet)
	f.Add([]byte{packetVersion})
	f.Fuzz(func(t *testing.T, b []byte) {
		plain, err := decryptPacket([][]byte{testKey('b'), testKey('a')}, b)
		if err == nil && string(plain) != "hello" {
			t.Errorf("a forged packet was decrypted to %q", plain)
		}
	})
}

func TestWireMetaIgnoresUnknownFields(t *testing.T) {
	t.Parallel()
	// {"m": {"c": "x", "new": [1, {"a": 2}]}, "also": 1}
	b := []byte(`{"m":{"c":"x","new":[1]},"also":1}`)
	m, err := decodeWireMeta(b)
	if err != nil || m.Meta.ClusterID != "x" {
		t.Errorf("decodeWireMeta = %+v, %v; want cluster ID x", m, err)
	}
}

func TestNewestLiveIncarnationWins(t *testing.T) {
	t.Parallel()
	r := &peerRegistry{incarnations: make(map[string]*incarnation)}
	put := func(at int64, version string, alive bool) {
		b, err := wireMeta{Meta: Meta{HTTPAddress: version}}.encode()
		if err != nil {
			t.Fatal(err)
		}
		r.recordIncarnation(&memberlist.Node{Name: incarnationName("n-b", time.Unix(at, 0)), Addr: net.IPv4(127, 0, 0, 1), Port: 1, Meta: b}, alive)
	}
	want := func(version string, alive bool) {
		t.Helper()
		peers := r.peers("n-a", "")
		if len(peers) != 1 || peers[0].HTTPAddress != version || peers[0].Alive != alive {
			t.Errorf("got %+v, want version %s", peers, version)
		}
	}
	put(2, "second", true)
	want("second", true)
	put(1, "first", true)
	want("second", true)
	put(3, "third", true)
	want("third", true)
	put(3, "third", false)
	want("second", true)
	put(2, "second", false)
	put(1, "first", false)
	want("third", false)
	if p := r.peers("n-b", ""); len(p) != 0 {
		t.Errorf("peers includes the node itself: %+v", p)
	}
}
