package bench

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
)

// generateLoad sends requests until one of the following happens:
//   - The measured interval ends.
//   - cfg.TotalJobs jobs have been submitted.
//   - ctx is done.
//
// It then waits for the requests in flight. It returns an error if ctx is done, or if the cluster
// permanently rejects a request.
func (b *benchmark) generateLoad(ctx context.Context) error {
	inner, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	start := b.elapsed()
	end := start + b.cfg.Warmup + b.cfg.Duration
	b.measuredInterval.set(start+b.cfg.Warmup, end)
	if b.cfg.TotalJobs > 0 && b.cfg.OpenLoopJobsPerSecond == 0 {
		end = start + unboundedDuration
		b.measuredInterval.set(start, end)
	}
	// Close the in-flight limiter when the measured interval ends. Workers block on the limiter
	// until the results of earlier jobs are recorded. If the cluster stopped recording results, an
	// open limiter would block the workers forever.
	limited, cancel := context.WithTimeout(inner, end-start)
	defer cancel()
	defer b.inflightLimiter.closeWhenDone(limited)()
	next := b.newClosedLoopTicketFunc(inner, end)
	var pacerWG sync.WaitGroup
	if b.cfg.OpenLoopJobsPerSecond > 0 {
		p := newPacer(b.cfg.OpenLoopJobsPerSecond, b.cfg.BatchSize, b.elapsed, b.sleep)
		pacerWG.Go(func() { p.run(inner, start, end) })
		next = b.newOpenLoopTicketFunc(p, end)
	}
	var all, samplerWG sync.WaitGroup
	samplerWG.Go(func() {
		if ctxutil.Sleep(inner, time.Duration(b.measuredInterval.startNanos.Load())-b.elapsed()) {
			b.sampleAtIntervalBoundary(inner, true)
		}
	})
	for i := range b.cfg.Connections {
		w := &loadWorker{bench: b, connIndex: i, seed: rand.Uint64(), targetNodeIndex: i % len(b.targetNodes), conn: rawHTTPConn{dial: b.dial}}
		all.Go(func() {
			defer w.conn.close()
			for inner.Err() == nil {
				t, ok := next()
				if !ok {
					return
				}
				if err := w.sendWithRetries(inner, t); err != nil {
					fail(err)
				}
			}
		})
	}
	all.Wait()
	err := context.Cause(inner)
	fail(nil)
	pacerWG.Wait()
	samplerWG.Wait()
	if !b.measuresUntilLastResult() || err != nil {
		b.endMeasurement(ctx, b.elapsed())
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// measuresUntilLastResult reports whether the measured interval lasts until the last result is
// recorded.
func (b *benchmark) measuresUntilLastResult() bool {
	return b.cfg.executesJobs() && b.cfg.TotalJobs > 0 && b.cfg.OpenLoopJobsPerSecond == 0
}

// endMeasurement ends the measured interval at t, unless it has already ended, and takes the final
// samples.
func (b *benchmark) endMeasurement(ctx context.Context, t time.Duration) {
	b.measuredInterval.endNoLaterThan(t)
	b.sampleAtIntervalBoundary(ctx, false)
}

// unboundedDuration is longer than any benchmark. It is the length of an interval whose end is not
// known yet.
const unboundedDuration = 10000 * time.Hour

// newClosedLoopTicketFunc returns a function that issues requestTickets. A worker calls the
// function before each request. The function blocks while too many jobs are in flight, and returns
// false when the worker should stop.
func (b *benchmark) newClosedLoopTicketFunc(ctx context.Context, end time.Duration) func() (requestTicket, bool) {
	var remaining atomic.Int64
	remaining.Store(unboundedDuration.Nanoseconds())
	if b.cfg.TotalJobs > 0 {
		remaining.Store(b.cfg.TotalJobs)
	}
	batch := int64(b.cfg.BatchSize)
	return func() (requestTicket, bool) {
		n := int(min(batch, remaining.Add(-batch)+batch))
		if n <= 0 || !b.inflightLimiter.acquire(n) || ctx.Err() != nil {
			return requestTicket{}, false
		}
		now := b.elapsed()
		return requestTicket{now, n}, now < end
	}
}

// newOpenLoopTicketFunc returns a function that gets the next requestTicket from the pacer. A
// worker calls it before each request.
//
// Once the measured interval is over, requests that are overdue by more than lateRequestThreshold
// are skipped. The time that a skipped request has waited is still recorded as its latency.
// Otherwise, an overloaded cluster would look faster than it is.
func (b *benchmark) newOpenLoopTicketFunc(p *openLoopPacer, end time.Duration) func() (requestTicket, bool) {
	var sent atomic.Int64
	c := b.counters
	return func() (requestTicket, bool) {
		for t := range p.tickets {
			if b.cfg.TotalJobs > 0 && sent.Add(int64(t.jobCount)) > b.cfg.TotalJobs {
				return t, false
			}
			now := b.elapsed()
			if now-t.dueOffset > lateRequestThreshold && b.measuredInterval.contains(t.dueOffset) {
				c.lateRequests.Add(1)
			}
			if now < end || now-t.dueOffset <= lateRequestThreshold {
				return t, true
			}
			if b.measuredInterval.contains(t.dueOffset) {
				c.unsentRequests.Add(1)
				b.ackLatency.add(0, now-t.dueOffset)
			}
		}
		return requestTicket{}, false
	}
}
