package connlimit

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/share"
)

// A new connection needs time to authenticate, so Accept and Read do not evict it during a grace
// period. The period lasts at least minEvictionGrace, and restarts each time another connection
// authenticates. It ends at the latest maxEvictionGrace after the connection was accepted.
//
// An HTTP/2 connection also needs time for its first request to reach the handler. After the
// connection opens a stream, chargeBuffers does not evict it for firstStreamGrace. Only connections
// younger than 2*maxEvictionGrace get this extra time.
const (
	minEvictionGrace = 250 * time.Millisecond
	maxEvictionGrace = 2 * time.Second
	firstStreamGrace = 100 * time.Millisecond
)

// AnonymousConnBytes estimates the memory of one anonymous connection: goroutines, buffers, TLS
// state and the first unchargedInputBytes of input. This memory is bounded by
// Config.MaxAnonymousConns and does not count against Config.MaxAnonymousBytes.
const AnonymousConnBytes = 64 << 10

// The first unchargedInputBytes of input are not charged to the budget. Further input is charged at
// inputChargeFactor times its size, because parsed headers and queued HTTP/2 frames are much larger
// than their encoding. The charge is released when the connection becomes idle.
//
// The charge is capped at maxInputCharge. The header size limit and HTTP/2 flow control keep the
// real memory use below that cap.
const (
	unchargedInputBytes = 4 << 10
	inputChargeFactor   = 16
	maxInputCharge      = 2 << 20
)

// Config holds the limits of a Listener. All limits except AdminConns and ExtraAnonymousConns must
// be positive.
type Config struct {
	// MaxAuthenticatedConns is the maximum number of authenticated connections, including hijacked ones.
	MaxAuthenticatedConns int
	// AdminConns is how many of the authenticated connections only administrators may use.
	AdminConns int
	// ExtraAnonymousConns is the number of connections that may be open beyond
	// MaxAuthenticatedConns. The extra connections cannot authenticate. They allow a full server to
	// respond to health checks and to send an error to rejected clients.
	ExtraAnonymousConns int
	// MaxAnonymousConns is the maximum number of connections that have not authenticated.
	MaxAnonymousConns int
	// MaxAnonymousBytes is the memory budget for unauthenticated input, requests and socket buffers. An
	// HTTP/2 server needs at least 8 MiB.
	MaxAnonymousBytes int64
}

// Stats is a snapshot of a Listener's usage.
type Stats struct {
	// OpenConns and AnonymousConns are the current numbers of open and anonymous connections.
	// ChargedBytes is how much of the Config.MaxAnonymousBytes budget is in use.
	OpenConns, AnonymousConns int
	ChargedBytes              int64
	// RejectedConns and EvictedConns are totals since the Listener was created.
	RejectedConns, EvictedConns int64
}

// Listener is a net.Listener that enforces a Config. Call ConfigureServer on the server that uses it.
// It is safe for concurrent use.
type Listener struct {
	net.Listener
	cfg Config

	mu                   sync.Mutex
	stats                Stats
	anonymousConns       map[*conn]struct{}
	tenantConns          share.Ledger // the authenticated connections
	lastAuthenticatedAt  time.Time
	measurementScheduled bool          // whether a call to measureSockets is scheduled
	closingConnBytes     int64         // bytes held by closed connections that the server is still processing
	capacityReleased     chan struct{} // closed when capacity is released; nil if there is no waiter
}

// NewListener returns a Listener that accepts connections from inner and enforces cfg.
func NewListener(inner net.Listener, cfg Config) *Listener {
	return &Listener{Listener: inner, cfg: cfg, anonymousConns: map[*conn]struct{}{}}
}

// Stats returns the current usage.
func (l *Listener) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.stats
	s.AnonymousConns = len(l.anonymousConns)
	return s
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		inner, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c := l.admit(inner); c != nil {
			return c, nil
		}
		_ = inner.Close()
	}
}

// admit registers a new connection, evicting anonymous connections if a limit has been reached. It
// returns nil if the listener is full and no connection can be evicted.
func (l *Listener) admit(inner net.Conn) *conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.stats.OpenConns >= l.cfg.MaxAuthenticatedConns+l.cfg.ExtraAnonymousConns || len(l.anonymousConns) >= l.cfg.MaxAnonymousConns {
		victim := l.evictionCandidate(func(*conn) int64 { return 1 })
		if victim == nil {
			l.stats.RejectedConns++
			return nil
		}
		l.evictOrWait(victim, time.Time{})
	}
	c := &conn{Conn: inner, listener: l, clientAddr: clientAddrOf(inner.RemoteAddr()), acceptedAt: time.Now()}
	l.stats.OpenConns++
	l.markAnonymous(c)
	return c
}

