package proposer

import (
	"context"
	"runtime"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// The states of a call. Whoever wins the change away from callQueued or callInFlight
// decides what the caller is told.
const (
	callQueued    uint32 = iota // waits; the caller may still take it back
	callInFlight                // at least one item is in an entry
	callFinished                // done has its signal
	callAbandoned               // the caller has gone; nobody reads the results
)

// proposeCall is one Propose.
type proposeCall struct {
	items             []command.Item
	encodedBytesBound int
	spans             []itemSpan // cover items, in order
	state             atomic.Uint32
	done              chan struct{} // capacity 1, one signal per use; owned by whoever made the state callFinished

	// For a call that doesn't fit into one entry, under the queue's lock.
	nextItemIndex       int // items taken so far
	unansweredPartCount int
	maybeCommitted      bool // some part is or may be in the log
	partialResults      []command.Result
	partErr             error // of some part

	// The answer. The goroutine that finished the call writes it, the caller reads it
	// after done.
	results              []command.Result
	err                  error
	requiredAppliedIndex uint64 // of a forwarded call: what must be applied here to see the results
}

// itemSpan is a range of a call's items that Config.FitItemsInEntry allows in one entry. Spans are computed
// before the call is queued, so rows that its first items enlarge cannot fragment the rest.
type itemSpan struct {
	endIndex        int // index after its last item
	touchedRowBytes int // bytes of rows that applying it loads
}

// currentSpan returns the span of the next item.
func (c *proposeCall) currentSpan() itemSpan {
	return c.spans[sort.Search(len(c.spans), func(i int) bool { return c.spans[i].endIndex > c.nextItemIndex })]
}

// reset makes a call ready for its next use.
func (c *proposeCall) reset() {
	c.items, c.encodedBytesBound, c.spans = nil, 0, c.spans[:0]
	c.nextItemIndex, c.unansweredPartCount, c.maybeCommitted, c.partialResults, c.partErr = 0, 0, false, nil, nil
	c.results, c.err, c.requiredAppliedIndex = nil, nil, 0
	c.state.Store(callQueued)
}

// finish gives the caller its answer, unless it has gone or has one already.
func (c *proposeCall) finish(from uint32, results []command.Result, err error) {
	if c.state.CompareAndSwap(from, callFinished) {
		c.results, c.err = results, err
		c.done <- struct{}{}
	}
}

// callPart is the share of a call in one entry.
type callPart struct {
	call                   *proposeCall
	entryOffset, itemCount int // items of the entry
	callOffset             int // index of the first of them in the call
	isWholeCall            bool
}

// callQueue holds the calls that wait for the proposer, first come, first served.
type callQueue struct {
	maxQueuedItems, maxQueuedBytes int // of what waits; one call is always let in
	maxEntryItems, maxEntryBytes   int
	maxEntryTouchedRowBytes        int

	mu                           sync.Mutex
	workAvailable                *sync.Cond    // the proposer waits here
	spaceAvailable               chan struct{} // callers wait for room here; nil while none does
	calls                        []*proposeCall
	firstWaitingIndex            int // first of calls that is waiting
	queuedItemCount, queuedBytes int
	totalItemsEverQueued         uint64
	inflightEntryCount           int // entries proposed and not answered
	closeErr                     error
	stopped                      bool
}

// An entry is proposed as soon as none is in flight. While one is, a second follows
// when so many items wait that it is worth an fsync of its own: the disk works then
// while the machine applies.
const (
	maxInflightEntries = 2
	minItemsToPipeline = 256
)

func newCallQueue(cfg Config) *callQueue {
	q := &callQueue{
		maxQueuedItems: cfg.MaxQueuedItems, maxQueuedBytes: cfg.MaxQueuedBytes,
		maxEntryItems: cfg.MaxEntryItems, maxEntryBytes: cfg.MaxEntryBytes,
		maxEntryTouchedRowBytes: cfg.MaxEntryTouchedRowBytes,
		closeErr:                job.ErrNotLeader,
	}
	q.workAvailable = sync.NewCond(&q.mu)
	return q
}

// push waits for room and queues c. On an error c isn't queued.
func (q *callQueue) push(ctx context.Context, c *proposeCall) error {
	q.mu.Lock()
	for q.closeErr == nil && q.queuedItemCount > 0 && (q.queuedItemCount+len(c.items) > q.maxQueuedItems || q.queuedBytes+c.encodedBytesBound > q.maxQueuedBytes) {
		if q.spaceAvailable == nil {
			q.spaceAvailable = make(chan struct{})
		}
		spaceAvailable := q.spaceAvailable
		q.mu.Unlock()
		select {
		case <-spaceAvailable:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		q.mu.Lock()
	}
	if q.closeErr != nil {
		err := q.closeErr
		q.mu.Unlock()
		return err
	}
	q.calls = append(q.calls, c)
	q.queuedItemCount += len(c.items)
	q.totalItemsEverQueued += uint64(len(c.items))
	q.queuedBytes += c.encodedBytesBound
	wake := q.proposerHasWork()
	q.mu.Unlock()
	if wake {
		q.workAvailable.Signal()
	}
	return nil
}

// proposerHasWork reports whether the proposer has something to do.
func (q *callQueue) proposerHasWork() bool {
	return q.stopped || q.queuedItemCount > 0 && (q.inflightEntryCount == 0 || q.inflightEntryCount < maxInflightEntries && q.queuedItemCount >= minItemsToPipeline)
}

// nextEntry waits for work and fills e. It returns false when the queue has ended.
func (q *callQueue) nextEntry(e *inflightEntry) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		for !q.proposerHasWork() {
			q.workAvailable.Wait()
		}
		q.yieldToCallers()
		if q.stopped {
			return false
		}
		q.fillEntry(e)
		if q.spaceAvailable != nil {
			close(q.spaceAvailable)
			q.spaceAvailable = nil
		}
		if len(e.items) > 0 {
			q.inflightEntryCount++
			return true
		}
	}
}

