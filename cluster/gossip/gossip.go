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
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
)

// Gossip runs the gossip protocol on one node. Its methods are safe for concurrent use.
type Gossip struct {
	cfg             Config
	log             *slog.Logger
	metrics         *metrics
	incarnationName string // this process's name in memberlist
	encodedMeta     atomic.Pointer[[]byte]
	ownMeta         atomic.Pointer[Meta]
	knownPeers      *peerRegistry
	peersChanged    chan struct{} // capacity 1; a peer joined, left or changed
	metaUpdated     chan struct{} // capacity 1; UpdateMeta was called
	runningSession  atomic.Pointer[memberlistSession]

	backgroundJoinAddrs chan string // capacity 1; an address passed to JoinInBackground
	triedAllSeeds       atomic.Bool // every configured address has been tried once

	mu               sync.Mutex
	onChange         []func()
	extraSeeds       []string                    // addresses that Join reached successfully; they are retried like SeedAddresses
	logThrottleByKey map[string]logThrottleState // state for rate limiting log messages, by address or peer
}

// memberlistSession holds the resources that exist only while Run is running.
type memberlistSession struct {
	memberlist memberlistNode
	transport  *transport
}

// memberlistNode is the part of *memberlist.Memberlist that a session uses. It is an interface to
// reduce build time: memberlist.Memberlist contains a generic B-tree, which Go would otherwise
// compile again in every package that refers to Gossip, even indirectly.
type memberlistNode interface {
	Join(addrs []string) (int, error)
	UpdateNode(timeout time.Duration) error
	Leave(timeout time.Duration) error
	Shutdown() error
}

// errNotRunning is returned by Join before Run starts and after it stops.
var errNotRunning = errors.New("gossip is not running")

// New validates cfg and returns a Gossip. It starts no goroutines. Its errors are written for the
// operator who starts the node.
func New(cfg Config) (*Gossip, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	g := &Gossip{
		cfg: cfg, log: cfg.Log, incarnationName: incarnationName(cfg.NodeID, time.Now()),
		knownPeers:   &peerRegistry{incarnations: make(map[string]*incarnation)},
		peersChanged: make(chan struct{}, 1), metaUpdated: make(chan struct{}, 1),
		backgroundJoinAddrs: make(chan string, 1), logThrottleByKey: make(map[string]logThrottleState),
	}
	g.metrics = newMetrics(g, cfg.Registerer)
	if _, err := g.reloadOwnMeta(); err != nil {
		return nil, err
	}
	largest := *g.ownMeta.Load()
	largest.ClusterID, largest.Version = maxLengthClusterID, ""
	if _, err := (wireMeta{Meta: largest, HostnameAddress: g.hostnameAddressOrEmpty()}).encode(); err != nil {
		return nil, err
	}
	return g, nil
}

// maxLengthClusterID is a placeholder of the maximum length for a cluster ID. A node may start
// without a cluster ID, and its metadata grows when it gets an ID. New uses the placeholder to
// check that the metadata will still be within memberlist's size limit.
const maxLengthClusterID = "00000000000000000000000000000000"

// hostnameAddressOrEmpty returns the advertised address if it contains a host name, or "" if it
// contains an IP address.
func (g *Gossip) hostnameAddressOrEmpty() string {
	if _, err := netip.ParseAddrPort(g.cfg.AdvertiseAddress); err == nil {
		return ""
	}
	return g.cfg.AdvertiseAddress
}

// reloadOwnMeta calls Config.LocalMeta, stores the result and reports whether it changed.
func (g *Gossip) reloadOwnMeta() (bool, error) {
	meta := g.cfg.LocalMeta()
	old := g.ownMeta.Load()
	if old != nil && *old == meta {
		return false, nil
	}
	b, err := wireMeta{Meta: meta, HostnameAddress: g.hostnameAddressOrEmpty()}.encode()
	if err != nil {
		return false, err
	}
	g.encodedMeta.Store(&b)
	g.ownMeta.Store(&meta)
	return true, nil
}

// clusterID returns the ID of this node's cluster, or "" if it has none.
func (g *Gossip) clusterID() string { return g.ownMeta.Load().ClusterID }

// Run gossips until ctx is done and then announces that this node is leaving. It returns nil after
// a clean shutdown.
func (g *Gossip) Run(ctx context.Context) error {
	self, err := g.resolveAdvertiseAddress(ctx)
	if err == nil {
		_, err = g.reloadOwnMeta()
	}
	if err != nil {
		if ctx.Err() != nil {
			err = nil
		}
		return errors.Join(err, ignoreClosed(g.cfg.PacketConn.Close()), ignoreClosed(g.cfg.Listener.Close()))
	}
	s := &memberlistSession{transport: newTransport(g.cfg, g.metrics, self)}
	s.transport.start()
	if s.memberlist, err = memberlist.Create(g.memberlistConfig(s.transport)); err != nil {
		return errors.Join(fmt.Errorf("start gossip: %w", err), s.transport.Shutdown())
	}
	g.runningSession.Store(s)
	var work sync.WaitGroup
	work.Go(func() { g.joinLoop(ctx, s) })
	work.Go(func() { g.backgroundJoinLoop(ctx, s) })
	work.Go(func() { g.eventLoop(ctx, s) })
	<-ctx.Done()
	s.transport.cancelDials() // this does not affect the leave message below, which is sent over UDP
	work.Wait()
	g.runningSession.Store(nil)
	if err := s.memberlist.Leave(g.cfg.LeaveTimeout); err != nil {
		g.log.DebugContext(context.WithoutCancel(ctx), "could not announce that this node is leaving", obs.Err(err))
	}
	return s.memberlist.Shutdown()
}

