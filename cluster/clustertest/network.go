package clustertest

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// Network delivers messages between nodes. Faults are configured separately for each direction of
// each link, and affect messages sent afterwards. Its methods are safe for concurrent use.
type Network struct {
	mu                sync.Mutex
	rand              *rand.Rand
	endpoints         map[string]*endpoint
	faults            map[directedLink]LinkFaults
	defaultFaults     LinkFaults
	raftBlockedNodes  map[string]bool // nodes whose Raft messages are dropped
	callCountByMethod map[string]int  // number of delivered RPCs
}

// directedLink is one direction between two nodes.
type directedLink struct{ from, to string }

// LinkFaults describes the faults on one direction of a link. The zero value delivers every message
// once, without delay.
type LinkFaults struct {
	// DropAll silently drops every message.
	DropAll bool
	// Each message is delayed by Delay plus a random duration below Jitter. Messages in one stream
	// stay in order.
	Delay, Jitter time.Duration
	// LossRate is the probability that a Raft message is dropped. DuplicateRate is the probability
	// that an idempotent Raft message is delivered twice.
	LossRate, DuplicateRate float64
}

// endpoint is a node's attachment to the network.
type endpoint struct {
	transport  *transport
	handlers   map[string]cluster.Handler
	processCtx context.Context //nolint:containedctx // cancelled when the simulated process exits
}

// NewNetwork returns a network without faults. The seed determines the random loss, duplication and
// jitter of faults that are added later.
func NewNetwork(seed uint64) *Network {
	return &Network{
		rand:              rand.New(rand.NewPCG(seed, 1)),
		endpoints:         map[string]*endpoint{},
		faults:            map[directedLink]LinkFaults{},
		raftBlockedNodes:  map[string]bool{},
		callCountByMethod: map[string]int{},
	}
}

// SetLinkFaults sets the faults for messages from one node to another.
func (n *Network) SetLinkFaults(from, to string, f LinkFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[directedLink{from, to}] = f
}

// SetAllLinkFaults replaces the faults on all links with f.
func (n *Network) SetAllLinkFaults(f LinkFaults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.faults)
	n.defaultFaults = f
}

// Heal removes the faults from all links. It does not undo SetRaftBlocked.
func (n *Network) Heal() { n.SetAllLinkFaults(LinkFaults{}) }

// CutOneWay drops all messages from one node to another.
func (n *Network) CutOneWay(from, to string) {
	n.updateFaults(from, to, func(f *LinkFaults) { f.DropAll = true })
}

// Cut drops all messages between two nodes, in both directions.
func (n *Network) Cut(a, b string) {
	n.CutOneWay(a, b)
	n.CutOneWay(b, a)
}

// Reconnect reverses Cut and CutOneWay between two nodes.
func (n *Network) Reconnect(a, b string) {
	n.updateFaults(a, b, func(f *LinkFaults) { f.DropAll = false })
	n.updateFaults(b, a, func(f *LinkFaults) { f.DropAll = false })
}

// Isolate drops all messages between a node and all other nodes.
func (n *Network) Isolate(id string) {
	for _, other := range n.nodeIDs() {
		if other != id {
			n.Cut(id, other)
		}
	}
}

// EndIsolation reverses Isolate.
func (n *Network) EndIsolation(id string) {
	for _, other := range n.nodeIDs() {
		if other != id {
			n.Reconnect(id, other)
		}
	}
}

// SetRaftBlocked sets whether Raft messages to and from a node are dropped. Other RPCs are not
// affected.
func (n *Network) SetRaftBlocked(id string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.raftBlockedNodes[id] = on
}

// Partition splits the nodes into groups that cannot reach each other. A node that is in no group
// is isolated.
func (n *Network) Partition(groups ...[]string) {
	groupNumber := map[string]int{}
	for i, group := range groups {
		for _, id := range group {
			groupNumber[id] = i + 1
		}
	}

	for _, a := range n.nodeIDs() {
		for _, b := range n.nodeIDs() {
			areTogether := groupNumber[a] != 0 && groupNumber[a] == groupNumber[b] // 0 means no group
			// Cut covers both directions, so visit each pair once.
			if a < b && !areTogether {
				n.Cut(a, b)
			}
		}
	}
}

func (n *Network) updateFaults(from, to string, update func(*LinkFaults)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	faults := n.faultsLocked(from, to)
	update(&faults)
	n.faults[directedLink{from, to}] = faults
}

// faultsLocked returns the faults of one direction of a link.
func (n *Network) faultsLocked(from, to string) LinkFaults {
	if faults, ok := n.faults[directedLink{from, to}]; ok {
		return faults
	}
	return n.defaultFaults
}

func (n *Network) nodeIDs() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.endpoints))
}

// liveEndpoint returns the endpoint of a running node, or nil if the node is down.
func (n *Network) liveEndpoint(id string) *endpoint {
	n.mu.Lock()
	defer n.mu.Unlock()
	if e := n.endpoints[id]; e != nil && e.processCtx.Err() == nil {
		return e
	}
	return nil
}

// messageFaults holds the faults chosen for one message.
type messageFaults struct {
	lost, duplicated bool
	delay            time.Duration
}

func (n *Network) planDelivery(from, to string) messageFaults {
	n.mu.Lock()
	defer n.mu.Unlock()

	faults := n.faultsLocked(from, to)

	plan := messageFaults{lost: faults.DropAll, delay: faults.Delay}
	if faults.LossRate > 0 && n.rand.Float64() < faults.LossRate {
		plan.lost = true
	}
	if faults.DuplicateRate > 0 && n.rand.Float64() < faults.DuplicateRate {
		plan.duplicated = true
	}
	if faults.Jitter > 0 {
		plan.delay += time.Duration(n.rand.Int64N(int64(faults.Jitter)))
	}
	return plan
}

// planRaftDelivery chooses the faults for one Raft message, as planDelivery does. It also drops the
// message if SetRaftBlocked is in effect for the sender or the receiver.
func (n *Network) planRaftDelivery(from, to string) messageFaults {
	plan := n.planDelivery(from, to)
	n.mu.Lock()
	defer n.mu.Unlock()
	plan.lost = plan.lost || n.raftBlockedNodes[from] || n.raftBlockedNodes[to]
	return plan
}

// isCut reports whether the link drops all messages.
func (n *Network) isCut(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.faultsLocked(from, to).DropAll
}

// sleep waits for d. It returns false if ctx is cancelled first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return ctxutil.Sleep(ctx, d)
}
