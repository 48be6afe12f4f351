package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
)

// Reasons why Dial fails, as errors.Is finds them. A context that has ended is another
// one, and so is net.ErrClosed, when this port is closed.
var (
	// ErrUnreachable means that nobody answers there, or not in time.
	ErrUnreachable = errors.New("unreachable")
	// ErrWrongKey means that the two nodes have no cluster key in common.
	ErrWrongKey = keyring.ErrWrongKey
	// ErrForeignCluster means that the other node belongs to another cluster.
	ErrForeignCluster = errors.New("another cluster")
	// ErrIncompatibleVersion means that the other node has a different NodeProtocol.
	ErrIncompatibleVersion = errors.New("incompatible version")
	// ErrWrongNode means that another node answers there.
	ErrWrongNode = errors.New("another node")
	// ErrNoCommonProtocol means that what answers isn't the cluster port of a node, or of one
	// that doesn't speak the protocol.
	ErrNoCommonProtocol = errors.New("no common protocol")
	// ErrBusy means that the other node has no room for a connection now.
	ErrBusy = errors.New("busy")
)

// DialError says why there is no connection, in a sentence.
type DialError struct {
	// Addr was dialed.
	Addr string
	// Kind is one of this package's errors, Err the cause if there is another one.
	Kind, Err error
	message   string
}

// Error implements error.
func (e *DialError) Error() string { return e.message }

// Unwrap returns the kind and the cause.
func (e *DialError) Unwrap() []error {
	if e.Err == nil {
		return []error{e.Kind}
	}
	return []error{e.Kind, e.Err}
}

func dialError(addr string, kind, cause error, format string, args ...any) error {
	return &DialError{Addr: addr, Kind: kind, Err: cause, message: fmt.Sprintf(format, args...)}
}

// Dial connects to the node at addr, to speak a protocol. wantNode is the id it must
// have; "" means that any node will do. The error is a *DialError, also when the
// deadline of ctx has passed, the cause of ctx or net.ErrClosed.
func (p *Port) Dial(ctx context.Context, proto, addr, wantNode string) (*Conn, error) {
	c, err := p.dial(ctx, proto, addr, wantNode)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		if err = cause; errors.Is(cause, context.DeadlineExceeded) {
			err = dialError(addr, ErrUnreachable, cause, "%s can't be reached at %s: it took too long", describeNode(wantNode), addr)
		}
	}
	p.metrics.dials.WithLabelValues(outcomeLabel(err)).Inc()
	return c, err
}

// outcomeLabel names an error of Dial for the metrics.
func outcomeLabel(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, ErrUnreachable):
		return "unreachable"
	case errors.Is(err, ErrWrongKey):
		return reasonWrongKey
	case errors.Is(err, ErrForeignCluster):
		return reasonForeignCluster
	case errors.Is(err, ErrIncompatibleVersion):
		return reasonIncompatible
	case errors.Is(err, ErrWrongNode):
		return reasonWrongNode
	case errors.Is(err, ErrNoCommonProtocol):
		return reasonUnknownProtocol
	case errors.Is(err, ErrBusy):
		return reasonBusy
	default:
		return "cancelled"
	}
}

func (p *Port) dial(ctx context.Context, proto, addr, wantNode string) (*Conn, error) {
	if p.isClosed() {
		return nil, net.ErrClosed
	}
	d := net.Dialer{Timeout: p.cfg.DialTimeout}
	raw, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, dialError(addr, ErrUnreachable, err, "%s can't be reached at %s: %s", describeNode(wantNode), addr, netErrorText(err))
	}
	conn := newTCPConn(raw.(*net.TCPConn))
	_ = conn.SetDeadline(time.Now().Add(p.cfg.HandshakeTimeout))
	// Close works on a connection at any time; a deadline would be overwritten.
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	c, err := p.clientHandshake(ctx, conn, proto, addr, wantNode)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err == nil && (conn.SetDeadline(time.Time{}) != nil || !p.trackConn(c)) {
		err = net.ErrClosed
		if !p.isClosed() {
			err = dialError(addr, ErrWrongKey, nil, "the cluster key of the connection to %s was dropped at this moment", addr)
		}
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return c, nil
}

func (p *Port) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

