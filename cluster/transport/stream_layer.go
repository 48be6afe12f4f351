package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/internal/obs"
)

// destination is whom to connect to. Raft's transport keeps idle connections by
// address, so it gets all of this as an address.
type destination struct {
	nodeID, addr       string
	snapshotTransferID uint64 // of the database to send; zero for anything else
}

func (d destination) encode() raft.ServerAddress {
	return raft.ServerAddress(strings.Join([]string{d.nodeID, d.addr, strconv.FormatUint(d.snapshotTransferID, 10)}, "\x00"))
}

func decodeDestination(addr raft.ServerAddress) (destination, error) {
	parts := strings.Split(string(addr), "\x00")
	if len(parts) != 3 {
		return destination{}, fmt.Errorf("%q is no address", addr)
	}
	serial, err := strconv.ParseUint(parts[2], 10, 64)
	return destination{nodeID: parts[0], addr: parts[1], snapshotTransferID: serial}, err
}

// A connection begins with what it is for: one of these bytes, and the size in eight
// more, most significant first, when it is a database.
const (
	connTypeRPC      = 'r'
	connTypeSnapshot = 'd'
)

// streamLayer makes connections for raft.
type streamLayer struct{ t *Transport }

// Addr implements net.Listener.
func (s streamLayer) Addr() net.Addr { return s.t.cfg.Listener.Addr() }

// Close implements net.Listener.
func (s streamLayer) Close() error { return s.t.cfg.Listener.Close() }

// Accept implements net.Listener.
func (s streamLayer) Accept() (net.Conn, error) {
	c, err := s.t.cfg.Listener.Accept()
	if errors.Is(err, net.ErrClosed) {
		<-s.t.ctx.Done() // raft would ask again and again
	}
	if err != nil {
		return nil, err
	}
	conn := &inboundConn{Conn: c, t: s.t}
	return conn, s.t.trackConn(s.t.ctx, conn)
}

// Dial implements raft.StreamLayer.
func (s streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	to, err := decodeDestination(address)
	if err != nil {
		return nil, err
	}
	timeout = min(timeout, s.t.cfg.DialTimeout)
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
		// Its disk may be slow.
		if u, ok := c.(interface{ SetUserTimeout(d time.Duration) }); ok {
			u.SetUserTimeout(s.t.cfg.SnapshotSendStallTimeout)
		}
		preamble = binary.BigEndian.AppendUint64([]byte{connTypeSnapshot}, uint64(d.snapshot.totalBytes)) //nolint:gosec // a size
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

// unreachableError says that there is no connection.
type unreachableError struct{ error }

// Unwrap returns why.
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

// outboundConn is a connection that this node made.
type outboundConn struct {
	net.Conn
	t        *Transport
	to       destination
	snapshot *snapshotTransfer // of the database that is sent; nil for requests

	awaitingResponse bool // all is sent, and the answer is waited for
}

// Close implements net.Conn.
func (c *outboundConn) Close() error {
	c.t.untrackConn(c)
	return c.Conn.Close()
}

// SetDeadline implements net.Conn. Raft limits the whole of a database; here, each part
// of it has its limit.
func (c *outboundConn) SetDeadline(at time.Time) error {
	if c.snapshot != nil {
		return nil
	}
	return c.Conn.SetDeadline(at)
}

// snapshotWriteChunkBytes is how much must get through within SnapshotSendStallTimeout.
const snapshotWriteChunkBytes = 16 << 10

// Write implements net.Conn.
func (c *outboundConn) Write(b []byte) (n int, err error) {
	if c.snapshot == nil {
		return c.Conn.Write(b)
	}
	for len(b) > 0 && err == nil {
		part := b[:min(len(b), snapshotWriteChunkBytes)]
		b = b[len(part):]
		_ = c.Conn.SetWriteDeadline(time.Now().Add(c.t.cfg.SnapshotSendStallTimeout))
		var m int
		m, err = c.Conn.Write(part)
		n += m
		c.snapshot.addBytes(m)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("node %s takes nothing more of the database since %s: %w", c.to.nodeID, c.t.cfg.SnapshotSendStallTimeout, err)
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

// snapshotInstallTimeout is how long the other node may take to install a database that it has:
// even a slow disk syncs and checks more than 8 MiB in a second.
func snapshotInstallTimeout(size int64) time.Duration {
	return time.Minute + time.Duration(size/(8<<20))*time.Second
}

// inboundConn is a connection that another node made.
type inboundConn struct {
	net.Conn
	t *Transport

	preambleRead bool              // what it is for
	snapshot     *snapshotTransfer // of the database that is received; nil for requests
	once         sync.Once
}

// Close implements net.Conn.
func (i *inboundConn) Close() error {
	i.once.Do(func() {
		i.t.untrackConn(i)
		i.t.mu.Lock()
		defer i.t.mu.Unlock()
		for t, c := range i.t.connByInboundSnapshot {
			if c == i {
				delete(i.t.connByInboundSnapshot, t)
			}
		}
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
	// While raft waits here for more of the database, this node can't vote.
	_ = i.Conn.SetReadDeadline(time.Now().Add(i.t.cfg.SnapshotReceiveStallTimeout))
	n, err := i.Conn.Read(b)
	i.snapshot.addBytes(n)
	if err == nil {
		return n, nil
	}
	_ = i.Close() // raft reads on after an error
	if errors.Is(err, os.ErrDeadlineExceeded) && !i.snapshot.isComplete() {
		err = fmt.Errorf("the rest of the database did not come within %s, %s of %s are here: %w",
			i.t.cfg.SnapshotReceiveStallTimeout, obs.FormatBytes(i.snapshot.progressBytes()), obs.FormatBytes(i.snapshot.totalBytes), err)
	}
	return n, i.snapshot.failureCause(err)
}

// readPreamble reads what the connection is for.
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
		return fmt.Errorf("a connection for raft begins with byte %d; is the other node's version another one?", first[0])
	}
	var length [8]byte
	if _, err := io.ReadFull(i.Conn, length[:]); err != nil {
		return err
	}
	n := int64(binary.BigEndian.Uint64(length[:])) //nolint:gosec // checked
	if n < 0 {
		return errors.New("a database of negative size")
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

// Write implements net.Conn: it answers.
func (i *inboundConn) Write(b []byte) (int, error) {
	if i.snapshot != nil {
		_ = i.Conn.SetWriteDeadline(time.Now().Add(i.t.cfg.RPCTimeout))
	}
	return i.Conn.Write(b)
}

// normalizeEOF makes the end of a connection what raft doesn't complain about: nodes come
// and go.
func normalizeEOF(err error) error {
	if err != nil && isConnClosed(err) {
		return io.EOF
	}
	return err
}
