package bench

import (
	"context"
	"sync"
	"time"
)

// requestTicket allows one request, and says when it is due.
type requestTicket struct {
	dueOffset time.Duration
	// jobCount is how many the request submits.
	jobCount int
}

// openLoopPacer gives out tickets at times that are fixed beforehand: an open loop. It
// never leaves one out; those that nobody takes in time stay due since then.
type openLoopPacer struct {
	// requestInterval is the time between two requests.
	requestInterval time.Duration
	jobsPerRequest  int
	// now is the clock of the measurement; sleep may end early.
	now     func() time.Duration
	sleep   func(time.Duration)
	tickets chan requestTicket
}

// maxPacerSleep is how long it may take until the pacer sees that it has to end.
const maxPacerSleep = 100 * time.Millisecond

// ticketBufferSize is how many tickets may lie ready. When it is full the pacer waits;
// their times don't change by that.
const ticketBufferSize = 1 << 12

func newPacer(rate float64, batch int, now func() time.Duration, sleep func(time.Duration)) *openLoopPacer {
	return &openLoopPacer{
		requestInterval: time.Duration(float64(time.Second) * float64(batch) / rate),
		jobsPerRequest:  batch, now: now, sleep: sleep, tickets: make(chan requestTicket, ticketBufferSize),
	}
}

// run gives out all tickets of [start, end), and closes the channel. It returns
// early when ctx ends.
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

// inflightLimiter bounds how many jobs are on their way.
type inflightLimiter struct {
	mu            sync.Mutex
	capacityFreed sync.Cond
	maxJobs       int
	jobsInFlight  int
	closed        bool
}

// newInflightLimiter has no bound when limit is less than zero.
func newInflightLimiter(limit int) *inflightLimiter {
	l := &inflightLimiter{maxJobs: limit}
	l.capacityFreed.L = &l.mu
	return l
}

// closeWhenDone lets everybody go, and refuses everybody, once ctx has ended.
func (l *inflightLimiter) closeWhenDone(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.closed = true
		l.capacityFreed.Broadcast()
	})
}

// acquire waits for room for n jobs. It reports false when there will be none.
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

// release makes room for n jobs.
func (l *inflightLimiter) release(n int) {
	if l.maxJobs < 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobsInFlight -= n
	l.capacityFreed.Broadcast()
}
