package connlimit

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/overload/netpoll"
)

const (
	// A connection is not evicted for minEvictionGrace. The period restarts each time another
	// connection authenticates, and ends at the latest maxEvictionGrace after it began.
	minEvictionGrace = 250 * time.Millisecond
	maxEvictionGrace = 2 * time.Second
	// heavyGrace is the time that a heavy connection has to get its request to the handler.
	heavyGrace = 100 * time.Millisecond
	// heavyConnRatio is the number of anonymous connections per heavy connection.
	heavyConnRatio = 16
	// heavyInputBytes is the input, excluding HTTP/1 bodies, beyond which a connection is heavy.
	heavyInputBytes = 8 << 10
	// maxUnsentBytes is the amount of unsent output at which writes to an anonymous socket block.
	maxUnsentBytes = 16 << 10
)

// Config holds the limits of a Listener.
type Config struct {
	// MaxAuthenticatedConns is the maximum number of authenticated connections, including hijacked ones.
	MaxAuthenticatedConns int
	// AdminConns is how many of the authenticated connections only administrators may use.
	AdminConns int
	// MaxAnonymousConns is the maximum number of other connections. It must be positive. These also
	// let a full server respond to health checks and send an error to rejected clients.
	MaxAnonymousConns int
}

// Stats is a snapshot of a Listener's usage.
type Stats struct {
	// OpenConns and AnonymousConns are the current numbers of open and anonymous connections.
	OpenConns, AnonymousConns int
	// RejectedConns and EvictedConns are totals since the Listener was created.
	RejectedConns, EvictedConns int64
}

// Listener is a net.Listener that enforces a Config. Call ConfigureServer on the server that uses it.
// It is safe for concurrent use.
type Listener struct {
	net.Listener
	cfg         Config
	acceptCalls atomic.Uint32

	mu                  sync.Mutex
	capacityChanged     sync.Cond
	anonymous, heavy    connSet
	authenticatedConns  int
	lastAuthenticatedAt time.Time
	rejected, evicted   int64
}

// connSet maps each connection to the earliest time at which it may be evicted from the set. In the
// anonymous set, that time is always zero, because only conn.graceStart protects a connection there.
type connSet map[*conn]time.Time

// NewListener returns a Listener that accepts connections from inner and enforces cfg.
func NewListener(inner net.Listener, cfg Config) *Listener {
	l := &Listener{Listener: inner, cfg: cfg, anonymous: connSet{}, heavy: connSet{}}
	l.capacityChanged.L = &l.mu
	return l
}

// Stats returns the current usage.
func (l *Listener) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Stats{
		OpenConns:      l.authenticatedConns + len(l.anonymous),
		AnonymousConns: len(l.anonymous),
		RejectedConns:  l.rejected,
		EvictedConns:   l.evicted,
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	netpoll.PaceAccepts(int(l.acceptCalls.Add(1))) // a reconnecting fleet must not delay Raft
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.admit(inner), nil
}

func (l *Listener) admit(inner net.Conn) *conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &conn{Conn: inner, listener: l, clientAddr: clientAddrOf(inner.RemoteAddr())}
	l.markAnonymous(c)
	return c
}

// clientAddrOf identifies a client by its IPv4 address or its IPv6 /64 prefix.
func clientAddrOf(addr net.Addr) netip.Addr {
	tcp, _ := addr.(*net.TCPAddr)
	ip := tcp.AddrPort().Addr().Unmap()
	if ip.Is6() {
		return netip.PrefixFrom(ip, 64).Masked().Addr()
	}
	return ip
}

// markAnonymous adds a new or authenticated connection to the anonymous ones, after waiting until there is
// room. The caller holds mu, which is released during the wait.
func (l *Listener) markAnonymous(c *conn) {
	for len(l.anonymous) >= l.cfg.MaxAnonymousConns {
		l.evictOrWait(l.anonymous)
	}
	if !c.closed {
		l.remove(c)
		l.anonymous[c] = time.Time{}
		c.graceStart = time.Now()
		limitUnsent(c.Conn, maxUnsentBytes)
	}
}

// markHeavy waits until c fits among the heavy connections, or is no longer anonymous. The caller
// holds mu.
func (l *Listener) markHeavy(c *conn) {
	for !c.closed && !c.authenticated.Load() {
		if _, isHeavy := l.heavy[c]; isHeavy {
			return
		}
		if len(l.heavy)*heavyConnRatio < l.cfg.MaxAnonymousConns {
			l.heavy[c] = time.Now().Add(heavyGrace)
			return
		}
		l.evictOrWait(l.heavy)
	}
}