// yieldToCallers lets those callers come who can run at once, above all those who have just
// got an answer and will propose again: half of them would miss this entry otherwise,
// and the two halves would take turns. It doesn't wait for anybody: on an idle node it
// returns at once.
func (q *callQueue) yieldToCallers() {
	const rounds = 8
	for range rounds {
		before := q.queuedItemCount
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
		if q.queuedItemCount == before || q.queuedItemCount >= q.maxEntryItems {
			return
		}
	}
}

// fillEntry moves as many waiting items into e as one entry may hold.
func (q *callQueue) fillEntry(e *inflightEntry) {
	for q.firstWaitingIndex < len(q.calls) && len(e.items) < q.maxEntryItems {
		c := q.calls[q.firstWaitingIndex]
		small := c.nextItemIndex == 0 && len(c.items) <= q.maxEntryItems && c.encodedBytesBound <= q.maxEntryBytes && len(c.spans) == 1
		if !q.fitsInEntry(e, c, small) {
			return
		}
		if c.nextItemIndex == 0 && !c.state.CompareAndSwap(callQueued, callInFlight) ||
			c.nextItemIndex > 0 && (c.partErr != nil || c.state.Load() == callAbandoned) {
			q.dropRemainingItems(c)
			continue
		}
		if small {
			e.callParts = append(e.callParts, callPart{call: c, entryOffset: len(e.items), itemCount: len(c.items), isWholeCall: true})
			e.items = append(e.items, c.items...)
			e.encodedBytesBound += c.encodedBytesBound
			e.touchedRowBytes += c.currentSpan().touchedRowBytes
			q.queuedItemCount -= len(c.items)
			q.queuedBytes -= c.encodedBytesBound
			q.pop()
			continue
		}
		if q.fillPart(e, c); c.nextItemIndex < len(c.items) {
			return
		}
		q.pop()
	}
}

// fitsInEntry reports whether e has room for c, or for the next item of one that is taken in
// parts. An empty entry has room for anything.
func (q *callQueue) fitsInEntry(e *inflightEntry, c *proposeCall, small bool) bool {
	n, size, touchedBytes := len(c.items), c.encodedBytesBound, c.currentSpan().touchedRowBytes
	if !small {
		n, size = 1, c.items[c.nextItemIndex].MaxEncodedSize()
	}
	return len(e.items) == 0 || len(e.items)+n <= q.maxEntryItems && e.encodedBytesBound+size <= q.maxEntryBytes && e.touchedRowBytes+touchedBytes <= q.maxEntryTouchedRowBytes
}

