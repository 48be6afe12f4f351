package port

import (
	"cmp"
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

// Errors returned by Dial, to be tested with errors.Is. Dial can also fail with the context's
// cause, or with net.ErrClosed if the port is closed.
var (
	// ErrUnreachable means that no node responded at the address in time.
	ErrUnreachable = errors.New("unreachable")
	// ErrWrongKey means that the two nodes have no cluster key in common.
	ErrWrongKey = keyring.ErrWrongKey
	// ErrForeignCluster means that the other node belongs to another cluster.
	ErrForeignCluster = errors.New("different cluster")
	// ErrIncompatibleVersion means that the other node has a different NodeProtocol.
	ErrIncompatibleVersion = errors.New("incompatible version")
	// errWrongNode means that the node at the address has a different ID than the one requested.
	errWrongNode = errors.New("wrong node")
	// errNoCommonProtocol means that the address is not a cluster port, or that the node does not
	// support the requested protocol.
	errNoCommonProtocol = errors.New("no common protocol")
)

// DialError describes a failed Dial, with a message written for operators.
type DialError struct {
	// Kind is one of this package's sentinel errors. Err is the underlying cause, if any.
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

func dialError(kind, cause error, format string, args ...any) error {
	return &DialError{Kind: kind, Err: cause, message: fmt.Sprintf(format, args...)}
}

// Dial connects to the node at addr with the given protocol. wantNode is the ID that the node must
// have, or "" to accept any node.
//
// If ctx is cancelled, Dial returns context.Cause(ctx). It returns net.ErrClosed if p is closed or
// the key was removed during the handshake.
// Every other error is a *DialError, including the error for an expired ctx deadline.
func (p *Port) Dial(ctx context.Context, proto, addr, wantNode string) (*Conn, error) {
	conn, err := p.dial(ctx, proto, addr, wantNode)
	if err == nil {
		return conn, nil
	}

	// If ctx's deadline has passed, the socket's timer may have fired just before the context's. Wait
	// for ctx, so that the failure is reported as a timeout.
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		<-ctx.Done()
	}
	cause := context.Cause(ctx)
	if errors.Is(cause, context.DeadlineExceeded) {
		return nil, dialError(ErrUnreachable, cause, "cannot reach %s at %s: timed out", describeNode(wantNode), addr)
	}
	return nil, cmp.Or(cause, err)
}

func (p *Port) dial(ctx context.Context, proto, addr, wantNode string) (*Conn, error) {
	if p.ctx.Err() != nil {
		return nil, net.ErrClosed
	}

	raw, err := p.cfg.Network.Dial(ctx, &net.Dialer{Timeout: p.cfg.HandshakeTimeout}, addr)
	if err != nil {
		return nil, dialError(ErrUnreachable, err, "cannot reach %s at %s: %s", describeNode(wantNode), addr, netErrorText(err))
	}
	tcp := withTCPTimeouts(raw)
	_ = tcp.SetDeadline(time.Now().Add(p.cfg.HandshakeTimeout))

	// When ctx is done, interrupt the handshake by closing the connection. Setting an expired
	// deadline would be unreliable, because a later call could overwrite the deadline.
	stop := context.AfterFunc(ctx, func() { _ = tcp.Close() })
	conn, err := p.clientHandshake(ctx, tcp, proto, addr, wantNode)
	interrupted := !stop()
	if interrupted && err == nil {
		err = context.Cause(ctx)
	}

	// Lift the handshake's deadline and register the connection. This fails if the connection or the
	// port has been closed, or the peer's key has been removed, since the handshake began.
	if err == nil && (tcp.SetDeadline(time.Time{}) != nil || !p.trackConn(conn)) {
		err = net.ErrClosed
	}
	if err != nil {
		_ = tcp.Close()
		return nil, err
	}
	return conn, nil
}

// clientHandshake performs the TLS handshake and the hello exchange for an outbound connection.
func (p *Port) clientHandshake(ctx context.Context, tcp net.Conn, proto, addr, wantNode string) (*Conn, error) {
	conn := tls.Client(tcp, p.cfg.Keyring.ClientConfig(p.cfg.NodeID, proto))
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, p.handshakeError(addr, wantNode, err)
	}

	state := conn.ConnectionState()
	identity, err := p.cfg.Keyring.AuthenticatePeer(state)
	if err != nil {
		return nil, p.handshakeError(addr, wantNode, err)
	}
	if state.NegotiatedProtocol != proto {
		return nil, dialError(errNoCommonProtocol, nil, "node %s at %s does not support the protocol %s; it may be running an older version",
			identity.NodeID, addr, proto)
	}

	// Send the hello even if the peer's ID is not wantNode. The peer may be the expected machine,
	// which got a new ID when its disk was replaced. The hello lets that machine find its former
	// cluster.
	local := p.localHello()
	local.WantNodeID = wantNode
	local.MemberAtIndex = p.cfg.MemberAtIndex(identity.NodeID)
	if err := writeHello(conn, local); err != nil {
		return nil, p.handshakeError(addr, identity.NodeID, err)
	}

	// If the peer rejects this node's certificate, the error appears in this read and not in the
	// handshake above. In TLS 1.3, the client finishes its handshake before the server checks the
	// client's certificate.
	remote, err := readHello(conn, identity.NodeID)
	p.reportIfClone(remote)
	if err == nil && IsForeignCluster(local.ClusterID, remote.ClusterID) {
		p.cfg.OnPeerMismatch(PeerMismatch{NodeID: identity.NodeID, Address: addr, ClusterID: remote.ClusterID})
	}

	// Report a wrong ID even if the read failed, because it is the more useful explanation.
	if wantNode != "" && identity.NodeID != wantNode {
		return nil, dialError(errWrongNode, nil, "the node at %s is %s, not %s", addr, identity.NodeID, wantNode)
	}
	if err != nil {
		return nil, p.handshakeError(addr, identity.NodeID, err)
	}
	if err := p.checkReply(local, remote, addr); err != nil {
		return nil, err
	}
	return &Conn{Conn: conn, tcp: tcp, port: p, Peer: identity}, nil
}

