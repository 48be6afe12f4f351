package port

import (
	"context"
	"net"
)

// protocolListener is the net.Listener for one ALPN protocol.
type protocolListener struct {
	addr        net.Addr
	acceptQueue chan *Conn      // unbuffered
	ctx         context.Context //nolint:containedctx // cancelled when the listener or the port is closed
	cancel      context.CancelFunc
}

// Accept returns the next connection, which is a *Conn. The only possible error is net.ErrClosed.
func (l *protocolListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.acceptQueue:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept and closes the waiting connections. It may be called more than once.
func (l *protocolListener) Close() error {
	l.cancel()
	return nil
}

// Addr returns the advertised address of this node.
func (l *protocolListener) Addr() net.Addr { return l.addr }

// advertisedAddr is a net.Addr whose host may be a name rather than an IP address.
type advertisedAddr string

func (advertisedAddr) Network() string  { return "tcp" }
func (a advertisedAddr) String() string { return string(a) }
