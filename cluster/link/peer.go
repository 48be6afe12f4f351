package link

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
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

// connIfOpen returns the open connection, or nil if there is none or p is nil.
func (p *peer) connIfOpen() *conn {
	if p == nil {
		return nil
	}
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

// KeepConnected keeps a connection to node open, reconnecting as needed, until Disconnect is called.
func (m *Mesh) KeepConnected(node string) {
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
	p.keepConnected = false
	p.removed = true
	p.mu.Unlock()

	p.skipBackoff()
	if c := p.currentConn.Load(); c != nil {
		c.closeImmediately(errConnNotNeeded)
	}
}

// Connected reports whether this node has an open outbound connection to node. It returns true for
// the local node.
func (m *Mesh) Connected(node string) bool {
	return node == m.cfg.NodeID || m.findPeer(node).connIfOpen() != nil
}

// QueuedBytes returns the number of bytes queued for sending to node, or zero if there is no
// connection.
func (m *Mesh) QueuedBytes(node string) int {
	c := m.findPeer(node).connIfOpen()
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queuedBytes
}

// awaitConn returns an open connection to node. If there is none, it asks reconnectLoop to dial, and
// fails if that dial fails. If the dial succeeds but the connection closes again before it can be
// returned, awaitConn waits for another dial.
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
	backoff := minBackoff
	for {
		if !p.waitUntilConnNeeded(ctx) {
			return
		}

		start := time.Now()
		m.dialAndRunConn(ctx, p)
		if ctx.Err() != nil {
			return
		}
		// A failed dial and a connection on which the peer never spoke both end within these two
		// timeouts. A connection that lasted longer was working, so reconnect immediately.
		wasStable := time.Since(start) > m.cfg.HeartbeatTimeout+dialTimeout
		if wasStable {
			backoff = minBackoff
			continue
		}

		// Every call to an unreachable peer invokes skipBackoff. Always sleep for minBackoff, so
		// that such calls cannot make this loop dial continuously.
		ctxutil.Sleep(ctx, minBackoff)
		select {
		case <-ctx.Done():
			return
		case <-p.retryNow:
		case <-time.After(backoff - minBackoff):
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// waitUntilConnNeeded blocks until a connection to p is needed. It returns false if ctx is done or
// the peer is removed first.
func (p *peer) waitUntilConnNeeded(ctx context.Context) bool {
	for !p.connNeeded() {
		if p.isRemoved() {
			p.finishDialAttempt(errConnNotNeeded) // fails the calls that are still waiting for a dial
			return false
		}
		if !chanutil.Wait(ctx, p.retryNow) {
			return false
		}
	}
	return true
}

// dialAndRunConn dials once and, on success, runs the connection until it closes.
func (m *Mesh) dialAndRunConn(ctx context.Context, p *peer) {
	c, err := m.dial(ctx, p.nodeID)
	if err != nil {
		m.log.DebugContext(ctx, "cannot connect to node", obs.Node(p.nodeID), obs.Err(err))
		p.finishDialAttempt(err)
		return
	}

	p.currentConn.Store(c)
	// If Disconnect was called during the dial, it could not see this connection to close it.
	if p.isRemoved() {
		c.closeImmediately(errConnNotNeeded)
	}
	p.finishDialAttempt(nil)

	for _, callback := range m.onConnected {
		callback(p.nodeID)
	}
	c.run(ctx)
}

// isRemoved reports whether Disconnect was called.
func (p *peer) isRemoved() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.removed
}
