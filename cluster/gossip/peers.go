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
func incarnationName(node string, at time.Time) string {
	return node + incarnationSeparator + strconv.FormatInt(at.UnixNano(), 36)
}

// parseIncarnationName is the inverse of incarnationName. The start time is zero if the name does
// not include one.
func parseIncarnationName(name string) (node string, at int64) {
	node, text, _ := strings.Cut(name, incarnationSeparator)
	at, _ = strconv.ParseInt(text, 36, 64) // zero if the name is malformed
	return node, at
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
func (r *peerRegistry) recordIncarnation(n *memberlist.Node, alive bool) {
	m, err := decodeWireMeta(n.Meta)
	if err != nil {
		return // NotifyAlive has already rejected a node with invalid metadata
	}
	address := cmp.Or(m.HostnameAddress, n.Address())
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.incarnations[n.Name]
	if i == nil {
		i = &incarnation{}
		i.peer.NodeID, i.startedUnixNano = parseIncarnationName(n.Name)
		r.incarnations[n.Name] = i
	}
	if i.peer.Alive != alive || i.peer.StateChangedAt.IsZero() {
		i.peer.Alive = alive
		i.peer.StateChangedAt = time.Now()
	}
	i.peer.Address = address
	i.peer.Meta = m.Meta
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
	for _, s := range r.incarnations {
		if s.peer.NodeID == self || port.IsForeignCluster(cluster, s.peer.ClusterID) {
			continue
		}
		if b := best[s.peer.NodeID]; b == nil || s.supersedes(b) {
			best[s.peer.NodeID] = s
		}
	}
	list := make([]Peer, 0, len(best))
	for _, s := range best {
		peer := s.peer
		for _, t := range r.incarnations {
			if t.peer.Alive && t.peer.NodeID == peer.NodeID && t.peer.Address != peer.Address {
				peer.AliveAtOtherAddress = true
			}
		}
		list = append(list, peer)
	}
	slices.SortFunc(list, func(p, b Peer) int { return strings.Compare(p.NodeID, b.NodeID) })
	return list
}

// supersedes reports whether i should represent its node instead of t, another incarnation of the
// same node. A live incarnation wins over a dead incarnation. Otherwise, the incarnation that
// started later wins.
func (i *incarnation) supersedes(t *incarnation) bool {
	if i.peer.Alive != t.peer.Alive {
		return i.peer.Alive
	}
	return i.startedUnixNano > t.startedUnixNano
}
