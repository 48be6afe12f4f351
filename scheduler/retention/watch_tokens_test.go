package retention

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestOneSweepDeletesAllExpiredWatchTokens(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		now := l.Machine.Now()
		l.MustApply(&command.CreateWatchToken{Token: model.WatchToken{Hash: []byte{0}, ExpiresAt: now.Add(job.Hour)}})
		for i := range maxDeletesPerCommand + 1 {
			l.MustApply(&command.CreateWatchToken{Token: model.WatchToken{Hash: fmt.Append(nil, i), ExpiresAt: now}})
		}
		advanceClock(sweepInterval + 10*time.Second)
		if left, err := l.Machine.Query().ExpiredWatchTokens(t.Context(), now.Add(job.Day), 5); !slices.Equal(left, []string{"00"}) {
			t.Errorf("got the tokens %v (%v), want only the unexpired one", left, err)
		}
	})
}
