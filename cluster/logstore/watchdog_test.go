package logstore

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeKillTimer records when the kernel would kill the process.
type fakeKillTimer struct{ deadline atomic.Int64 }

func (f *fakeKillTimer) reset(d time.Duration) error {
	if d == 0 {
		f.deadline.Store(math.MaxInt64)
		return nil
	}
	f.deadline.Store(time.Now().Add(d).UnixNano())
	return nil
}

func (*fakeKillTimer) disarm() error { return nil }

func TestWatchdogIsFedOnlyWhileHealthy(t *testing.T) {
	for _, state := range []string{"healthy", "indispensable", "failed node"} {
		t.Run(state, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const timeout = time.Minute
				timer := new(fakeKillTimer)
				nodeCtx, fail := context.WithCancel(t.Context())
				defer fail()
				go feedWatchdog(nodeCtx, timer, timeout, func() bool { return state == "healthy" }, slog.New(slog.DiscardHandler), t.Context().Done())
				time.Sleep(timeout / 2)
				if state == "failed node" {
					fail()
				}
				time.Sleep(2 * timeout)
				if armed := timer.deadline.Load() != math.MaxInt64; armed == (state == "indispensable") {
					t.Errorf("the timer is armed: %t", armed)
				}
				if expired := timer.deadline.Load() <= time.Now().UnixNano(); expired != (state == "failed node") {
					t.Errorf("the timer expired: %t", expired)
				}
			})
		})
	}
}
