package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/internal/obs"
)

// dialTarget identifies the target of a connection. It is encoded as a Raft address string,
// because Raft's transport passes only that string to Dial. Raft also uses the string as the key of
// its connection pool.
type dialTarget struct {
	nodeID, addr       string
	snapshotTransferID uint64 // nonzero only for a connection that sends a snapshot
}

func (d dialTarget) encode() raft.ServerAddress {
	return raft.ServerAddress(strings.Join([]string{d.nodeID, d.addr, strconv.FormatUint(d.snapshotTransferID, 10)}, "\x00"))
}

func decodeDialTarget(addr raft.ServerAddress) (dialTarget, error) {
	parts := strings.Split(string(addr), "\x00")
	if len(parts) != 3 {
		return dialTarget{}, fmt.Errorf("invalid Raft destination %q", addr)
	}
	serial, err := strconv.ParseUint(parts[2], 10, 64)
	return dialTarget{nodeID: parts[0], addr: parts[1], snapshotTransferID: serial}, err
}

// Each connection starts with one of these type bytes. connTypeSnapshot is followed by the
// snapshot's size as a big-endian uint64.
const (
	connTypeRPC      = 'r'
	connTypeSnapshot = 'd'
)

// streamLayer implements raft.StreamLayer.
type streamLayer struct{ t *Transport }

// Addr implements net.Listener.
func (s streamLayer) Addr() net.Addr { return s.t.cfg.Listener.Addr() }

// Close implements net.Listener.
func (s streamLayer) Close() error { return s.t.cfg.Listener.Close() }

// Accept implements net.Listener.
func (s streamLayer) Accept() (net.Conn, error) {
	c, err := s.t.cfg.Listener.Accept()
	if errors.Is(err, net.ErrClosed) {
		<-s.t.ctx.Done() // block until Transport.Close; otherwise Raft would keep retrying Accept
	}
	if err != nil {
		return nil, err
	}
	conn := &inboundConn{Conn: c, t: s.t}
	return conn, s.t.trackConn(s.t.ctx, conn)
}

// Dial implements raft.StreamLayer.
func (s streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	to, err := decodeDialTarget(address)
	if err != nil {
		return nil, err
	}
	timeout = min(timeout, dialTimeout)
	ctx, cancel := context.WithTimeout(s.t.outboundCtx, timeout)
	defer cancel()
	c, err := s.t.cfg.Dial(ctx, to.nodeID, to.addr)
	if err != nil {
		return nil, &unreachableError{err}
	}
	preamble := []byte{connTypeRPC}
	d := &outboundConn{Conn: c, t: s.t, to: to}
	if to.snapshotTransferID != 0 {
		s.t.mu.Lock()
		d.snapshot = s.t.outboundSnapshots[to.snapshotTransferID]
		s.t.mu.Unlock()
		if d.snapshot == nil {
			return nil, errors.Join(errSnapshotInterrupted, c.Close())
		}
		// Allow a snapshot connection to stall for longer than other connections. A receiver with a
		// slow disk may stop reading for a while, and the default TCP user timeout would then close
		// the connection.
		if u, ok := c.(interface{ SetUserTimeout(d time.Duration) }); ok {
			u.SetUserTimeout(snapshotSendStallTimeout)
		}
		preamble = binary.BigEndian.AppendUint64([]byte{connTypeSnapshot}, uint64(d.snapshot.totalBytes)) //nolint:gosec // a size is never negative
	}
	_ = c.SetWriteDeadline(time.Now().Add(timeout))
	if _, err := c.Write(preamble); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	_ = c.SetWriteDeadline(time.Time{})
	if err := s.t.trackConn(s.t.outboundCtx, d); err != nil {
		return nil, err
	}
	if d.snapshot != nil && !d.snapshot.attachConn(d) {
		return nil, errors.Join(errSnapshotInterrupted, d.Close())
	}
	return d, nil
}

// unreachableError wraps the error of a failed dial.
type unreachableError struct{ error }

// Unwrap returns the dial error.
func (u *unreachableError) Unwrap() error { return u.error }

// trackConn registers a connection until it is closed. If ctx has ended, it closes the connection
// and returns an error instead.
func (t *Transport) trackConn(ctx context.Context, c closer) error {
	t.mu.Lock()
	if ctx.Err() == nil {
		t.conns[c] = struct{}{}
		t.mu.Unlock()
		return nil
	}
	t.mu.Unlock()
	return errors.Join(net.ErrClosed, c.Close())
}

func (t *Transport) untrackConn(c closer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.conns, c)
}

// outboundConn is a connection that this node dialed.
type outboundConn struct {
	net.Conn
	t        *Transport
	to       dialTarget
	snapshot *snapshotTransfer // the snapshot being sent; nil on an RPC connection

	awaitingResponse bool // the snapshot has been sent and the response deadline is set
}

// Close implements net.Conn.
func (c *outboundConn) Close() error {
	c.t.untrackConn(c)
	return c.Conn.Close()
}

// SetDeadline implements net.Conn. On a snapshot connection, it does nothing. Raft sets one
// deadline for the whole transfer, but a snapshot may take any amount of time as long as it makes
// progress. Write therefore sets a separate deadline for each chunk.
func (c *outboundConn) SetDeadline(at time.Time) error {
	if c.snapshot != nil {
		return nil
	}
	return c.Conn.SetDeadline(at)
}

