package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	preTermEnvelopeTTL  = 10 * time.Second
	maxPreTermEnvelopes = 20_000
	// maxPreTermAnnouncements is the buffer limit for envelopes that announce a session. It is higher
	// than maxPreTermEnvelopes because a new leader ignores an agent's heartbeats until it has received
	// the agent's announcement.
	maxPreTermAnnouncements = 250_000
	maxPreTermResultBytes   = 8 << 20
)

// preTermBuffer holds the envelopes that arrive while this node is not running a leader term.
// Normally, that happens only just before it becomes the leader. A full buffer drops new envelopes.
type preTermBuffer struct {
	entries     []preTermEnvelope // oldest first
	resultBytes int64
}

type preTermEnvelope struct {
	receivedAt time.Time
	envelope   wire.Envelope
}

// add buffers envelopes. Its cost must not grow with the buffer, because during an election it is
// called for every agent.
func (b *preTermBuffer) add(envelopes []wire.Envelope, now time.Time) {
	b.expire(now)
	for _, env := range envelopes {
		limit := maxPreTermEnvelopes
		if env.OpenSessionHello != nil {
			limit = maxPreTermAnnouncements
		}

		size := b.resultBytes + envelopeResultBytes(&env)
		if len(b.entries) < limit && size <= maxPreTermResultBytes {
			b.entries = append(b.entries, preTermEnvelope{receivedAt: now, envelope: env})
			b.resultBytes = size
		}
	}
}

func (b *preTermBuffer) expire(now time.Time) {
	for len(b.entries) > 0 && now.Sub(b.entries[0].receivedAt) >= preTermEnvelopeTTL {
		b.resultBytes -= envelopeResultBytes(&b.entries[0].envelope)
		b.entries[0] = preTermEnvelope{}
		b.entries = b.entries[1:]
	}
}

// take empties the buffer and returns its unexpired entries.
func (b *preTermBuffer) take(now time.Time) []preTermEnvelope {
	b.expire(now)
	entries := b.entries
	*b = preTermBuffer{}
	return entries
}
