package ctxutil

import (
	"context"
	"net"
)

// NewConn returns a connection that wraps c and is closed when ctx ends. It makes code that accepts
// no context interruptible.
func NewConn(ctx context.Context, c net.Conn) net.Conn {
	return &conn{c, context.AfterFunc(ctx, func() { _ = c.Close() })}
}

type conn struct {
	net.Conn
	stopWatching func() bool
}

func (c *conn) Close() error {
	c.stopWatching()
	return c.Conn.Close()
}
