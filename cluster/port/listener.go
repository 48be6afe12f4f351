package port

import (
	"net"
	"sync"
)

// protocolListener hands out the connections of one protocol.
type protocolListener struct {
	addr net.Addr
	// acceptQueue holds what waits for Accept. A connection gets its place before it is told
	// that it is welcome, so there is always room.
	acceptQueue chan *Conn
	done        chan struct{}

	mu                 sync.Mutex
	reservedQueueSlots int // places that are given away, and not yet free again
	closed             bool
}

func newProtocolListener(addr net.Addr, backlog int) *protocolListener {
	return &protocolListener{addr: addr, acceptQueue: make(chan *Conn, backlog), done: make(chan struct{})}
}

// reserveQueueSlot takes a place, or says why there is none, as one of the refusals.
func (l *protocolListener) reserveQueueSlot() (refused string) {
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

// releaseQueueSlot gives a place back.
func (l *protocolListener) releaseQueueSlot() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reservedQueueSlots--
}

// enqueueReserved fills a place.
func (l *protocolListener) enqueueReserved(c *Conn) {
	l.acceptQueue <- c
	select {
	case <-l.done:
		l.closeQueuedConns()
	default:
	}
}

// Accept returns the next connection, a *Conn. Its error is net.ErrClosed.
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

// Close ends Accept, and closes what waits for it. It may be called more than once.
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

// Addr is where other nodes reach this one.
func (l *protocolListener) Addr() net.Addr { return l.addr }

// advertisedAddr is an advertised address: its host may be a name.
type advertisedAddr string

func (advertisedAddr) Network() string  { return "tcp" }
func (a advertisedAddr) String() string { return string(a) }
