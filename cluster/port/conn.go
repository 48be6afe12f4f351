package port

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// Peer is the node on the other side of a connection.
type Peer struct {
	// NodeID is its id, by its certificate.
	NodeID string
	// ClusterID is the id of its cluster when it said hello; "" when it had none.
	ClusterID string
	// Version of its program.
	Version string
}

// Conn is a connection to another node, as a net.Conn.
type Conn struct {
	*tls.Conn
	tcp       *tcpConn
	port      *Port
	peer      Peer
	peerKeyID string // the name of the key that the other side has shown
}

// Peer tells who is on the other side.
func (c *Conn) Peer() Peer { return c.peer }

// SetUserTimeout says how long the other machine may not confirm what was sent to it,
// or take no more, before the connection breaks; it is 5s at first. Not every system
// can do that.
func (c *Conn) SetUserTimeout(d time.Duration) { setUserTimeout(c.tcp.TCPConn, d) }

// Close ends the connection. It may be called more than once.
func (c *Conn) Close() error {
	c.port.untrackConn(c)
	c.tcp.closing.Store(true)
	return c.Conn.Close()
}

// abort ends the connection without a word to the other side.
func (c *Conn) abort() {
	c.port.untrackConn(c)
	_ = c.tcp.Close()
}

// tcpConn is the TCP connection below. When it is being closed, the farewell of TLS gets
// little time: the other side may have stopped reading long ago.
type tcpConn struct {
	*net.TCPConn
	closing atomic.Bool
}

// maxHandshakeBytes limits the input from a peer until it proves that it has the cluster key. A
// real handshake takes about 3 KiB, but crypto/tls would buffer messages of up to 256 KiB.
const maxHandshakeBytes = 16 << 10

var errHandshakeTooLarge = errors.New("the TLS handshake is larger than 16 KiB")

// handshakeSizeLimiter applies maxHandshakeBytes to an inbound connection.
type handshakeSizeLimiter struct {
	net.Conn
	bytesRead     int
	handshakeDone bool // set after the handshake, before the connection is shared
}

func (h *handshakeSizeLimiter) Read(b []byte) (int, error) {
	if h.handshakeDone {
		return h.Conn.Read(b)
	}
	if h.bytesRead >= maxHandshakeBytes {
		return 0, errHandshakeTooLarge
	}
	n, err := h.Conn.Read(b[:min(len(b), maxHandshakeBytes-h.bytesRead)])
	h.bytesRead += n
	return n, err
}

const closeNotifyTimeout = 200 * time.Millisecond

func (c *tcpConn) SetWriteDeadline(t time.Time) error {
	if deadline := time.Now().Add(closeNotifyTimeout); c.closing.Load() && t.After(deadline) {
		t = deadline
	}
	return c.TCPConn.SetWriteDeadline(t)
}

// Bounds after which a connection whose other side has vanished is given up.
const (
	keepAliveIdle     = 10 * time.Second // without traffic: a question
	keepAliveInterval = 5 * time.Second  // without an answer: the next
	keepAliveCount    = 3
	tcpUserTimeout    = 5 * time.Second // what was sent isn't confirmed, or nothing more taken
)

// newTCPConn prepares a TCP connection: what was sent to a machine that has vanished, or
// behind a network that is cut, breaks the connection soon. Otherwise TCP would repeat
// it for minutes, with longer and longer pauses that last on when the network is back.
func newTCPConn(c *net.TCPConn) *tcpConn {
	_ = c.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount})
	setUserTimeout(c, tcpUserTimeout)
	return &tcpConn{TCPConn: c}
}
