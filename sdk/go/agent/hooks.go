package agent

import (
	"log/slog"
	"sync"
	"time"
)

// Hooks holds callbacks for agent events, for use in health checks and metrics. Any field may be
// nil.
//
// Except for Stuck, the hooks run one at a time, in the order of their events, on a separate goroutine.
// A slow hook delays later hooks, but never heartbeats or jobs. A panic in one of these hooks is logged.
// If the queued calls retain more than 64 MiB, the agent drops the oldest and logs a warning. Before
// [Agent.Run] returns, it waits up to one second for the queued calls.
type Hooks struct {
	// Connected is called each time the node at addr accepts the agent, including after a
	// reconnect.
	Connected func(addr string)
	// Disconnected is called with the reason when an established connection is closed.
	Disconnected func(addr string, why error)
	// Recorded is called when the cluster acknowledges the result of an attempt. If accepted is
	// false, the result arrived too late and was discarded.
	Recorded func(j *RawJob, accepted bool)
	// Dropped is called instead of Recorded when the cluster no longer expects an attempt's result.
	// There are two possible reasons:
	//   - The cluster has stored the result, but the acknowledgement was lost or delayed.
	//   - The cluster has given up on the attempt.
	Dropped func(j *RawJob)
	// Stuck is called, in its own goroutine, if a cancelled handler is still running although the
	// agent's lease is about to expire. The cluster can then start the job on another agent.
	// This also applies after Run has returned [ErrHandlerStuck].
	//
	// Go cannot kill a goroutine. If your handlers might ignore their context and must never overlap
	// with a retry, call os.Exit here. Without this hook, the agent only logs an error.
	Stuck func(j *RawJob)
}

const (
	// maxHookQueueBytes limits the memory that queued hook calls retain.
	maxHookQueueBytes = 64 << 20
	// hookCallOverheadBytes estimates the memory that a queued call retains apart from a job's data.
	hookCallOverheadBytes = 1 << 10
	// hookFlushTimeout is how long Run waits for queued hook calls before it returns.
	hookFlushTimeout = time.Second
)

// hookQueue calls hooks in order on a separate goroutine, so that a hook cannot delay heartbeats. It is
// safe for concurrent use.
type hookQueue struct {
	log *slog.Logger

	mu          sync.Mutex
	calls       []hookCall
	queuedBytes int
	// drained is closed when the queue's goroutine exits. It is nil if that goroutine is not running.
	drained        chan struct{}
	overflowLogged bool
}

type hookCall struct {
	run   func()
	bytes int
}

// push queues a call that retains dataBytes of memory. If the queue is full, it drops the oldest calls.
func (q *hookQueue) push(dataBytes int, run func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	call := hookCall{run, dataBytes + hookCallOverheadBytes}
	q.calls, q.queuedBytes = append(q.calls, call), q.queuedBytes+call.bytes
	for q.queuedBytes > maxHookQueueBytes {
		q.pop()
		if !q.overflowLogged {
			q.overflowLogged = true
			q.log.Warn("dropping hook calls because a hook is blocked or too slow")
		}
	}
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.deliver()
	}
}

// pop removes the oldest call. The caller holds q.mu.
func (q *hookQueue) pop() func() {
	call := q.calls[0]
	q.calls[0] = hookCall{}
	q.calls, q.queuedBytes = q.calls[1:], q.queuedBytes-call.bytes
	return call.run
}

// deliver runs the queued calls until the queue is empty. It resumes after a hook panics.
func (q *hookQueue) deliver() {
	for done := false; !done; {
		runCallback(q.log, "Hooks", func() {
			for run := q.next(); run != nil; run = q.next() {
				run()
			}
			done = true
		})
	}
}

// next removes the oldest call. If there is none, it marks the queue as drained and returns nil.
func (q *hookQueue) next() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.calls) > 0 {
		return q.pop()
	}
	close(q.drained)
	q.calls, q.drained, q.overflowLogged = nil, nil, false
	return nil
}

// flush waits up to hookFlushTimeout for the queued calls to return.
func (q *hookQueue) flush() {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(hookFlushTimeout):
		q.log.Warn("stopping while a hook is still running")
	}
}
