package proposer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestForwarderCancelsRequestsToHungLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewForwarder(ForwarderConfig{Call: func(ctx context.Context, _, _ string, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		defer f.Wait()
		time.AfterFunc(time.Minute, f.Follow(t.Context(), "a"))
		start, items := time.Now(), []command.Item{{Command: &command.VerifyState{}}}
		for _, want := range []error{job.ErrOutcomeUnknown, job.ErrNotLeader} {
			if _, _, err := f.Propose(t.Context(), items); !errors.Is(err, want) || time.Since(start) != time.Minute+formerLeaderGrace {
				t.Errorf("Propose returned %v after %s, want %v at the end of the grace period", err, time.Since(start), want)
			}
		}
	})
}
