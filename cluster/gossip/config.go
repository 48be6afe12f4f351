package gossip

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Config configures gossip on one node.
type Config struct {
	// NodeID is the ID of this node. Required.
	NodeID string
	// AdvertiseAddress is the host:port at which other nodes reach this node's cluster port.
	// Required. The host must not be empty or a wildcard address; the port package checks this. If
	// the host is a DNS name, Run resolves it at startup.
	AdvertiseAddress string
	// PacketConn receives packets and Listener accepts streams, both at AdvertiseAddress. They are
	// closed when Run ends. Required.
	PacketConn net.PacketConn
	Listener   net.Listener
	// Dial opens a stream to addr. node is the ID that the remote node must have, or "" to accept
	// any node. Its errors are shown to operators. Required.
	Dial func(ctx context.Context, addr, node string) (net.Conn, error)
	// PacketKeys returns the 32-byte packet encryption keys. Outgoing packets are encrypted with
	// the first key. Incoming packets may be encrypted with any of the keys. PacketKeys is called
	// for every packet. Required.
	PacketKeys func() [][]byte
	// LocalMeta returns the metadata that this node advertises; see Gossip.UpdateMeta. Required.
	LocalMeta func() Meta

	// SeedAddresses returns other nodes to join, as host:port. It is called on every join attempt and
	// may be nil.
	SeedAddresses func() []string

	// ProbeInterval is the time between liveness probes. Zero means 1s. A dead node is detected
	// after about five intervals.
	ProbeInterval time.Duration
	// JoinRetryInterval is the first delay between attempts to join other nodes. It doubles up to
	// maxJoinRetryInterval. Zero means 500ms.
	JoinRetryInterval time.Duration

	// Log receives log messages. Nil discards them.
	Log *slog.Logger
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer
}

func (cfg Config) withDefaults() Config {
	cfg.Log = obs.OrDiscard(cfg.Log)
	if cfg.SeedAddresses == nil {
		cfg.SeedAddresses = func() []string { return nil }
	}
	cfg.ProbeInterval = cmp.Or(cfg.ProbeInterval, time.Second)
	cfg.JoinRetryInterval = cmp.Or(cfg.JoinRetryInterval, 500*time.Millisecond)
	return cfg
}
