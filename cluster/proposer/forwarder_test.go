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
		leaders []string // that are known afterwards
		want    time.Duration
	}{
		{"when no other leads", []string{""}, formerLeaderGrace},
		{"soon when another one leads", []string{"", "b"}, supersededLeaderGrace},
		{"soon when another one leads at once", []string{"b"}, supersededLeaderGrace},
		{"soon when this node leads", []string{"", "this"}, supersededLeaderGrace},
		{"not so soon when it leads again", []string{"", "a"}, formerLeaderGrace},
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
					_, _, err := f.Propose(t.Context(), []command.Item{{Command: &command.Verify{}}})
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
					t.Errorf("it ends with %v", err)
				}
				if took := time.Since(start); took != tt.want {
					t.Errorf("after %v, want %v", took, tt.want)
				}
			})
		})
	}
}
