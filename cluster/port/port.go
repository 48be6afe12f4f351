package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster/internal/logrepeat"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Port is the cluster port of one node. Its methods are safe for concurrent use.
type Port struct {
	cfg                Config
	log                *slog.Logger
	rejectedConns      *prometheus.CounterVec
	ctx                context.Context //nolint:containedctx // cancelled by Close
	cancel             context.CancelFunc
	tcpListener        net.Listener
	udpConn            net.PacketConn
	advertisedAddress  string
	startedUnixNano    int64 // see hello.StartedUnixNano
	serverTLSConfig    *tls.Config
	listeners          map[string]*protocolListener
	handshakeLimiter   handshakeLimiter
	repeats            logrepeat.Filter
	inboundHandshakeWG sync.WaitGroup

	mu    sync.Mutex
	conns map[*Conn]struct{}
}

// Listen binds the port. Dial works immediately, but connections are accepted only after Run is
// called. If Run is never called, the caller must call Close. Errors are written for the operator
// who starts the node.
func Listen(cfg Config) (_ *Port, err error) {
	cfg = cfg.withDefaults()
	p := &Port{
		cfg:              cfg,
		log:              cfg.Log,
		startedUnixNano:  time.Now().UnixNano(),
		handshakeLimiter: handshakeLimiter{maxPending: cfg.MaxPendingHandshakes},
		conns:            map[*Conn]struct{}{},
		listeners:        map[string]*protocolListener{},
	}

	if err := p.bind(); err != nil {
		return nil, fmt.Errorf("the cluster port cannot listen on %s: %w", cfg.Listen, err)
	}
	bound, _ := p.tcpListener.Addr().(*net.TCPAddr)
	p.advertisedAddress, err = advertiseAddress(cfg.Listen, cfg.AdvertiseAddress, bound)
	if err != nil {
		return nil, errors.Join(err, p.tcpListener.Close(), p.udpConn.Close())
	}

	p.ctx, p.cancel = context.WithCancel(context.Background())
	protocols := []string{ProtoRaft, ProtoLink, ProtoGossip}
	for _, proto := range protocols {
		l := &protocolListener{addr: advertisedAddr(p.advertisedAddress), acceptQueue: make(chan *Conn)}
		l.ctx, l.cancel = context.WithCancel(p.ctx)
		p.listeners[proto] = l
	}

	p.serverTLSConfig = cfg.Keyring.ServerConfig(cfg.NodeID, protocols...)
	p.rejectedConns = metric.CounterVec(cfg.Registerer, "orrery_port_rejected_total",
		"Connections to the cluster port that were rejected, by reason.", []string{"reason"})
	p.rejectedConns.WithLabelValues(rejectWrongKey) // exports the series as zero before the first rejection
	return p, nil
}

// maxBindAttempts limits how many random ports are tried when Config.Listen specifies port 0.
// Several attempts may be needed, because the port must be free for both TCP and UDP.
const maxBindAttempts = 32

// bind opens a TCP listener and a UDP socket with the same port number.
func (p *Port) bind() error {
	host, port, err := net.SplitHostPort(p.cfg.Listen)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		tcp, err := p.cfg.Network.Listen(context.Background(), "tcp", net.JoinHostPort(host, port))
		if err != nil {
			return err
		}

		_, bound, _ := net.SplitHostPort(tcp.Addr().String())
		udp, err := p.cfg.Network.ListenPacket(context.Background(), "udp", net.JoinHostPort(host, bound))
		if err == nil {
			p.tcpListener = tcp
			p.udpConn = udp
			return nil
		}

		_ = tcp.Close()
		isFixedPort := bound == port // otherwise the system chose it, and may choose a better one next time
		if isFixedPort || attempt == maxBindAttempts {
			return err
		}
	}
}

// AdvertisedAddress returns the host:port at which other nodes reach the port.
func (p *Port) AdvertisedAddress() string { return p.advertisedAddress }

// PacketConn returns the port's UDP socket. It is closed when Run returns.
func (p *Port) PacketConn() net.PacketConn { return p.udpConn }

// Listener returns the listener for ProtoRaft, ProtoLink or ProtoGossip.
// The listener's Accept method returns a *Conn, and its Addr method returns the
// advertised address. The port closes the listener when Run returns. If the caller closes the
// listener earlier, connections for that protocol are rejected.
func (p *Port) Listener(proto string) net.Listener {
	return p.listeners[proto]
}

// Run accepts connections until ctx is done or Close is called. It then closes the port and all
// connections, and returns nil. An error means that the listener failed and the port no longer
// accepts connections.
func (p *Port) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	defer p.Close()

	work.Go(func() { p.closeRevokedConns(p.ctx) })
	defer context.AfterFunc(ctx, func() { _ = p.tcpListener.Close() })()

	var pause time.Duration
	for {
		conn, err := p.tcpListener.Accept()
		switch {
		case err == nil:
			pause = 0
			p.acceptConn(conn)
		case ctx.Err() != nil, p.ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default: // out of file descriptors, or the connection was aborted
			pause = min(max(2*pause, 5*time.Millisecond), time.Second)
			p.log.WarnContext(ctx, "the cluster port could not accept a connection", obs.Err(err))
			ctxutil.Sleep(ctx, pause)
		}
	}
}

// Close closes the port and all its connections, and waits for handshakes to end. It
// may be called more than once.
func (p *Port) Close() {
	p.cancel()
	_ = p.tcpListener.Close()
	_ = p.udpConn.Close()
	p.abortConns(func(*Conn) bool { return true })
	p.inboundHandshakeWG.Wait()
}

// trackConn registers c, so that c is closed when the port closes or when the peer's cluster key is
// removed. It returns false if the port is already closed or the key is already removed.
func (p *Port) trackConn(c *Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	// Check the key and register c under one lock, because the key may be removed concurrently. If
	// the key is removed before the check, c is rejected here. If it is removed after the check,
	// closeRevokedConns finds c and closes it.
	if p.ctx.Err() != nil || !p.cfg.Keyring.HasKeyID(c.Peer.KeyID) {
		return false
	}
	p.conns[c] = struct{}{}
	return true
}

// closeRevokedConns watches the keyring until ctx is done. Whenever a key is removed, it closes the
// connections whose peer authenticated with that key.
func (p *Port) closeRevokedConns(ctx context.Context) {
	isRevoked := func(c *Conn) bool { return !p.cfg.Keyring.HasKeyID(c.Peer.KeyID) }
	for {
		// Subscribe before the scan, so that a key that is removed during the scan is not missed.
		changed := p.cfg.Keyring.Changed()
		if n := p.abortConns(isRevoked); n > 0 {
			p.log.InfoContext(ctx, "closed connections whose cluster key was removed from the key file", obs.Count(n))
		}
		if !chanutil.Wait(ctx, changed) {
			return
		}
	}
}

// abortConns closes the matching connections and returns their number.
func (p *Port) abortConns(match func(*Conn) bool) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		if match(c) {
			delete(p.conns, c)
			_ = c.tcp.Close()
			n++
		}
	}
	return n
}
