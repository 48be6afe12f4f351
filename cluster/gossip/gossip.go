package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster/internal/logrepeat"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Gossip runs the gossip protocol on one node. Its methods are safe for concurrent use.
type Gossip struct {
	cfg             Config
	log             *slog.Logger
	repeats         logrepeat.Filter
	rejectedPackets prometheus.Counter
	incarnationName string // this process's name in memberlist
	encodedMeta     atomic.Pointer[[]byte]
	ownMeta         atomic.Pointer[Meta]
	knownPeers      *peerRegistry
	peersChanged    chan struct{}                  // capacity 1; a peer joined, left or changed
	metaUpdated     chan struct{}                  // capacity 1; UpdateMeta was called
	running         atomic.Pointer[memberlistNode] // nil unless Run is running
	suggestedAddrs  chan string                    // capacity 1; see JoinInBackground

	triedAllSeeds atomic.Bool // every configured address has been tried once

	mu       sync.Mutex
	onChange []func()
}

// memberlistNode is the part of *memberlist.Memberlist that Gossip uses. It is an interface to
// reduce build time: memberlist.Memberlist contains a generic B-tree, which Go would otherwise
// compile again in every package that refers to Gossip, even indirectly.
type memberlistNode interface {
	Join(addrs []string) (int, error)
	UpdateNode(timeout time.Duration) error
	Leave(timeout time.Duration) error
	Shutdown() error
}

// New returns a Gossip. It starts no goroutines. Its errors are written for the
// operator who starts the node.
func New(cfg Config) (*Gossip, error) {
	cfg = cfg.withDefaults()
	g := &Gossip{
		cfg:             cfg,
		log:             cfg.Log,
		incarnationName: incarnationName(cfg.NodeID, time.Now()),
		knownPeers:      &peerRegistry{incarnations: make(map[string]*incarnation)},
		peersChanged:    make(chan struct{}, 1),
		metaUpdated:     make(chan struct{}, 1),
		suggestedAddrs:  make(chan string, 1),
		rejectedPackets: metric.Counter(cfg.Registerer, "orrery_gossip_packets_rejected_total",
			"Gossip packets that could not be decrypted with any of this node's cluster keys."),
	}
	if _, err := g.reloadOwnMeta(); err != nil {
		return nil, err
	}
	return g, nil
}

// reloadOwnMeta calls Config.LocalMeta, stores the result and reports whether it changed.
func (g *Gossip) reloadOwnMeta() (bool, error) {
	meta := g.cfg.LocalMeta()
	old := g.ownMeta.Load()
	if old != nil && *old == meta {
		return false, nil
	}

	wire := wireMeta{Meta: meta}
	// memberlist advertises only an IP address, so a host name must travel in the metadata.
	if _, err := netip.ParseAddrPort(g.cfg.AdvertiseAddress); err != nil {
		wire.HostnameAddress = g.cfg.AdvertiseAddress
	}
	encoded, err := wire.encode()
	if err != nil {
		return false, err
	}

	g.encodedMeta.Store(&encoded)
	g.ownMeta.Store(&meta)
	return true, nil
}

// clusterID returns the ID of this node's cluster, or "" if it has none.
func (g *Gossip) clusterID() string { return g.ownMeta.Load().ClusterID }

// Run gossips until ctx is done and then announces that this node is leaving. It returns nil after
// a clean shutdown.
func (g *Gossip) Run(ctx context.Context) error {
	self, err := g.resolveAdvertiseAddress(ctx)
	// Start the transport even if the lookup failed, because its Shutdown closes the configured sockets.
	transport := startTransport(ctx, g.cfg, g.rejectedPackets, self)
	defer transport.Shutdown() //nolint:errcheck // always nil
	if ctx.Err() != nil {
		return nil //nolint:nilerr // stopped while resolving the address
	}
	if err != nil {
		return err
	}
	if _, err := g.reloadOwnMeta(); err != nil {
		return err
	}

	var members memberlistNode
	members, err = memberlist.Create(g.memberlistConfig(transport))
	if err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	g.running.Store(&members)

	var work sync.WaitGroup
	work.Go(func() { g.joinLoop(ctx) })
	g.eventLoop(ctx, members)
	work.Wait()
	g.running.Store(nil)

	const leaveTimeout = 350 * time.Millisecond
	_ = members.Leave(leaveTimeout) // if the announcement fails, the peers' probes detect that this node is gone
	return members.Shutdown()
}

