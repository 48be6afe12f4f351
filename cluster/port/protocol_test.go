package port

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestIncompatibleNodes connects to and from peers that have a different node protocol version.
func TestIncompatibleNodes(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T, nw sockets.Network) {
		ring := newRing(t)
		for _, protocol := range []int{NodeProtocol - 1, NodeProtocol + 1} {
			var logged testenv.LogBuffer
			node := startTestPort(t, nw, "n1", ring, func(cfg *Config) { cfg.Log = slog.New(slog.NewTextHandler(&logged, nil)) })
			node.serveEcho(ProtoRaft)
			peer := hello{NodeID: "n2", Version: "other", NodeProtocolVersion: protocol}

			conn := tls.Client(dialRaw(t, nw, node.Addr()), ring.ClientConfig(peer.NodeID, ProtoRaft))
			if err := writeHello(conn, peer); err != nil {
				t.Fatal(err)
			}
			if reply, err := readHello(conn, node.cfg.NodeID); err != nil || reply.RejectReason != rejectIncompatible {
				t.Errorf("protocol %d: got reply %+v, %v; want a rejection", protocol, reply, err)
			}
			if checkEcho(conn, "x") == nil {
				t.Errorf("protocol %d: the connection was accepted", protocol)
			}
			conn.Close()
			node.awaitMetric(t, "orrery_port_rejected_total", rejectIncompatible, 1)
			if !strings.Contains(logged.String(), "node n2 (version other) uses node protocol") {
				t.Errorf("protocol %d: log %q does not report the mismatch", protocol, logged.String())
			}

			// This peer accepts every hello.
			addr := startFakeServer(t, nw, func(c net.Conn) {
				server := tls.Server(c, ring.ServerConfig(peer.NodeID, ProtoRaft))
				if _, err := readHello(server, node.cfg.NodeID); err == nil {
					_ = writeHello(server, peer)
				}
			})
			if _, err := node.Dial(t.Context(), ProtoRaft, addr, ""); !errors.Is(err, ErrIncompatibleVersion) || !strings.Contains(err.Error(), "stop all nodes") {
				t.Errorf("protocol %d: Dial = %v, want ErrIncompatibleVersion", protocol, err)
			}
		}
	})
}
