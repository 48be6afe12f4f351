package proposer

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestBackgroundLanesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results, transitions, other := laneKey{"busy", command.KindSendRunMessage}, laneKey{"busy", command.KindAdvanceRun}, laneKey{"other", command.KindSendRunMessage}
		b := newBackgroundBudget(1)
		admitted := make(chan laneKey, 10)
		wait := func(ctx context.Context, key laneKey) {
			go func() {
				if b.acquire(ctx, key, 1) == nil {
					admitted <- key
				}
			}()
			synctest.Wait()
		}
		cancelled, cancel := context.WithCancel(t.Context())
		for _, key := range []laneKey{results, results, results, results, transitions} {
			wait(t.Context(), key)
		}
		wait(cancelled, other)
		wait(cancelled, results)
		wait(t.Context(), other)
		cancel()
		var got []laneKey
		for range 6 {
			synctest.Wait()
			got = append(got, <-admitted)
			b.release(1)
		}
		if want := []laneKey{results, results, transitions, other, results, results}; !slices.Equal(got, want) {
			t.Errorf("order = %v, want %v", got, want)
		}
		if len(b.lanes) > 0 {
			t.Errorf("%d lanes remain, want none", len(b.lanes))
		}
	})
}
