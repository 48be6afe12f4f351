package scheduler

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestEnvelopesAreSentInTheOrderOfDecisions blocks the goroutine that is sending the first
// envelope, and checks that later envelopes do not overtake that envelope.
func TestEnvelopesAreSentInTheOrderOfDecisions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		first := make(chan struct{})
		var mu sync.Mutex
		var got []string
		s := newScheduler(Config{SendToAgents: func(envelopes []wire.Envelope) {
			if envelopes[0].Session == "1" {
				<-first
			}
			mu.Lock()
			defer mu.Unlock()
			for _, env := range envelopes {
				got = append(got, env.Session)
			}
		}}, nil)
		term := newTerm(s, 1)
		var wg sync.WaitGroup
		for _, session := range []string{"1", "2", "3"} {
			wg.Go(func() {
				term.withLockThenRunEffects(t.Context(), func(fx *deferredEffects) {
					fx.sendToSession(wire.Envelope{Session: session}, wire.Message{HeartbeatAck: &wire.HeartbeatAck{}})
				})
			})
			synctest.Wait()
		}
		mu.Lock()
		if len(got) > 0 {
			t.Errorf("envelopes for sessions %v were sent before the first envelope", got)
		}
		mu.Unlock()
		close(first)
		wg.Wait()
		if want := []string{"1", "2", "3"}; !slices.Equal(got, want) {
			t.Errorf("sent %v, want %v", got, want)
		}
	})
}
