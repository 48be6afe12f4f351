package main

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeQueue is a queue with a fixed latency for every operation.
type fakeQueue struct {
	latency time.Duration
	jobs    chan struct{}
	err     error
}

func (f *fakeQueue) Submit(ctx context.Context) error { return f.SubmitBatch(ctx, 1) }

func (f *fakeQueue) SubmitBatch(_ context.Context, jobs int) error {
	time.Sleep(f.latency)
	for range jobs {
		select {
		case f.jobs <- struct{}{}:
		default:
		}
	}
	return f.err
}

func (f *fakeQueue) RunWorkers(ctx context.Context, slots int, done func()) error {
	ended := make(chan struct{})
	for range slots {
		go func() {
			defer func() { ended <- struct{}{} }()
			for {
				select {
				case <-ctx.Done():
					return
				case <-f.jobs:
					time.Sleep(f.latency)
					done()
				}
			}
		}()
	}
	for range slots {
		<-ended
	}
	return nil
}

func (*fakeQueue) Close() {}

// submitOnlyQueue wraps a queue so that it implements neither the batcher nor the worker interface.
type submitOnlyQueue struct{ queue }

func approxEqual(got, want float64) bool { return math.Abs(got-want) < want/50 }

func TestLoadGenerator(t *testing.T) {
	idle := func() (time.Duration, error) { return 0, nil }
	t.Run("submit rate", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l := &loadGenerator{queue: &fakeQueue{latency: 4 * time.Millisecond}, duration: time.Second, cpu: idle}
			if got, err := l.measureSubmit(t.Context(), 8, 1); err != nil || !approxEqual(got, 2000) {
				t.Errorf("single jobs: got %v/s, %v; want 2000/s", got, err)
			}
			if got, err := l.measureSubmit(t.Context(), 2, 10); err != nil || !approxEqual(got, 5000) {
				t.Errorf("batches: got %v/s, %v; want 5000/s", got, err)
			}
		})
	})
	t.Run("processing rate and CPU time per job", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			half := func() (time.Duration, error) { return time.Since(start) / 2, nil }
			l := &loadGenerator{queue: &fakeQueue{latency: 10 * time.Millisecond, jobs: make(chan struct{}, 2*maxBacklogJobs)}, duration: time.Second, cpu: half}
			got, cpu, err := l.measureProcessing(t.Context(), 100)
			if err != nil || !approxEqual(got, 10_000) || !approxEqual(float64(cpu), float64(50*time.Microsecond)) {
				t.Errorf("got %v/s, %s, %v; want 10000/s, 50µs", got, cpu, err)
			}
		})
	})
	t.Run("unsupported workloads", func(t *testing.T) {
		l := &loadGenerator{queue: submitOnlyQueue{&fakeQueue{}}, duration: time.Second, cpu: idle}
		if _, err := l.measureSubmit(t.Context(), 1, 10); !errors.Is(err, errUnsupported) {
			t.Errorf("batches: got %v, want errUnsupported", err)
		}
		if _, _, err := l.measureProcessing(t.Context(), 1); !errors.Is(err, errUnsupported) {
			t.Errorf("processing: got %v, want errUnsupported", err)
		}
	})
	t.Run("stops at the first error", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l := &loadGenerator{queue: &fakeQueue{latency: time.Millisecond, err: errors.New("full")}, duration: time.Hour, cpu: idle}
			if _, err := l.measureSubmit(t.Context(), 3, 1); err == nil || !strings.Contains(err.Error(), "submit: full") {
				t.Errorf("got %v, want the submit error", err)
			}
		})
	})
}

func TestBacklogLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBacklogLimiter(10, 5)
		var in atomic.Int64
		for range 4 {
			go func() {
				if b.acquire() {
					in.Add(1)
				}
			}()
		}
		check := func(when string, want int64) {
			t.Helper()
			synctest.Wait()
			if got := in.Load(); got != want {
				t.Errorf("%s: %d callers acquired capacity, want %d", when, got, want)
			}
		}
		check("at the start", 2)
		for range 4 {
			b.release()
		}
		check("without capacity for a whole batch", 2)
		b.release()
		check("with capacity for one batch", 3)
		b.close()
		check("after close", 3)
	})
}
