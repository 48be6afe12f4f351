package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/cluster/bootstrap"
	"github.com/orrery-io/orrery/cluster/gossip"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/cluster/link"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/cluster/transport"
)

// bootstrapFileName is the file in which founding keeps its promises.
const bootstrapFileName = "founding.json"

// network is what joins this node with others: the cluster port, and what runs over
// it. A node alone has none.
type network struct {
	node      string // the id of this one
	ring      *keyring.Ring
	port      *port.Port
	mesh      *link.Mesh
	gossip    *gossip.Gossip
	founding  *bootstrap.Bootstrapper
	transport *transport.Transport
	conflicts *membership.Conflicts
	opened    time.Time
	outdated  atomic.Pointer[error] // see admitPeer
	claim     addressClaim
}

// openNetwork opens the cluster port and makes s.net. It starts nothing.
func (s *Server) openNetwork() (err error) {
	cfg := &s.cfg
	if err := s.validateNetworkConfig(); err != nil {
		return err
	}
	n := &network{node: s.data.id.Node, opened: time.Now(), conflicts: membership.NewConflicts(cfg.Log)}
	s.net = n
	if n.ring, err = keyring.Load(cfg.KeyFile); err != nil {
		return err
	}
	s.onReload("cluster key", n.ring.Reload, cfg.KeyFile)
	id := s.data.id.Node
	if n.port, err = port.Listen(port.Config{
		Listen:        cfg.Cluster,
		Advertise:     cfg.Advertise,
		Node:          id,
		Version:       cfg.Version,
		Cluster:       s.clusterID,
		Ring:          n.ring,
		Admit:         s.admitPeer,
		OnClone:       s.onClone,
		OnMismatch:    s.onMismatch,
		MaxHandshakes: s.sockets.handshakes,
		Log:           cfg.Log,
		Registerer:    s.metrics,
	}); err != nil {
		return err
	}
	n.mesh = link.New(linkMemory(s.memory, link.Config{
		Node:       id,
		Dial:       s.dialLink,
		Listener:   n.port.Listener(port.ProtoLink),
		PeerID:     peerNodeID,
		Log:        cfg.Log,
		Registerer: s.metrics,
	}))
	n.transport = transport.New(transport.Config{
		Listener: n.port.Listener(port.ProtoRaft),
		Dial:     s.dialRaft,
		Address:  s.addressOf,
		Log:      cfg.Log,
	})
	if n.gossip, err = gossip.New(gossip.Config{
		Node:           id,
		Advertise:      n.port.Advertise(),
		PacketConn:     n.port.PacketConn(),
		Listener:       n.port.Listener(port.ProtoGossip),
		Dial:           s.dialGossip,
		Keys:           n.ring.GossipKeys,
		Meta:           s.gossipMeta,
		Join:           cfg.Join,
		KnownAddresses: s.data.peers,
		OnDuplicate:    n.conflicts.DuplicateID,
		Log:            cfg.Log,
		Registerer:     s.metrics,
	}); err != nil {
		return err
	}
	n.founding, err = bootstrap.New(bootstrap.Config{
		Node:       id,
		Address:    n.port.Advertise(),
		File:       s.data.join(bootstrapFileName),
		Expect:     cfg.BootstrapExpect,
		Cluster:    s.storedClusterID,
		HoldReason: s.bootstrapDelayReason,
		Peers:      n.gossip.Peers,
		OnChange:   n.gossip.OnChange,
		Call:       n.mesh.Call,
		Log:        cfg.Log,
	})
	if err == nil {
		n.founding.OnChange(n.gossip.UpdateMeta)
	}
	return err
}

// validateNetworkConfig says what is wrong with what the node was told about others.
func (s *Server) validateNetworkConfig() error {
	cfg := &s.cfg
	switch {
	case cfg.KeyFile == "":
		return configErrorf("a node of a cluster needs the cluster key; make one with `orrery cluster key --out FILE`, give the same file to every node, and name it with --cluster-key-file")
	case cfg.BootstrapExpect == 1 && len(cfg.Join) > 0:
		return configErrorf("--bootstrap-expect 1 starts a new cluster, and --join enters an existing one; use only one of the two (--join, if the cluster already exists)")
	case cfg.BootstrapExpect < 0:
		return configErrorf("--bootstrap-expect %d is no number of nodes; give the number of nodes that begin the cluster together, such as 3", cfg.BootstrapExpect)
	case cfg.BootstrapExpect == 0 && len(cfg.Join) == 0 && s.data.id.Cluster == "" && len(s.data.peers()) == 0:
		return configErrorf("this node knows no other node; name one with --join HOST:PORT, or start a new cluster with --bootstrap-expect 3 and --join on each of its first three nodes")
	}
	for _, addr := range cfg.Join {
		if host, p, err := net.SplitHostPort(addr); err != nil || host == "" || p == "" {
			return configErrorf("--join %q is no address of a cluster port, such as 10.0.0.1:7701", addr)
		}
	}
	return nil
}