func (g *Gossip) memberlistConfig(t *transport) *memberlist.Config {
	d := delegate{g}
	conf := memberlist.DefaultLANConfig()
	conf.Name = g.incarnationName
	conf.Transport = t
	conf.Delegate = d
	conf.Events = d
	conf.Alive = d
	conf.Logger = log.New(&memberlistLogger{log: g.log}, "", 0)

	conf.TCPTimeout = streamTimeout
	conf.ProbeInterval = g.cfg.ProbeInterval
	conf.ProbeTimeout = g.cfg.ProbeInterval / 2
	conf.GossipInterval = min(g.cfg.ProbeInterval/5, 200*time.Millisecond)
	conf.PushPullInterval = 15 * g.cfg.ProbeInterval
	conf.SuspicionMaxTimeoutMult = 3
	conf.EnableCompression = false                 // packets are small, and compression would allow decompression bombs
	conf.UDPBufferSize = 1400 - encryptionOverhead // keep an encrypted packet within memberlist's default size
	return conf
}

// streamTimeout is the time limit for one exchange over a TCP stream.
const streamTimeout = 5 * time.Second

// resolveAdvertiseAddress returns the IP address to advertise. It retries failed lookups, because
// the host name may not be in DNS yet.
func (g *Gossip) resolveAdvertiseAddress(ctx context.Context) (netip.AddrPort, error) {
	for pause := g.cfg.JoinRetryInterval; ; pause = min(2*pause, maxJoinRetryInterval) {
		addrs, err := resolve(ctx, g.cfg.AdvertiseAddress)
		if err == nil {
			return addrs[0], nil
		}
		if addrErr, ok := errors.AsType[*net.AddrError](err); ok {
			return netip.AddrPort{}, addrErr
		}

		g.log.WarnContext(ctx, "cannot resolve the advertise address yet; retrying", obs.Addr(g.cfg.AdvertiseAddress), obs.Err(err))
		if !ctxutil.Sleep(ctx, pause) {
			return netip.AddrPort{}, context.Cause(ctx)
		}
	}
}

// eventLoop runs the OnChange callbacks and broadcasts metadata changes until ctx is done.
func (g *Gossip) eventLoop(ctx context.Context, members memberlistNode) {
	tick := time.NewTicker(g.cfg.ProbeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.peersChanged:
			g.runCallbacks()
		case <-g.metaUpdated:
			g.broadcastMeta(ctx, members)
		case <-tick.C:
			g.broadcastMeta(ctx, members)
			g.knownPeers.pruneDead()
		}
	}
}

// broadcastMeta sends this node's metadata to its peers if it has changed.
func (g *Gossip) broadcastMeta(ctx context.Context, members memberlistNode) {
	changed, err := g.reloadOwnMeta()
	if err != nil {
		g.log.ErrorContext(ctx, "cannot broadcast node metadata", obs.Err(err))
		return
	}
	if !changed {
		return
	}

	if err := members.UpdateNode(g.cfg.ProbeInterval); err != nil {
		g.log.DebugContext(ctx, "node metadata has not been broadcast yet", obs.Err(err)) // memberlist keeps trying
	}
	chanutil.Notify(g.peersChanged) // this node's cluster ID may have changed, which affects the nodes that Peers returns
}

// onPeerEvent records that one process (incarnation) of a node is alive or dead.
func (g *Gossip) onPeerEvent(n *memberlist.Node, alive bool) {
	g.knownPeers.recordIncarnation(n, alive)
	chanutil.Notify(g.peersChanged)
}

// rejectForeignNode logs the rejection of a node from another cluster. It also removes the node
// from the known peers. The node may have been admitted earlier, when it had no cluster ID yet.
func (g *Gossip) rejectForeignNode(member *memberlist.Node, cluster string) {
	if g.knownPeers.remove(member.Name) {
		chanutil.Notify(g.peersChanged)
	}

	nodeID, _ := parseIncarnationName(member.Name)
	if !g.repeats.Allow(member.Name) {
		return
	}
	g.log.Warn("rejected a node from another cluster; check --join, and give each cluster its own key",
		obs.Node(nodeID), obs.Addr(member.Address()), slog.String("peer_cluster", cluster))
}

func (g *Gossip) runCallbacks() {
	g.mu.Lock()
	callbacks := slices.Clone(g.onChange)
	g.mu.Unlock()

	for _, callback := range callbacks {
		callback()
	}
}

// OnChange registers f to be called after peers join, leave or change. Several changes may be
// coalesced into one call. f must return quickly.
func (g *Gossip) OnChange(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.onChange = append(g.onChange, f)
}

// UpdateMeta signals that the result of Config.LocalMeta has changed, so that the new metadata is
// broadcast immediately. It does not block.
func (g *Gossip) UpdateMeta() {
	chanutil.Notify(g.metaUpdated)
}

// Peers returns the other nodes, sorted by ID. It includes nodes that have no cluster yet, and
// omits nodes of other clusters. Dead nodes remain in the list for up to a day.
func (g *Gossip) Peers() []Peer { return g.knownPeers.peers(g.cfg.NodeID, g.clusterID()) }

// Peer returns the peer with the given node ID, and reports whether it was found in the list that
// Peers returns.
func (g *Gossip) Peer(node string) (Peer, bool) {
	for _, p := range g.Peers() {
		if p.NodeID == node {
			return p, true
		}
	}
	return Peer{}, false
}
