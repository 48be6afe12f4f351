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
	begin := r.now()
	end := begin + r.cfg.Warmup + r.cfg.Duration
	r.interval.set(begin+r.cfg.Warmup, end)
	if r.cfg.Jobs > 0 && r.cfg.Rate == 0 {
		end = begin + unboundedDuration
		r.interval.set(begin, end)
	}
	// Nobody waits longer for a cluster that records nothing.
	limited, cancel := context.WithTimeout(inner, end-begin)
	defer cancel()
	defer r.inflight.closeWhenDone(limited)()
	next := r.closedLoop(inner, end)
	var pacing sync.WaitGroup
	if r.cfg.Rate > 0 {
		p := newPacer(r.cfg.Rate, r.cfg.Batch, r.now, r.sleep)
		pacing.Go(func() { p.run(inner, begin, end) })
		next = r.openLoop(p, end)
	}
	var all, marking sync.WaitGroup
	marking.Go(func() {
		if ctxutil.Sleep(inner, time.Duration(r.interval.begin.Load())-r.now()) {
			r.sampleBoundary(inner, true)
		}
	})
	for i := range r.cfg.Connections {
		s := &sender{run: r, index: i, targetIndex: i % len(r.targets), conn: conn{dial: r.dial}}
		all.Go(func() {
			defer s.conn.close()
			for inner.Err() == nil {
				t, ok := next()
				if !ok {
					return
				}
				send := s.send
				if len(r.callConns) > 0 {
					send = s.callShared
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
	pacing.Wait()
	marking.Wait()
	if !r.endsWithResults() || err != nil {
		r.endMeasurement(ctx, r.now())
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// endsWithResults reports whether the measured time goes on until the last result is
// recorded.
func (r *benchmark) endsWithResults() bool {
	return r.cfg.executesJobs() && r.cfg.Jobs > 0 && r.cfg.Rate == 0
}

// endMeasurement ends the measured time at t, or where it ended before.
func (r *benchmark) endMeasurement(ctx context.Context, t time.Duration) {
	r.interval.endAt(t)
	r.sampleBoundary(ctx, false)
}

// unboundedDuration is longer than any measurement.
const unboundedDuration = 10000 * time.Hour

// closedLoop gives out a ticket whenever it is asked, and there is room.
func (r *benchmark) closedLoop(ctx context.Context, end time.Duration) func() (ticket, bool) {
	var left atomic.Int64
	left.Store(unboundedDuration.Nanoseconds())
	if r.cfg.Jobs > 0 {
		left.Store(r.cfg.Jobs)
	}
	batch := int64(r.cfg.Batch)
	return func() (ticket, bool) {
		n := int(min(batch, left.Add(-batch)+batch))
		if n <= 0 || !r.inflight.acquire(n) || ctx.Err() != nil {
			return ticket{}, false
		}
		now := r.now()
		return ticket{now, n}, now < end
	}
}

// openLoop gives out the pacer's tickets. Those that are late when the measured time
// is over are not sent. They count with the time that they have waited, which is less
// than they would have taken; to leave them out would make a cluster that can't
// follow look better than it is.
func (r *benchmark) openLoop(p *pacer, end time.Duration) func() (ticket, bool) {
	var sent atomic.Int64
	c := r.counters
	return func() (ticket, bool) {
		for t := range p.tickets {
			if r.cfg.Jobs > 0 && sent.Add(int64(t.jobs)) > r.cfg.Jobs {
				return t, false
			}
			now := r.now()
			if now-t.due > lateThreshold && r.interval.contains(t.due) {
				c.late.Add(1)
			}
			if now < end || now-t.due <= lateThreshold {
				return t, true
			}
			if r.interval.contains(t.due) {
				c.unsent.Add(1)
				r.requestLatency.add(0, now-t.due)
			}
		}
		return ticket{}, false
	}
}
