package main

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// fakeApplication executes one job per millisecond.
type fakeApplication struct {
	started                   time.Time
	allowed, lost, unrecorded int
	repeatsJob                bool
}

func (f *fakeApplication) Start(context.Context) (time.Duration, error) {
	f.started = time.Now()
	return time.Second, nil
}

func (f *fakeApplication) Allow(total int) error {
	f.allowed = total
	return nil
}

func (f *fakeApplication) Submitted() (int, error) { return f.Executed() }

func (f *fakeApplication) Executed() (int, error) {
	return min(f.allowed-f.lost, int(time.Since(f.started).Milliseconds())), nil
}

func (f *fakeApplication) Completed(context.Context) (int, error) {
	return f.allowed - f.unrecorded, nil
}

func (f *fakeApplication) Executions() (numbers []int, _ error) {
	for i := range f.allowed {
		numbers = append(numbers, i)
	}
	if f.repeatsJob {
		numbers[9] = 7 // the total is still correct
	}
	return numbers, nil
}

// Latencies returns a minute for the first 100 jobs. Later, one job in 50 takes 2 ms, and the others 1 ms.
func (f *fakeApplication) Latencies() (map[int]time.Duration, error) {
	latencies := map[int]time.Duration{}
	for number := range f.allowed {
		switch {
		case number < 100:
			latencies[number] = time.Minute
		case number%50 == 0:
			latencies[number] = 2 * time.Millisecond
		default:
			latencies[number] = time.Millisecond
		}
	}
	return latencies, nil
}

func TestMeasureLatencyOmitsWarmUpAndVerifiesJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sh := shape{Callers: 64, Batch: 1, Rate: 100}

		m := &meter{app: &fakeApplication{}, shape: sh}
		got, err := m.measureLatency(t.Context(), 6*time.Second)
		if err != nil || got.P50Millis != 1 || got.P99Millis != 2 {
			t.Errorf("got %#v, %v; want a p50 of 1 ms and a p99 of 2 ms", got, err)
		}

		m = &meter{app: &fakeApplication{lost: 1}, shape: sh}
		if _, err := m.measureLatency(t.Context(), 6*time.Second); err == nil {
			t.Error("a trial that lost a job succeeded")
		}
	})
}

func TestMeasureVerifiesEveryJob(t *testing.T) {
	for problem, app := range map[string]*fakeApplication{
		"":                               {},
		"were executed":                  {lost: 1},
		"were recorded":                  {unrecorded: 1},
		"job 7 did not run exactly once": {repeatsJob: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &meter{app: app, shape: shapes[0], cpu: func() (time.Duration, error) { return time.Since(app.started) / 2, nil }}
			got, err := m.measure(t.Context(), 2*time.Second)
			if problem == "" {
				if err != nil || got.Rate != 1000 || got.ServerMicros != 500 {
					t.Errorf("got %#v, %v; want 1,000 jobs/s and 500 µs/job", got, err)
				}
			} else if err == nil || !strings.Contains(err.Error(), problem) {
				t.Errorf("got error %v, want %q", err, problem)
			}
		})
	}
}
