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
func (n *Network) SetLinkFaults(from, to string, f LinkFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[directedLink{from, to}] = f
}

// SetAllLinkFaults forgets what was set and tells what happens to all messages.
func (n *Network) SetAllLinkFaults(f LinkFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.faults)
	n.defaultFaults = f
}

// Heal delivers every message again, once and at once.
func (n *Network) Heal() { n.SetAllLinkFaults(LinkFaults{}) }

// CutOneWay cuts one direction.
func (n *Network) CutOneWay(from, to string) {
	n.updateFaults(from, to, func(f *LinkFaults) { f.DropAll = true })
}

// Cut cuts both directions between two nodes, Reconnect joins them again.
func (n *Network) Cut(a, b string) {
	n.CutOneWay(a, b)
	n.CutOneWay(b, a)
}

// Reconnect undoes Cut and CutOneWay between two nodes.
func (n *Network) Reconnect(a, b string) {
	n.updateFaults(a, b, func(f *LinkFaults) { f.DropAll = false })
	n.updateFaults(b, a, func(f *LinkFaults) { f.DropAll = false })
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
	faults, ok := n.faults[directedLink{from, to}]
	if !ok {
		faults = n.defaultFaults
	}
	f(&faults)
	n.faults[directedLink{from, to}] = faults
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
	if e := n.endpoints[id]; e != nil && e.processCtx.Err() == nil {
		return e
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
	faults, ok := n.faults[directedLink{from, to}]
	if !ok {
		faults = n.defaultFaults
	}
	p := deliveryPlan{lost: faults.DropAll, delay: faults.Delay}
	if faults.LossRate > 0 && n.rand.Float64() < faults.LossRate {
		p.lost = true
	}
	if faults.DuplicateRate > 0 && n.rand.Float64() < faults.DuplicateRate {
		p.duplicated = true
	}
	if faults.Jitter > 0 {
		p.delay += time.Duration(n.rand.Int64N(int64(faults.Jitter)))
	}
	return p
}

// planRaftDelivery is what happens to one message of Raft.
func (n *Network) planRaftDelivery(from, to string) deliveryPlan {
	p := n.planDelivery(from, to)
	n.mu.Lock()
	defer n.mu.Unlock()
	p.lost = p.lost || n.raftBlockedNodes[from] || n.raftBlockedNodes[to]
	return p
}

// isCut reports whether messages are lost for certain.
func (n *Network) isCut(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	f, ok := n.faults[directedLink{from, to}]
	if !ok {
		f = n.defaultFaults
	}
	return f.DropAll
}

// sleep waits for d. It reports false when ctx has ended before.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return ctxutil.Sleep(ctx, d)
}
