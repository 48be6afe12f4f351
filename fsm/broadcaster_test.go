package fsm_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/internal/notify"
)

func TestBroadcaster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b notify.Broadcaster
		b.Broadcast() // no waiters yet
		var woken atomic.Int64
		for range 5 {
			ch := b.WaitChan()
			go func() { <-ch; woken.Add(1) }()
		}
		synctest.Wait()
		if n := woken.Load(); n != 0 {
			t.Errorf("%d goroutines woke before Broadcast, want 0", n)
		}
		b.Broadcast()
		synctest.Wait()
		if n := woken.Load(); n != 5 {
			t.Errorf("%d goroutines woke, want 5", n)
		}
	})
}
