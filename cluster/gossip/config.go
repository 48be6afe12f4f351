package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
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

	// SeedAddresses lists other nodes to join, as host:port.
	SeedAddresses []string
	// KnownAddresses returns additional addresses to join, such as the last known addresses of the
	// members. It is called on every join attempt and may be nil.
	KnownAddresses func() []string
	// OnDuplicateID is called once per probe interval while two processes use the same node ID. It must
	// not block. Nil does nothing.
	OnDuplicateID func(node, address, otherAddress string)

	// ProbeInterval is the time between liveness probes. Zero means 1s. A dead node is detected
	// after about five intervals.
	ProbeInterval time.Duration
	// JoinRetryInterval is the base delay between attempts to join other nodes. Zero means 500ms.
	// The actual delay depends on this node's state:
	//   - While no peer is alive, the delay starts at this value and doubles up to 10 times this
	//     value.
	//   - While a peer is alive and [Meta.BootstrapUndecided] is true, the delay is 5 times this
	//     value.
	//   - Otherwise, the delay is 60 times this value.
	JoinRetryInterval time.Duration
	// LeaveTimeout limits how long Run spends announcing that this node is leaving. Zero means
	// 350ms.
	LeaveTimeout time.Duration

	// Log receives log messages. Nil discards them.
	Log *slog.Logger
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer
}

func (cfg Config) withDefaults() (Config, error) {
	switch {
	case cfg.NodeID == "" || strings.Contains(cfg.NodeID, incarnationSeparator):
		return cfg, fmt.Errorf("gossip: Config.NodeID %q is not a valid node ID", cfg.NodeID)
	case cfg.PacketConn == nil, cfg.Listener == nil, cfg.Dial == nil, cfg.PacketKeys == nil, cfg.LocalMeta == nil:
		return cfg, errors.New("gossip: Config.PacketConn, Listener, Dial, PacketKeys and LocalMeta are required")
	}
	if _, _, err := net.SplitHostPort(cfg.AdvertiseAddress); err != nil {
		return cfg, fmt.Errorf("the advertise address must be host:port: %w", err)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.OnDuplicateID == nil {
		cfg.OnDuplicateID = func(_, _, _ string) {}
	}
	if cfg.KnownAddresses == nil {
		cfg.KnownAddresses = func() []string { return nil }
	}
	cfg.ProbeInterval = cmp.Or(cfg.ProbeInterval, time.Second)
	cfg.JoinRetryInterval = cmp.Or(cfg.JoinRetryInterval, 500*time.Millisecond)
	cfg.LeaveTimeout = cmp.Or(cfg.LeaveTimeout, 350*time.Millisecond)
	return cfg, nil
}
