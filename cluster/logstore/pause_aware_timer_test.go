package logstore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPauseAwareTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late atomic.Int32
		start := time.Now()
		timer := newPauseAwareTimer(5*time.Second, func() { late.Add(1) })
		time.Sleep(5*time.Second - time.Nanosecond)
		synctest.Wait()
		if late.Load() != 0 {
			t.Errorf("the timer expired early, after %s", time.Since(start))
		}
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		if late.Load() != 1 {
			t.Error("the timer did not expire at its timeout")
		}
		timer.stop()
		newPauseAwareTimer(5*time.Second, func() { late.Add(1) }).stop()
		time.Sleep(time.Minute)
		synctest.Wait()
		if late.Load() != 1 {
			t.Errorf("onExpire was called %d times, want 1", late.Load())
		}
	})
}
