package server

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// heartbeatBatchInterval is for how long heartbeats are gathered. They are the most of what very many idle agents say, and no
// one waits for them.
const heartbeatBatchInterval = 50 * time.Millisecond

// heartbeatBatch are heartbeats for the leader of agents that have nothing. The first one goes at once, those that follow within
// heartbeatBatchInterval together. Other messages of their agents may overtake them: such a heartbeat says nothing of what
// the agent was given after it.
type heartbeatBatch struct {
	mu           sync.Mutex
	timerRunning bool
	envs         []wire.Envelope
}

// isIdleHeartbeat reports whether an envelope has nothing but such a heartbeat.
func isIdleHeartbeat(e *wire.Envelope) bool {
	if e.SessionUp != nil || e.SessionDown != nil || len(e.Messages) != 1 {
		return false
	}
	h := e.Messages[0].Heartbeat
	return h != nil && len(h.Held)+len(h.Outbox) == 0
}

// batchHeartbeat keeps a heartbeat for later. False means that it goes at once.
func (r *relay) batchHeartbeat(e *wire.Envelope) bool {
	b := &r.heartbeats
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.timerRunning {
		b.envs = append(b.envs, *e)
		return true
	}
	b.timerRunning = true
	time.AfterFunc(heartbeatBatchInterval, r.flushHeartbeats)
	return false
}

// flushHeartbeats gives the leader what was gathered.
func (r *relay) flushHeartbeats() {
	b := &r.heartbeats
	b.mu.Lock()
	envs := b.envs
	b.envs = make([]wire.Envelope, 0, len(envs))
	if b.timerRunning = len(envs) > 0; b.timerRunning {
		time.AfterFunc(heartbeatBatchInterval, r.flushHeartbeats)
	}
	b.mu.Unlock()
	if len(envs) > 0 {
		r.forwardToLeader(envs)
	}
}