// remove stops counting c toward any limit. The caller holds mu.
func (l *Listener) remove(c *conn) {
	if c.authenticated.Swap(false) {
		l.authenticatedConns--
	}
	c.guest.Store(false)
	delete(l.anonymous, c)
	delete(l.heavy, c)
	l.capacityChanged.Broadcast()
}

// evictOrWait evicts a connection of a full set, or waits for its grace period to end or for capacity
// to change. The caller holds mu, and must check its limit again.
func (l *Listener) evictOrWait(set connSet) {
	victim := set.evictionCandidate()
	remaining := max(l.graceRemaining(victim), time.Until(set[victim]))
	if remaining > 0 {
		l.waitForCapacityChange(remaining)
		return
	}

	if tcp, ok := victim.Conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // otherwise, the kernel would keep the unsent output after Close
	}
	_ = victim.Conn.Close()
	victim.closed = true
	l.remove(victim)
	l.evicted++
}

// graceRemaining returns how much longer c has to authenticate. The period is extended while other
// connections keep authenticating, so that a crowd of reconnecting clients is slowed down but not dropped.
// The caller holds mu.
func (l *Listener) graceRemaining(c *conn) time.Duration {
	extension := max(l.lastAuthenticatedAt.Sub(c.graceStart), 0)
	grace := min(minEvictionGrace+extension, maxEvictionGrace)
	return grace - time.Since(c.graceStart)
}

// waitForCapacityChange waits for capacityChanged, but no longer than timeout. The caller holds mu.
func (l *Listener) waitForCapacityChange(timeout time.Duration) {
	timer := time.AfterFunc(timeout, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.capacityChanged.Broadcast()
	})
	defer timer.Stop()
	l.capacityChanged.Wait()
}

// evictionCandidate returns the oldest connection. If one client has more than half of the
// connections, it returns the oldest connection of that client.
func (s connSet) evictionCandidate() *conn {
	conns := slices.Collect(maps.Keys(s))
	connsByClient := map[netip.Addr]int{}
	for c := range s {
		connsByClient[c.clientAddr]++
		if connsByClient[c.clientAddr] > len(s)/2 {
			conns = slices.DeleteFunc(conns, func(other *conn) bool { return other.clientAddr != c.clientAddr })
			break
		}
	}
	return slices.MinFunc(conns, func(a, b *conn) int { return a.graceStart.Compare(b.graceStart) })
}

// conn is an accepted connection.
type conn struct {
	net.Conn
	listener      *Listener
	clientAddr    netip.Addr
	authenticated atomic.Bool // changed only under listener.mu
	guest         atomic.Bool // MarkGuest authenticated the connection; changed only under listener.mu
	responded     atomic.Bool // the server has written something since the last HTTP/1 request ended

	// The remaining fields are guarded by listener.mu.
	graceStart   time.Time
	closed       bool
	idle         bool // no request is open; tracked only for anonymous connections and guests
	servingHTTP1 bool // further input is a request body, which the handler limits
	inputBytes   int  // since the last HTTP/1 request ended
}

// Read implements net.Conn. Once an anonymous connection has sent more than heavyInputBytes, Read withholds
// the data until the connection fits among the heavy ones.
func (c *conn) Read(b []byte) (int, error) {
	if c.authenticated.Load() {
		return c.Conn.Read(b)
	}

	c.backdateGracePeriod()
	n, err := c.Conn.Read(b)

	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.inputBytes += n
	if c.inputBytes > heavyInputBytes && !c.servingHTTP1 {
		c.listener.markHeavy(c)
	}
	if c.closed {
		return 0, net.ErrClosed
	}
	return n, err
}

// backdateGracePeriod counts the time that a silent client spent in the kernel's accept queue toward
// its grace period. Otherwise, a health check would wait for a full period of each client ahead of it.
func (c *conn) backdateGracePeriod() {
	silentSince := time.Now().Add(-idleDuration(c.Conn))

	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	if !c.servingHTTP1 && !c.responded.Load() && silentSince.Before(c.graceStart) {
		c.graceStart = silentSince
		c.listener.capacityChanged.Broadcast()
	}
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	c.responded.Store(true)
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.closed = true
	c.listener.remove(c)
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets the HTTP server half-close the connection.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
