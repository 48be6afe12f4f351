package nettest

import (
	"context"
	"net"
)

type packetConn struct{ queue }

// ListenPacket opens a UDP port. Port 0 selects a free one.
func (h *Host) ListenPacket(_ context.Context, _, addr string) (net.PacketConn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()

	local, err := bind(h, addr, h.net.packetConns)
	if err != nil {
		return nil, err
	}
	c := &packetConn{newQueue(h, local)}
	h.net.packetConns[local] = c
	return c, nil
}

func (c *packetConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(c.local) }

func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()

	neverHeld := func() bool { return false } // WriteTo drops the packets that a partition blocks
	p, err := c.awaitPacket(neverHeld)
	if err != nil {
		return 0, nil, err
	}
	defer c.pop()
	return copy(b, p.data), net.UDPAddrFromAddrPort(p.from), nil
}

func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	network := c.host.net
	network.mu.Lock()
	defer network.mu.Unlock()

	remote, err := c.host.resolve(addr.String())
	if err == nil {
		err = c.check(c.writeDeadline)
	}
	if err != nil {
		return 0, opError("write", err)
	}

	if peer := network.packetConns[remote]; peer != nil && !network.isBlocked(c.host.ip, remote.Addr()) {
		peer.push(b, c.local)
	}
	return len(b), nil
}

func (c *packetConn) Close() error { return c.update(c.closeLocked) }

func (c *packetConn) closeLocked() {
	c.closed = true
	delete(c.host.net.packetConns, c.local)
	c.changed.Broadcast()
}
