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
		if _, err := Call(ctx, g, f); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after the context ended: %v", err)
		}
		start := time.Now()
		for range 3 {
			if _, err := Call(t.Context(), g, f); !errors.Is(err, ErrTimeout) {
				t.Errorf("while the first call hangs: %v", err)
			}
		}
		if waited := time.Since(start); waited != time.Second {
			t.Errorf("waited %s, want one timeout", waited)
		}
		close(release)
		synctest.Wait()
		if n, err := Call(t.Context(), g, f); n != 2 || err != nil {
			t.Errorf("after recovery: call %d, %v", n, err)
		}
	})
}
