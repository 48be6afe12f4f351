package peers

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/bootstrap"
	"github.com/orrery-io/orrery/cluster/gossip"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/cluster/link"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/cluster/transport"
	"github.com/orrery-io/orrery/server/internal/configerr"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/internal/reload"
	"github.com/prometheus/client_golang/prometheus"
)

// Config configures a Network. Package server documents the fields that it passes on.
type Config struct {
	Listen, Advertise string
	Join              []string
	BootstrapExpect   int
	KeyFile           string
	Version           string

	Data    *datadir.Dir
	Machine Machine
	// HTTPURL returns the advertised URL of this node's API.
	HTTPURL func() string
	// IsDraining reports whether this node is being drained, and SetDraining changes that.
	Draining func() bool
	Drain    func(ctx context.Context, on bool) error
	// OnMembersSynced is called after each pass of SyncMembers, when PeerURLs may have changed.
	OnSync func()

	// MaxHandshakes limits the unauthenticated connections on the cluster port.
	MaxHandshakes int
	// LinkQueueBytes and LinkRequestBytes are link.Config.MaxSendQueueBytes and MaxActiveRequestBytes.
	LinkQueueBytes, LinkRequestBytes int

	Reloader   *reload.Registry
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Machine is the part of *fsm.Machine that a Network uses.
type Machine interface {
	ClusterID() string
	Configuration() (index uint64, encoded []byte)
}

// Node is the part of *cluster.Node that a Network uses.
type Node interface {
	Status() cluster.Status
	Handlers() map[string]cluster.Handler
}

// Network is the cluster port and the protocols that run over it.
type Network struct {
	cfg          Config
	id           string
	node         Node // nil until AttachNode
	keyring      *keyring.Ring
	port         *port.Port
	mesh         *link.Mesh
	gossip       *gossip.Gossip
	bootstrap    *bootstrap.Bootstrapper
	transport    *transport.Transport
	conflicts    *membership.Conflicts
	openedAt     time.Time
	outdatedErr  atomic.Pointer[error] // see admitPeer
	addressClaim addressClaim
}

// Open validates cfg and opens the cluster port. It starts nothing.
func Open(cfg Config) (*Network, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Network{cfg: cfg, id: cfg.Data.NodeID(), openedAt: time.Now(), conflicts: membership.NewConflicts(cfg.Log)}
	if err := n.open(); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

func (n *Network) open() (err error) {
	cfg := &n.cfg
	if n.keyring, err = keyring.Load(cfg.KeyFile); err != nil {
		return err
	}
	cfg.Reloader.Add("cluster key", n.keyring.Reload, cfg.KeyFile)
	id := n.id
	if n.port, err = port.Listen(port.Config{
		Listen:               cfg.Listen,
		AdvertiseAddress:     cfg.Advertise,
		NodeID:               id,
		Version:              cfg.Version,
		ClusterID:            n.clusterID,
		Keyring:              n.keyring,
		AllowPeer:            n.admitPeer,
		OnClone:              n.onClone,
		OnPeerMismatch:       n.onMismatch,
		MaxPendingHandshakes: cfg.MaxHandshakes,
		Log:                  cfg.Log,
		Registerer:           cfg.Registerer,
	}); err != nil {
		return err
	}
	n.mesh = link.New(link.Config{
		MaxSendQueueBytes:     cfg.LinkQueueBytes,
		MaxActiveRequestBytes: cfg.LinkRequestBytes,
		NodeID:                id,
		Dial:                  n.dialLink,
		Listener:              n.port.Listener(port.ProtoLink),
		PeerID:                peerNodeID,
		Log:                   cfg.Log,
		Registerer:            cfg.Registerer,
	})
	n.transport = transport.New(transport.Config{
		Listener:      n.port.Listener(port.ProtoRaft),
		Dial:          n.dialRaft,
		LookupAddress: n.addressOf,
		Log:           cfg.Log,
	})
	if n.gossip, err = gossip.New(gossip.Config{
		NodeID:           id,
		AdvertiseAddress: n.port.AdvertisedAddress(),
		PacketConn:       n.port.PacketConn(),
		Listener:         n.port.Listener(port.ProtoGossip),
		Dial:             n.dialGossip,
		PacketKeys:       n.keyring.GossipKeys,
		LocalMeta:        n.gossipMeta,
		SeedAddresses:    cfg.Join,
		KnownAddresses:   n.cfg.Data.PeerAddresses,
		OnDuplicateID:    n.conflicts.RecordDuplicateID,
		Log:              cfg.Log,
		Registerer:       cfg.Registerer,
	}); err != nil {
		return err
	}
	n.bootstrap, err = bootstrap.New(bootstrap.Config{
		NodeID:               id,
		Address:              n.port.AdvertisedAddress(),
		StateFile:            n.cfg.Data.Join(datadir.BootstrapFile),
		ExpectedNodes:        cfg.BootstrapExpect,
		ClusterID:            n.storedClusterID,
		BootstrapDelayReason: n.bootstrapDelayReason,
		Peers:                n.gossip.Peers,
		OnPeersChange:        n.gossip.OnChange,
		Call:                 n.mesh.Call,
		Log:                  cfg.Log,
	})
	if err == nil {
		n.bootstrap.OnChange(n.gossip.UpdateMeta)
	}
	return err
}

// validate checks the cluster flags.
func (cfg *Config) validate() error {
	switch {
	case cfg.KeyFile == "":
		return configerr.Errorf("a node of a cluster needs the cluster key; make one with `orrery cluster key --out FILE`, give the same file to every node, and name it with --cluster-key-file")
	case cfg.BootstrapExpect == 1 && len(cfg.Join) > 0:
		return configerr.Errorf("--bootstrap-expect 1 starts a new cluster, and --join enters an existing one; use only one of the two (--join, if the cluster already exists)")
	case cfg.BootstrapExpect < 0:
		return configerr.Errorf("--bootstrap-expect %d is no number of nodes; give the number of nodes that begin the cluster together, such as 3", cfg.BootstrapExpect)
	case cfg.BootstrapExpect == 0 && len(cfg.Join) == 0 && cfg.Data.ClusterID() == "" && len(cfg.Data.PeerAddresses()) == 0:
		return configerr.Errorf("this node knows no other node; name one with --join HOST:PORT, or start a new cluster with --bootstrap-expect 3 and --join on each of its first three nodes")
	}
	for _, addr := range cfg.Join {
		if host, p, err := net.SplitHostPort(addr); err != nil || host == "" || p == "" {
			return configerr.Errorf("--join %q is no address of a cluster port, such as 10.0.0.1:7701", addr)
		}
	}
	return nil
}

func (n *Network) dialLink(ctx context.Context, node string) (net.Conn, error) {
	addr := n.addressOf(node)
	if addr == "" {
		return nil, fmt.Errorf("the address of node %s is not known", node)
	}
	return n.port.Dial(ctx, port.ProtoLink, addr, node)
}

func (n *Network) dialRaft(ctx context.Context, node, addr string) (net.Conn, error) {
	return n.port.Dial(ctx, port.ProtoRaft, addr, node)
}

func (n *Network) dialGossip(ctx context.Context, addr, node string) (net.Conn, error) {
	return n.port.Dial(ctx, port.ProtoGossip, addr, node)
}

// peerNodeID returns the ID of the node at the other end of a cluster port connection.
func peerNodeID(c net.Conn) string {
	if c, ok := c.(*port.Conn); ok {
		return c.Peer().NodeID
	}
	return ""
}

// storedClusterID returns the ID of the cluster that this node has been a member of, or "".
func (n *Network) storedClusterID() string {
	return cmp.Or(n.cfg.Machine.ClusterID(), n.cfg.Data.ClusterID())
}

// storedOrPendingClusterID returns the ID of the cluster that this node belongs to or is about to bootstrap, or
// "".
func (n *Network) clusterID() string {
	id := n.storedClusterID()
	if id == "" && n.bootstrap != nil {
		id = n.bootstrap.ClusterID()
	}
	return id
}

// gossipMeta returns the metadata that this node gossips about itself.
func (n *Network) gossipMeta() gossip.Meta {
	undecided := n.bootstrap != nil && n.bootstrap.Undecided()
	return gossip.Meta{
		ClusterID: n.clusterID(), HTTPAddress: n.cfg.HTTPURL(), Version: n.cfg.Version,
		BootstrapExpect: n.cfg.BootstrapExpect, BootstrapUndecided: undecided, Draining: n.cfg.Draining(),
	}
}

// addressOf returns the cluster address of a node, or "" if it is unknown. Gossip has the latest
// address. If it reports two, the Raft configuration decides, so that a clone receives no traffic.
func (n *Network) addressOf(node string) string {
	if n.node == nil {
		return ""
	}
	if node == n.id {
		return n.port.AdvertisedAddress() // raft asks for it with each message
	}
	p, _ := n.gossip.Peer(node)
	if p.Address != "" && !p.AliveAtOtherAddress {
		return p.Address
	}
	member, _ := membership.FindServer(n.node.Status().Servers, node)
	return cmp.Or(membership.KnownAddress(member), p.Address)
}

// StartComponents passes the network's components to start, in dependency order.
func (n *Network) StartComponents(start func(name string, run func(context.Context) error)) {
	start("cluster port", n.port.Run)
	start("cluster key", func(ctx context.Context) error {
		n.keyring.Watch(ctx, n.cfg.Log)
		return nil
	})
	start("links", n.mesh.Run)
	start("gossip", n.gossip.Run)
}

// Close releases the cluster port and the transport.
func (n *Network) Close() {
	if n.transport != nil {
		_ = n.transport.Close()
	}
	if n.port != nil {
		n.port.Close()
	}
}

// Configure sets the fields of cfg that connect a Raft node to this network.
func (n *Network) Configure(cfg *cluster.Config) {
	cfg.Transport, cfg.SnapshotProgress = n.transport, n.transport.SnapshotProgress
	cfg.Bootstrap, cfg.SeedNodeIDs = n.bootstrap.Run, n.bootstrap.SeedNodeIDs
	cfg.WasMember = n.cfg.Data.HasSeenMember
	cfg.Peers, cfg.RaftAddress, cfg.Conflicts = n.mesh, n.port.AdvertisedAddress(), n.conflicts
}

// AttachNode connects the Raft node that was created after ConfigureRaftNode, and registers the RPC
// handlers. Call it before StartComponents.
func (n *Network) AttachNode(node Node) {
	n.node = node
	for method, h := range node.Handlers() {
		n.mesh.Handle(method, h)
	}
	for method, h := range n.bootstrap.Handlers() {
		n.mesh.Handle(method, h)
	}
	n.mesh.Handle(methodDrain, n.handleDrain)
}

// Addr returns the advertised address of the cluster port.
func (n *Network) Addr() string { return n.port.AdvertisedAddress() }

// Mesh returns the RPC links to the other nodes.
func (n *Network) Mesh() *link.Mesh { return n.mesh }

// Join looks for a cluster at addr.
func (n *Network) Join(ctx context.Context, addr string) error { return n.gossip.Join(ctx, addr) }

// UpdateGossipMeta gossips this node's current metadata, such as whether it is draining.
func (n *Network) UpdateMeta() { n.gossip.UpdateMeta() }

// BootstrapStatus describes what this node is waiting for before it belongs to a cluster.
func (n *Network) BootstrapStatus() string { return n.bootstrap.WaitReason() }