// fillPart moves the next items of a call that is too large for one entry.
func (q *callQueue) fillPart(e *inflightEntry, c *proposeCall) {
	p := callPart{call: c, entryOffset: len(e.items), callOffset: c.nextItemIndex}
	s := c.currentSpan()
	e.touchedRowBytes += s.touchedRowBytes
	for c.nextItemIndex < s.endIndex && len(e.items) < q.maxEntryItems {
		size := c.items[c.nextItemIndex].MaxEncodedSize()
		if e.encodedBytesBound+size > q.maxEntryBytes && len(e.items) > 0 {
			break
		}
		e.items = append(e.items, c.items[c.nextItemIndex])
		e.encodedBytesBound += size
		q.queuedItemCount--
		q.queuedBytes -= size
		c.encodedBytesBound -= size
		c.nextItemIndex++
		p.itemCount++
	}
	c.unansweredPartCount++
	e.callParts = append(e.callParts, p)
}

// dropRemainingItems takes what is left of the first call out of the queue: its caller has gone, or
// one of its parts has failed.
func (q *callQueue) dropRemainingItems(c *proposeCall) {
	q.queuedItemCount -= len(c.items) - c.nextItemIndex
	q.queuedBytes -= c.encodedBytesBound
	c.nextItemIndex = len(c.items)
	q.pop()
	if c.unansweredPartCount == 0 && c.partErr != nil {
		q.finishMultipart(c)
	}
}

func (q *callQueue) pop() {
	q.calls[q.firstWaitingIndex] = nil
	q.firstWaitingIndex++
	if q.firstWaitingIndex == len(q.calls) {
		q.calls, q.firstWaitingIndex = q.calls[:0], 0
	}
}

// entryDone takes note that an entry in flight has its answer.
func (q *callQueue) entryDone() {
	q.mu.Lock()
	q.inflightEntryCount--
	wake := q.proposerHasWork()
	q.mu.Unlock()
	if wake {
		q.workAvailable.Signal()
	}
}

// deliverResults hands a part of a call its results, or the reason why there are none.
func (q *callQueue) deliverResults(p callPart, results []command.Result, err error) {
	c := p.call
	if p.isWholeCall {
		if err == nil {
			results = results[p.entryOffset : p.entryOffset+p.itemCount : p.entryOffset+p.itemCount]
		}
		c.finish(callInFlight, results, err)
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err == nil {
		if c.partialResults == nil {
			c.partialResults = make([]command.Result, len(c.items))
		}
		copy(c.partialResults[p.callOffset:], results[p.entryOffset:p.entryOffset+p.itemCount])
	} else {
		c.partErr = err
	}
	c.maybeCommitted = c.maybeCommitted || err == nil || job.KindOf(err) == job.Unknown
	if c.unansweredPartCount--; c.unansweredPartCount == 0 && c.nextItemIndex == len(c.items) {
		q.finishMultipart(c)
	}
}

// finishMultipart answers a call of several parts. When one of them failed, what became of
// the whole isn't known, unless nothing of it was recorded.
func (q *callQueue) finishMultipart(c *proposeCall) {
	switch {
	case c.partErr == nil:
		c.finish(callInFlight, c.partialResults, nil)
	case c.maybeCommitted:
		c.finish(callInFlight, nil, job.ErrOutcomeUnknown)
	default:
		c.finish(callInFlight, nil, c.partErr)
	}
}

// open lets calls in.
func (q *callQueue) open() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.stopped {
		q.closeErr = nil
	}
}

// close refuses new calls with err, and those that wait: nothing of them was
// recorded. What is in flight gets its answer.
func (q *callQueue) close(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closeErr = err
	for q.firstWaitingIndex < len(q.calls) {
		c := q.calls[q.firstWaitingIndex]
		q.queuedItemCount -= len(c.items) - c.nextItemIndex
		q.queuedBytes -= c.encodedBytesBound
		q.pop()
		if c.nextItemIndex == 0 {
			c.finish(callQueued, nil, err)
			continue
		}
		c.nextItemIndex, c.partErr = len(c.items), err
		if c.unansweredPartCount == 0 {
			q.finishMultipart(c)
		}
	}
	if q.spaceAvailable != nil {
		close(q.spaceAvailable)
		q.spaceAvailable = nil
	}
}

// shutdown closes the queue for good; the proposer returns.
func (q *callQueue) shutdown(err error) {
	q.close(err)
	q.mu.Lock()
	q.stopped = true
	q.mu.Unlock()
	q.workAvailable.Broadcast()
}

func (q *callQueue) queuedItems() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.queuedItemCount
}

// stats returns how many items have ever come, and how many of them wait.
func (q *callQueue) stats() (total, queued uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.totalItemsEverQueued, uint64(q.queuedItemCount) //nolint:gosec // not negative
}
