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
	for _, tt := range []struct {
		name    string
		leaders []string // the leader changes to simulate, in order; "this" means the local node
		want    time.Duration
	}{
		{"long grace period without a new leader", []string{""}, formerLeaderGrace},
		{"short grace period after an election", []string{"", "b"}, supersededLeaderGrace},
		{"short grace period after a direct leader change", []string{"b"}, supersededLeaderGrace},
		{"short grace period when this node becomes the leader", []string{"", "this"}, supersededLeaderGrace},
		{"long grace period when the same leader is reelected", []string{"", "a"}, formerLeaderGrace},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := NewForwarder(ForwarderConfig{MaxQueuedItems: 100, MaxQueuedBytes: 1 << 20})
				defer f.Shutdown()
				f.send = func(ctx context.Context, _ string, _ []*proposeCall) (uint64, []CallResult, error) {
					<-ctx.Done()
					return 0, nil, context.Cause(ctx)
				}
				f.SetLeader("a")
				done := make(chan error, 1)
				go func() {
					_, _, err := f.Propose(t.Context(), []command.Item{{Command: &command.VerifyState{}}})
					done <- err
				}()
				synctest.Wait()
				start := time.Now()
				for _, id := range tt.leaders {
					if id == "this" {
						f.OnLocalLeadership()
						continue
					}
					f.SetLeader(id)
				}
				if err := <-done; !errors.Is(err, job.ErrOutcomeUnknown) {
					t.Errorf("Propose returned %v, want ErrOutcomeUnknown", err)
				}
				if took := time.Since(start); took != tt.want {
					t.Errorf("the request was cancelled after %v, want %v", took, tt.want)
				}
			})
		})
	}
}
