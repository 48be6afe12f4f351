package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
)

// generateLoad submits until the measured time is over, cfg.Jobs are submitted, or ctx
// ends. What is on its way then is waited for. The error is why the cluster can't
// be loaded.
func (r *benchmark) generateLoad(ctx context.Context) error {
	inner, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	start := r.elapsed()
	end := start + r.cfg.Warmup + r.cfg.Duration
	r.measuredInterval.set(start+r.cfg.Warmup, end)
	if r.cfg.Jobs > 0 && r.cfg.Rate == 0 {
		end = start + unboundedDuration
		r.measuredInterval.set(start, end)
	}
	// Nobody waits longer for a cluster that records nothing.
	limited, cancel := context.WithTimeout(inner, end-start)
	defer cancel()
	defer r.inflight.closeWhenDone(limited)()
	next := r.closedLoopTickets(inner, end)
	var pacerWG sync.WaitGroup
	if r.cfg.Rate > 0 {
		p := newPacer(r.cfg.Rate, r.cfg.BatchSize, r.elapsed, r.sleep)
		pacerWG.Go(func() { p.run(inner, start, end) })
		next = r.openLoopTickets(p, end)
	}
	var all, samplerWG sync.WaitGroup
	samplerWG.Go(func() {
		if ctxutil.Sleep(inner, time.Duration(r.measuredInterval.start.Load())-r.elapsed()) {
			r.sampleBoundary(inner, true)
		}
	})
	for i := range r.cfg.Connections {
		s := &sender{bench: r, connIndex: i, targetIndex: i % len(r.targets), conn: conn{dial: r.dial}}
		all.Go(func() {
			defer s.conn.close()
			for inner.Err() == nil {
				t, ok := next()
				if !ok {
					return
				}
				send := s.send
				if len(r.callConns) > 0 {
					send = s.callOverSharedConn
				}
				if err := send(inner, t); err != nil {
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
	if !r.measuresUntilLastResult() || err != nil {
		r.endMeasurement(ctx, r.elapsed())
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// measuresUntilLastResult reports whether the measured time goes on until the last result is
// recorded.
func (r *benchmark) measuresUntilLastResult() bool {
	return r.cfg.executesJobs() && r.cfg.Jobs > 0 && r.cfg.Rate == 0
}

// endMeasurement ends the measured time at t, or where it ended before.
func (r *benchmark) endMeasurement(ctx context.Context, t time.Duration) {
	r.measuredInterval.endAt(t)
	r.sampleBoundary(ctx, false)
}

// unboundedDuration is longer than any measurement.
const unboundedDuration = 10000 * time.Hour

// closedLoopTickets gives out a ticket whenever it is asked, and there is room.
func (r *benchmark) closedLoopTickets(ctx context.Context, end time.Duration) func() (requestTicket, bool) {
	var remaining atomic.Int64
	remaining.Store(unboundedDuration.Nanoseconds())
	if r.cfg.Jobs > 0 {
		remaining.Store(r.cfg.Jobs)
	}
	batch := int64(r.cfg.BatchSize)
	return func() (requestTicket, bool) {
		n := int(min(batch, remaining.Add(-batch)+batch))
		if n <= 0 || !r.inflight.acquire(n) || ctx.Err() != nil {
			return requestTicket{}, false
		}
		now := r.elapsed()
		return requestTicket{now, n}, now < end
	}
}

// openLoopTickets gives out the pacer's tickets. Those that are late when the measured time
// is over are not sent. They count with the time that they have waited, which is less
// than they would have taken; to leave them out would make a cluster that can't
// follow look better than it is.
func (r *benchmark) openLoopTickets(p *pacer, end time.Duration) func() (requestTicket, bool) {
	var sent atomic.Int64
	c := r.counters
	return func() (requestTicket, bool) {
		for t := range p.tickets {
			if r.cfg.Jobs > 0 && sent.Add(int64(t.jobCount)) > r.cfg.Jobs {
				return t, false
			}
			now := r.elapsed()
			if now-t.due > lateThreshold && r.measuredInterval.contains(t.due) {
				c.lateRequests.Add(1)
			}
			if now < end || now-t.due <= lateThreshold {
				return t, true
			}
			if r.measuredInterval.contains(t.due) {
				c.unsentRequests.Add(1)
				r.requestLatency.add(0, now-t.due)
			}
		}
		return requestTicket{}, false
	}
}
