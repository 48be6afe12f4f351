package link

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/obs"
)

// peer holds the state of the outbound connection to one node.
type peer struct {
	nodeID string
	// currentConn is the latest connection. It may be nil or already closed.
	currentConn atomic.Pointer[conn]
	// retryNow has capacity 1. A signal cuts the current backoff short.
	retryNow chan struct{}

	mu            sync.Mutex
	keepConnected bool
	// removed is set by Disconnect.
	removed bool
	// callsAwaitingConn is the number of RPCs that are waiting for a connection.
	callsAwaitingConn int
	// dialAttemptDone is closed and replaced when a dial ends. lastDialErr is the result of that dial.
	dialAttemptDone chan struct{}
	lastDialErr     error
}

// skipBackoff wakes reconnectLoop so that it dials without waiting for the rest of its backoff.
func (p *peer) skipBackoff() {
	chanutil.Notify(p.retryNow)
}

// connNeeded reports whether a connection to p is needed, either because Mesh.KeepConnected requested one
// or because an RPC is waiting for one.
func (p *peer) connNeeded() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.removed && (p.keepConnected || p.callsAwaitingConn > 0)
}

// finishDialAttempt records the result of a dial and wakes the calls that are waiting for it.
func (p *peer) finishDialAttempt(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastDialErr = err
	close(p.dialAttemptDone)
	p.dialAttemptDone = make(chan struct{})
}

// connIfOpen returns the open connection, or nil if there is none.
func (p *peer) connIfOpen() *conn {
	c := p.currentConn.Load()
	if c == nil {
		return nil
	}
	select {
	case <-c.closed:
		return nil
	default:
		return c
	}
}

func (m *Mesh) findPeer(node string) *peer {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.peers[node]
}

// getOrCreatePeer returns the peer for node. If the peer does not exist yet, this method creates
// the peer and starts its reconnect loop.
func (m *Mesh) getOrCreatePeer(node string) *peer {
	if p := m.findPeer(node); p != nil {
		return p
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[node]; p != nil {
		return p
	}
	p := &peer{nodeID: node, retryNow: make(chan struct{}, 1), dialAttemptDone: make(chan struct{})}
	m.peers[node] = p
	if m.startReconnectLoop != nil {
		m.startReconnectLoop(p)
	}
	return p
}

// KeepConnected keeps a connection to node open, reconnecting as needed, until Disconnect is called. It
// does nothing for the local node.
func (m *Mesh) KeepConnected(node string) {
	if node == m.cfg.NodeID {
		return
	}
	p := m.getOrCreatePeer(node)
	p.mu.Lock()
	p.keepConnected = true
	p.mu.Unlock()
	p.skipBackoff()
}

// Disconnect closes the connection to node and stops reconnecting. Calls and streams in flight fail
// as if the connection had broken.
func (m *Mesh) Disconnect(node string) {
	m.mu.Lock()
	p := m.peers[node]
	delete(m.peers, node)
	m.mu.Unlock()
	if p == nil {
		return
	}
	p.mu.Lock()
	p.keepConnected, p.removed = false, true
	p.mu.Unlock()
	p.skipBackoff()
	if c := p.currentConn.Load(); c != nil {
		c.closeImmediately(errConnNotNeeded)
	}
}

// Connected reports whether this node has an open outbound connection to node. It returns true for
// the local node.
func (m *Mesh) Connected(node string) bool {
	if node == m.cfg.NodeID {
		return true
	}
	p := m.findPeer(node)
	return p != nil && p.connIfOpen() != nil
}

// QueuedBytes returns the number of bytes queued for sending to node, or zero if there is no
// connection.
func (m *Mesh) QueuedBytes(node string) int {
	p := m.findPeer(node)
	if p == nil {
		return 0
	}
	c := p.connIfOpen()
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queuedBytes
}

// awaitConn returns an open connection to node. If there is none, it waits for the result of the
// next dial attempt.
func (m *Mesh) awaitConn(ctx context.Context, node string) (*conn, error) {
	p := m.getOrCreatePeer(node)
	if c := p.connIfOpen(); c != nil {
		return c, nil
	}
	p.mu.Lock()
	if p.removed {
		p.mu.Unlock()
		return nil, unreachableError(node, errConnNotNeeded)
	}
	p.callsAwaitingConn++
	attemptDone := p.dialAttemptDone
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.callsAwaitingConn--
	}()
	for {
		// Check again for an open connection before waiting. A dial may have succeeded just before
		// p.dialAttemptDone was read, and that channel would not report it.
		if c := p.connIfOpen(); c != nil {
			return c, nil
		}
		p.skipBackoff()
		select {
		case <-attemptDone:
		case <-m.runDoneCh:
			return nil, unreachableError(node, errMeshStopped)
		case <-ctx.Done():
			return nil, unreachableError(node, context.Cause(ctx))
		}
		p.mu.Lock()
		err := p.lastDialErr
		attemptDone = p.dialAttemptDone
		p.mu.Unlock()
		if err != nil {
			return nil, unreachableError(node, err)
		}
	}
}

