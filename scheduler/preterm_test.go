package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestPreTermBufferKeepsTheAnnouncementsOfALargeFleet(t *testing.T) {
	const agents = 100_000
	var b preTermBuffer
	now, hello := time.Now(), new(wire.Hello)
	b.add(make([]wire.Envelope, agents), now)
	for range agents {
		b.add([]wire.Envelope{{OpenSessionHello: hello}}, now)
	}
	if got, want := len(b.take(now)), maxPreTermEnvelopes+agents; got != want {
		t.Errorf("kept %d envelopes, want %d", got, want)
	}
}

func TestPreTermBufferReusesTheSpaceOfExpiredResults(t *testing.T) {
	var b preTermBuffer
	large := wire.Envelope{Messages: []wire.Message{{Result: &wire.Result{HandlerResult: job.HandlerResult{Result: make([]byte, maxPreTermResultBytes*2/3)}}}}}
	for _, now := range []time.Time{time.Now(), time.Now().Add(preTermEnvelopeTTL)} {
		b.add([]wire.Envelope{large, large}, now)
		if len(b.entries) != 1 || !b.entries[0].receivedAt.Equal(now) {
			t.Fatalf("kept %d results, want one of the latest two", len(b.entries))
		}
	}
}
