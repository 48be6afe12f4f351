package port

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
)

// Conn is an authenticated connection to another node. It implements net.Conn.
type Conn struct {
	*tls.Conn
	tcp  net.Conn
	port *Port
	// Peer is the identity in the remote node's certificate.
	Peer keyring.Peer
}

// SetUserTimeout sets the TCP_USER_TIMEOUT socket option. The connection fails if sent data stays
// unacknowledged for longer than d. It also fails if the peer's receive window stays closed for
// that long. The default is 5s. On systems without this option, SetUserTimeout does nothing.
func (c *Conn) SetUserTimeout(d time.Duration) {
	if tcp, ok := c.tcp.(*net.TCPConn); ok {
		setUserTimeout(tcp, d)
	}
}

// Close closes the connection. It may be called more than once. It sends no TLS close_notify alert,
// because that write could block, and every protocol on the port frames its own messages.
func (c *Conn) Close() error {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	delete(c.port.conns, c)
	return c.tcp.Close()
}

// maxHandshakeBytes limits how much is read from a peer before the peer has proved that it has the
// cluster key. Without this limit, crypto/tls would buffer handshake messages of up to 256 KiB. A
// real handshake takes about 3 KiB.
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

// TCP settings for detecting a dead peer.
const (
	keepAliveIdle     = 10 * time.Second // idle time before the first probe
	keepAliveInterval = 5 * time.Second  // time between unacknowledged probes
	keepAliveCount    = 3
	tcpUserTimeout    = 5 * time.Second // see Conn.SetUserTimeout
)

// withTCPTimeouts enables keepalives and a user timeout. These make the connection fail quickly if the
// peer dies or the network is partitioned. Without them, TCP would keep retransmitting for minutes.
// TCP's growing retransmission backoff would also delay recovery after the network returns.
func withTCPTimeouts(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{
			Enable:   true,
			Idle:     keepAliveIdle,
			Interval: keepAliveInterval,
			Count:    keepAliveCount,
		})
		setUserTimeout(tcp, tcpUserTimeout)
	}
	return c
}
