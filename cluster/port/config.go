package port

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/prometheus/client_golang/prometheus"
)

// The protocols of the cluster port.
const (
	ProtoRaft   = "orrery-raft/1"
	ProtoLink   = "orrery-link/1"
	ProtoGossip = "orrery-gossip/1"
)

// Config describes the cluster port of a node.
type Config struct {
	// Listen is where to listen, TCP and UDP, as host:port. No host means all
	// addresses of the machine, port 0 any that is free for both. Required.
	Listen string
	// AdvertiseAddress is how other nodes reach this one, as host:port or host; without a
	// port it is that of Listen. Empty means the host of Listen or, when that means all
	// addresses, the private address of the machine.
	AdvertiseAddress string
	// NodeID is the id of this node. Required.
	NodeID string
	// Version of the program; the other side may see it.
	Version string
	// ClusterID returns the id of the cluster, "" while this node belongs to none. It is
	// asked for each connection. Nil means none.
	ClusterID func() string
	// Keyring has the cluster keys. Required.
	Keyring *keyring.Ring
	// OnPeerMismatch is called when a peer has the key but belongs to another cluster, or wants to reach
	// another node. It must not block. Nil does nothing.
	OnPeerMismatch func(PeerMismatch)
	// AllowPeer decides whether to keep a connection, in either direction, to another node that belongs to
	// this node's cluster. It must not block. Nil admits all.
	AllowPeer func(node, address string) bool
	// OnClone is called on contact with another process that has this node's ID. older is true if that
	// process started first. It must not block. Nil does nothing.
	OnClone func(address string, older bool)

	// HandshakeTimeout is how long a connection may take until both sides have said
	// hello, from the moment it is there; zero means 5s.
	HandshakeTimeout time.Duration
	// DialTimeout is how long Dial waits for a connection; zero means 5s.
	DialTimeout time.Duration
	// MaxPendingHandshakes is how many connections that others have made may be there before
	// their handshake is done; zero means 512.
	MaxPendingHandshakes int
	// AcceptBacklog is how many connections of one protocol may wait for Accept; those
	// beyond are refused. Zero means 128.
	AcceptBacklog int

	// Log gets what the port has to tell; nil means nowhere.
	Log *slog.Logger
	// Registerer gets the metrics; nil means none.
	Registerer prometheus.Registerer
}

// PeerMismatch describes a peer whose connection was rejected although it has the cluster key.
type PeerMismatch struct {
	// NodeID, Address and ClusterID identify the peer. ClusterID is empty if it belongs to no
	// cluster.
	NodeID, Address, ClusterID string
	// ExpectedNodeID is set if the peer dialed this node's address to reach another node.
	ExpectedNodeID string
}

func (cfg Config) withDefaults() (Config, error) {
	switch {
	case cfg.Listen == "":
		return cfg, errors.New("port: Config.Listen is required")
	case cfg.NodeID == "":
		return cfg, errors.New("port: Config.NodeID is required")
	case cfg.Keyring == nil:
		return cfg, errors.New("port: Config.Keyring is required")
	}
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() string { return "" }
	}
	if cfg.AllowPeer == nil {
		cfg.AllowPeer = func(_, _ string) bool { return true }
	}
	if cfg.OnClone == nil {
		cfg.OnClone = func(string, bool) {}
	}
	if cfg.OnPeerMismatch == nil {
		cfg.OnPeerMismatch = func(PeerMismatch) {}
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.HandshakeTimeout = cmp.Or(cfg.HandshakeTimeout, 5*time.Second)
	cfg.DialTimeout = cmp.Or(cfg.DialTimeout, 5*time.Second)
	cfg.MaxPendingHandshakes = cmp.Or(cfg.MaxPendingHandshakes, 512)
	cfg.AcceptBacklog = cmp.Or(cfg.AcceptBacklog, 128)
	return cfg, nil
}