// reconnectLoop keeps dialing the peer while a connection is needed, until ctx is done or the peer
// is removed.
func (m *Mesh) reconnectLoop(ctx context.Context, p *peer) {
	b := backoff{min: minBackoff, max: maxBackoff}
	epochs := newEpochCounter()
	for {
		for !p.connNeeded() {
			if p.isRemoved() {
				p.finishDialAttempt(errConnNotNeeded)
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-p.retryNow:
			}
		}
		start := time.Now()
		m.dialAndRunConn(ctx, p, epochs.next())
		if ctx.Err() != nil {
			return
		}
		if time.Since(start) > m.cfg.HeartbeatTimeout+dialTimeout {
			b.reset() // the connection was stable, so reconnect immediately
			continue
		}
		if !b.wait(ctx, p) {
			return
		}
	}
}

// dialAndRunConn dials once and, on success, runs the connection until it closes.
func (m *Mesh) dialAndRunConn(ctx context.Context, p *peer, e connEpoch) {
	c, err := m.dial(ctx, p.nodeID, e)
	if err != nil {
		m.metrics.dials.WithLabelValues("failed").Inc()
		m.log.DebugContext(ctx, "cannot connect to node", obs.Node(p.nodeID), obs.Err(err))
		p.finishDialAttempt(err)
		return
	}
	m.metrics.dials.WithLabelValues("connected").Inc()
	m.metrics.connsOut.Inc()
	defer m.metrics.connsOut.Dec()
	c.keepOpenWhenIdle = p.connNeeded
	p.currentConn.Store(c)
	if p.isRemoved() {
		c.closeImmediately(errConnNotNeeded)
	}
	p.finishDialAttempt(nil)
	m.log.InfoContext(ctx, "link established", obs.Node(p.nodeID), obs.Addr(remoteAddrString(c.netConn)))
	for _, f := range m.onConnected {
		_ = m.recoverPanic("OnPeerConnected", func() error { f(p.nodeID); return nil })
	}
	cause := c.run(ctx)
	p.currentConn.Store(nil)
	for _, f := range m.onDisconnected {
		_ = m.recoverPanic("OnPeerDisconnected", func() error { f(p.nodeID); return nil })
	}
	m.logDisconnect(ctx, c, cause)
}

// isRemoved reports whether Disconnect was called.
func (p *peer) isRemoved() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.removed
}

// backoff computes the delay between dial attempts, using decorrelated jitter.
type backoff struct {
	min, max, lastDelay time.Duration
}

func (b *backoff) reset() { b.lastDelay = 0 }

// wait sleeps for the next backoff delay, and returns false if ctx is done first. A call to
// p.skipBackoff ends the sleep early, but only after at least b.min has elapsed.
func (b *backoff) wait(ctx context.Context, p *peer) bool {
	b.lastDelay = min(b.max, b.min+rand.N(max(3*b.lastDelay, b.min)))
	minTimer := time.NewTimer(b.min)
	defer minTimer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-minTimer.C:
	}
	rest := time.NewTimer(b.lastDelay - b.min)
	defer rest.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-p.retryNow:
	case <-rest.C:
	}
	return true
}
