package relay

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// In each heartbeatBatchInterval, the first unbatchedHeartbeats heartbeats and announcements are sent
// immediately, so a small fleet never waits. The rest are sent together, and share a message between
// the nodes, a leadership confirmation and, for new sessions, a log entry.
const (
	heartbeatBatchInterval = 50 * time.Millisecond
	unbatchedHeartbeats    = 8
	maxHeartbeatBatch      = 1024
)

// heartbeatBatch buffers heartbeats and announcements. Its mutex is held while the buffer is sent,
// so that later envelopes cannot overtake it.
type heartbeatBatch struct {
	mu          sync.Mutex
	envelopes   []wire.Envelope
	intervalEnd time.Time
	count       int // in the current interval
}

// canBatch reports whether an envelope is an announcement or contains only a heartbeat.
func canBatch(e *wire.Envelope) bool {
	isOnlyHeartbeat := len(e.Messages) == 1 && e.Messages[0].Heartbeat != nil
	return isOnlyHeartbeat || e.OpenSessionHello != nil
}

// addToBatch buffers envs if they can wait. Otherwise it sends the buffered envelopes and returns
// false, and the caller must send envs.
func (r *Relay) addToBatch(envs []wire.Envelope) bool {
	batch := &r.heartbeats
	batch.mu.Lock()
	defer batch.mu.Unlock()

	if len(envs) == 1 && canBatch(&envs[0]) {
		now := time.Now()
		if !now.Before(batch.intervalEnd) {
			batch.intervalEnd = now.Add(heartbeatBatchInterval)
			batch.count = 0
		}

		batch.count++
		if batch.count == unbatchedHeartbeats+1 {
			time.AfterFunc(batch.intervalEnd.Sub(now), func() {
				batch.mu.Lock()
				defer batch.mu.Unlock()
				r.sendBatch()
			})
		}
		if batch.count > unbatchedHeartbeats && len(batch.envelopes) < maxHeartbeatBatch {
			batch.envelopes = append(batch.envelopes, envs[0])
			return true
		}
	}

	r.sendBatch()
	return false
}

// sendBatch sends the buffered envelopes to the leader. r.heartbeats.mu must be held.
func (r *Relay) sendBatch() {
	if batch := &r.heartbeats; len(batch.envelopes) > 0 {
		r.forwardToLeader(batch.envelopes)
		batch.envelopes = make([]wire.Envelope, 0, len(batch.envelopes))
	}
}
