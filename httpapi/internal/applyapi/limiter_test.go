package applyapi

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

func TestTenantsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimiter(0)
		var computing atomic.Int32
		request := func(tenant string, resources int, cost time.Duration) error {
			caller := new(rest.Exchange)
			caller.Principal.Name = tenant
			return l.run(t.Context(), caller, func(ctx context.Context, task *task) error {
				for range resources {
					if err := task.takeTurn(ctx); err != nil {
						return err
					}
					if computing.Add(1) > 1 {
						t.Error("two requests have the turn")
					}
					time.Sleep(cost)
					computing.Add(-1)
				}
				return nil
			})
		}
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				if err := request("busy", 10_000, timeSlice); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("want a timeout, got %v", err)
				}
			})
		}
		synctest.Wait()
		start := time.Now()
		if err := request("other", 1000, time.Millisecond); err != nil || time.Since(start) > 2*time.Second {
			t.Errorf("one second of work took %v: %v", time.Since(start), err)
		}
		wg.Wait()
	})
}
