package logqueue

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxQueuedBytes limits the memory used by queued lines. A single larger line is still accepted.
	maxQueuedBytes = 1 << 20
	// lineOverheadBytes estimates the memory used by a queued line apart from its text.
	lineOverheadBytes = 256
	// flushTimeout limits how long Flush waits.
	flushTimeout = time.Second
	// urgentLineWait is how long a caller waits for an urgent line, such as an error, to be
	// written. If a goroutine panics, the process exits without flushing the queue. Without this
	// wait, an error logged just before the panic would be lost.
	urgentLineWait = 5 * time.Millisecond
	// dropReportInterval is the minimum time between two warnings about dropped lines while the
	// queue has a backlog. Once the queue is empty, the warning is written without delay.
	dropReportInterval = 10 * time.Second
)

// queuedLine is one pending write.
type queuedLine struct {
	write func() error
	size  int
}

// Queue is a bounded queue of lines for one destination. It is safe for concurrent use, and the
// zero value is ready to use. It runs a goroutine only while it has lines to write.
type Queue struct {
	// writeDropReport logs a message to the destination that states how many lines were dropped. It
	// may be nil.
	writeDropReport func(dropped int64) error
	droppedLines    atomic.Int64

	// The next two fields are used only by the writing goroutine.
	reportedDrops    int64
	lastDropReportAt time.Time

	mu          sync.Mutex
	lines       []queuedLine
	queuedBytes int
	// drained is closed when the writing goroutine exits. It is nil while that goroutine is not
	// running.
	drained chan struct{}
	// longestTimedOutWait is the longest timeout with which waitUntilDrained has timed out. A later
	// call returns immediately unless its timeout is longer. The field is reset to zero when the
	// queue becomes empty.
	longestTimedOutWait time.Duration
}

// DroppedLines returns the number of lines that were lost because the queue was full or a write failed.
func (q *Queue) DroppedLines() int64 { return q.droppedLines.Load() }

// Flush waits up to one second for all queued lines to be written. Call it before the process
// exits. If Flush times out, later calls do not wait, until the queue has become empty again.
func (q *Queue) Flush() { q.waitUntilDrained(flushTimeout) }

// Writer returns a writer that queues each write to w as one line and waits briefly for it to be
// written. The writer never returns an error.
func (q *Queue) Writer(w io.Writer) io.Writer { return &queuedWriter{q, w} }

type queuedWriter struct {
	queue *Queue
	dest  io.Writer
}

// Write implements io.Writer.
func (w *queuedWriter) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	w.queue.add(len(text), func() error {
		_, err := w.dest.Write(text)
		return err
	})
	w.queue.waitUntilDrained(urgentLineWait)
	return len(p), nil
}

// add queues a line and starts the writing goroutine if necessary. If the queue is full, it drops the oldest lines.
func (q *Queue) add(size int, write func() error) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.lines = append(q.lines, queuedLine{write, size + lineOverheadBytes})
	q.queuedBytes += size + lineOverheadBytes
	for q.queuedBytes > maxQueuedBytes && len(q.lines) > 1 {
		q.pop()
		q.droppedLines.Add(1)
	}

	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
}

// pop removes the oldest line. The caller holds q.mu.
func (q *Queue) pop() queuedLine {
	line := q.lines[0]
	q.lines[0] = queuedLine{}
	q.lines = q.lines[1:]
	q.queuedBytes -= line.size
	return line
}

// drain writes lines until the queue is empty.
func (q *Queue) drain() {
	for {
		q.mu.Lock()
		if len(q.lines) == 0 {
			close(q.drained)
			q.lines = nil
			q.drained = nil
			q.longestTimedOutWait = 0
			q.mu.Unlock()
			return
		}
		line := q.pop()
		isLast := len(q.lines) == 0
		q.mu.Unlock()

		if err := line.write(); err != nil {
			q.droppedLines.Add(1)
		} else if isLast || time.Since(q.lastDropReportAt) >= dropReportInterval {
			q.reportDropped()
		}
	}
}

func (q *Queue) reportDropped() {
	total := q.droppedLines.Load()
	if total <= q.reportedDrops || q.writeDropReport == nil {
		return
	}
	if err := q.writeDropReport(total - q.reportedDrops); err == nil {
		q.reportedDrops = total
		q.lastDropReportAt = time.Now()
	}
}

// waitUntilDrained waits up to timeout for the queue to become empty.
//
// It returns immediately if an earlier wait of at least this length has timed out and the queue has
// not been empty since. This keeps a blocked destination from delaying every caller.
func (q *Queue) waitUntilDrained(timeout time.Duration) {
	q.mu.Lock()
	drained, alreadyTimedOut := q.drained, q.longestTimedOutWait >= timeout
	q.mu.Unlock()
	if drained == nil || alreadyTimedOut {
		return
	}

	select {
	case <-drained:
	case <-time.After(timeout):
		q.mu.Lock()
		defer q.mu.Unlock()
		// If the queue has emptied in the meantime, the destination is no longer blocked, so the timeout is not recorded.
		if q.drained == drained {
			q.longestTimedOutWait = max(q.longestTimedOutWait, timeout)
		}
	}
}
