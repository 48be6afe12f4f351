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
