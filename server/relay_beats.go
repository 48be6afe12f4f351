package server

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// gatherBeats is for how long heartbeats are gathered. They are the most of what very many idle agents say, and no
// one waits for them.
const gatherBeats = 50 * time.Millisecond

// beats are heartbeats for the leader of agents that have nothing. The first one goes at once, those that follow within
// gatherBeats together. Other messages of their agents may overtake them: such a heartbeat says nothing of what
// the agent was given after it.
type beats struct {
	mu        sync.Mutex
	gathering bool
	envs      []wire.Envelope
}

// isIdleBeat reports whether an envelope has nothing but such a heartbeat.
func isIdleBeat(e *wire.Envelope) bool {
	if e.Up != nil || e.Down != nil || len(e.Messages) != 1 {
		return false
	}
	h := e.Messages[0].Heartbeat
	return h != nil && len(h.Held)+len(h.Outbox) == 0
}

// gather keeps a heartbeat for later. False means that it goes at once.
func (r *relay) gather(e *wire.Envelope) bool {
	b := &r.beats
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.gathering {
		b.envs = append(b.envs, *e)
		return true
	}
	b.gathering = true
	time.AfterFunc(gatherBeats, r.passBeats)
	return false
}

// passBeats gives the leader what was gathered.
func (r *relay) passBeats() {
	b := &r.beats
	b.mu.Lock()
	envs := b.envs
	b.envs = make([]wire.Envelope, 0, len(envs))
	if b.gathering = len(envs) > 0; b.gathering {
		time.AfterFunc(gatherBeats, r.passBeats)
	}
	b.mu.Unlock()
	if len(envs) > 0 {
		r.pass(envs)
	}
}
