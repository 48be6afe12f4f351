package nettest

import (
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

// Network connects hosts. Create it inside the bubble that uses it.
type Network struct {
	// mu guards the network and all its hosts and sockets.
	mu                 sync.Mutex
	random             *rand.Rand
	minDelay, maxDelay time.Duration
	bufferSize         int
	cut                map[route]bool
	isolated           map[netip.Addr]bool
	healed             chan struct{} // closed and replaced by Heal
	listeners          map[netip.AddrPort]*listener
	packetConns        map[netip.AddrPort]*packetConn
	conns              map[*conn]struct{}
	portsAssigned      uint16
}

// route is one direction between two machines.
type route struct{ from, to netip.Addr }

// New returns a network without faults or delays. The seed selects the delays after SetDelay.
func New(seed uint64) *Network {
	return &Network{
		random:      rand.New(rand.NewPCG(seed, 0)),
		cut:         map[route]bool{},
		isolated:    map[netip.Addr]bool{},
		healed:      make(chan struct{}),
		listeners:   map[netip.AddrPort]*listener{},
		packetConns: map[netip.AddrPort]*packetConn{},
		conns:       map[*conn]struct{}{},
	}
}

// SetDelay delays each later write by a random duration in the given range. A socket still receives
// data in the order in which it was sent.
func (n *Network) SetDelay(least, most time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.minDelay, n.maxDelay = least, most
}

// SetBufferSize makes a write to a later TCP connection block while the peer has that many unread
// bytes. Zero, the default, means no limit. That is the safe choice: crypto/tls holds a mutex while
// it writes, and a goroutine that waits for a mutex stops the virtual clock.
func (n *Network) SetBufferSize(bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.bufferSize = bytes
}

// Cut blocks the traffic from one IP address to another, in that direction only.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[route{netip.MustParseAddr(from), netip.MustParseAddr(to)}] = true
}

// Isolate blocks the traffic between an IP address and all others.
func (n *Network) Isolate(ip string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[netip.MustParseAddr(ip)] = true
}

// Heal reverses every Cut and Isolate.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	clear(n.isolated)

	close(n.healed)
	n.healed = make(chan struct{})
	for c := range n.conns {
		c.changed.Broadcast()
	}
}

func (n *Network) isBlocked(from, to netip.Addr) bool {
	isIsolated := n.isolated[from] || n.isolated[to]
	return from != to && (isIsolated || n.cut[route{from, to}])
}

func (n *Network) arrivalTime() time.Time {
	jitter := time.Duration(n.random.Int64N(int64(n.maxDelay-n.minDelay) + 1))
	return time.Now().Add(n.minDelay + jitter)
}

func (n *Network) ephemeralPort() uint16 {
	n.portsAssigned++
	return 1<<15 | n.portsAssigned
}
