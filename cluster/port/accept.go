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

// acceptConn begins the handshake of a connection that another side has made.
func (p *Port) acceptConn(c *net.TCPConn) {
	w := newTCPConn(c)
	_ = w.SetDeadline(time.Now().Add(p.cfg.HandshakeTimeout))
	s := p.gate.add(w)
	if s == nil {
		_ = w.Close()
		return
	}
	p.handshakes.Go(func() {
		defer p.gate.release(s)
		p.serverHandshake(s)
	})
}

// serverHandshake takes a connection from its first byte to its listener. It waits for the
// other side at most until the deadline of the connection.
func (p *Port) serverHandshake(s *pendingHandshake) {
	limiter := &handshakeSizeLimiter{Conn: s.tcp}
	conn := tls.Server(limiter, p.tls)
	reject := func(reason string, err error) {
		if p.gate.release(s) {
			reason, err = reasonEvicted, nil
		}
		p.recordRejection(reason, err, s.tcp.RemoteAddr())
		_ = s.tcp.Close()
	}
	// The end of the port closes the connection.
	if err := conn.HandshakeContext(context.Background()); err != nil {
		p.sendHandshakeError(s.tcp, err)
		reject(handshakeFailureReason(err), err)
		return
	}
	limiter.done = true
	identity, err := p.cfg.Keyring.AuthenticatePeer(conn.ConnectionState())
	if err != nil { // dropped at this very moment
		reject(reasonWrongKey, err)
		return
	}
	// From here on it is somebody who has the key.
	if !p.gate.markAuthenticated(s) {
		reject(reasonEvicted, nil)
		return
	}
	l := p.listeners[conn.ConnectionState().NegotiatedProtocol]
	if l == nil {
		reject(reasonProtocol, errors.New("it named no protocol"))
		return
	}
	h, err := readHello(conn)
	switch {
	case err != nil:
		reject(helloFailureReason(err), err)
		return
	case h.Node != identity.Node:
		reject(reasonBadHello, errors.New("it says to be another node than its certificate"))
		return
	}
	p.replyToHello(s.tcp, conn, l, h, identity)
}

// replyToHello says hello to a node, and hands the connection out if it may be.
func (p *Port) replyToHello(w *tcpConn, conn *tls.Conn, l *protocolListener, h hello, identity keyring.Peer) {
	local := p.localHello()
	if problem := incompatibilityReason(local, h); problem != "" {
		local.RejectReason = incompatibleRejectReason(local)
		p.recordRejection(reasonIncompatible, errors.New(problem), w.RemoteAddr())
		_ = writeHello(conn, local) // the connection is closed either way
		linger(w)
		_ = w.Close()
		return
	}
	p.checkClone(h)
	var cause error
	peer := PeerMismatch{Node: h.Node, Address: h.Address, Cluster: h.Cluster}
	if h.WantNodeID != local.Node {
		peer.ExpectedNodeID = h.WantNodeID
	}
	switch {
	case isForeignCluster(local.Cluster, h.Cluster):
		local.RejectReason = rejectForeignCluster
		cause = fmt.Errorf("node %s belongs to cluster %s, this one to %s", h.Node, h.Cluster, local.Cluster)
		p.cfg.OnMismatch(peer)
	case peer.ExpectedNodeID != "":
		local.RejectReason = rejectWrongNode
		p.cfg.OnMismatch(peer)
	case !p.allowsPeer(local, h):
		local.RejectReason = rejectStopping
	default:
		local.RejectReason = l.reserve()
	}
	err := writeHello(conn, local)
	if local.RejectReason != "" {
		p.recordRejection(local.RejectReason, cause, w.RemoteAddr())
		linger(w)
		_ = w.Close()
		return
	}
	c := &Conn{Conn: conn, tcp: w, port: p, keyID: identity.KeyID, peer: Peer{Node: identity.Node, Cluster: h.Cluster, Version: h.Version}}
	if err != nil || w.SetDeadline(time.Time{}) != nil || !p.trackConn(c) {
		l.release()
		p.recordRejection(reasonClosed, err, w.RemoteAddr())
		_ = w.Close()
		return
	}
	p.metrics.accepted.WithLabelValues(conn.ConnectionState().NegotiatedProtocol).Inc()
	l.put(c)
}

