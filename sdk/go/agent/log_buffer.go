package agent

import (
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// maxLogLineBytes is the maximum length of a log line. Longer text continues in the next line.
	maxLogLineBytes = 32 << 10
	// These constants limit the memory used by buffered log lines. The size of a line is its length
	// plus logLineOverhead.
	//
	// Each attempt may buffer maxUnsentLogBytes of unsent lines, plus maxUnackedLogBytes of lines
	// that were sent but not yet acknowledged.
	maxUnackedLogBytes = 512 << 10
	maxUnsentLogBytes  = 512 << 10
	logLineOverhead    = 64
	// progressInterval is the minimum interval between progress messages of an attempt.
	progressInterval        = 100 * time.Millisecond
	maxProgressMessageBytes = 1 << 10
)

// logBuffer holds an attempt's log lines until they are acknowledged. It also holds the attempt's
// progress report until the report is sent. When the buffer is full, it drops lines from the
// middle, because the first and last lines are the most useful.
type logBuffer struct {
	mu sync.Mutex
	// retainedLines holds the lines that have not been acknowledged. The first sentLineCount lines
	// have been sent, and the rest have not. totalBytes is the size of all retained lines.
	// unsentBytes is the size of the unsent lines.
	retainedLines           []wire.LogLine
	sentLineCount           int
	totalBytes, unsentBytes int
	// unackedSince is when the agent began waiting for the node to acknowledge sent lines. It is
	// reset whenever more lines are acknowledged.
	unackedSince time.Time
	// lastLineSeq is the sequence number of the newest line.
	lastLineSeq int64
	// pendingProgress is the latest unsent progress report. progressSentAt is when the previous
	// report was sent.
	pendingProgress *wire.Progress
	progressSentAt  time.Time
	// inSendQueue is true while the attempt is in sendQueue.attemptsWithLogs.
	inSendQueue bool
	// The closed field is true once the handler has returned. A closed buffer accepts no more
	// lines.
	//
	// discardAfterSend makes the buffer delete each line as soon as it is sent, without waiting for
	// an acknowledgement. It is set when the attempt is removed, because acknowledgements no longer
	// reach a removed attempt.
	closed, discardAfterSend bool
	// spaceFreed, if not nil, is closed when lines are sent or the buffer is closed.
	spaceFreed chan struct{}
}

// appendLogLine implements handlerSink.
func (at *attempt) appendLogLine(line wire.LogLine) {
	if at.steps.logs.withhold(line) {
		return
	}

	b, cost := &at.logBuffer, logLineSize(&line)
	b.mu.Lock()
	for b.unsentBytes+cost > maxUnsentLogBytes && !b.closed {
		if !at.waitForLogSpace() {
			break
		}
	}
	if b.closed {
		b.mu.Unlock()
		return
	}

	b.lastLineSeq++
	line.Seq = b.lastLineSeq
	if len(b.retainedLines) == 1 {
		// A job that logs two lines usually logs more, so skip the next few reallocations.
		b.retainedLines = slices.Grow(b.retainedLines, 11)
	}
	b.retainedLines = append(b.retainedLines, line)
	b.totalBytes += cost
	b.unsentBytes += cost
	b.enforceLimits()
	at.unlockLog(true)
}

