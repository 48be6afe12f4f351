package blocking

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestHungCallIsAbandonedAndNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, release, calls := NewGuard(time.Second), make(chan struct{}), 0
		f := func() (int, error) {
			<-release
			calls++
			return calls, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := CallWithTimeout(ctx, g, f); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Call with an expiring context: got %v, want context.DeadlineExceeded", err)
		}
		start := time.Now()
		for range 3 {
			if _, err := CallWithTimeout(t.Context(), g, f); !errors.Is(err, ErrTimeout) {
				t.Errorf("Call while the first call hangs: got %v, want ErrTimeout", err)
			}
		}
		if waited := time.Since(start); waited != time.Second {
			t.Errorf("waited %s, want one timeout", waited)
		}
		close(release)
		synctest.Wait()
		if n, err := CallWithTimeout(t.Context(), g, f); n != 2 || err != nil {
			t.Errorf("Call after recovery = %d, %v; want 2, nil", n, err)
		}
	})
}
