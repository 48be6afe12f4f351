package agent

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// maxQueuedRequestBytes limits the queued messages for which isResentUntilAcked is true.
	maxQueuedRequestBytes = 16 << 20
	// maxQueuedPublishBytes limits the messages that Publish has queued.
	maxQueuedPublishBytes = 4 << 20
)

// sendQueue holds outgoing data in four queues:
//   - Control messages.
//   - Results.
//   - Attempts that have log lines or progress to send.
//   - Published messages.
//
// Everything that a handler can queue has a limit in bytes. The queue itself limits checkpoints,
// steps, twin reports and published messages. Flow control credit limits output, and the logs and
// progress of calls. The logs of jobs are limited by logBuffer, and results by resultOutbox.
//
// Each connection has one writer goroutine, which packs the queued data into frames. Anything
// queued while a frame is being written goes into the next frame.
//
// When a session ends, its queued control messages and published messages are dropped. Results and
// log lines are not lost, because each attempt keeps them until they are acknowledged. They are
// queued again for the next session.
type sendQueue struct {
	// writerWake wakes the writer. Its capacity is 1.
	writerWake chan struct{}
	// clusterEpoch is incremented each time the agent moves to an unrelated cluster. The agent
	// sends no messages about attempts from an earlier epoch.
	clusterEpoch atomic.Uint64
	// lastJobWasQuick is set if the latest result took less than quickJobDuration.
	lastJobWasQuick atomic.Bool
	// disconnectCh is closed when the current connection is lost. It is nil while disconnected.
	disconnectCh atomic.Pointer[chan struct{}]

	mu                  sync.Mutex
	controlMessages     []wire.Message
	attemptsWithResults []*attempt
	attemptsWithLogs    []*attempt
	published           []wire.Message
	// requestBytes counts toward maxQueuedRequestBytes, and publishedBytes toward maxQueuedPublishBytes.
	requestBytes, publishedBytes int
	// writeInProgress is set while the writer sends a frame. The channels in flushWaiters are
	// closed when no write is in progress and the queue is empty.
	writeInProgress bool
	flushWaiters    []chan struct{}
}

func newSendQueue() *sendQueue { return &sendQueue{writerWake: make(chan struct{}, 1)} }

func (q *sendQueue) offline() bool { return q.disconnectCh.Load() == nil }

// whenDisconnected returns a channel that is closed when the current connection is lost, or nil if
// there is no connection.
func (q *sendQueue) whenDisconnected() <-chan struct{} {
	if p := q.disconnectCh.Load(); p != nil {
		return *p
	}
	return nil
}

// startSession marks the queue as connected and queues the resent output and the unacknowledged results.
func (q *sendQueue) startSession(results []*attempt, output ...wire.Message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	link := make(chan struct{})
	q.disconnectCh.Store(&link)
	q.controlMessages = output
	q.attemptsWithResults = results
	q.wakeWriter()
}

// requeueResults queues the unacknowledged results again after a leader change.
func (q *sendQueue) requeueResults(results []*attempt) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.offline() {
		q.attemptsWithResults = results
		q.wakeWriter()
	}
}

// endSession marks the queue as disconnected and drops the queued messages and results.
func (q *sendQueue) endSession() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p := q.disconnectCh.Swap(nil); p != nil {
		close(*p)
	}
	q.controlMessages = nil
	q.attemptsWithResults = nil
	q.writeInProgress = false
	q.published = nil
	q.requestBytes = 0
	q.publishedBytes = 0
	q.notifyIfFlushed()
}

