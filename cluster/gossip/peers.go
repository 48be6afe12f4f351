package gossip

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Peer is another node.
type Peer struct {
	// NodeID is its id, Address its cluster port.
	NodeID, Address string
	Meta
	// Alive is false if the node has left or stopped responding. StateChangedAt is when Alive last
	// changed. Both are hints.
	Alive          bool
	StateChangedAt time.Time
	// AliveAtOtherAddress is true if the node also appears to be alive at another address. Either it has just
	// been restarted there, or its data directory was cloned.
	AliveAtOtherAddress bool
}

// incarnationSeparator stands between a node's id and the time of its start.
const incarnationSeparator = "@"

// incarnationName is what memberlist calls one start of a node.
func incarnationName(node string, at time.Time) string {
	return node + incarnationSeparator + strconv.FormatInt(at.UnixNano(), 36)
}

// parseIncarnationName undoes incarnationName. A name without a time is from time zero.
func parseIncarnationName(name string) (node string, at int64) {
	node, text, _ := strings.Cut(name, incarnationSeparator)
	at, _ = strconv.ParseInt(text, 36, 64) // a foreign name: zero
	return node, at
}

// Bounds on the memory of nodes that are gone.
const (
	deadPeerRetention = 24 * time.Hour
	maxDeadPeers      = 256
)

// peerRegistry is everybody seen, by the name of the start.
type peerRegistry struct {
	mu           sync.Mutex
	incarnations map[string]*incarnation
}

// incarnation is one start of a node.
type incarnation struct {
	peer            Peer
	startedUnixNano int64
}

// recordIncarnation takes in what memberlist says of a start.
func (r *peerRegistry) recordIncarnation(n *memberlist.Node, alive bool) {
	m, err := decodeWireMeta(n.Meta)
	if err != nil {
		return // NotifyAlive has refused it
	}
	address := cmp.Or(m.HostnameAddress, net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port))))
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.incarnations[n.Name]
	if i == nil {
		i = &incarnation{}
		i.peer.NodeID, i.startedUnixNano = parseIncarnationName(n.Name)
		r.incarnations[n.Name] = i
	}
	if i.peer.Alive != alive || i.peer.StateChangedAt.IsZero() {
		i.peer.Alive, i.peer.StateChangedAt = alive, time.Now()
	}
	i.peer.Address, i.peer.Meta = address, m.Meta
}

// remove forgets a start. It reports whether it was known.
func (r *peerRegistry) remove(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.incarnations[name]
	delete(r.incarnations, name)
	return known
}

// pruneDead drops what is gone for long.
func (r *peerRegistry) pruneDead() {
	r.mu.Lock()
	defer r.mu.Unlock()
	gone := slices.SortedFunc(maps.Keys(r.incarnations), func(a, b string) int {
		return r.incarnations[b].peer.StateChangedAt.Compare(r.incarnations[a].peer.StateChangedAt)
	})
	gone = slices.DeleteFunc(gone, func(name string) bool { return r.incarnations[name].peer.Alive })
	for i, name := range gone {
		if i >= maxDeadPeers || time.Since(r.incarnations[name].peer.StateChangedAt) > deadPeerRetention {
			delete(r.incarnations, name)
		}
	}
}

// peers returns the nodes other than self in the order of their ids, each as its
// newest start that lives says, or its newest one. Those that belong to a cluster
// other than the given one are left out.
func (r *peerRegistry) peers(self, cluster string) []Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	best := make(map[string]*incarnation)
	for _, s := range r.incarnations {
		if s.peer.NodeID == self || isForeignCluster(cluster, s.peer.ClusterID) {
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
			peer.AliveAtOtherAddress = peer.AliveAtOtherAddress || t.peer.Alive && t.peer.NodeID == peer.NodeID && t.peer.Address != peer.Address
		}
		list = append(list, peer)
	}
	slices.SortFunc(list, func(p, b Peer) int { return strings.Compare(p.NodeID, b.NodeID) })
	return list
}

// supersedes reports whether s says more about a node than t.
func (i *incarnation) supersedes(t *incarnation) bool {
	if i.peer.Alive != t.peer.Alive {
		return i.peer.Alive
	}
	return i.startedUnixNano > t.startedUnixNano
}

// duplicateNode is a node id that two processes use.
type duplicateNode struct{ nodeID, oldestAddr, newestAddr string }

// findDuplicateIDs returns the nodes that have had two live incarnations for longer than minAge.
func (r *peerRegistry) findDuplicateIDs(minAge time.Duration) []duplicateNode {
	r.mu.Lock()
	defer r.mu.Unlock()
	alive := make(map[string][]*incarnation)
	for _, s := range r.incarnations {
		if s.peer.Alive && time.Since(s.peer.StateChangedAt) > minAge {
			alive[s.peer.NodeID] = append(alive[s.peer.NodeID], s)
		}
	}
	var found []duplicateNode
	for node, incarnations := range alive {
		if len(incarnations) < 2 {
			continue
		}
		slices.SortFunc(incarnations, func(a, b *incarnation) int { return cmp.Compare(a.startedUnixNano, b.startedUnixNano) })
		found = append(found, duplicateNode{nodeID: node, oldestAddr: incarnations[0].peer.Address, newestAddr: incarnations[len(incarnations)-1].peer.Address})
	}
	return found
}

// isForeignCluster reports whether a node of cluster b is a stranger to one of cluster a. New
// nodes belong to none yet.
func isForeignCluster(a, b string) bool { return a != "" && b != "" && a != b }
