package nettest

import (
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

type listener struct {
	host    *Host
	local   netip.AddrPort
	changed *sync.Cond
	backlog []*conn
	closed  bool
}

// Listen opens a TCP port. Port 0 selects a free one.
func (h *Host) Listen(_ context.Context, _, addr string) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()

	local, err := bind(h, addr, h.net.listeners)
	if err != nil {
		return nil, err
	}
	l := &listener{host: h, local: local, changed: sync.NewCond(&h.net.mu)}
	h.net.listeners[local] = l
	return l, nil
}

// connect queues one end of a new connection for Accept, and returns the other.
func (l *listener) connect(from *Host) *conn {
	network := from.net
	window := cmp.Or(network.bufferSize, math.MaxInt)
	client := &conn{queue: newQueue(from, netip.AddrPortFrom(from.ip, network.ephemeralPort())), window: window}
	server := &conn{queue: newQueue(l.host, l.local), window: window, peer: client}
	client.peer = server

	network.conns[client] = struct{}{}
	network.conns[server] = struct{}{}
	l.backlog = append(l.backlog, server)
	l.changed.Signal()
	return client
}

func (l *listener) Accept() (net.Conn, error) {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()

	for !l.closed && len(l.backlog) == 0 {
		l.changed.Wait()
	}
	if l.closed {
		return nil, opError("accept", net.ErrClosed)
	}

	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.local) }

func (l *listener) Close() error {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	if !l.closed {
		l.closeLocked()
	}
	return nil
}

func (l *listener) closeLocked() {
	l.closed = true
	delete(l.host.net.listeners, l.local)
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.changed.Broadcast()
}

// conn is one end of a TCP connection.
type conn struct {
	queue
	peer        *conn
	window      int // the number of bytes that can be written before the peer must read
	writeClosed bool
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

// isInboundBlocked reports whether a partition holds back what the peer sends.
func (c *conn) isInboundBlocked() bool { return c.host.net.isBlocked(c.peer.host.ip, c.host.ip) }

func (c *conn) Read(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()

	p, err := c.awaitPacket(c.isInboundBlocked)
	if err != nil {
		return 0, err
	}
	if len(p.data) == 0 { // closeWriteLocked ends the stream with an empty packet, which stays queued
		return 0, io.EOF
	}

	n := copy(b, p.data)
	p.data = p.data[n:]
	if len(p.data) == 0 {
		c.pop()
	}

	// Reading reopens the peer's window, so wake a writer that is waiting for that.
	if c.peer.window == 0 {
		c.peer.changed.Broadcast()
	}
	c.peer.window += n
	return n, nil
}

func (c *conn) Write(b []byte) (written int, err error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()

	for written < len(b) {
		if err := c.check(c.writeDeadline); err != nil {
			return written, opError("write", err)
		}

		switch {
		case c.writeClosed:
			return written, opError("write", syscall.EPIPE)
		case c.peer.closed && !c.isInboundBlocked():
			// In TCP, a writer learns that the peer has closed only from the reset that its data provokes.
			// This write therefore appears to succeed, and the next one fails.
			c.writeClosed = true
			return len(b), nil
		case c.window == 0:
			c.waitUntil(c.writeDeadline)
		default:
			n := min(len(b)-written, c.window)
			c.peer.push(b[written:written+n], c.local)
			c.window -= n
			written += n
		}
	}
	return written, nil
}

// CloseWrite ends the stream to the peer, like net.TCPConn.CloseWrite.
func (c *conn) CloseWrite() error { return c.update(c.closeWriteLocked) }

func (c *conn) closeWriteLocked() {
	c.writeClosed = true
	c.peer.push(nil, c.local)
}

func (c *conn) Close() error { return c.update(c.closeLocked) }

func (c *conn) closeLocked() {
	c.closeWriteLocked()
	c.closed = true
	c.packets = nil
	delete(c.host.net.conns, c)
	c.changed.Broadcast()
}