// clientAddrOf identifies a client by its IPv4 address or its IPv6 /64 prefix.
func clientAddrOf(addr net.Addr) netip.Addr {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	ip := tcp.AddrPort().Addr().Unmap()
	if ip.Is6() {
		return netip.PrefixFrom(ip, 64).Masked().Addr()
	}
	return ip
}

// evictionCandidate chooses an anonymous connection to evict. The callback measures each
// connection's usage, and the connection with the highest usage is chosen. The oldest connection
// wins a tie. The result is nil if all connections have zero usage.
//
// If one client address accounts for more than half of the total usage, only that client's
// connections are considered. The caller holds mu.
func (l *Listener) evictionCandidate(usage func(*conn) int64) *conn {
	var total, highest int64
	var heaviest netip.Addr
	bySource := map[netip.Addr]int64{}
	for c := range l.anonymousConns {
		total += usage(c)
		if bySource[c.clientAddr] += usage(c); bySource[c.clientAddr] > highest {
			heaviest, highest = c.clientAddr, bySource[c.clientAddr]
		}
	}
	var victim *conn
	for c := range l.anonymousConns {
		if usage(c) == 0 || 2*highest > total && c.clientAddr != heaviest {
			continue
		}
		if victim == nil || usage(c) > usage(victim) || usage(c) == usage(victim) && c.acceptedAt.Before(victim.acceptedAt) {
			victim = c
		}
	}
	return victim
}

// evictOrWait evicts the victim connection if its grace period is over and the time notBefore has
// passed.
//
// Otherwise, evictOrWait waits until both are true or until capacity is released. It then returns
// without evicting, so the caller must check its limits again. The caller holds mu.
func (l *Listener) evictOrWait(victim *conn, notBefore time.Time) {
	if remaining := max(l.graceLeft(victim), time.Until(notBefore)); remaining > 0 {
		l.waitForCapacity(time.After(remaining))
		return
	}
	l.evict(victim)
}

// graceLeft returns how much longer c is protected from eviction. The caller holds mu.
func (l *Listener) graceLeft(c *conn) time.Duration {
	return min(minEvictionGrace+max(l.lastAuthenticatedAt.Sub(c.acceptedAt), 0), maxEvictionGrace) - time.Since(c.acceptedAt)
}

// waitForCapacity unlocks mu, waits until capacity is released or timeout fires, and locks mu
// again. The caller holds mu.
func (l *Listener) waitForCapacity(timeout <-chan time.Time) {
	if l.capacityReleased == nil {
		l.capacityReleased = make(chan struct{})
	}
	released := l.capacityReleased
	l.mu.Unlock()
	defer l.mu.Lock()
	select {
	case <-released:
	case <-timeout:
	}
}

// evict closes an anonymous connection. The caller holds mu.
func (l *Listener) evict(c *conn) {
	l.stats.EvictedConns++
	c.closeOrReset()
}

// wakeWaiters wakes the callers of waitForCapacity. The caller holds mu.
func (l *Listener) wakeWaiters() {
	if l.capacityReleased != nil {
		close(l.capacityReleased)
		l.capacityReleased = nil
	}
}

// conn is an accepted connection.
type conn struct {
	net.Conn
	listener   *Listener
	clientAddr netip.Addr

	authenticated        atomic.Bool  // changed only under listener.mu
	inHandshakeOrRequest atomic.Bool  // the server has started a handshake or a request, and is not idle
	activeWrites         atomic.Int32 // number of running Write calls that began while the connection was anonymous

	// The remaining fields are guarded by listener.mu.
	acceptedAt           time.Time // the start of the grace period
	closed               bool
	tenant               string    // the tenant that is charged for the connection while it is authenticated
	bytesReadSinceIdle   int64     // bytes read since the connection was last idle
	servingHTTP1         bool      // set during an HTTP/1 request, whose input is charged to the budget by the handler instead of by Read
	http2StreamsCharged  bool      // bufferChargeBytes includes http2StreamsChargeBytes
	bufferChargeBytes    int64     // bytes charged for input and HTTP/2 streams
	reservedRequestBytes int64     // bytes charged for unauthenticated requests
	socketChargeBytes    int64     // size of the socket's kernel buffers when last measured, charged to this connection
	drainDeadline        time.Time // set while a closed connection's socket is kept open for the client to read the remaining output
	closingChargeBytes   int64     // this connection's part of closingConnBytes
	streamOpenedAt       time.Time // when the HTTP/2 stream opened; firstStreamGrace is measured from this time
}

func (c *conn) chargedBytes() int64 {
	return c.bufferChargeBytes + c.reservedRequestBytes + c.socketChargeBytes
}

func inputMemoryCost(input int64) int64 {
	return min(inputChargeFactor*max(input-unchargedInputBytes, 0), maxInputCharge)
}

