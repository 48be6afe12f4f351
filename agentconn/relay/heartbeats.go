package relay

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// heartbeatBatchInterval is how long idle heartbeats are collected before they are sent together.
// When many agents are idle, these heartbeats make up most of the traffic. They are not urgent, so
// a short delay is harmless.
const heartbeatBatchInterval = 50 * time.Millisecond

// idleHeartbeatBatch buffers the heartbeats of agents that hold no attempts. The first heartbeat is
// sent immediately. Further heartbeats within heartbeatBatchInterval are buffered and sent
// together.
//
// Later messages can overtake a buffered heartbeat. The agent may therefore hold an attempt by the
// time its empty heartbeat reaches the leader. This is safe, because the leader expects a heartbeat
// to list only the attempts that were dispatched before it was sent.
type idleHeartbeatBatch struct {
	mu           sync.Mutex
	timerRunning bool
	envelopes    []wire.Envelope
}

// isIdleHeartbeat reports whether an envelope contains only a heartbeat that lists no attempts.
func isIdleHeartbeat(e *wire.Envelope) bool {
	if e.OpenSessionHello != nil || e.CloseSessionError != nil || len(e.Messages) != 1 {
		return false
	}
	h := e.Messages[0].Heartbeat
	return h != nil && len(h.HeldAttempts)+len(h.UnackedResults) == 0
}

// batchHeartbeat buffers a heartbeat. It returns false if the caller must send it immediately.
func (r *Relay) batchHeartbeat(e *wire.Envelope) bool {
	b := &r.idleHeartbeats
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.timerRunning {
		b.envelopes = append(b.envelopes, *e)
		return true
	}
	b.timerRunning = true
	time.AfterFunc(heartbeatBatchInterval, r.flushHeartbeats)
	return false
}

// flushHeartbeats sends the buffered heartbeats to the leader.
func (r *Relay) flushHeartbeats() {
	b := &r.idleHeartbeats
	b.mu.Lock()
	envs := b.envelopes
	b.envelopes = make([]wire.Envelope, 0, len(envs))
	if b.timerRunning = len(envs) > 0; b.timerRunning {
		time.AfterFunc(heartbeatBatchInterval, r.flushHeartbeats)
	}
	b.mu.Unlock()
	if len(envs) > 0 {
		r.forwardToLeader(envs)
	}
}
