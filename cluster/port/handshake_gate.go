package port

import (
	"net"
	"slices"
	"sync"
)

// handshakeLimiter limits the number of unauthenticated connections. At the limit, it makes space for
// a new connection by closing the oldest one of the host that has the most. A legitimate handshake
// takes milliseconds, so it normally finishes before it can be evicted.
type handshakeLimiter struct {
	maxPending int

	mu      sync.Mutex
	pending []pendingHandshake // oldest first
}

type pendingHandshake struct {
	conn net.Conn
	host string
}

func (l *handshakeLimiter) add(c net.Conn, host string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.pending = append(l.pending, pendingHandshake{c, host})
	if len(l.pending) <= l.maxPending {
		return
	}

	countByHost, highestCount := map[string]int{}, 0
	for _, h := range l.pending {
		countByHost[h.host]++
		highestCount = max(highestCount, countByHost[h.host])
	}

	oldest := slices.IndexFunc(l.pending, func(h pendingHandshake) bool { return countByHost[h.host] == highestCount })
	_ = l.pending[oldest].conn.Close()
	l.pending = slices.Delete(l.pending, oldest, oldest+1)
}

// release stops counting c, and reports whether it had been evicted.
func (l *handshakeLimiter) release(c net.Conn) (evicted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.pending)
	l.pending = slices.DeleteFunc(l.pending, func(h pendingHandshake) bool { return h.conn == c })
	return len(l.pending) == before
}
