package proposer

import (
	"context"
	"runtime"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// The states of a call. The caller may cancel a call (callAbandoned) at the same moment as the
// proposer finishes it (callFinished). Whichever state is set first determines the call's result.
const (
	callQueued    uint32 = iota // the caller can still cancel the call
	callInFlight                // at least one of the call's items has been placed in a log entry
	callFinished                // the result is ready and is signaled on the done channel
	callAbandoned               // the caller has returned and will not read the result
)

// proposeCall is the state of one call to Propose.
type proposeCall struct {
	items             []command.Item
	encodedBytesBound int
	spans             []itemSpan // the items, divided into consecutive ranges
	queuedAt          time.Time
	state             atomic.Uint32
	done              chan struct{} // capacity 1; signaled once by the goroutine that sets callFinished

	// The following fields track a call that spans several entries. They are guarded by the queue's
	// mutex.
	nextItemIndex       int // number of items already moved into entries
	unansweredPartCount int
	maybeCommitted      bool // at least one part of the call may have been committed
	partialResults      []command.Result
	partErr             error // the error of a failed part

	// The goroutine that finishes the call writes the following fields, and the caller reads them
	// after receiving from done.
	results              []command.Result
	err                  error
	requiredAppliedIndex uint64 // for a forwarded call, the log index that this node must apply before it sees the call's changes
}

// itemSpan is a range of a call's items that is small enough for one log entry.
// Config.FitItemsInEntry decides how many items fit.
//
// Propose splits the whole call into spans before it queues the call. Computing each span just
// before its use would produce many small entries. The reason is that applying one span can enlarge
// the database rows that the next span loads, so fewer items would fit.
type itemSpan struct {
	endIndex        int // index just past the span's last item
	touchedRowBytes int // total size of the database rows that must be loaded to apply these items
}

// currentSpan returns the span that contains the item at c.nextItemIndex.
func (c *proposeCall) currentSpan() itemSpan {
	return c.spans[sort.Search(len(c.spans), func(i int) bool { return c.spans[i].endIndex > c.nextItemIndex })]
}

// reset prepares the call for reuse.
func (c *proposeCall) reset() {
	c.items, c.encodedBytesBound, c.spans = nil, 0, c.spans[:0]
	c.nextItemIndex, c.unansweredPartCount, c.maybeCommitted, c.partialResults, c.partErr = 0, 0, false, nil, nil
	c.results, c.err, c.requiredAppliedIndex = nil, nil, 0
	c.state.Store(callQueued)
}

// finish delivers the result to the caller, provided that the call is still in the expected state
// (the first argument). It does nothing if the state has changed, for example because the caller
// abandoned the call.
func (c *proposeCall) finish(from uint32, results []command.Result, err error) {
	if c.state.CompareAndSwap(from, callFinished) {
		c.results, c.err = results, err
		c.done <- struct{}{}
	}
}

// callPart is the range of a call's items that is in one entry.
type callPart struct {
	call                   *proposeCall
	entryOffset, itemCount int // index in the entry of this part's first item, and the number of items in the part
	callOffset             int // index of this part's first item within the call's items
	isWholeCall            bool
}

// callQueue is the FIFO queue of calls waiting for the proposer.
type callQueue struct {
	maxQueuedItems, maxQueuedBytes int // an empty queue accepts a call even if the call exceeds these limits
	maxEntryItems, maxEntryBytes   int
	maxEntryTouchedRowBytes        int

	mu                           sync.Mutex
	workAvailable                *sync.Cond    // signaled when proposerHasWork becomes true
	spaceAvailable               chan struct{} // closed when the queue has space; nil if no caller is blocked
	calls                        []*proposeCall
	firstWaitingIndex            int // calls[firstWaitingIndex] is the head of the queue
	queuedItemCount, queuedBytes int
	inflightEntryCount           int // proposed entries that have no result yet
	closeErr                     error
	stopped                      bool
}

// An entry is proposed as soon as no other entry is in flight. If one entry is already in flight, a
// second entry is proposed only if at least minItemsToPipeline items are queued. Fewer items would
// not justify another fsync. With two entries in flight, the disk writes the second entry while the
// state machine applies the first.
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

// push waits for space in the queue and adds c. If it returns an error, c was not queued.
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
	c.queuedAt = time.Now()
	q.queuedBytes += c.encodedBytesBound
	wake := q.proposerHasWork()
	q.mu.Unlock()
	if wake {
		q.workAvailable.Signal()
	}
	return nil
}

