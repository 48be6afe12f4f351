package workload

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// Unlimited is an allowance that no run uses up.
const Unlimited = math.MaxInt64 / 2

// Config describes the requests of a Driver.
type Config struct {
	// Callers is the number of concurrent requests, and Batch is the number of jobs in each.
	Callers, Batch int
	// Rate is the number of jobs per second in an open loop, or 0 for a closed loop.
	Rate float64
	// Poisson gives the jobs of an open loop exponentially distributed gaps instead of equal ones.
	// The gaps are the same in every run.
	Poisson bool
	// Jobs is the total number of jobs. Zero means no limit.
	Jobs int64
}

// Request is one call that submits jobs. Callers and jobs are numbered from zero, without gaps.
type Request struct {
	Caller         int
	FirstJob, Jobs int64
	// Due is the time from which the latency of the jobs is measured.
	Due time.Time
}

// Driver decides when requests are sent. It is safe for concurrent use.
type Driver struct {
	cfg                   Config
	allowance             *semaphore.Weighted
	poisson               *poissonProcess
	claimed, acknowledged atomic.Int64
}

// NewDriver returns a driver, which sends nothing until Allow is called.
func NewDriver(cfg Config) *Driver {
	d := &Driver{cfg: cfg, allowance: semaphore.NewWeighted(math.MaxInt64), poisson: newPoissonProcess()}
	d.allowance.TryAcquire(math.MaxInt64)
	return d
}

// Allow lets the driver send n more jobs. Calling it as jobs finish bounds the backlog.
func (d *Driver) Allow(n int64) { d.allowance.Release(n) }

// Acknowledged returns the number of jobs that were sent successfully.
func (d *Driver) Acknowledged() int64 { return d.acknowledged.Load() }

// Run calls send until it fails, ctx is done or Config.Jobs have been sent. It finishes the requests
// in flight, so that every job is counted. It returns the first error from send.
func (d *Driver) Run(ctx context.Context, send func(context.Context, Request) error) error {
	start := time.Now()
	callers, ctx := errgroup.WithContext(ctx)
	for caller := range d.cfg.Callers {
		callers.Go(func() error {
			for {
				first, n := d.claim(ctx)
				if n == 0 {
					return nil
				}

				due := d.awaitDueTime(ctx, start, first)
				if ctx.Err() != nil {
					return nil //nolint:nilerr // the load has ended
				}

				request := Request{Caller: caller, FirstJob: first, Jobs: n, Due: due}
				if err := send(context.WithoutCancel(ctx), request); err != nil {
					return err
				}
				d.acknowledged.Add(n)
			}
		})
	}
	return callers.Wait()
}

// claim waits until a batch is allowed, and takes its jobs. At the end of the run, n is 0.
func (d *Driver) claim(ctx context.Context) (first, n int64) {
	batch := int64(d.cfg.Batch)
	if d.allowance.Acquire(ctx, batch) != nil {
		return 0, 0
	}

	first = d.claimed.Add(batch) - batch
	if d.cfg.Jobs == 0 || first+batch < d.cfg.Jobs {
		return first, batch
	}
	d.Allow(batch) // wake the next caller, which finds that no jobs remain
	return first, max(0, d.cfg.Jobs-first)
}

// awaitDueTime waits until a job is due, and returns the time from which its latency is measured.
func (d *Driver) awaitDueTime(ctx context.Context, start time.Time, job int64) time.Time {
	if d.cfg.Rate > 0 {
		meanGaps := float64(job)
		if d.cfg.Poisson {
			meanGaps = d.poisson.arrival(job)
		}

		due := start.Add(time.Duration(meanGaps / d.cfg.Rate * float64(time.Second)))
		if time.Now().After(due) {
			return due
		}
		ctxutil.Sleep(ctx, time.Until(due)) // the timer's error is not the system's latency
	}
	return time.Now()
}
