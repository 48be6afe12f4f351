package port

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// ALPN protocol names of the cluster port.
const (
	ProtoRaft   = "orrery-raft/1"
	ProtoLink   = "orrery-link/1"
	ProtoGossip = "orrery-gossip/1"
)

// Config configures a node's cluster port.
type Config struct {
	// Listen is the host:port to bind for TCP and UDP. An empty host means all addresses, and port
	// 0 selects a port that is free for both protocols. Required.
	Listen string
	// AdvertiseAddress is the host or host:port at which other nodes reach this node. If it has no
	// port, the bound port is used. If it is empty, the host comes from Config.Listen. A wildcard
	// host in Config.Listen, such as 0.0.0.0, is replaced with a private address of the machine.
	AdvertiseAddress string
	// Network opens the sockets. Nil means sockets.System.
	Network sockets.Network
	// NodeID is the ID of this node. Required.
	NodeID string
	// Version is the Orrery version, which is sent to peers.
	Version string
	// ClusterID returns the ID of this node's cluster, or "" if it has none yet. It is called for
	// each connection. A nil function is treated as returning "".
	ClusterID func() string
	// Keyring holds the cluster keys. Required.
	Keyring *keyring.Ring
	// OnPeerMismatch is called when a peer has the cluster key but is rejected for one of these
	// reasons:
	//   - The peer belongs to another cluster.
	//   - The peer expected to reach a different node at this address.
	//
	// The function must not block. It may be nil.
	OnPeerMismatch func(PeerMismatch)
	// AllowPeer decides whether to keep a connection to another node of this node's cluster. It is
	// called for inbound and outbound connections, and must not block. If it is nil, all such nodes
	// are allowed. memberAtIndex is the result of the other node's MemberAtIndex for this node.
	AllowPeer func(node, address string, memberAtIndex uint64) bool
	// MemberAtIndex returns this node's applied log index if it lists the given node as a member,
	// and zero otherwise. It must not block. A nil function is treated as returning zero.
	MemberAtIndex func(node string) uint64
	// OnClone is called when this node has contact with another process that has the same node ID.
	// The "older" parameter is true if the other process started before this process. OnClone must
	// not block. It may be nil.
	OnClone func(address string, older bool)

	// HandshakeTimeout is the time allowed, once the TCP connection is established, for the TLS
	// handshake and the exchange of hello messages. Connecting may take as long again. Zero means 5s.
	HandshakeTimeout time.Duration
	// MaxPendingHandshakes is the maximum number of inbound connections that have not authenticated
	// yet. Zero means 512.
	MaxPendingHandshakes int

	// Log receives log messages. Nil discards them.
	Log *slog.Logger
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer
}

// PeerMismatch describes a peer that has the correct cluster key, but whose connection was rejected
// for another reason.
type PeerMismatch struct {
	// NodeID, Address and ClusterID identify the peer. ClusterID is empty if it belongs to no
	// cluster.
	NodeID, Address, ClusterID string
	// ExpectedNodeID is set if the peer dialed this node's address but expected to find a different
	// node there. It holds the ID that the peer expected.
	ExpectedNodeID string
}

func (cfg Config) withDefaults() Config {
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() string { return "" }
	}
	if cfg.AllowPeer == nil {
		cfg.AllowPeer = func(string, string, uint64) bool { return true }
	}
	if cfg.MemberAtIndex == nil {
		cfg.MemberAtIndex = func(string) uint64 { return 0 }
	}
	if cfg.OnClone == nil {
		cfg.OnClone = func(string, bool) {}
	}
	if cfg.OnPeerMismatch == nil {
		cfg.OnPeerMismatch = func(PeerMismatch) {}
	}

	cfg.Log = obs.OrDiscard(cfg.Log)
	cfg.Network = cmp.Or(cfg.Network, sockets.System)
	cfg.HandshakeTimeout = cmp.Or(cfg.HandshakeTimeout, 5*time.Second)
	cfg.MaxPendingHandshakes = cmp.Or(cfg.MaxPendingHandshakes, 512)
	return cfg
}
