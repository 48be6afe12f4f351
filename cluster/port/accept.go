package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/obs"
)

// acceptConn starts the handshake of an inbound connection.
func (p *Port) acceptConn(c net.Conn) {
	conn := newTCPConn(c)
	_ = conn.SetDeadline(time.Now().Add(p.cfg.HandshakeTimeout))
	h := p.handshakeLimiter.add(conn)
	if h == nil {
		_ = conn.Close()
		return
	}
	p.inboundHandshakeWG.Go(func() {
		defer p.handshakeLimiter.release(h)
		p.serverHandshake(h)
	})
}

// serverHandshake performs the TLS handshake and the hello exchange for an inbound connection. It
// then delivers the connection to the listener for the negotiated protocol. Both steps must finish
// before the deadline that is already set on the connection.
func (p *Port) serverHandshake(s *pendingHandshake) {
	limiter := &handshakeSizeLimiter{Conn: s.tcp}
	conn := tls.Server(limiter, p.serverTLSConfig)
	reject := func(reason string, err error) {
		if p.handshakeLimiter.release(s) {
			reason, err = reasonEvicted, nil
		}
		p.recordRejection(reason, err, s.tcp.RemoteAddr())
		_ = s.tcp.Close()
	}
	// The handshake does not need a cancelable context. Closing the port closes the connection,
	// which interrupts the handshake.
	if err := conn.HandshakeContext(context.Background()); err != nil {
		p.sendHandshakeError(s.tcp, err)
		reject(handshakeFailureReason(err), err)
		return
	}
	limiter.handshakeDone = true
	identity, err := p.cfg.Keyring.AuthenticatePeer(conn.ConnectionState())
	if err != nil { // the peer's key was removed from the keyring just after the handshake
		reject(reasonWrongKey, err)
		return
	}
	// The peer has now proved that it has the cluster key.
	if !p.handshakeLimiter.markAuthenticated(s) {
		reject(reasonEvicted, nil)
		return
	}
	l := p.listeners[conn.ConnectionState().NegotiatedProtocol]
	if l == nil {
		reject(reasonUnknownProtocol, errors.New("the peer did not request a protocol"))
		return
	}
	h, err := readHello(conn)
	switch {
	case err != nil:
		reject(helloFailureReason(err), err)
		return
	case h.NodeID != identity.NodeID:
		reject(reasonBadHello, errors.New("the node ID in the peer's hello does not match its certificate"))
		return
	}
	p.replyToHello(s.tcp, conn, l, h, identity)
}

// replyToHello sends this node's hello, and either rejects the connection or delivers it to l.
func (p *Port) replyToHello(w *tcpConn, conn *tls.Conn, l *protocolListener, h hello, identity keyring.Peer) {
	local := p.localHello()
	if problem := incompatibilityReason(local, h); problem != "" {
		local.RejectReason = rejectIncompatible
		p.recordRejection(reasonIncompatible, errors.New(problem), w.RemoteAddr())
		_ = writeHello(conn, local) // ignore the error; the connection is about to be closed
		closeWriteAndDrain(w)
		_ = w.Close()
		return
	}
	p.reportIfClone(h)
	local.MemberAtIndex = p.cfg.MemberAtIndex(h.NodeID)
	var cause error
	peer := PeerMismatch{NodeID: h.NodeID, Address: h.Address, ClusterID: h.ClusterID}
	if h.WantNodeID != local.NodeID {
		peer.ExpectedNodeID = h.WantNodeID
	}
	switch {
	case IsForeignCluster(local.ClusterID, h.ClusterID):
		local.RejectReason = rejectForeignCluster
		cause = fmt.Errorf("node %s belongs to cluster %s, but this node belongs to cluster %s", h.NodeID, h.ClusterID, local.ClusterID)
		p.cfg.OnPeerMismatch(peer)
	case peer.ExpectedNodeID != "":
		local.RejectReason = rejectWrongNode
		p.cfg.OnPeerMismatch(peer)
	case !p.allowsPeer(local, h):
		local.RejectReason = rejectStopping
	default:
		local.RejectReason = l.reserveQueueSlot()
	}
	err := writeHello(conn, local)
	if local.RejectReason != "" {
		p.recordRejection(local.RejectReason, cause, w.RemoteAddr())
		closeWriteAndDrain(w)
		_ = w.Close()
		return
	}
	c := &Conn{Conn: conn, tcp: w, port: p, peerKeyID: identity.KeyID, peer: Peer{NodeID: identity.NodeID, ClusterID: h.ClusterID, Version: h.Version}}
	if err != nil || w.SetDeadline(time.Time{}) != nil || !p.trackConn(c) {
		l.releaseQueueSlot()
		p.recordRejection(reasonClosedByPeer, err, w.RemoteAddr())
		_ = w.Close()
		return
	}
	p.metrics.acceptedConns.WithLabelValues(conn.ConnectionState().NegotiatedProtocol).Inc()
	l.enqueueReserved(c)
}

func (p *Port) localHello() hello {
	return hello{NodeID: p.cfg.NodeID, ClusterID: p.cfg.ClusterID(), Version: p.cfg.Version, NodeProtocolVersion: NodeProtocol, Address: p.advertisedAddress, StartedUnixNano: p.startedUnixNano}
}

