package connlimit

import (
	"net"
	"time"
)

// The kernel buffers of anonymous sockets are measured and charged to Config.MaxAnonymousBytes.
// They are not capped with SO_SNDBUF or SO_RCVBUF, because those options permanently turn off the
// kernel's automatic buffer sizing, which a connection needs after it authenticates.
const (
	// maxUnsentBytes is the amount of unsent output at which writes to an unauthenticated socket
	// block. This limits how much the socket's send buffer can grow between two measurements.
	maxUnsentBytes = 16 << 10
	// socketMeasureInterval is the interval between measurements while there are anonymous sockets.
	socketMeasureInterval = 250 * time.Millisecond
	// maxOrphanedSendBytes is the most memory that may remain in the kernel's send buffer after an
	// anonymous socket is closed.
	maxOrphanedSendBytes = 8 << 10
	// drainTimeout is how long a client has to read the unsent output after the server closes its
	// connection. The timeout applies only if the socket's send buffer exceeds
	// maxOrphanedSendBytes.
	drainTimeout = time.Minute
)

// markAnonymous subjects c to the limits on anonymous connections. The caller holds mu.
func (l *Listener) markAnonymous(c *conn) {
	if _, ok := l.anonymousConns[c]; ok {
		return
	}
	c.releaseTenantSlot()
	c.authenticated.Store(false)
	l.anonymousConns[c] = struct{}{}
	if limitUnsent(c.Conn, maxUnsentBytes) && !l.measurementScheduled {
		l.measurementScheduled = true
		time.AfterFunc(socketMeasureInterval, l.measureSockets)
	}
}

// measureSockets updates the charges for socket buffers, closes drained sockets, and evicts
// connections until the total charge fits in the budget. It runs periodically while there are
// anonymous connections.
func (l *Listener) measureSockets() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.anonymousConns {
		receive, send := socketMemory(c.Conn)
		switch draining := !c.drainDeadline.IsZero(); {
		case draining && (send <= maxOrphanedSendBytes || time.Now().After(c.drainDeadline)):
			c.closeOrReset()
		case l.graceLeft(c) <= 0:
			c.setSocketCharge(receive + send)
		}
	}
	for l.stats.ChargedBytes > l.cfg.MaxAnonymousBytes {
		victim := l.evictionCandidate(func(c *conn) int64 { return c.socketChargeBytes })
		if victim == nil {
			break
		}
		l.evict(victim)
	}
	if l.measurementScheduled = len(l.anonymousConns) > 0; l.measurementScheduled {
		time.AfterFunc(socketMeasureInterval, l.measureSockets)
	}
}

// setSocketCharge replaces the charge for c's socket buffers. The caller holds mu.
func (c *conn) setSocketCharge(n int64) {
	if n < c.socketChargeBytes {
		c.listener.wakeWaiters()
	}
	c.listener.stats.ChargedBytes += n - c.socketChargeBytes
	c.socketChargeBytes = n
}

// startDraining delays closing the socket of c if its send buffer holds more than
// maxOrphanedSendBytes. It reports whether it delayed the close. The caller holds mu.
//
// The kernel keeps the send buffer of a closed socket, and the budget cannot measure that memory.
// So the socket stays open and is charged as an anonymous connection. It is closed when the client
// has read the output or drainTimeout expires.
func (l *Listener) startDraining(c *conn) bool {
	tcp, ok := c.Conn.(*net.TCPConn)
	if !ok {
		return false
	}
	if _, send := socketMemory(tcp); send <= maxOrphanedSendBytes || tcp.CloseWrite() != nil {
		return false
	}
	_ = tcp.CloseRead() // unblocks readers
	l.stats.OpenConns++
	l.markAnonymous(&conn{Conn: tcp, listener: l, clientAddr: c.clientAddr, acceptedAt: c.acceptedAt, drainDeadline: time.Now().Add(drainTimeout)})
	return true
}

// closeOrReset closes c. If the send buffer exceeds maxOrphanedSendBytes, it resets the TCP
// connection so that the kernel frees the buffer. The caller holds mu.
func (c *conn) closeOrReset() {
	c.markClosed()
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		if _, send := socketMemory(tcp); send > maxOrphanedSendBytes {
			_ = tcp.SetLinger(0)
		}
	}
	_ = c.Conn.Close()
}