// Read implements net.Conn. Until the connection is authenticated, its input is charged to a memory
// budget. Read does not return the input until the budget has room for it.
func (c *conn) Read(b []byte) (int, error) {
	if !c.authenticated.Load() && !c.inHandshakeOrRequest.Load() {
		c.backdateGracePeriod()
	}
	n, err := c.Conn.Read(b)
	if n == 0 || c.authenticated.Load() {
		return n, err
	}
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	if !c.servingHTTP1 {
		before := inputMemoryCost(c.bytesReadSinceIdle)
		c.bytesReadSinceIdle += int64(n)
		c.chargeBuffers(inputMemoryCost(c.bytesReadSinceIdle) - before)
	}
	if c.closed {
		return 0, net.ErrClosed
	}
	return n, err
}

// backdateGracePeriod moves the start of c's grace period back to the time of the client's last
// input. Any time that c sat idle in the kernel's accept queue therefore shortens the period. Read
// calls this method before it waits for input.
//
// Without this adjustment, each idle client in the queue would get a full grace period in turn. A
// health check at the back of the queue would have to wait for them.
func (c *conn) backdateGracePeriod() {
	silent := idleDuration(c.Conn)
	if silent == 0 {
		return
	}
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	if since := time.Now().Add(-silent); since.Before(c.acceptedAt) {
		c.acceptedAt = since
		c.listener.wakeWaiters()
	}
}

// chargeBuffers waits until the listener's memory budget has n free bytes, and then charges those
// bytes to c. It charges nothing if c is authenticated or closed while waiting.
//
// chargeBuffers fills the budget to at most three quarters. The last quarter is kept for
// ReserveRequest and Grow, because they cannot wait. The caller must hold mu.
func (c *conn) chargeBuffers(n int64) {
	l := c.listener
	for n > 0 && !c.closed && !c.authenticated.Load() {
		switch free := l.cfg.MaxAnonymousBytes/4*3 - l.stats.ChargedBytes; {
		case n > free:
			victim := cmp.Or(l.evictionCandidate((*conn).chargedBytes), c)
			l.evictOrWait(victim, victim.streamOpenedAt.Add(firstStreamGrace))
		case n > free-l.closingConnBytes:
			l.waitForCapacity(nil)
		default:
			c.bufferChargeBytes += n
			l.stats.ChargedBytes += n
			return
		}
	}
}

// releaseBuffers releases the bytes charged for input and HTTP/2 streams. The caller holds mu.
func (c *conn) releaseBuffers() {
	if c.bufferChargeBytes > 0 {
		c.listener.wakeWaiters()
	}
	c.listener.stats.ChargedBytes -= c.bufferChargeBytes
	c.bufferChargeBytes, c.bytesReadSinceIdle, c.http2StreamsCharged = 0, 0, false
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if !c.authenticated.Load() {
		c.inHandshakeOrRequest.Store(true)
		c.activeWrites.Add(1)
		defer c.activeWrites.Add(-1)
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn. It is idempotent.
func (c *conn) Close() error {
	l := c.listener
	l.mu.Lock()
	done := c.closed
	c.markClosed()
	done = done || !c.authenticated.Load() && l.startDraining(c)
	l.mu.Unlock()
	if done {
		return nil
	}
	return c.Conn.Close()
}

// markClosed marks c as closed and releases its slot and its charges. It is idempotent. The caller holds mu.
func (c *conn) markClosed() {
	if c.closed {
		return
	}
	l := c.listener
	c.releaseTenantSlot()
	c.closed = true
	// The server can continue to parse buffered input after the socket is closed. Keep charging the
	// buffer to the memory budget until releaseClosingCharge is called.
	c.closingChargeBytes = c.bufferChargeBytes
	l.closingConnBytes += c.closingChargeBytes
	c.releaseBuffers()
	c.setSocketCharge(0)
	l.stats.ChargedBytes -= c.reservedRequestBytes
	l.stats.OpenConns--
	delete(l.anonymousConns, c)
	l.wakeWaiters()
}

// releaseTenantSlot stops charging c to its tenant. The caller holds mu, and must then mark c as
// closed or anonymous.
func (c *conn) releaseTenantSlot() {
	if c.authenticated.Load() && !c.closed {
		c.listener.tenantConns.Add(c.tenant, -1)
	}
}

// releaseClosingCharge removes a closed connection's memory from the listener's total. That memory
// is still counted after the connection closes, until the server stops serving the connection and
// this method is called.
func (c *conn) releaseClosingCharge() {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closingConnBytes -= c.closingChargeBytes
	c.closingChargeBytes = 0
	l.wakeWaiters()
}

// CloseWrite lets the HTTP server half-close the connection.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// NetConn returns the underlying connection, for setting socket options.
func (c *conn) NetConn() net.Conn { return c.Conn }
