package featuretest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/internal/seam"
)

func TestFailedLeaderServiceDoesNotStopNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		var starts atomic.Int32
		bad := leader.Service{Name: "bad", Lead: func(ctx context.Context, _ uint64) error {
			if starts.Add(1) == 1 {
				return errors.New("the disk is on fire")
			}
			stop()
			<-ctx.Done()
			return nil
		}}
		s, _, err := server.NewSimulated(server.Config{Data: t.TempDir()}, seam.Overrides{Network: nettest.New(1).Host("127.0.0.1"), ExtraLeaderServices: []leader.Service{bad}})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Run(ctx); err != nil || starts.Load() != 2 {
			t.Errorf("got the error %v after %d starts of the service, want a restart", err, starts.Load())
		}
	})
}
