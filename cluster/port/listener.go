package port

import (
	"net"
	"sync"
)

// protocolListener is the net.Listener for one ALPN protocol.
type protocolListener struct {
	addr net.Addr
	// acceptQueue holds the connections that are waiting for Accept. Sending on this channel never
	// blocks, because the port reserves a slot with reserveQueueSlot before it accepts a
	// connection.
	acceptQueue chan *Conn
	done        chan struct{}

	mu                 sync.Mutex
	reservedQueueSlots int // connections in acceptQueue, plus connections that have reserved a slot but are not queued yet
	closed             bool
}

func newProtocolListener(addr net.Addr, backlog int) *protocolListener {
	return &protocolListener{addr: addr, acceptQueue: make(chan *Conn, backlog), done: make(chan struct{})}
}

// reserveQueueSlot reserves a slot in the accept queue. It returns "" on success, and otherwise the
// rejection reason.
func (l *protocolListener) reserveQueueSlot() (rejectReason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return rejectStopping
	case l.reservedQueueSlots == cap(l.acceptQueue):
		return rejectBusy
	}
	l.reservedQueueSlots++
	return ""
}

func (l *protocolListener) releaseQueueSlot() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reservedQueueSlots--
}

// enqueueReserved queues c in a previously reserved slot. If the listener is closed, it closes c.
func (l *protocolListener) enqueueReserved(c *Conn) {
	l.acceptQueue <- c
	select {
	case <-l.done:
		l.closeQueuedConns()
	default:
	}
}

// Accept returns the next connection, which is a *Conn. The only possible error is net.ErrClosed.
func (l *protocolListener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.acceptQueue:
		l.releaseQueueSlot()
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept and closes the queued connections. It may be called more than once.
func (l *protocolListener) Close() error {
	l.mu.Lock()
	if !l.closed {
		l.closed = true
		close(l.done)
	}
	l.mu.Unlock()
	l.closeQueuedConns()
	return nil
}

func (l *protocolListener) closeQueuedConns() {
	for {
		select {
		case c := <-l.acceptQueue:
			_ = c.Close()
		default:
			return
		}
	}
}

// Addr returns the advertised address of this node.
func (l *protocolListener) Addr() net.Addr { return l.addr }

// advertisedAddr is a net.Addr whose host may be a name rather than an IP address.
type advertisedAddr string

func (advertisedAddr) Network() string  { return "tcp" }
func (a advertisedAddr) String() string { return string(a) }
