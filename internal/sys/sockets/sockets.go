package sockets

import (
	"context"
	"net"
)

// Network opens sockets. Its methods are safe for concurrent use.
type Network interface {
	Listen(ctx context.Context, network, addr string) (net.Listener, error)
	ListenPacket(ctx context.Context, network, addr string) (net.PacketConn, error)
	// Dial opens a TCP connection with the options of d.
	Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error)
}

// System is the operating system's network.
var System Network = new(system)

type system struct{ net.ListenConfig }

func (*system) Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	return d.DialContext(ctx, "tcp", addr)
}
