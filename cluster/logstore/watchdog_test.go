package logstore

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeKillTimer records when the kernel would kill the process.
type fakeKillTimer struct{ deadline atomic.Int64 }

func (f *fakeKillTimer) reset(d time.Duration) error {
	f.deadline.Store(time.Now().Add(d).UnixNano())
	return nil
}

func (*fakeKillTimer) disarm() error { return nil }

func TestWatchdogIsFedOnlyWhileHealthy(t *testing.T) {
	for _, state := range []string{"healthy", "failed node"} {
		t.Run(state, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const timeout = time.Minute
				timer := new(fakeKillTimer)
				nodeCtx, fail := context.WithCancel(t.Context())
				defer fail()
				go feedWatchdog(nodeCtx, timer, timeout, slog.New(slog.DiscardHandler), t.Context().Done())
				time.Sleep(timeout / 2)
				if state == "failed node" {
					fail()
				}
				time.Sleep(2 * timeout)
				if expired := timer.deadline.Load() <= time.Now().UnixNano(); expired != (state != "healthy") {
					t.Errorf("the timer expired: %t", expired)
				}
			})
		})
	}
}