// queueControl queues control messages. Without a connection they are dropped. A message that
// would exceed maxQueuedRequestBytes is dropped too, and its sender resends it later.
func (q *sendQueue) queueControl(msgs ...wire.Message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.offline() {
		return
	}

	for _, m := range msgs {
		if isResentUntilAcked(&m) {
			size := m.Msgsize()
			if q.requestBytes+size > maxQueuedRequestBytes {
				continue
			}
			q.requestBytes += size
		}
		// The node reads nothing after a bye. Published messages are normally sent last, so move them ahead of it.
		if m.Bye != nil {
			q.controlMessages = append(q.controlMessages, q.published...)
			q.published = nil
			q.publishedBytes = 0
		}
		q.controlMessages = append(q.controlMessages, m)
	}
	q.wakeWriter()
}

// isResentUntilAcked reports whether the sender of m repeats it every ackResendInterval.
func isResentUntilAcked(m *wire.Message) bool {
	return m.Checkpoint != nil || m.Step != nil || m.Twin != nil
}

// queuePublished queues a published message, or returns ErrNotConnected or ErrQueueFull.
func (q *sendQueue) queuePublished(m wire.Message) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := m.Msgsize()
	switch {
	case q.offline():
		return ErrNotConnected
	case q.publishedBytes+size > maxQueuedPublishBytes:
		return ErrQueueFull
	}
	q.published = append(q.published, m)
	q.publishedBytes += size
	q.wakeWriter()
	return nil
}

// queueResult queues an attempt's result. If the agent is disconnected, queueResult does nothing.
// The result is not lost, because the next session starts by queuing all unacknowledged results.
func (q *sendQueue) queueResult(at *attempt) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.offline() {
		return
	}
	q.attemptsWithResults = append(q.attemptsWithResults, at)
	q.wakeWriter()
}

// queueLogs queues an attempt that has log lines or progress to send. To avoid queuing an attempt
// twice, the caller must check and set logBuffer.inSendQueue.
func (q *sendQueue) queueLogs(at *attempt) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.attemptsWithLogs = append(q.attemptsWithLogs, at)
	q.wakeWriter()
}

func (q *sendQueue) wakeWriter() {
	chanutil.Notify(q.writerWake)
}

// frameBuilder collects protocol messages so that they can be sent together in one WebSocket frame.
type frameBuilder struct {
	msgs      []wire.Message
	sizeBytes int
}

func (f *frameBuilder) reset() {
	clear(f.msgs)
	f.msgs = f.msgs[:0]
	f.sizeBytes = 0
}

// wouldOverflow reports whether a message of n bytes must wait for the next frame.
func (f *frameBuilder) wouldOverflow(n int) bool {
	return len(f.msgs) > 0 && (f.sizeBytes+n > wire.TargetFrameSize || len(f.msgs) >= maxFrameMessages)
}

// maxFrameMessages is the maximum number of messages that the agent puts in one frame. It is well
// below the limit that nodes enforce.
const maxFrameMessages = 2000

func (f *frameBuilder) add(m wire.Message, size int) {
	f.msgs = append(f.msgs, m)
	f.sizeBytes += size
}

// addLogLines adds an attempt's progress and as many of its log lines as fit in the frame. It
// reports whether the attempt may have more lines to send.
func (f *frameBuilder) addLogLines(at *attempt) (more bool) {
	if f.wouldOverflow(1) {
		return true
	}

	lines, report, more := at.logBuffer.takeUnsent(wire.TargetFrameSize - f.sizeBytes)
	if at.fromPreviousCluster() {
		return more
	}
	if len(lines) > 0 {
		message := wire.Message{Log: &wire.Log{Job: at.id(), Fence: at.fence(), Lines: lines}}
		f.add(message, message.Log.Msgsize())
	}
	if report != nil && !at.revoked.Load() {
		f.add(wire.Message{Progress: report}, report.Msgsize())
	}
	return more
}

