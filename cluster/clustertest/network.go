package clustertest

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/internal/ctxutil"
)

// Network brings messages from node to node. What it does to them is told for each
// direction of each pair, and holds for messages that are sent from then on. Its
// methods may be called at any time by any goroutine.
type Network struct {
	mu                sync.Mutex
	rand              *rand.Rand
	endpoints         map[string]*endpoint
	faults            map[directedLink]LinkFaults
	defaultFaults     LinkFaults
	raftBlockedNodes  map[string]bool // nodes whose messages of Raft are lost
	callCountByMethod map[string]int  // delivered, by method
}

// directedLink is one direction between two nodes.
type directedLink struct{ from, to string }

// LinkFaults is what happens to messages in one direction. The zero LinkFaults delivers each of them
// once, at once.
type LinkFaults struct {
	// DropAll loses every message. The sender isn't told.
	DropAll bool
	// Delay and Jitter hold a message up for at least Delay and less than both
	// together. Messages of one stream keep their order.
	Delay, Jitter time.Duration
	// LossRate and DuplicateRate are the probabilities that a message of Raft is lost, and that one
	// is delivered twice that may be.
	LossRate, DuplicateRate float64
}

// endpoint is one node as the network reaches it.
type endpoint struct {
	transport  *transport
	handlers   map[string]cluster.Handler
	processCtx context.Context //nolint:containedctx // the life of the process that the node stands for
}

// NewNetwork returns a network in which nothing happens to messages. The seed decides
// what chance decides.
func NewNetwork(seed uint64) *Network {
	return &Network{
		rand:      rand.New(rand.NewPCG(seed, 1)), //nolint:gosec // reproducible on purpose
		endpoints: map[string]*endpoint{}, faults: map[directedLink]LinkFaults{},
		raftBlockedNodes: map[string]bool{}, callCountByMethod: map[string]int{},
	}
}

// SetLinkFaults tells what happens to messages from one node to another.
func (n *Network) SetLinkFaults(from, to string, w LinkFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[directedLink{from, to}] = w
}

// SetAllLinkFaults forgets what was set and tells what happens to all messages.
func (n *Network) SetAllLinkFaults(w LinkFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.faults)
	n.defaultFaults = w
}

// Heal delivers every message again, once and at once.
func (n *Network) Heal() { n.SetAllLinkFaults(LinkFaults{}) }

// CutOneWay cuts one direction.
func (n *Network) CutOneWay(from, to string) {
	n.updateFaults(from, to, func(w *LinkFaults) { w.DropAll = true })
}

// Cut cuts both directions between two nodes, Reconnect joins them again.
func (n *Network) Cut(a, b string) {
	n.CutOneWay(a, b)
	n.CutOneWay(b, a)
}

// Reconnect undoes Cut and CutOneWay between two nodes.
func (n *Network) Reconnect(a, b string) {
	n.updateFaults(a, b, func(w *LinkFaults) { w.DropAll = false })
	n.updateFaults(b, a, func(w *LinkFaults) { w.DropAll = false })
}

// Isolate cuts a node off from all others.
func (n *Network) Isolate(id string) {
	for _, other := range n.ids() {
		if other != id {
			n.Cut(id, other)
		}
	}
}

// EndIsolation takes back what Isolate has done.
func (n *Network) EndIsolation(id string) {
	for _, other := range n.ids() {
		if other != id {
			n.Reconnect(id, other)
		}
	}
}

// SetRaftBlocked loses all messages of Raft from and to a node; its requests go on.
func (n *Network) SetRaftBlocked(id string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.raftBlockedNodes[id] = on
}

// Partition cuts the nodes into groups that don't hear of each other. Nodes that are in no
// group are alone.
func (n *Network) Partition(groups ...[]string) {
	group := map[string]int{}
	for i, g := range groups {
		for _, id := range g {
			group[id] = i + 1
		}
	}
	for _, a := range n.ids() {
		for _, b := range n.ids() {
			if a < b && (group[a] == 0 || group[a] != group[b]) {
				n.Cut(a, b)
			}
		}
	}
}

func (n *Network) updateFaults(from, to string, f func(*LinkFaults)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w, ok := n.faults[directedLink{from, to}]
	if !ok {
		w = n.defaultFaults
	}
	f(&w)
	n.faults[directedLink{from, to}] = w
}

func (n *Network) ids() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var ids []string
	for id := range n.endpoints {
		ids = append(ids, id)
	}
	return ids
}

// liveEndpoint returns a node that is up, nil when it isn't.
func (n *Network) liveEndpoint(id string) *endpoint {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.endpoints[id]; p != nil && p.processCtx.Err() == nil {
		return p
	}
	return nil
}

// deliveryPlan is what happens to one message.
type deliveryPlan struct {
	lost, duplicated bool
	delay            time.Duration
}

func (n *Network) planDelivery(from, to string) deliveryPlan {
	n.mu.Lock()
	defer n.mu.Unlock()
	w, ok := n.faults[directedLink{from, to}]
	if !ok {
		w = n.defaultFaults
	}
	f := deliveryPlan{lost: w.DropAll, delay: w.Delay}
	if w.LossRate > 0 && n.rand.Float64() < w.LossRate {
		f.lost = true
	}
	if w.DuplicateRate > 0 && n.rand.Float64() < w.DuplicateRate {
		f.duplicated = true
	}
	if w.Jitter > 0 {
		f.delay += time.Duration(n.rand.Int64N(int64(w.Jitter)))
	}
	return f
}

// planRaftDelivery is what happens to one message of Raft.
func (n *Network) planRaftDelivery(from, to string) deliveryPlan {
	f := n.planDelivery(from, to)
	n.mu.Lock()
	defer n.mu.Unlock()
	f.lost = f.lost || n.raftBlockedNodes[from] || n.raftBlockedNodes[to]
	return f
}

// isCut reports whether messages are lost for certain.
func (n *Network) isCut(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	w, ok := n.faults[directedLink{from, to}]
	if !ok {
		w = n.defaultFaults
	}
	return w.DropAll
}

// sleep waits for d. It reports false when ctx has ended before.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return ctxutil.Sleep(ctx, d)
}
