package bench

import (
	"context"
	"sync"
	"time"
)

// A requestTicket allows a worker to send one request. It holds the time at which the request is
// due.
type requestTicket struct {
	dueOffset time.Duration
	// jobCount is the number of jobs in the request.
	jobCount int
}

// openLoopPacer issues tickets at a fixed rate, regardless of how fast the cluster responds. It
// never skips a ticket. If a worker receives a ticket late, the ticket keeps its original due time.
type openLoopPacer struct {
	// requestInterval is the time between two requests.
	requestInterval time.Duration
	jobsPerRequest  int
	// now returns the current time on the benchmark's clock. sleep may return early, so its caller
	// must check the clock again.
	now     func() time.Duration
	sleep   func(time.Duration)
	tickets chan requestTicket
}

// maxPacerSleep limits each sleep, so that the pacer notices cancellation promptly.
const maxPacerSleep = 100 * time.Millisecond

// ticketBufferSize is the capacity of the ticket channel. A full channel blocks the pacer but does
// not affect the due times.
const ticketBufferSize = 1 << 12

func newPacer(rate float64, batch int, now func() time.Duration, sleep func(time.Duration)) *openLoopPacer {
	return &openLoopPacer{
		requestInterval: time.Duration(float64(time.Second) * float64(batch) / rate),
		jobsPerRequest:  batch, now: now, sleep: sleep, tickets: make(chan requestTicket, ticketBufferSize),
	}
}

// run sends each ticket on p.tickets when the ticket is due. The first ticket is due at the start
// time, and the last is due before the end time. run stops early if ctx is done, and closes the
// channel before returning.
func (p *openLoopPacer) run(ctx context.Context, start, end time.Duration) {
	defer close(p.tickets)
	for k := int64(0); ; k++ {
		due := start + time.Duration(k)*p.requestInterval
		if due >= end {
			return
		}
		for wait := due - p.now(); wait > 0 && ctx.Err() == nil; wait = due - p.now() {
			p.sleep(min(wait, maxPacerSleep))
		}
		if ctx.Err() != nil {
			return
		}
		select {
		case p.tickets <- requestTicket{due, p.jobsPerRequest}:
		case <-ctx.Done():
			return
		}
	}
}

// inflightLimiter is a semaphore that limits the number of jobs in flight. A job is in flight from
// its submission until its result is recorded.
type inflightLimiter struct {
	mu            sync.Mutex
	capacityFreed sync.Cond
	maxJobs       int
	jobsInFlight  int
	closed        bool
}

// newInflightLimiter returns a limiter that allows the given number of jobs in flight. A negative
// number means no limit.
func newInflightLimiter(limit int) *inflightLimiter {
	l := &inflightLimiter{maxJobs: limit}
	l.capacityFreed.L = &l.mu
	return l
}

// closeWhenDone makes all pending and future calls to acquire fail once ctx is done.
func (l *inflightLimiter) closeWhenDone(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.closed = true
		l.capacityFreed.Broadcast()
	})
}

// acquire blocks until there is capacity for n jobs. It returns false if the limiter is closed.
func (l *inflightLimiter) acquire(n int) bool {
	if l.maxJobs < 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.closed && l.jobsInFlight+n > l.maxJobs {
		l.capacityFreed.Wait()
	}
	if l.closed {
		return false
	}
	l.jobsInFlight += n
	return true
}

// release frees the capacity of n jobs.
func (l *inflightLimiter) release(n int) {
	if l.maxJobs < 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobsInFlight -= n
	l.capacityFreed.Broadcast()
}
