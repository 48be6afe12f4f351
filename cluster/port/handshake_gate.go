package port

import (
	"container/list"
	"net"
	"sync"
)

// handshakeGate bounds the connections of which nothing is known yet. When it is full, one goes
// for each that comes: the oldest of the host that has the most. An honest handshake
// takes milliseconds and passes; one that only waits is pushed out.
type handshakeGate struct {
	maxPending int

	mu                    sync.Mutex
	unauthenticated       *list.List // of *pendingHandshake, the oldest first
	authenticatedSet      map[*pendingHandshake]struct{}
	unauthenticatedByHost map[string]int
	closed                bool
}

// pendingHandshake is a connection whose handshake isn't done.
type pendingHandshake struct {
	tcp     *tcpConn
	host    string
	element *list.Element // nil when it has left
	evicted bool
}

func newHandshakeGate(maxPending int) *handshakeGate {
	return &handshakeGate{maxPending: maxPending, unauthenticated: list.New(), authenticatedSet: map[*pendingHandshake]struct{}{}, unauthenticatedByHost: map[string]int{}}
}

// add takes a connection in, or returns nil when the gate is closed.
func (g *handshakeGate) add(c *tcpConn) *pendingHandshake {
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		host = c.RemoteAddr().String()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil
	}
	h := &pendingHandshake{tcp: c, host: host}
	h.element = g.unauthenticated.PushBack(h)
	g.unauthenticatedByHost[host]++
	if g.unauthenticated.Len() > g.maxPending {
		g.evictOldestOfBusiestHost()
	}
	return h
}

// evictOldestOfBusiestHost closes one connection. The caller holds mu.
func (g *handshakeGate) evictOldestOfBusiestHost() {
	maxCount := 0
	for _, n := range g.unauthenticatedByHost {
		maxCount = max(maxCount, n)
	}
	for e := g.unauthenticated.Front(); e != nil; e = e.Next() {
		if h := e.Value.(*pendingHandshake); g.unauthenticatedByHost[h.host] == maxCount {
			h.evicted = true
			_ = h.tcp.Close()
			g.removeUnauthenticated(h)
			return
		}
	}
}

// removeUnauthenticated takes s out, if it is still in. The caller holds mu.
func (g *handshakeGate) removeUnauthenticated(h *pendingHandshake) {
	if h.element == nil {
		return
	}
	g.unauthenticated.Remove(h.element)
	h.element = nil
	if g.unauthenticatedByHost[h.host]--; g.unauthenticatedByHost[h.host] == 0 {
		delete(g.unauthenticatedByHost, h.host)
	}
}

// markAuthenticated takes note that s has shown to have the key: it isn't counted any more, and
// can't be pushed out. False means that it was, before.
func (g *handshakeGate) markAuthenticated(h *pendingHandshake) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.removeUnauthenticated(h)
	if !h.evicted {
		g.authenticatedSet[h] = struct{}{}
	}
	return !h.evicted
}

// release takes s out, and reports whether it had to go before.
func (g *handshakeGate) release(h *pendingHandshake) (evicted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.removeUnauthenticated(h)
	delete(g.authenticatedSet, h)
	return h.evicted
}

// unauthenticatedCount is how many are in of which nothing is known.
func (g *handshakeGate) unauthenticatedCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.unauthenticated.Len()
}

// close closes everything that is in, and lets nobody in any more.
func (g *handshakeGate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for e := g.unauthenticated.Front(); e != nil; e = e.Next() {
		_ = e.Value.(*pendingHandshake).tcp.Close()
	}
	for h := range g.authenticatedSet {
		_ = h.tcp.Close()
	}
}
