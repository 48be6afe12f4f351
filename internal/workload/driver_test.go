package workload

import (
	"context"
	"slices"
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

func TestPoissonArrivalsAreExponentialAndRepeatable(t *testing.T) {
	const jobs, meanGap = 2000, 10 * time.Millisecond
	dueTimes := func(callers int) []time.Duration {
		due := make([]time.Duration, jobs)
		synctest.Test(t, func(t *testing.T) {
			d := NewDriver(Config{Callers: callers, Batch: 1, Rate: 100, Poisson: true, Jobs: jobs})
			d.Allow(Unlimited)
			start := time.Now()
			err := d.Run(t.Context(), func(_ context.Context, r Request) error {
				due[r.FirstJob] = r.Due.Sub(start)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
		return due
	}

	due := dueTimes(64)
	if !slices.Equal(due, dueTimes(1)) {
		t.Error("two runs have different due times")
	}
	if mean := due[jobs-1] / (jobs - 1); (mean - meanGap).Abs() > meanGap/20 {
		t.Errorf("the mean gap is %s, want %s", mean, meanGap)
	}

	shortGaps := 0
	for i := 1; i < jobs; i++ {
		if due[i]-due[i-1] < meanGap/2 {
			shortGaps++
		}
	}
	if percent := 100 * shortGaps / jobs; percent < 35 || percent > 43 {
		t.Errorf("%d%% of the gaps are below half the mean, want about 39%%", percent)
	}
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