// snapshotWriteChunkBytes is the size of the chunks in which a snapshot is written. Each chunk must
// be written within snapshotSendStallTimeout.
const snapshotWriteChunkBytes = 16 << 10

// Write implements net.Conn.
func (c *outboundConn) Write(b []byte) (n int, err error) {
	if c.snapshot == nil {
		return c.Conn.Write(b)
	}
	for len(b) > 0 && err == nil {
		part := b[:min(len(b), snapshotWriteChunkBytes)]
		b = b[len(part):]
		_ = c.Conn.SetWriteDeadline(time.Now().Add(snapshotSendStallTimeout))
		var m int
		m, err = c.Conn.Write(part)
		n += m
		c.snapshot.addBytes(m)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("node %s has not accepted any snapshot data for %s: %w", c.to.nodeID, snapshotSendStallTimeout, err)
	}
	return n, err
}

// Read implements net.Conn.
func (c *outboundConn) Read(b []byte) (int, error) {
	if c.snapshot == nil {
		return c.Conn.Read(b)
	}
	if !c.awaitingResponse {
		c.awaitingResponse = true
		_ = c.Conn.SetReadDeadline(time.Now().Add(snapshotInstallTimeout(c.snapshot.totalBytes)))
	}
	return c.Conn.Read(b)
}

// snapshotInstallTimeout returns how long the receiver may take to install a snapshot of size
// bytes. It assumes that even a slow disk can sync and verify 8 MiB per second.
func snapshotInstallTimeout(size int64) time.Duration {
	return time.Minute + time.Duration(size/(8<<20))*time.Second
}

// inboundConn is a connection that another node dialed.
type inboundConn struct {
	net.Conn
	t *Transport

	preambleRead bool
	snapshot     *snapshotTransfer // the snapshot being received; nil on an RPC connection
	once         sync.Once
}

// Close implements net.Conn.
func (i *inboundConn) Close() error {
	i.once.Do(func() {
		i.t.untrackConn(i)
		i.t.mu.Lock()
		defer i.t.mu.Unlock()
		maps.DeleteFunc(i.t.connByInboundSnapshot, func(_ *snapshotTransfer, c closer) bool { return c == i })
	})
	return i.Conn.Close()
}

// Read implements net.Conn. It is called by one goroutine at a time.
func (i *inboundConn) Read(b []byte) (int, error) {
	if !i.preambleRead {
		if err := i.readPreamble(); err != nil {
			return 0, normalizeEOF(err)
		}
		i.preambleRead = true
	}
	if i.snapshot == nil {
		n, err := i.Conn.Read(b)
		return n, normalizeEOF(err)
	}
	// Limit the wait for more snapshot data. Raft's main loop is blocked during this read, so this
	// node cannot vote until the read returns.
	_ = i.Conn.SetReadDeadline(time.Now().Add(i.t.cfg.SnapshotReceiveStallTimeout))
	n, err := i.Conn.Read(b)
	i.snapshot.addBytes(n)
	if err == nil {
		return n, nil
	}
	_ = i.Close() // close the connection, or Raft would keep reading after the error
	if errors.Is(err, os.ErrDeadlineExceeded) && !i.snapshot.isComplete() {
		err = fmt.Errorf("the snapshot transfer stalled for %s after %s of %s: %w",
			i.t.cfg.SnapshotReceiveStallTimeout, obs.FormatBytes(i.snapshot.progressBytes()), obs.FormatBytes(i.snapshot.totalBytes), err)
	}
	return n, i.snapshot.failureCause(err)
}

// readPreamble reads the connection type: RPC or snapshot.
func (i *inboundConn) readPreamble() error {
	var first [1]byte
	if _, err := io.ReadFull(i.Conn, first[:]); err != nil {
		return err
	}
	switch first[0] {
	case connTypeRPC:
		return nil
	case connTypeSnapshot:
	default:
		return fmt.Errorf("unknown Raft connection type %d; the other node may be running a different version", first[0])
	}
	var length [8]byte
	if _, err := io.ReadFull(i.Conn, length[:]); err != nil {
		return err
	}
	n := int64(binary.BigEndian.Uint64(length[:])) //nolint:gosec // overflow is checked below
	if n < 0 {
		return errors.New("the snapshot size is negative")
	}
	t := newSnapshotTransfer(i.t, "", n)
	if !t.attachConn(i) {
		return errSnapshotInterrupted
	}
	i.t.mu.Lock()
	defer i.t.mu.Unlock()
	if i.t.outboundCtx.Err() != nil {
		return errSnapshotInterrupted
	}
	i.t.connByInboundSnapshot[t] = i
	i.snapshot = t
	return nil
}

// Write implements net.Conn. It carries responses to the peer.
func (i *inboundConn) Write(b []byte) (int, error) {
	if i.snapshot != nil {
		_ = i.Conn.SetWriteDeadline(time.Now().Add(rpcTimeout))
	}
	return i.Conn.Write(b)
}

// normalizeEOF converts any closed-connection error to io.EOF. Disconnects are routine, and Raft
// does not log io.EOF as an error.
func normalizeEOF(err error) error {
	if err != nil && isConnClosed(err) {
		return io.EOF
	}
	return err
}