// unlockLog releases the log buffer's lock. If send is true, it then adds the attempt to the send queue,
// unless it is already there.
func (at *attempt) unlockLog(send bool) {
	b := &at.logBuffer
	needsQueue := send && !b.inSendQueue
	b.inSendQueue = b.inSendQueue || send
	b.mu.Unlock()
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

func logLineSize(l *wire.LogLine) int { return len(l.Text) + logLineOverhead }

// waitForLogSpace waits until buffered lines have been sent, which frees space in the buffer. It
// releases the buffer's lock during the wait. If the agent is disconnected or the attempt is
// cancelled, waitForLogSpace returns false, and the caller must stop waiting.
func (at *attempt) waitForLogSpace() bool {
	b := &at.logBuffer
	disconnected := at.sendQueue.whenDisconnected()
	if disconnected == nil || at.ctx.Err() != nil {
		return false
	}

	if b.spaceFreed == nil {
		b.spaceFreed = make(chan struct{})
	}
	spaceFreed := b.spaceFreed
	b.mu.Unlock()
	defer b.mu.Lock()
	select {
	case <-spaceFreed:
		return true
	case <-disconnected:
		return true // the agent may have reconnected, so let the caller check again
	case <-at.ctx.Done():
		return false
	}
}

// enforceLimits drops lines if the buffer exceeds its limit for sent or for unsent lines, until three quarters
// of that limit remain. The caller holds b.mu.
func (b *logBuffer) enforceLimits() {
	if sent := b.totalBytes - b.unsentBytes; sent > maxUnackedLogBytes {
		n, _ := b.dropMiddleLines(0, b.sentLineCount, sent-maxUnackedLogBytes/4*3)
		b.sentLineCount -= n
	}
	if b.unsentBytes > maxUnsentLogBytes {
		_, freed := b.dropMiddleLines(b.sentLineCount, len(b.retainedLines), b.unsentBytes-maxUnsentLogBytes/4*3)
		b.unsentBytes -= freed
	}
}

// dropMiddleLines removes about the given number of bytes from the middle of
// retainedLines[from:to]. It returns the number of lines and bytes that it removed. The first line
// after the gap records how much was dropped.
func (b *logBuffer) dropMiddleLines(from, to, wantBytes int) (n, freed int) {
	totalBytes := 0
	for i := from; i < to; i++ {
		totalBytes += logLineSize(&b.retainedLines[i])
	}

	// Split the bytes that remain evenly between the head and the tail. The gap starts after the head.
	first, kept := from, 0
	for first < to && kept+logLineSize(&b.retainedLines[first]) <= (totalBytes-wantBytes)/2 {
		kept += logLineSize(&b.retainedLines[first])
		first++
	}

	// Never drop the last line, because the line after the gap must record what was dropped.
	next := first
	var droppedLines, droppedBytes int64
	for next < to-1 && freed < wantBytes {
		line := &b.retainedLines[next]
		freed += logLineSize(line)
		droppedLines += line.DroppedLinesBefore + 1
		droppedBytes += line.DroppedBytesBefore + int64(len(line.Text))
		next++
	}

	n = next - first
	if n > 0 {
		b.retainedLines[next].DroppedLinesBefore += droppedLines
		b.retainedLines[next].DroppedBytesBefore += droppedBytes
		b.retainedLines = slices.Delete(b.retainedLines, first, next)
	}
	b.totalBytes -= freed
	return n, freed
}

// reportProgress implements handlerSink. It replaces any unsent report.
func (at *attempt) reportProgress(p wire.Progress) {
	p.Job, p.Fence = at.id(), at.fence()
	p.Message = truncateText(p.Message, maxProgressMessageBytes)

	b := &at.logBuffer
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.pendingProgress = &p
	at.unlockLog(time.Since(b.progressSentAt) >= progressInterval)
}

// queuePendingProgress queues the attempt's unsent progress report, if there is one. A report is
// left unsent when it comes less than progressInterval after the previous report.
func (at *attempt) queuePendingProgress() {
	b := &at.logBuffer
	b.mu.Lock()
	at.unlockLog(b.pendingProgress != nil)
}

// close makes the buffer discard further lines and wakes blocked writers.
func (b *logBuffer) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.signalSpace()
}