// checkReply returns a *DialError if either side rejects the connection after the exchange of hellos.
func (p *Port) checkReply(local, remote hello, addr string) error {
	problem := incompatibilityReason(local, remote)
	switch {
	case problem != "":
		return dialError(ErrIncompatibleVersion, nil, "incompatible version at %s: %s", addr, problem)
	case remote.RejectReason == rejectForeignCluster, IsForeignCluster(local.ClusterID, remote.ClusterID):
		return dialError(ErrForeignCluster, nil, "node %s at %s belongs to another cluster (%s), not to this node's cluster (%s); check --join; if a node is in the wrong cluster, make sure that the cluster you want to keep is healthy, then move that node's data directory aside",
			remote.NodeID, addr, remote.ClusterID, local.ClusterID)
	case !p.allowsPeer(local, remote):
		return dialError(ErrUnreachable, nil, "node %s at %s is not a known member of this cluster", remote.NodeID, addr)
	case remote.RejectReason != "":
		return dialError(ErrUnreachable, nil, "node %s at %s is stopping, or has no record of this node; see `orrery cluster status` on that node",
			remote.NodeID, addr)
	}
	return nil
}

// handshakeError converts an error during the handshake into a *DialError.
func (p *Port) handshakeError(addr, node string, err error) error {
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case isWrongKey(err):
		return dialError(ErrWrongKey, err, "%s at %s has a different cluster key; all nodes need the same key file",
			describeNode(node), addr)
	case noTLS, tlsErrorContains(err, "first record does not look like"):
		return dialError(errNoCommonProtocol, err, "the server at %s is not the cluster port of an Orrery node", addr)
	case tlsErrorContains(err, "no application protocol"), tlsErrorContains(err, "protocol version not supported"):
		return dialError(errNoCommonProtocol, err, "%s at %s has no protocol in common with this node; it may be running an older version",
			describeNode(node), addr)
	}
	return dialError(ErrUnreachable, err, "%s at %s did not complete the handshake: %s", describeNode(node), addr, netErrorText(err))
}

func describeNode(id string) string {
	if id == "" {
		return "the node"
	}
	return "node " + id
}

// netErrorText returns a short description of a network error, without the operation and addresses.
func netErrorText(err error) string {
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return "timed out"
	}
	if errors.Is(err, io.EOF) || isResetOrBrokenPipe(err) {
		return "it closed the connection"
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

// tlsErrorContains reports whether the message of a crypto/tls error contains text. Matching the
// message is necessary, because crypto/tls exports no types or sentinels for these errors.
func tlsErrorContains(err error, text string) bool { return strings.Contains(err.Error(), text) }