// clientHandshake shakes hands and says hello.
func (p *Port) clientHandshake(ctx context.Context, c *tcpConn, proto, addr, wantNode string) (*Conn, error) {
	conn := tls.Client(c, p.cfg.Keyring.ClientConfig(p.cfg.NodeID, proto))
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, p.handshakeError(addr, wantNode, err)
	}
	state := conn.ConnectionState()
	identity, err := p.cfg.Keyring.AuthenticatePeer(state)
	switch {
	case err != nil:
		return nil, p.handshakeError(addr, wantNode, err)
	case state.NegotiatedProtocol != proto:
		return nil, dialError(addr, ErrNoCommonProtocol, nil, "node %s at %s doesn't speak %s; is its version older?", identity.NodeID, addr, proto)
	}
	// The wrong node gets a hello too: if its disk was replaced, that is how it finds its cluster.
	local := p.localHello()
	local.WantNodeID = wantNode
	if err := writeHello(conn, local); err != nil {
		return nil, p.handshakeError(addr, identity.NodeID, err)
	}
	// TLS 1.3: only this tells whether the other side has accepted our certificate.
	h, err := readHello(conn)
	p.reportIfClone(h)
	if err == nil && isForeignCluster(local.ClusterID, h.ClusterID) {
		p.cfg.OnPeerMismatch(PeerMismatch{NodeID: identity.NodeID, Address: addr, ClusterID: h.ClusterID})
	}
	switch {
	case wantNode != "" && identity.NodeID != wantNode:
		return nil, dialError(addr, ErrWrongNode, nil, "at %s is node %s, not %s", addr, identity.NodeID, wantNode)
	case errors.Is(err, errMalformedHello), err == nil && h.NodeID != identity.NodeID:
		return nil, dialError(addr, ErrNoCommonProtocol, err, "node %s at %s doesn't introduce itself as it should; is its version older?", identity.NodeID, addr)
	case err != nil:
		return nil, p.handshakeError(addr, identity.NodeID, err)
	case incompatibilityReason(local, h) != "":
		return nil, dialError(addr, ErrIncompatibleVersion, nil, "incompatible version at %s: %s", addr, incompatibilityReason(local, h))
	case h.RejectReason == rejectForeignCluster, isForeignCluster(local.ClusterID, h.ClusterID):
		return nil, dialError(addr, ErrForeignCluster, nil, "node %s at %s belongs to another cluster (%s) than this one (%s); check --join; if the cluster that you want to keep is healthy, move the data directory of the node that should join it aside",
			identity.NodeID, addr, h.ClusterID, local.ClusterID)
	case !p.allowsPeer(local, h):
		return nil, dialError(addr, ErrUnreachable, nil, "node %s at %s is not a member that this node knows", identity.NodeID, addr)
	case h.RejectReason == rejectStopping:
		return nil, dialError(addr, ErrUnreachable, nil, "node %s at %s is stopping", identity.NodeID, addr)
	case h.RejectReason != "":
		return nil, dialError(addr, ErrBusy, nil, "node %s at %s takes no more connections now (%s)", identity.NodeID, addr, h.RejectReason)
	}
	return &Conn{Conn: conn, tcp: c, port: p, peerKeyID: identity.KeyID, peer: Peer{NodeID: identity.NodeID, ClusterID: h.ClusterID, Version: h.Version}}, nil
}

// handshakeError says what an error before the connection is there means.
func (p *Port) handshakeError(addr, node string, err error) error {
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case errors.Is(err, keyring.ErrWrongKey), errors.Is(err, keyring.ErrNoCertificate), tlsErrorContains(err, "bad certificate"):
		return dialError(addr, ErrWrongKey, err, "%s at %s has another cluster key: all nodes need the same key file", describeNode(node), addr)
	case noTLS, tlsErrorContains(err, "first record does not look like"):
		return dialError(addr, ErrNoCommonProtocol, err, "what answers at %s is not the cluster port of a node", addr)
	case tlsErrorContains(err, "no application protocol"), tlsErrorContains(err, "protocol version not supported"):
		return dialError(addr, ErrNoCommonProtocol, err, "%s at %s has no protocol in common with this one; is its version older?", describeNode(node), addr)
	}
	return dialError(addr, ErrUnreachable, err, "%s at %s doesn't answer as a node would: %s", describeNode(node), addr, netErrorText(err))
}

func describeNode(id string) string {
	if id == "" {
		return "the node"
	}
	return "node " + id
}

// netErrorText takes the operation and the addresses out of a network error.
func netErrorText(err error) string {
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return "it took too long"
	}
	if errors.Is(err, io.EOF) || isResetOrBrokenPipe(err) {
		return "it has closed the connection"
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	if sys, ok := errors.AsType[*os.SyscallError](err); ok {
		err = sys.Err
	}
	return err.Error()
}

func isResetOrBrokenPipe(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// tlsErrorContains reports whether an error of crypto/tls has that text: it has no types or
// values for what goes wrong.
func tlsErrorContains(err error, text string) bool { return strings.Contains(err.Error(), text) }
