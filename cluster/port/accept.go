package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// acceptConn starts the handshake of an inbound connection, which must finish within
// Config.HandshakeTimeout.
func (p *Port) acceptConn(raw net.Conn) {
	tcp := withTCPTimeouts(raw)
	_ = tcp.SetDeadline(time.Now().Add(p.cfg.HandshakeTimeout))
	host, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
	p.handshakeLimiter.add(tcp, host)

	p.inboundHandshakeWG.Go(func() {
		defer context.AfterFunc(p.ctx, func() { _ = tcp.Close() })()
		if reason, err := p.serverHandshake(tcp); reason != "" {
			p.recordRejection(reason, err, raw.RemoteAddr())
			_ = tcp.Close()
		}
	})
}

// serverHandshake authenticates the peer and then calls exchangeHellos. If the connection is rejected,
// it returns the reason and any error that explains it.
func (p *Port) serverHandshake(tcp net.Conn) (rejectReason string, _ error) {
	limiter := &handshakeSizeLimiter{Conn: tcp}
	conn := &Conn{Conn: tls.Server(limiter, p.serverTLSConfig), tcp: tcp, port: p}
	err := conn.HandshakeContext(p.ctx)
	if err == nil {
		limiter.handshakeDone = true
		conn.Peer, err = p.cfg.Keyring.AuthenticatePeer(conn.ConnectionState())
	} else {
		p.sendHandshakeError(tcp, err)
	}

	// If the limiter closed this connection to make room for another, that is the reason to report,
	// whatever error it caused.
	evicted := p.handshakeLimiter.release(tcp)
	switch {
	case evicted:
		return rejectEvicted, err
	case err == nil:
		return p.exchangeHellos(conn)
	case isWrongKey(err):
		return rejectWrongKey, err
	}
	return rejectHandshake, err
}

// exchangeHellos reads the hello of an authenticated peer, replies, and delivers the connection to the
// listener of its protocol. Its results are those of serverHandshake.
func (p *Port) exchangeHellos(conn *Conn) (rejectReason string, _ error) {
	listener := p.listeners[conn.ConnectionState().NegotiatedProtocol]
	if listener == nil {
		return rejectHandshake, errNoCommonProtocol
	}

	remote, err := readHello(conn, conn.Peer.NodeID)
	if err != nil {
		return rejectHandshake, err
	}

	local := p.localHello()
	local.MemberAtIndex = p.cfg.MemberAtIndex(remote.NodeID)
	local.RejectReason, err = p.checkHello(local, remote, listener)
	if local.RejectReason != "" {
		_ = writeHello(conn, local) // the connection is about to be closed
		closeWriteAndDrain(conn.tcp)
		return local.RejectReason, err
	}

	if err := writeHello(conn, local); err != nil {
		return rejectHandshake, err
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return rejectHandshake, err
	}
	if !p.trackConn(conn) {
		return rejectHandshake, nil
	}

	select {
	case listener.acceptQueue <- conn:
	case <-listener.ctx.Done():
		_ = conn.Close()
	}
	return "", nil
}

// checkHello returns the reason to reject a dialer, or "" to accept it. If the dialer is a clone of
// this node, belongs to another cluster or expected another node here, checkHello also calls
// Config.OnClone or Config.OnPeerMismatch.
func (p *Port) checkHello(local, remote hello, listener *protocolListener) (rejectReason string, _ error) {
	if problem := incompatibilityReason(local, remote); problem != "" {
		return rejectIncompatible, errors.New(problem)
	}

	p.reportIfClone(remote)
	peer := PeerMismatch{NodeID: remote.NodeID, Address: remote.Address, ClusterID: remote.ClusterID}
	if remote.WantNodeID != local.NodeID {
		peer.ExpectedNodeID = remote.WantNodeID
	}

	switch {
	case IsForeignCluster(local.ClusterID, remote.ClusterID):
		p.cfg.OnPeerMismatch(peer)
		return rejectForeignCluster, fmt.Errorf("node %s belongs to cluster %s, but this node belongs to cluster %s",
			remote.NodeID, remote.ClusterID, local.ClusterID)
	case peer.ExpectedNodeID != "":
		p.cfg.OnPeerMismatch(peer)
		return rejectWrongNode, errWrongNode
	case !p.allowsPeer(local, remote), listener.ctx.Err() != nil:
		// An unknown peer gets the same reason as a closed listener. The dialer's error names both causes.
		return rejectStopping, net.ErrClosed
	}
	return "", nil
}

// isWrongKey reports whether either side of a TLS handshake rejected the other's certificate.
func isWrongKey(err error) bool {
	return errors.Is(err, keyring.ErrWrongKey) || tlsErrorContains(err, "bad certificate")
}

func (p *Port) localHello() hello {
	return hello{
		NodeID:              p.cfg.NodeID,
		ClusterID:           p.cfg.ClusterID(),
		Version:             p.cfg.Version,
		NodeProtocolVersion: NodeProtocol,
		Address:             p.advertisedAddress,
		StartedUnixNano:     p.startedUnixNano,
	}
}

// allowsPeer reports whether to keep a connection to peer. If the peer is another node of this
// node's cluster, allowsPeer returns the result of Config.AllowPeer. It returns true in every other
// case, including when this node has no cluster ID yet.
func (p *Port) allowsPeer(local, peer hello) bool {
	sameCluster := local.ClusterID != "" && peer.ClusterID == local.ClusterID
	return !sameCluster || peer.NodeID == local.NodeID || p.cfg.AllowPeer(peer.NodeID, peer.Address, peer.MemberAtIndex)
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

// sendHandshakeError lets the peer see why the handshake failed. If the peer is a plain HTTP
// client, it sends an HTTP error.
//
// The method then drains the connection's input and waits briefly for the peer to close. Closing a
// TCP connection with unread input could discard the TLS alert or HTTP error before the peer reads
// it.
func (p *Port) sendHandshakeError(c net.Conn, err error) {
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
func closeWriteAndDrain(c net.Conn) {
	halfCloser, ok := c.(interface{ CloseWrite() error })
	if !ok || halfCloser.CloseWrite() != nil {
		return
	}

	_ = c.SetReadDeadline(time.Now().Add(closeDrainTimeout))
	_, _ = io.CopyN(io.Discard, c, maxCloseDrainBytes)
}

// recordRejection records a failed inbound connection in the metrics and the log. If the reason
// needs an operator's attention, it logs a rate-limited warning. Otherwise, it logs at debug level.
func (p *Port) recordRejection(reason string, err error, from net.Addr) {
	level := slog.LevelDebug
	switch reason {
	case rejectWrongKey, rejectIncompatible, rejectForeignCluster, rejectEvicted:
		if p.repeats.Allow(reason) {
			level = slog.LevelWarn
		}
	}

	p.log.Log(p.ctx, level, "rejected a connection to the cluster port", obs.Addr(from.String()), obs.Reason(reason), obs.Err(err))
	p.rejectedConns.WithLabelValues(reason).Inc()
}