// closeLogOnRemoval closes the log of an attempt that is being removed, and queues its unsent
// lines. If resend is true, it also queues the lines that were sent but not acknowledged.
// Otherwise, it discards those lines.
//
// The queued lines are sent once and not retried, because a removed attempt cannot receive
// acknowledgements.
func (at *attempt) closeLogOnRemoval(resend bool) {
	b := &at.logBuffer
	b.mu.Lock()
	b.closed = true
	b.discardAfterSend = true
	b.pendingProgress = nil
	if resend {
		b.markAllUnsent()
	}
	b.removeSentLines(b.sentLineCount)
	b.signalSpace()
	at.unlockLog(len(b.retainedLines) > 0)
}

// removeSentLines removes the first n lines, which must have been sent.
func (b *logBuffer) removeSentLines(n int) {
	for i := range n {
		b.totalBytes -= logLineSize(&b.retainedLines[i])
	}
	clear(b.retainedLines[:n])
	b.retainedLines = b.retainedLines[n:]
	if len(b.retainedLines) == 0 {
		b.retainedLines = nil
	}
	b.sentLineCount -= n
}

func (b *logBuffer) markAllUnsent() {
	b.sentLineCount = 0
	b.unsentBytes = b.totalBytes
}

// ackLogLines discards the acknowledged lines, up to and including the line with sequence number
// seq. If resend is true, it sends the remaining lines again.
func (at *attempt) ackLogLines(seq int64, resend bool) {
	b := &at.logBuffer
	b.mu.Lock()
	n := 0
	for n < b.sentLineCount && b.retainedLines[n].Seq <= seq {
		n++
	}

	b.removeSentLines(n)
	if n > 0 {
		b.unackedSince = time.Now()
	}
	b.mu.Unlock()
	if resend {
		at.resendLogLines(0)
	}
}

// resendLogLines resends the unacknowledged lines if no acknowledgement has arrived for the given
// duration.
func (at *attempt) resendLogLines(after time.Duration) {
	b := &at.logBuffer
	b.mu.Lock()
	overdue := b.sentLineCount > 0 && time.Since(b.unackedSince) >= after
	if overdue {
		b.markAllUnsent()
	}
	at.unlockLog(overdue)
}

func (b *logBuffer) signalSpace() {
	if b.spaceFreed != nil {
		close(b.spaceFreed)
		b.spaceFreed = nil
	}
}

// takeUnsent returns the next unsent lines and marks them as sent. It takes lines until their total
// size reaches the budget, in bytes. If there are unsent lines, it takes at least one.
//
// It also returns the pending progress report, or nil. The last result is true if unsent lines
// remain.
func (b *logBuffer) takeUnsent(budget int) (lines []wire.LogLine, report *wire.Progress, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	end, size := b.sentLineCount, 0
	for end < len(b.retainedLines) && (end == b.sentLineCount || size < budget) {
		size += logLineSize(&b.retainedLines[end])
		end++
	}

	if end > b.sentLineCount {
		if b.sentLineCount == 0 {
			b.unackedSince = time.Now()
		}
		// Copy the lines, because dropMiddleLines modifies retainedLines in place.
		lines = slices.Clone(b.retainedLines[b.sentLineCount:end])
		b.sentLineCount = end
		b.unsentBytes -= size
		b.signalSpace()
		if b.discardAfterSend {
			b.removeSentLines(end)
		}
	}

	report = b.pendingProgress
	if report != nil {
		b.pendingProgress = nil
		b.progressSentAt = time.Now()
	}
	b.inSendQueue = b.sentLineCount < len(b.retainedLines)
	return lines, report, b.inSendQueue
}

// unackedLines returns a copy of the lines that have not been acknowledged.
func (b *logBuffer) unackedLines() []wire.LogLine {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.retainedLines)
}

// loadSpooledLines restores the unacknowledged lines of an attempt that was loaded from disk.
func (b *logBuffer) loadSpooledLines(lines []wire.LogLine) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retainedLines = lines
	for i := range lines {
		lines[i].Level = knownLevel(lines[i].Level)
		b.totalBytes += logLineSize(&lines[i])
		b.lastLineSeq = lines[i].Seq
	}
	b.unsentBytes = b.totalBytes
}
