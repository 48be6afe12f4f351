package workload

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLateRequestKeepsItsDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, start := NewDriver(Config{Callers: 1, Batch: 2, Rate: 2, Jobs: 7}), time.Now()
		d.Allow(Unlimited)
		err := d.Run(t.Context(), func(_ context.Context, r Request) error {
			if due := r.Due.Sub(start); due != time.Duration(r.FirstJob)*time.Second/2 {
				t.Errorf("job %d is due after %s", r.FirstJob, due)
			}
			if r.FirstJob == 0 {
				time.Sleep(2500 * time.Millisecond)
			}
			return nil
		})
		if err != nil || d.Acknowledged() != 7 {
			t.Errorf("sent %d of 7 jobs: %v", d.Acknowledged(), err)
		}
	})
}

func TestClosedLoopSendsOnlyAllowedJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDriver(Config{Callers: 8, Batch: 2, Jobs: 6})
		// The test deadlocks unless every caller returns after the last job.
		go d.Run(context.WithoutCancel(t.Context()), func(context.Context, Request) error { return nil })
		for _, want := range []int64{2, 6} {
			d.Allow(3)
			synctest.Wait()
			if got := d.Acknowledged(); got != want {
				t.Errorf("sent %d jobs, want %d", got, want)
			}
		}
	})
}