// proposerHasWork reports whether nextEntry should wake up. The caller must hold q.mu.
func (q *callQueue) proposerHasWork() bool {
	return q.stopped || q.queuedItemCount > 0 && (q.inflightEntryCount == 0 || q.inflightEntryCount < maxInflightEntries && q.queuedItemCount >= minItemsToPipeline)
}

// nextEntry waits for queued items and moves them into e. It returns false after the queue is shut
// down.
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

// yieldToCallers yields the processor, so that goroutines that are about to propose can join the
// next entry. It never sleeps, so it adds no latency on an idle node.
//
// This matters most for callers that propose in a loop. Without the yield, the next entry would be
// filled just before the callers of the previous entry proposed again. The callers would split into
// two groups that alternate, and each entry would serve only one group.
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

// fillEntry moves as many queued items into e as fit into one entry.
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

// fitsInEntry reports whether the log entry e has space for the call c. If the last argument is
// true, c is small and will not be split across entries, so all of its items must fit. Otherwise
// only its next item must fit. An empty entry always has space.
func (q *callQueue) fitsInEntry(e *inflightEntry, c *proposeCall, small bool) bool {
	n, size, touchedBytes := len(c.items), c.encodedBytesBound, c.currentSpan().touchedRowBytes
	if !small {
		n, size = 1, c.items[c.nextItemIndex].MaxEncodedSize()
	}
	return len(e.items) == 0 || len(e.items)+n <= q.maxEntryItems && e.encodedBytesBound+size <= q.maxEntryBytes && e.touchedRowBytes+touchedBytes <= q.maxEntryTouchedRowBytes
}

// fillPart moves the next items of an oversized call into e.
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

// dropRemainingItems removes the remaining items of c, the call at the head of the queue. It is
// used when the caller has abandoned c or one of c's parts has failed.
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

// entryDone records that an in-flight entry has completed.
func (q *callQueue) entryDone() {
	q.mu.Lock()
	q.inflightEntryCount--
	wake := q.proposerHasWork()
	q.mu.Unlock()
	if wake {
		q.workAvailable.Signal()
	}
}

// hasUnfinishedEntries reports whether nextEntry has filled an entry for which entryDone has not
// been called yet.
func (q *callQueue) hasUnfinishedEntries() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.inflightEntryCount > 0
}

// deliverResults passes the results or error of a log entry to the caller that proposed the items
// in p. A caller's items can be split into parts that go into different entries. The call finishes
// when its last part has been delivered.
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

// finishMultipart finishes a call whose items were split across several log entries. If one of the
// entries failed, others may still have been committed. In that case, the call returns
// job.ErrOutcomeUnknown.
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

// startAccepting makes the queue accept calls, unless it has been shut down.
func (q *callQueue) startAccepting() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.stopped {
		q.closeErr = nil
	}
}

// rejectAll rejects new and queued calls with err. In-flight entries still complete.
func (q *callQueue) rejectAll(err error) {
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

// shutdown closes the queue permanently and wakes the proposer so that it exits.
func (q *callQueue) shutdown(err error) {
	q.rejectAll(err)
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

// QueueDelay returns how long the oldest queued call has waited.
func (p *Proposer) QueueDelay() time.Duration {
	q := p.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.calls) == 0 {
		return 0
	}
	return time.Since(q.calls[q.firstWaitingIndex].queuedAt)
}