// fillNextFrame fills the frame with queued data and reports whether there is anything to write. It
// adds the data in this order:
//   - Control messages. They go first so that logs never delay a heartbeat.
//   - Results. A result is added only after all output and log lines of its attempt.
//   - The logs and progress of running attempts.
//   - Published messages. They go last so that they never delay a job.
func (q *sendQueue) fillNextFrame(f *frameBuilder) bool {
	f.reset()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.takeControlMessages(f)
	q.takeResults(f)
	q.takeLogs(f)
	q.takePublished(f)

	q.writeInProgress = len(f.msgs) > 0
	if !q.writeInProgress {
		q.notifyIfFlushed()
	}
	return q.writeInProgress
}

// takeControlMessages moves as many control messages to the frame as fit. The caller holds q.mu, as
// it does for takeResults, takeLogs and takePublished.
func (q *sendQueue) takeControlMessages(f *frameBuilder) {
	const ackBytes = 32 // the estimated size of an acknowledgment
	n := 0
	for ; n < len(q.controlMessages); n++ {
		m := &q.controlMessages[n]
		size := ackBytes
		if m.Ack == nil { // most control messages are acknowledgments, which are not worth measuring
			size = m.Msgsize()
		}
		if f.wouldOverflow(size) {
			break
		}
		f.add(*m, size)
		if isResentUntilAcked(m) {
			q.requestBytes -= size
		}
	}
	q.controlMessages = slices.Delete(q.controlMessages, 0, n)
}

func (q *sendQueue) takeResults(f *frameBuilder) {
	n := 0
	for _, at := range q.attemptsWithResults {
		size := at.result.Msgsize()
		// A result must not overtake its attempt's output or log lines.
		if q.hasQueuedOutput(at.result) {
			break
		}
		linesRemain := f.addLogLines(at)
		if linesRemain || f.wouldOverflow(size) {
			break
		}
		if !at.revoked.Load() {
			f.add(wire.Message{Result: at.result}, size)
		}
		n++
	}
	q.attemptsWithResults = slices.Delete(q.attemptsWithResults, 0, n)
}

func (q *sendQueue) takeLogs(f *frameBuilder) {
	queued := len(q.attemptsWithLogs) // the loop appends to the queue
	n := 0
	for ; n < queued && !f.wouldOverflow(1); n++ {
		if at := q.attemptsWithLogs[n]; f.addLogLines(at) {
			q.attemptsWithLogs = append(q.attemptsWithLogs, at) // move to the back of the queue
		}
	}
	q.attemptsWithLogs = slices.Delete(q.attemptsWithLogs, 0, n)
}

func (q *sendQueue) takePublished(f *frameBuilder) {
	n := 0
	for ; n < len(q.published); n++ {
		size := q.published[n].Msgsize()
		if f.wouldOverflow(size) {
			break
		}
		f.add(q.published[n], size)
		q.publishedBytes -= size
	}
	q.published = slices.Delete(q.published, 0, n)
}

// hasQueuedOutput reports whether the result r must wait behind output chunks of the same job that
// are still queued. The node rejects output that arrives after the result. The caller must hold
// q.mu.
func (q *sendQueue) hasQueuedOutput(r *wire.Result) bool {
	return r.TotalOutputBytes > 0 &&
		slices.ContainsFunc(q.controlMessages, func(m wire.Message) bool { return m.Chunk != nil && m.Chunk.Job == r.Job })
}

// whenFlushed returns a channel that is closed once everything queued has been written or the
// connection is lost.
func (q *sendQueue) whenFlushed() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	ch := make(chan struct{})
	q.flushWaiters = append(q.flushWaiters, ch)
	q.notifyIfFlushed()
	return ch
}

// notifyIfFlushed closes the channels in flushWaiters if everything has been written. The caller
// holds q.mu.
func (q *sendQueue) notifyIfFlushed() {
	queued := len(q.controlMessages) + len(q.attemptsWithResults) + len(q.attemptsWithLogs) + len(q.published)
	isFlushed := q.offline() || (!q.writeInProgress && queued == 0)
	if !isFlushed {
		return
	}
	for _, ch := range q.flushWaiters {
		close(ch)
	}
	q.flushWaiters = nil
}