func (g *Gossip) memberlistConfig(t *transport) *memberlist.Config {
	d := delegate{g}
	conf := memberlist.DefaultLANConfig()
	conf.Name = g.incarnationName
	conf.Transport = t
	conf.Delegate, conf.Events, conf.Alive, conf.Merge = d, d, d, d
	conf.Logger = log.New(&memberlistLogger{log: g.log}, "", 0)
	conf.TCPTimeout = streamTimeout
	conf.ProbeInterval = g.cfg.ProbeInterval
	conf.ProbeTimeout = g.cfg.ProbeInterval / 2
	conf.GossipInterval = min(g.cfg.ProbeInterval/5, 200*time.Millisecond)
	conf.PushPullInterval = 15 * g.cfg.ProbeInterval
	conf.SuspicionMaxTimeoutMult = 3
	conf.EnableCompression = false // packets are small, and compression would allow decompression bombs
	conf.UDPBufferSize = 1400 - encryptionOverhead
	return conf
}

// streamTimeout is the time limit for one exchange over a TCP stream.
const streamTimeout = 5 * time.Second

// resolveAdvertiseAddress returns the IP address to advertise. It retries failed lookups, because
// the host name may not be in DNS yet.
func (g *Gossip) resolveAdvertiseAddress(ctx context.Context) (netip.AddrPort, error) {
	for pause := g.cfg.JoinRetryInterval; ; pause = min(2*pause, 10*g.cfg.JoinRetryInterval) {
		addrs, err := resolve(ctx, g.cfg.AdvertiseAddress)
		if err == nil {
			return addrs[0], nil
		}
		if bad, ok := errors.AsType[*net.AddrError](err); ok {
			return netip.AddrPort{}, bad
		}
		g.log.WarnContext(ctx, "cannot resolve the advertise address yet; retrying", obs.Addr(g.cfg.AdvertiseAddress), obs.Err(err))
		if !ctxutil.Sleep(ctx, jitter(pause)) {
			return netip.AddrPort{}, context.Cause(ctx)
		}
	}
}

// eventLoop runs the OnChange callbacks, broadcasts metadata changes and checks for duplicate node
// IDs until ctx is done.
func (g *Gossip) eventLoop(ctx context.Context, s *memberlistSession) {
	tick := time.NewTicker(g.cfg.ProbeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.peersChanged:
			g.runCallbacks()
		case <-g.metaUpdated:
			g.broadcastMeta(ctx, s)
		case <-tick.C:
			g.broadcastMeta(ctx, s)
			g.knownPeers.pruneDead()
			for _, n := range g.knownPeers.findDuplicateIDs(probesUntilDuplicateID * g.cfg.ProbeInterval) {
				g.cfg.OnDuplicateID(n.nodeID, n.oldestAddr, n.newestAddr)
			}
		}
	}
}

// broadcastMeta sends this node's metadata to its peers if it has changed.
func (g *Gossip) broadcastMeta(ctx context.Context, s *memberlistSession) {
	changed, err := g.reloadOwnMeta()
	if err != nil {
		g.log.ErrorContext(ctx, "cannot broadcast node metadata", obs.Err(err))
		return
	}
	if !changed {
		return
	}
	if err := s.memberlist.UpdateNode(g.cfg.ProbeInterval); err != nil {
		g.log.DebugContext(ctx, "node metadata has not been broadcast yet", obs.Err(err)) // memberlist keeps trying
	}
	g.signalChange() // this node's cluster ID may have changed, which affects the nodes that Peers returns
}

// probesUntilDuplicateID is the number of probe intervals after which two live processes with the
// same node ID are reported as duplicates. The delay avoids a false report after a restart, when
// the old process appears to be alive until memberlist detects its failure.
const probesUntilDuplicateID = 30

// onPeerEvent records that one process (incarnation) of a node is alive or dead.
func (g *Gossip) onPeerEvent(n *memberlist.Node, alive bool) {
	g.knownPeers.recordIncarnation(n, alive)
	node, _ := parseIncarnationName(n.Name)
	if node == g.cfg.NodeID {
		return
	}
	g.signalChange()
	addr := net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
	g.log.Debug("gossip peer state changed", obs.Node(node), obs.Addr(addr), slog.Bool("alive", alive))
}

// rejectForeignNode logs the rejection of a node from another cluster. It also removes the node
// from the known peers. The node may have been admitted earlier, when it had no cluster ID yet.
func (g *Gossip) rejectForeignNode(n *memberlist.Node, cluster string) {
	if g.knownPeers.remove(n.Name) {
		g.signalChange()
	}
	node, _ := parseIncarnationName(n.Name)
	if !g.shouldLog("foreign "+n.Name, cluster, 0, partiallyJoinedLogInterval) {
		return
	}
	g.metrics.rejectedForeignNodes.Inc()
	g.log.Warn("rejected a node from another cluster; check --join, and give each cluster its own key",
		obs.Node(node), obs.Addr(net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))), slog.String("peer_cluster", cluster))
}

func (g *Gossip) signalChange() {
	chanutil.Notify(g.peersChanged)
}

func (g *Gossip) runCallbacks() {
	g.mu.Lock()
	list := slices.Clone(g.onChange)
	g.mu.Unlock()
	for _, f := range list {
		f()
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

func (g *Gossip) alivePeerCount() int {
	n := 0
	for _, p := range g.Peers() {
		if p.Alive {
			n++
		}
	}
	return n
}
