package proposer

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// queueLimits configures a callQueue.
type queueLimits struct {
	maxQueued, maxBatch load
	// A batch starts as soon as no other is in flight. Further batches, up to maxInflight, start only if
	// at least minItemsToPipeline items are queued.
	maxInflight, minItemsToPipeline int
}

// callQueue is a bounded FIFO queue from which workers take batches of calls.
type callQueue struct {
	queueLimits
	aborted chan struct{} // closed if the batches in flight will never finish

	mu             sync.Mutex
	workAvailable  sync.Cond
	spaceAvailable chan struct{} // closed when calls leave the queue; nil if no caller is blocked
	calls          []*call
	queued         load
	inflight       int   // batches
	rejection      error // nil while calls are accepted
	stopped        bool
	linger         resultLinger
}

func newCallQueue(limits queueLimits) *callQueue {
	q := &callQueue{queueLimits: limits, aborted: make(chan struct{})}
	q.workAvailable.L = &q.mu
	return q
}

// submit queues the calls back to back, and returns their results. After a failure, it withdraws the
// remaining calls. The outcome is unknown if any of the calls may have been committed.
func (q *callQueue) submit(ctx context.Context, calls ...*call) (results []command.Result, failure error) {
	if err := q.push(ctx, calls); err != nil {
		return nil, err
	}

	maybeCommitted := false
	for _, c := range calls {
		if failure != nil && c.claim() {
			continue // withdrawn before it entered a batch
		}

		err := q.await(ctx, c)
		if err == nil {
			if len(calls) == 1 {
				return c.results, nil // the usual case needs no copy
			}
			results = append(results, c.results...)
		}
		maybeCommitted = maybeCommitted || err == nil || job.KindOf(err) == job.Unknown
		failure = cmp.Or(failure, err)
	}

	switch {
	case failure == nil:
		return results, nil
	case maybeCommitted && job.KindOf(failure) != job.Unknown:
		return nil, job.ErrOutcomeUnknown
	}
	return nil, failure
}

// await returns the error of a queued call. If ctx ends first, it tries to withdraw the call.
func (q *callQueue) await(ctx context.Context, c *call) error {
	select {
	case <-c.done:
	case <-ctx.Done():
	case <-q.aborted:
		return job.ErrOutcomeUnknown
	}

	// Check c.done again, so that a known outcome is preferred even if ctx has ended too.
	select {
	case <-c.done:
		return c.err
	default:
	}

	// The caller and the worker race to claim a call. If the caller wins, the call is never proposed.
	// Otherwise, it is already in a batch and may still be committed.
	if c.claim() {
		return context.Cause(ctx)
	}
	return outcomeUnknown(context.Cause(ctx))
}

// push waits for space in the queue and adds the calls. If it returns an error, none was queued.
func (q *callQueue) push(ctx context.Context, calls []*call) error {
	var total load
	for _, c := range calls {
		total = total.plus(c.load)
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	for ctx.Err() == nil && !q.queued.hasRoomFor(total, q.maxQueued) {
		if q.spaceAvailable == nil {
			q.spaceAvailable = make(chan struct{})
		}
		spaceAvailable := q.spaceAvailable
		q.mu.Unlock()
		chanutil.Wait(ctx, spaceAvailable)
		q.mu.Lock()
	}

	// Check ctx while holding the lock, so that a call from an earlier leadership term cannot enter the
	// queue in a later one. A term's context is cancelled before the next term opens the queue.
	if err := cmp.Or(context.Cause(ctx), q.rejection); err != nil {
		return err
	}

	for _, c := range calls {
		c.queuedAt = time.Now()
	}
	q.calls = append(q.calls, calls...)
	q.queued = q.queued.plus(total)
	q.wakeWorker()
	return nil
}

func (q *callQueue) canStartBatch() bool {
	if q.inflight == 0 {
		return q.queued.items > 0
	}
	return q.inflight < q.maxInflight && q.queued.items >= q.minItemsToPipeline
}

func (q *callQueue) wakeWorker() {
	if q.canStartBatch() {
		q.workAvailable.Signal()
	}
}

// nextBatch waits for queued calls and removes as many as fit into one batch. The worker must finish
// each of them and then call batchDone. It returns nil after the queue is shut down.
func (q *callQueue) nextBatch() (batch []*call) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(batch) == 0 { // a batch is empty if its calls were withdrawn or rejected in the meantime
		for !q.canStartBatch() {
			if q.stopped {
				return nil
			}
			q.workAvailable.Wait()
		}

		q.lingerForOtherCalls()
		q.yieldToCallers()
		batch = q.takeBatch()
	}

	q.inflight++
	q.linger.batchStarted(batch)
	q.wakeWorker()
	return batch
}

// takeBatch removes as many calls as fit into one batch, and skips those that were withdrawn. q.mu
// must be held.
func (q *callQueue) takeBatch() (batch []*call) {
	var taken load
	for len(q.calls) > 0 && taken.hasRoomFor(q.calls[0].load, q.maxBatch) {
		c := q.pop()
		if c.claim() {
			batch = append(batch, c)
			taken = taken.plus(c.load)
		}
	}
	return batch
}

// yieldToCallers yields the processor, so that goroutines that are about to propose can join the
// next entry. It never sleeps, so it adds no latency on an idle node.
//
// This matters most for callers that propose in a loop. Without the yield, the next entry would be
// filled just before the callers of the previous entry proposed again. The callers would split into
// two groups that alternate, and each entry would serve only one group.
func (q *callQueue) yieldToCallers() {
	const rounds = 8
	for range rounds {
		before := q.queued.items
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
		if q.queued.items == before || q.queued.items >= q.maxBatch.items {
			return
		}
	}
}

func (q *callQueue) pop() *call {
	c := q.calls[0]
	q.calls[0] = nil
	q.calls = q.calls[1:]
	q.queued = q.queued.minus(c.load)
	if q.spaceAvailable != nil {
		close(q.spaceAvailable)
		q.spaceAvailable = nil
	}
	return c
}

func (q *callQueue) batchDone() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inflight--
	q.linger.batchDone(q.calls)
	q.wakeWorker()
}

// setRejection rejects new and queued calls with err, or accepts calls again if err is nil. Batches in
// flight still complete.
func (q *callQueue) setRejection(err error) { q.reject(err, false) }

// shutdown is like setRejection, but the workers exit and later changes are ignored.
func (q *callQueue) shutdown(err error) { q.reject(err, true) }

func (q *callQueue) reject(err error, permanent bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.stopped {
		return
	}

	q.rejection = err
	q.stopped = permanent
	for err != nil && len(q.calls) > 0 {
		q.pop().finish(nil, err)
	}
	q.workAvailable.Broadcast()
}
