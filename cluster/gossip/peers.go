package gossip

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/orrery-io/orrery/cluster/port"
)

// Peer describes another node as seen through gossip.
type Peer struct {
	// NodeID is the node's ID, and Address is the host:port of its cluster port.
	NodeID, Address string
	Meta
	// Alive is false if the node has left or stopped responding. StateChangedAt is when Alive last
	// changed. Both are hints.
	Alive          bool
	StateChangedAt time.Time
	// AliveAtOtherAddress is true if the node also appears to be alive at another address. Either
	// the node has just restarted at a new address, or its data directory was cloned.
	AliveAtOtherAddress bool
}

// incarnationSeparator separates the node ID from the start time in an incarnation name.
const incarnationSeparator = "@"

// incarnationName returns the memberlist name of the node's process that started at the given time.
func incarnationName(node string, startedAt time.Time) string {
	return node + incarnationSeparator + strconv.FormatInt(startedAt.UnixNano(), 36)
}

// parseIncarnationName is the inverse of incarnationName. The start time is zero if the name does
// not include one.
func parseIncarnationName(name string) (node string, startedUnixNano int64) {
	node, text, _ := strings.Cut(name, incarnationSeparator)
	startedUnixNano, _ = strconv.ParseInt(text, 36, 64) // zero if the name is malformed
	return node, startedUnixNano
}

// deadPeerRetention is how long a dead peer is retained.
const deadPeerRetention = 24 * time.Hour

// peerRegistry holds all known incarnations, keyed by incarnation name.
type peerRegistry struct {
	mu           sync.Mutex
	incarnations map[string]*incarnation
}

// incarnation represents one process of a node. Each restart creates a new incarnation.
type incarnation struct {
	peer            Peer
	startedUnixNano int64
}

// recordIncarnation stores the state that memberlist reports for an incarnation.
func (r *peerRegistry) recordIncarnation(node *memberlist.Node, alive bool) {
	wire, err := decodeWireMeta(node.Meta)
	if err != nil {
		return // NotifyAlive has already rejected a node with invalid metadata
	}
	address := cmp.Or(wire.HostnameAddress, node.Address())

	r.mu.Lock()
	defer r.mu.Unlock()
	inc := r.incarnations[node.Name]
	if inc == nil {
		inc = &incarnation{}
		inc.peer.NodeID, inc.startedUnixNano = parseIncarnationName(node.Name)
		r.incarnations[node.Name] = inc
	}

	if inc.peer.Alive != alive || inc.peer.StateChangedAt.IsZero() {
		inc.peer.Alive = alive
		inc.peer.StateChangedAt = time.Now()
	}
	inc.peer.Address = address
	inc.peer.Meta = wire.Meta
}

// remove deletes an incarnation and reports whether it existed.
func (r *peerRegistry) remove(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.incarnations[name]
	delete(r.incarnations, name)
	return known
}

// pruneDead deletes incarnations that have been dead for longer than deadPeerRetention.
func (r *peerRegistry) pruneDead() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.incarnations, func(_ string, i *incarnation) bool {
		return !i.peer.Alive && time.Since(i.peer.StateChangedAt) > deadPeerRetention
	})
}

// peers returns all nodes except self, sorted by ID. Nodes of other clusters are omitted. Each node
// is represented by its newest live incarnation. If a node has no live incarnation, its newest dead
// incarnation is used.
func (r *peerRegistry) peers(self, cluster string) []Peer {
	r.mu.Lock()
	defer r.mu.Unlock()

	best := make(map[string]*incarnation)
	for _, inc := range r.incarnations {
		if inc.peer.NodeID == self || port.IsForeignCluster(cluster, inc.peer.ClusterID) {
			continue
		}
		if current := best[inc.peer.NodeID]; current == nil || inc.supersedes(current) {
			best[inc.peer.NodeID] = inc
		}
	}

	peers := make([]Peer, 0, len(best))
	for _, inc := range best {
		peer := inc.peer
		peer.AliveAtOtherAddress = r.isAliveElsewhere(peer)
		peers = append(peers, peer)
	}
	slices.SortFunc(peers, func(a, b Peer) int { return strings.Compare(a.NodeID, b.NodeID) })
	return peers
}

// isAliveElsewhere reports whether peer has a live incarnation at another address. The caller must hold r.mu.
func (r *peerRegistry) isAliveElsewhere(peer Peer) bool {
	for _, other := range r.incarnations {
		if other.peer.Alive && other.peer.NodeID == peer.NodeID && other.peer.Address != peer.Address {
			return true
		}
	}
	return false
}

// supersedes reports whether i should represent its node instead of other, another incarnation of the
// same node. A live incarnation wins over a dead incarnation. Otherwise, the incarnation that
// started later wins.
func (i *incarnation) supersedes(other *incarnation) bool {
	if i.peer.Alive != other.peer.Alive {
		return i.peer.Alive
	}
	return i.startedUnixNano > other.startedUnixNano
}