func (p *Port) localHello() hello {
	return hello{Node: p.cfg.NodeID, Cluster: p.cfg.ClusterID(), Version: p.cfg.Version, Protocol: NodeProtocol, Address: p.advertise, Started: p.startedUnixNano}
}

// allowsPeer applies Config.AllowPeer to other nodes of this node's cluster.
func (p *Port) allowsPeer(local, peer hello) bool {
	return local.Cluster == "" || peer.Cluster != local.Cluster || peer.Node == local.Node || p.cfg.AllowPeer(peer.Node, peer.Address)
}

// checkClone reports a peer that is another process with this node's ID.
func (p *Port) checkClone(peer hello) {
	if peer.Node == p.cfg.NodeID && peer.Started != p.startedUnixNano {
		p.cfg.OnClone(peer.Address, peer.Started < p.startedUnixNano)
	}
}

// isForeignCluster reports whether two nodes belong to two clusters. One that belongs to none
// yet may speak with all.
func isForeignCluster(a, b string) bool { return a != b && a != "" && b != "" }

// handshakeFailureReason says why a handshake has failed, on the side that accepts.
func handshakeFailureReason(err error) string {
	switch {
	case errors.Is(err, keyring.ErrWrongKey):
		return reasonWrongKey
	case errors.Is(err, keyring.ErrNoCertificate), tlsErrorContains(err, "didn't provide a certificate"):
		return reasonNoCertificate
	case tlsErrorContains(err, "unsupported application protocols"):
		return reasonProtocol
	case tlsErrorContains(err, "remote error: tls: bad certificate"):
		return reasonWrongKey // the other side has refused ours
	}
	return classifyConnError(err, reasonNoTLS)
}

func helloFailureReason(err error) string { return classifyConnError(err, reasonBadHello) }

// classifyConnError tells connections that have ended from those that say something wrong.
func classifyConnError(err error, other string) string {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return reasonTimeout
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || isReset(err) {
		return reasonClosed
	}
	return other
}

// sendHandshakeError lets the other side read why the handshake has failed: a connection that is
// closed while there is something unread throws away what was sent last. Who speaks
// HTTP gets an answer in HTTP.
func (p *Port) sendHandshakeError(w *tcpConn, err error) {
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil && looksLikeHTTP(e.RecordHeader) {
		_, _ = io.WriteString(w, "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n"+
			"This is the cluster port, where Orrery's nodes speak with each other. The API has another one, 7700 by default.\n")
	}
	linger(w)
}

func looksLikeHTTP(start [5]byte) bool {
	return slices.Contains([]string{"GET /", "HEAD ", "POST ", "PUT /", "PATCH", "DELET", "OPTIO", "CONNE"}, string(start[:]))
}

// Limits for closeWriteAndDrain.
const (
	lingerTime  = time.Second
	lingerBytes = 64 << 10
)

// linger sends the end of the connection, and waits a moment for that of the other
// side.
func linger(w *tcpConn) {
	if w.CloseWrite() != nil {
		return
	}
	_ = w.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.CopyN(io.Discard, w, lingerBytes)
}

// warningLimiter keeps strangers from filling the log: one warning per reason and interval.
type warningLimiter struct {
	mu         sync.Mutex
	last       map[string]time.Time
	suppressed map[string]int // not told since
}

const warnInterval = 10 * time.Second

// allow reports whether to warn now, and how many were left out before.
func (w *warningLimiter) allow(reason string) (skipped int, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last == nil {
		w.last, w.suppressed = map[string]time.Time{}, map[string]int{}
	}
	if at, warned := w.last[reason]; warned && time.Since(at) < warnInterval {
		w.suppressed[reason]++
		return 0, false
	}
	skipped = w.suppressed[reason]
	w.last[reason], w.suppressed[reason] = time.Now(), 0
	return skipped, true
}

// recordRejection counts a connection that came to nothing. What the owner of the cluster
// should know about is a warning.
func (p *Port) recordRejection(reason string, err error, from net.Addr) {
	p.metrics.refused.WithLabelValues(reason).Inc()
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
		skipped, due := p.warnings.allow(reason)
		if !due {
			return
		}
		if skipped > 0 {
			attrs = append(attrs, slog.Int("more_since", skipped))
		}
	}
	p.log.LogAttrs(context.Background(), level, "connection to the cluster port refused", attrs...)
}
