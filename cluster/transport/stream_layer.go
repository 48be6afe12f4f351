package transport

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// dialTargetFormat encodes the node ID, its address and the size of the snapshot to send, which is
// zero for other requests. Raft's transport passes only one string to Dial, and uses it as the key of
// its connection pool.
const dialTargetFormat = "%q %q %d"

// streamLayer implements raft.StreamLayer. Each connection starts with the size of its snapshot as a
// big-endian int64, or with zero.
type streamLayer struct {
	net.Listener
	t *Transport
}

// Accept implements net.Listener.
func (s streamLayer) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	if errors.Is(err, net.ErrClosed) {
		<-s.t.ctx.Done() // block until Transport.Close; otherwise Raft would keep retrying Accept
	}
	if err != nil {
		return nil, err
	}
	return &inboundConn{Conn: ctxutil.NewConn(s.t.ctx, c), t: s.t}, nil
}

// Dial implements raft.StreamLayer.
func (s streamLayer) Dial(target raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	var node, addr string
	var snapshotBytes int64
	_, err := fmt.Sscanf(string(target), dialTargetFormat, &node, &addr, &snapshotBytes)
	if err := cmp.Or(err, s.t.outboundCtx.Err()); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(s.t.outboundCtx, dialTimeout)
	defer cancel()
	raw, err := s.t.cfg.Dial(ctx, node, addr)
	if err != nil {
		return nil, &unreachableError{err}
	}

	conn := ctxutil.NewConn(s.t.outboundCtx, raw)
	if err := binary.Write(conn, binary.BigEndian, snapshotBytes); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if snapshotBytes == 0 {
		return conn, nil
	}

	// A receiver with a slow disk may stop reading for longer than the default TCP user timeout.
	if tcp, ok := raw.(interface{ SetUserTimeout(d time.Duration) }); ok {
		tcp.SetUserTimeout(snapshotSendStallTimeout)
	}
	return snapshotSender{conn, snapshotBytes}, nil
}

// unreachableError wraps the error of a failed dial.
type unreachableError struct{ error }

// Unwrap returns the dial error.
func (u *unreachableError) Unwrap() error { return u.error }

// snapshotSender is a connection that sends a snapshot. It overrides Raft's deadline for the whole
// transfer, because a snapshot may take any amount of time as long as it makes progress.
type snapshotSender struct {
	net.Conn
	size int64
}

// Write implements net.Conn. It writes in small chunks and renews the deadline for each one, so that
// only a stalled transfer times out.
func (c snapshotSender) Write(b []byte) (n int, _ error) {
	for chunk := range slices.Chunk(b, 16<<10) {
		_ = c.SetWriteDeadline(time.Now().Add(snapshotSendStallTimeout))
		written, err := c.Conn.Write(chunk)
		n += written
		if err != nil {
			return n, fmt.Errorf("the node has stopped accepting snapshot data: %w", err)
		}
	}
	return n, nil
}

// minInstallBytesPerSecond is the rate at which even a slow disk can sync and verify a snapshot.
const minInstallBytesPerSecond = 8 << 20

// Read implements net.Conn. The response arrives only once the snapshot is installed.
func (c snapshotSender) Read(b []byte) (int, error) {
	installTime := time.Duration(c.size/minInstallBytesPerSecond) * time.Second
	_ = c.SetReadDeadline(time.Now().Add(time.Minute + installTime))
	return c.Conn.Read(b)
}

// inboundConn is a connection that another node dialed.
type inboundConn struct {
	net.Conn
	t             *Transport
	preambleRead  bool
	snapshotBytes int64        // zero unless the connection carries a snapshot
	receivedBytes atomic.Int64 // includes the request that precedes the snapshot
}

// Close implements net.Conn.
func (c *inboundConn) Close() error {
	c.t.inboundSnapshot.CompareAndSwap(c, nil)
	return c.Conn.Close()
}

// Read implements net.Conn. It is called by one goroutine at a time.
func (c *inboundConn) Read(b []byte) (int, error) {
	if !c.preambleRead {
		if err := binary.Read(c.Conn, binary.BigEndian, &c.snapshotBytes); err != nil {
			return 0, normalizeEOF(err)
		}
		c.preambleRead = true
	}

	if c.snapshotBytes > 0 {
		return c.readSnapshot(b)
	}
	n, err := c.Conn.Read(b)
	return n, normalizeEOF(err)
}

// readSnapshot reads from a connection that carries a snapshot. Raft's main loop is blocked during the
// read, so the read fails if the sender stalls or AbortOutboundAndSnapshots is called.
func (c *inboundConn) readSnapshot(b []byte) (int, error) {
	c.t.inboundSnapshot.Store(c)
	defer context.AfterFunc(c.t.outboundCtx, func() { _ = c.Close() })()

	_ = c.SetReadDeadline(time.Now().Add(snapshotReceiveStallTimeout))
	n, err := c.Conn.Read(b)
	received := c.receivedBytes.Add(int64(n))
	if err == nil {
		return n, nil
	}

	_ = c.Close() // or Raft would keep reading after the error
	if received < c.snapshotBytes {
		err = fmt.Errorf("the snapshot transfer stalled after %s of %s: %w",
			textutil.FormatBytes(received), textutil.FormatBytes(c.snapshotBytes), err)
	}
	return n, err
}

// normalizeEOF converts any closed-connection error to io.EOF. Disconnects are routine, and Raft
// does not log io.EOF as an error.
func normalizeEOF(err error) error {
	if err != nil && isConnClosed(err) {
		return io.EOF
	}
	return err
}
