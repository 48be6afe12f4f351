package port

import (
	"container/list"
	"net"
	"sync"
)

// handshakeLimiter limits the number of unauthenticated connections. At the limit, the gate makes
// space for each new connection by closing an older one. It picks the host with the most
// unauthenticated connections, and closes that host's oldest connection. A legitimate handshake
// takes milliseconds, so it normally finishes before it can be evicted.
type handshakeLimiter struct {
	maxPending int

	mu                    sync.Mutex
	unauthenticated       *list.List // holds *pendingHandshake values, oldest first
	authenticatedSet      map[*pendingHandshake]struct{}
	unauthenticatedByHost map[string]int
	closed                bool
}

// pendingHandshake is an inbound connection whose handshake has not finished.
type pendingHandshake struct {
	tcp     *tcpConn
	host    string
	element *list.Element // position in handshakeLimiter.unauthenticated; nil once removed
	evicted bool
}

func newHandshakeLimiter(maxPending int) *handshakeLimiter {
	return &handshakeLimiter{maxPending: maxPending, unauthenticated: list.New(), authenticatedSet: map[*pendingHandshake]struct{}{}, unauthenticatedByHost: map[string]int{}}
}

// add registers a new connection. It returns nil if the gate is closed.
func (g *handshakeLimiter) add(c *tcpConn) *pendingHandshake {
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

// evictOldestOfBusiestHost finds the host with the most unauthenticated connections and closes the
// oldest of them. The caller must hold g.mu.
func (g *handshakeLimiter) evictOldestOfBusiestHost() {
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

// removeUnauthenticated removes h from the unauthenticated list if it is there. The caller must
// hold g.mu.
func (g *handshakeLimiter) removeUnauthenticated(h *pendingHandshake) {
	if h.element == nil {
		return
	}
	g.unauthenticated.Remove(h.element)
	h.element = nil
	if g.unauthenticatedByHost[h.host]--; g.unauthenticatedByHost[h.host] == 0 {
		delete(g.unauthenticatedByHost, h.host)
	}
}

// markAuthenticated records that the peer has the cluster key, so that h no longer counts against
// the limit and cannot be evicted. It returns false if h was already evicted.
func (g *handshakeLimiter) markAuthenticated(h *pendingHandshake) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.removeUnauthenticated(h)
	if !h.evicted {
		g.authenticatedSet[h] = struct{}{}
	}
	return !h.evicted
}

// release removes h from the gate and reports whether it was evicted.
func (g *handshakeLimiter) release(h *pendingHandshake) (evicted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.removeUnauthenticated(h)
	delete(g.authenticatedSet, h)
	return h.evicted
}

func (g *handshakeLimiter) unauthenticatedCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.unauthenticated.Len()
}

// close closes all pending connections and rejects new ones.
func (g *handshakeLimiter) close() {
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
