package agent

import (
	"log/slog"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

const (
	// maxHookQueueBytes limits the memory that queued hook calls retain.
	maxHookQueueBytes = 64 << 20
	// callOverheadBytes estimates the memory that a queued call retains apart from its data.
	callOverheadBytes = 128
	// hookFlushTimeout is how long Run waits for queued hook calls before it returns.
	hookFlushTimeout = time.Second
)

// callbackQueue calls hooks or the OnMessage callback in order on a separate goroutine, so that they
// cannot delay heartbeats. It is safe for concurrent use.
type callbackQueue struct {
	log      *slog.Logger
	name     string // identifies the callback in the log
	maxBytes int

	mu          sync.Mutex
	calls       []queuedCall
	queuedBytes int
	// drained is closed when the queue's goroutine exits. It is nil if that goroutine is not running.
	drained        chan struct{}
	overflowLogged bool
}

type queuedCall struct {
	run   func()
	bytes int
}

// push queues a call that retains dataBytes of memory. If the queue is full, it drops the oldest calls.
func (q *callbackQueue) push(dataBytes int, run func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	call := queuedCall{run, dataBytes + callOverheadBytes}
	q.calls = append(q.calls, call)
	q.queuedBytes += call.bytes

	for q.queuedBytes > q.maxBytes {
		q.pop()
		if !q.overflowLogged {
			q.overflowLogged = true
			q.log.Warn("dropping calls because a callback is blocked or too slow", "callback", q.name)
		}
	}

	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.deliver()
	}
}

// pop removes the oldest call. The caller holds q.mu.
func (q *callbackQueue) pop() func() {
	call := q.calls[0]
	q.calls[0] = queuedCall{}
	q.calls = q.calls[1:]
	q.queuedBytes -= call.bytes
	return call.run
}

// deliver runs the queued calls until the queue is empty. It resumes after a hook panics.
func (q *callbackQueue) deliver() {
	for done := false; !done; {
		runCallback(q.log, q.name, func() {
			for run := q.next(); run != nil; run = q.next() {
				run()
			}
			done = true
		})
	}
}

// next removes the oldest call. If there is none, it marks the queue as drained and returns nil.
func (q *callbackQueue) next() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.calls) > 0 {
		return q.pop()
	}

	close(q.drained)
	q.calls = nil
	q.drained = nil
	q.overflowLogged = false
	return nil
}

// flush waits up to hookFlushTimeout for the queued calls to return.
func (q *callbackQueue) flush() {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	if !chanutil.WaitTimeout(drained, hookFlushTimeout) {
		q.log.Warn("stopping while a hook is still running")
	}
}