func (s *Server) dialLink(ctx context.Context, node string) (net.Conn, error) {
	addr := s.addressOf(node)
	if addr == "" {
		return nil, fmt.Errorf("the address of node %s is not known", node)
	}
	return s.net.port.Dial(ctx, port.ProtoLink, addr, node)
}

func (s *Server) dialRaft(ctx context.Context, node, addr string) (net.Conn, error) {
	return s.net.port.Dial(ctx, port.ProtoRaft, addr, node)
}

func (s *Server) dialGossip(ctx context.Context, addr, node string) (net.Conn, error) {
	return s.net.port.Dial(ctx, port.ProtoGossip, addr, node)
}

// peerNodeID is the node at the other end of a connection of the cluster port.
func peerNodeID(c net.Conn) string {
	if c, ok := c.(*port.Conn); ok {
		return c.Peer().Node
	}
	return ""
}

// storedClusterID is the cluster that this node has been a member of, "" for none.
func (s *Server) storedClusterID() string { return cmp.Or(s.machine.ClusterID(), s.data.clusterID()) }

// clusterID is the cluster that this node belongs to, or is about to begin; "" while
// there is none.
func (s *Server) clusterID() string {
	id := s.storedClusterID()
	if id == "" && s.net != nil && s.net.founding != nil {
		id = s.net.founding.ClusterID()
	}
	return id
}

// gossipMeta is what this node tells the others about itself.
func (s *Server) gossipMeta() gossip.Meta {
	fresh := s.net != nil && s.net.founding != nil && s.net.founding.Undecided()
	return gossip.Meta{
		Cluster: s.clusterID(), HTTP: s.url, Version: s.cfg.Version,
		Expect: s.cfg.BootstrapExpect, Fresh: fresh, Draining: s.draining.Load(),
	}
}

// addressOf returns the cluster address of a node, or "" if it is unknown. Gossip has the latest
// address. If it reports two, the Raft configuration decides, so that a clone receives no traffic.
func (s *Server) addressOf(node string) string {
	if s.net == nil || s.node == nil {
		return ""
	}
	if node == s.net.node {
		return s.net.port.Advertise() // raft asks for it with each message
	}
	p, _ := s.net.gossip.Peer(node)
	if p.Address != "" && !p.Ambiguous {
		return p.Address
	}
	member, _ := membership.FindServer(s.node.Status().Servers, node)
	return cmp.Or(member.KnownAddress(), p.Address)
}

// advertisedURL is where others reach the API of this node, with the scheme that it
// speaks. A node without TLS may have a proxy before it that speaks https.
func advertisedURL(explicit, listening, clusterAddr string, tls bool) (string, error) {
	if explicit != "" {
		u, err := url.Parse(explicit)
		if err != nil || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" || u.Scheme != "http" && u.Scheme != "https" {
			return "", configErrorf("%q is no URL such as http://10.0.0.5:7700; give one with --http-advertise", explicit)
		}
		if tls && u.Scheme == "http" {
			return "", configErrorf("this node speaks https, and --http-advertise is %s; advertise https://%s", explicit, u.Host)
		}
		return u.Scheme + "://" + u.Host, nil
	}
	host, p, err := net.SplitHostPort(listening)
	if err != nil {
		return "", err
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if host, _, err = net.SplitHostPort(cmp.Or(clusterAddr, "127.0.0.1:0")); err != nil {
			return "", err
		}
	}
	if tls {
		return "https://" + net.JoinHostPort(host, p), nil
	}
	return "http://" + net.JoinHostPort(host, p), nil
}

// serve registers what other nodes may ask of this one.
func (n *network) serve(s *Server) {
	for method, h := range s.node.Handlers() {
		n.mesh.Handle(method, h)
	}
	for method, h := range n.founding.Handlers() {
		n.mesh.Handle(method, h)
	}
	n.mesh.Handle(methodDrain, s.handleDrain)
}

// run starts what the nodes speak over, lowest first.
func (n *network) run(begin func(name string, run func(context.Context) error), log *slog.Logger) {
	begin("cluster port", n.port.Run)
	begin("cluster key", func(ctx context.Context) error {
		n.ring.Watch(ctx, log)
		return nil
	})
	begin("links", n.mesh.Run)
	begin("gossip", n.gossip.Run)
}

// close releases what was opened and never run.
func (n *network) close() {
	if n.transport != nil {
		_ = n.transport.Close()
	}
	if n.port != nil {
		n.port.Close()
	}
}

// bootstrapStatus says what this node waits for before it belongs to a cluster.
func (s *Server) bootstrapStatus() string { return s.net.founding.WaitReason() }