// allowsPeer reports whether to keep a connection to peer. If the peer is another node of this
// node's cluster, allowsPeer returns the result of Config.AllowPeer. It returns true in every other
// case, including when this node has no cluster ID yet.
func (p *Port) allowsPeer(local, peer hello) bool {
	return local.ClusterID == "" || peer.ClusterID != local.ClusterID || peer.NodeID == local.NodeID || p.cfg.AllowPeer(peer.NodeID, peer.Address, peer.MemberAtIndex)
}

// reportIfClone calls Config.OnClone if peer is another process with this node's ID.
func (p *Port) reportIfClone(peer hello) {
	if peer.NodeID == p.cfg.NodeID && peer.StartedUnixNano != p.startedUnixNano {
		p.cfg.OnClone(peer.Address, peer.StartedUnixNano < p.startedUnixNano)
	}
}

// IsForeignCluster reports whether a and b identify different clusters. A node without a cluster ID
// may connect to any cluster.
func IsForeignCluster(a, b string) bool { return a != b && a != "" && b != "" }

// handshakeFailureReason returns the rejection reason for a failed inbound TLS handshake.
func handshakeFailureReason(err error) string {
	switch {
	case errors.Is(err, keyring.ErrWrongKey):
		return reasonWrongKey
	case errors.Is(err, keyring.ErrNoCertificate), tlsErrorContains(err, "didn't provide a certificate"):
		return reasonNoCertificate
	case tlsErrorContains(err, "unsupported application protocols"):
		return reasonUnknownProtocol
	case tlsErrorContains(err, "remote error: tls: bad certificate"):
		return reasonWrongKey // the peer rejected this node's certificate
	}
	return classifyConnError(err, reasonNoTLS)
}

func helloFailureReason(err error) string { return classifyConnError(err, reasonBadHello) }

// classifyConnError returns the rejection reason for a connection error. It recognizes timeouts and
// closed connections. For any other error, it returns its second argument.
func classifyConnError(err error, other string) string {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return reasonTimeout
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || isResetOrBrokenPipe(err) {
		return reasonClosedByPeer
	}
	return other
}

// sendHandshakeError lets the peer see why the handshake failed. If the peer is a plain HTTP
// client, it sends an HTTP error.
//
// The method then drains the connection's input and waits briefly for the peer to close. Closing a
// TCP connection with unread input could discard the TLS alert or HTTP error before the peer reads
// it.
func (p *Port) sendHandshakeError(c *tcpConn, err error) {
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil && looksLikeHTTP(e.RecordHeader) {
		_, _ = io.WriteString(c, "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n"+
			"This is the cluster port, which Orrery nodes use to communicate with each other. The API uses a different port, 7700 by default.\n")
	}
	closeWriteAndDrain(c)
}

func looksLikeHTTP(start [5]byte) bool {
	return slices.Contains([]string{"GET /", "HEAD ", "POST ", "PUT /", "PATCH", "DELET", "OPTIO", "CONNE"}, string(start[:]))
}

// Limits for closeWriteAndDrain.
const (
	closeDrainTimeout  = time.Second
	maxCloseDrainBytes = 64 << 10
)

// closeWriteAndDrain half-closes the connection and waits briefly for the peer to close its side.
func closeWriteAndDrain(c *tcpConn) {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		return
	}
	_ = c.SetReadDeadline(time.Now().Add(closeDrainTimeout))
	_, _ = io.CopyN(io.Discard, c, maxCloseDrainBytes)
}

// warningLimiter keeps unauthenticated peers from flooding the log. For each rejection reason, it
// allows one warning per warnInterval.
type warningLimiter struct {
	mu                 sync.Mutex
	lastWarnedByReason map[string]time.Time
	suppressedByReason map[string]int // warnings suppressed since the last one logged
}

const warnInterval = 10 * time.Second

// allow reports whether to log a warning for the given reason now. If so, it also returns how many
// warnings for that reason were suppressed since the previous warning was logged.
func (w *warningLimiter) allow(reason string) (skipped int, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lastWarnedByReason == nil {
		w.lastWarnedByReason, w.suppressedByReason = map[string]time.Time{}, map[string]int{}
	}
	if at, warned := w.lastWarnedByReason[reason]; warned && time.Since(at) < warnInterval {
		w.suppressedByReason[reason]++
		return 0, false
	}
	skipped = w.suppressedByReason[reason]
	w.lastWarnedByReason[reason], w.suppressedByReason[reason] = time.Now(), 0
	return skipped, true
}

// recordRejection records a failed inbound connection in the metrics and the log. If the reason
// needs an operator's attention, it logs a rate-limited warning. Otherwise, it logs at debug level.
func (p *Port) recordRejection(reason string, err error, from net.Addr) {
	p.metrics.rejectedConns.WithLabelValues(reason).Inc()
	level := slog.LevelDebug
	switch reason {
	case reasonWrongKey, reasonIncompatible, reasonForeignCluster, reasonEvicted, reasonBusy:
		level = slog.LevelWarn
	}
	if !p.log.Enabled(context.Background(), level) {
		return
	}
	attrs := []slog.Attr{obs.Addr(from.String()), obs.Reason(reason)}
	if err != nil {
		attrs = append(attrs, obs.Err(err))
	}
	if level == slog.LevelWarn {
		skipped, due := p.rejectionLogLimiter.allow(reason)
		if !due {
			return
		}
		if skipped > 0 {
			attrs = append(attrs, slog.Int("suppressed", skipped))
		}
	}
	p.log.LogAttrs(context.Background(), level, "rejected a connection to the cluster port", attrs...)
}
