package agent

import (
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// maxLogLineBytes bounds one line of a log, in bytes; text that is longer goes on in the next.
	maxLogLineBytes = 32 << 10
	// maxUnackedLogBytes bounds what is kept of one attempt's log until the cluster has recorded
	// it, maxUnsentLogBytes what waits for the connection. All attempts together keep maxTotalLogBytes,
	// and beyond it each may still have minAttemptLogBytes of either. A line counts with logLineOverhead
	// added to its text.
	maxUnackedLogBytes = 512 << 10
	maxUnsentLogBytes  = 512 << 10
	maxTotalLogBytes   = 32 << 20
	minAttemptLogBytes = 8 << 10
	logLineOverhead    = 64
	// progressInterval is the least time between two progress messages of an attempt.
	progressInterval = 100 * time.Millisecond
	// maxProgressMessageBytes bounds the message of a progress, in bytes.
	maxProgressMessageBytes = 1 << 10
)

// logBuffer keeps an attempt's log lines until they are recorded, and its progress until it
// is sent. When there are too many lines, those in the middle are left out: the first and
// the newest are worth most.
type logBuffer struct {
	mu sync.Mutex
	// retainedLines holds the unacknowledged lines, of which the first sentLineCount have been
	// sent. totalBytes is the size of all of them, and unsentBytes is the size of the unsent ones.
	retainedLines           []wire.LogLine
	sentLineCount           int
	totalBytes, unsentBytes int
	// unackedSince is when the wait for the next acknowledgement started.
	unackedSince time.Time
	// lastLineSeq is that of the last line.
	lastLineSeq int64
	// pendingProgress is the latest unsent progress report. progressSentAt is when the previous
	// report was sent.
	pendingProgress *wire.Progress
	progressSentAt  time.Time
	// inSendQueue is set while the attempt is in sendQueue.attemptsWithLogs.
	inSendQueue bool
	// closed is set once the handler has returned, and no more lines are accepted. discardAfterSend
	// is set when no acknowledgement can arrive, so lines are not retained after sending.
	closed, discardAfterSend bool
	// spaceFreed, when not nil, is closed when lines were sent.
	spaceFreed chan struct{}
}

// writeLogLines adds text to the log, line by line.
func (at *attempt) writeLogLines(now time.Time, level, text string) {
	for one := range splitLines(text) {
		at.writeLogFragment(now, level, one, false)
	}
}

// splitLines cuts text into its lines.
func splitLines(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for one := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
			if !yield(strings.TrimSuffix(one, "\r")) {
				return
			}
		}
	}
}

// splitLongLine cuts a line into such as are not too long, and says of each whether the line goes on.
func splitLongLine(text string) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		text = strings.ToValidUTF8(text, "\uFFFD")
		for len(text) > maxLogLineBytes {
			n := completeRunesLen(text, maxLogLineBytes)
			if !yield(text[:n], true) {
				return
			}
			text = text[n:]
		}
		yield(text, false)
	}
}

// writeLogFragment adds one line, or several when it is too long for one. more means that it
// goes on with what is added next.
func (at *attempt) writeLogFragment(now time.Time, level, text string, more bool) {
	for fragment, rest := range splitLongLine(text) {
		at.appendLogLine(wire.LogLine{UnixMillis: int64(job.TimeOf(now)), Level: level, Text: fragment, Continued: rest || more})
	}
}

func (at *attempt) appendLogLine(l wire.LogLine) {
	b, cost := &at.logBuffer, logLineSize(&l)
	b.mu.Lock()
	for b.unsentBytes+cost > maxUnsentLogBytes && !b.closed && at.waitForLogSpace() {
	}
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.lastLineSeq++
	l.Seq = b.lastLineSeq
	b.retainedLines = append(b.retainedLines, l)
	b.totalBytes += cost
	b.unsentBytes += cost
	freed := b.enforceLimits(at.sendQueue.bufferedLogBytes.Load()+int64(cost) > maxTotalLogBytes)
	needsQueue := !b.inSendQueue
	b.inSendQueue = true
	b.mu.Unlock()
	at.sendQueue.bufferedLogBytes.Add(int64(cost - freed))
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

func logLineSize(l *wire.LogLine) int { return len(l.Text) + logLineOverhead }

// waitForLogSpace releases the buffer's lock until lines were sent. It returns false when
// waiting is useless: there is no connection, or the attempt was told to stop.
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
		return true // look again: there may be another connection
	case <-at.ctx.Done():
		return false
	}
}

// enforceLimits leaves lines out when there are too many, and returns how many bytes that has
// freed. The buffer is locked.
func (b *logBuffer) enforceLimits(overTotalLimit bool) (freed int) {
	sent, unsent := maxUnackedLogBytes, maxUnsentLogBytes
	if overTotalLimit {
		sent, unsent = minAttemptLogBytes, minAttemptLogBytes
	}
	if b.totalBytes-b.unsentBytes > sent {
		n, bytes := b.dropMiddleLines(0, b.sentLineCount, b.totalBytes-b.unsentBytes-sent/4*3)
		b.sentLineCount -= n
		freed += bytes
	}
	if b.unsentBytes > unsent {
		_, bytes := b.dropMiddleLines(b.sentLineCount, len(b.retainedLines), b.unsentBytes-unsent/4*3)
		b.unsentBytes -= bytes
		freed += bytes
	}
	b.totalBytes -= freed
	return freed
}

// dropMiddleLines takes about so many bytes out of the lines from..to, so that the first
// and the last of them remain, about as many of either. It returns how many lines and
// bytes it took. The line after the gap says what is missing.
func (b *logBuffer) dropMiddleLines(from, to, bytes int) (n, freed int) {
	all := 0
	for i := from; i < to; i++ {
		all += logLineSize(&b.retainedLines[i])
	}
	first, kept := from, 0
	for first < to && kept+logLineSize(&b.retainedLines[first]) <= (all-bytes)/2 {
		kept += logLineSize(&b.retainedLines[first])
		first++
	}
	next := first
	var cut, text int64
	for next < to-1 && freed < bytes {
		l := &b.retainedLines[next]
		freed += logLineSize(l)
		cut += l.DroppedLinesBefore + 1
		text += l.DroppedBytesBefore + int64(len(l.Text))
		next++
	}
	if n = next - first; n > 0 {
		b.retainedLines[next].DroppedLinesBefore += cut
		b.retainedLines[next].DroppedBytesBefore += text
		b.retainedLines = slices.Delete(b.retainedLines, first, next)
	}
	return n, freed
}

// reportProgress replaces what has not been sent yet.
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
	needsQueue := !b.inSendQueue && time.Since(b.progressSentAt) >= progressInterval
	b.inSendQueue = b.inSendQueue || needsQueue
	b.mu.Unlock()
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

// queuePendingProgress queues a progress that waited for its pace.
func (at *attempt) queuePendingProgress() {
	b := &at.logBuffer
	b.mu.Lock()
	needsQueue := b.pendingProgress != nil && !b.inSendQueue
	b.inSendQueue = b.inSendQueue || needsQueue
	b.mu.Unlock()
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

// close accepts no more lines.
func (b *logBuffer) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.signalSpace()
}

// closeLogOnRemoval closes the log of an attempt that is being removed and can no longer receive
// acknowledgements. Unsent lines are sent once. Unacknowledged lines are discarded, or sent once
// more if resend is set.
func (at *attempt) closeLogOnRemoval(resend bool) {
	b := &at.logBuffer
	b.mu.Lock()
	b.closed, b.discardAfterSend, b.pendingProgress = true, true, nil
	if resend {
		b.markAllUnsent()
	}
	freed := b.removeSentLines(b.sentLineCount)
	needsQueue := !b.inSendQueue && len(b.retainedLines) > 0
	b.inSendQueue = b.inSendQueue || needsQueue
	b.signalSpace()
	b.mu.Unlock()
	if freed > 0 {
		at.sendQueue.bufferedLogBytes.Add(int64(-freed))
	}
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

// removeSentLines removes the first n lines, which were sent, and returns what they counted.
func (b *logBuffer) removeSentLines(n int) (freed int) {
	for i := range n {
		freed += logLineSize(&b.retainedLines[i])
	}
	clear(b.retainedLines[:n])
	if b.retainedLines = b.retainedLines[n:]; len(b.retainedLines) == 0 {
		b.retainedLines = nil
	}
	b.sentLineCount -= n
	b.totalBytes -= freed
	return freed
}

// markAllUnsent makes everything unsent.
func (b *logBuffer) markAllUnsent() { b.sentLineCount, b.unsentBytes = 0, b.totalBytes }

// ackLogLines forgets the lines up to seq, and with resend has those after it sent
// again.
func (at *attempt) ackLogLines(seq int64, resend bool) {
	b := &at.logBuffer
	b.mu.Lock()
	n := 0
	for n < b.sentLineCount && b.retainedLines[n].Seq <= seq {
		n++
	}
	freed := b.removeSentLines(n)
	if n > 0 {
		b.unackedSince = time.Now()
	}
	b.mu.Unlock()
	at.sendQueue.bufferedLogBytes.Add(int64(-freed))
	if resend {
		at.resendLogLines(0)
	}
}

// resendLogLines sends the lines again that are not known to be recorded, if no acknowledgement
// came for the given time.
func (at *attempt) resendLogLines(after time.Duration) {
	b := &at.logBuffer
	b.mu.Lock()
	needsQueue := false
	if b.sentLineCount > 0 && time.Since(b.unackedSince) >= after {
		b.markAllUnsent()
		needsQueue = !b.inSendQueue
		b.inSendQueue = true
	}
	b.mu.Unlock()
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

func (b *logBuffer) signalSpace() {
	if b.spaceFreed != nil {
		close(b.spaceFreed)
		b.spaceFreed = nil
	}
}

// takeUnsent returns lines worth about budget bytes, at least one if there is any, and the
// progress. It reports whether more is left.
func (b *logBuffer) takeUnsent(budget int, logged *atomic.Int64) (lines []wire.LogLine, report *wire.Progress, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, size := b.sentLineCount, 0
	for n < len(b.retainedLines) && (n == b.sentLineCount || size < budget) {
		size += logLineSize(&b.retainedLines[n])
		n++
	}
	if n > b.sentLineCount {
		if b.sentLineCount == 0 {
			b.unackedSince = time.Now()
		}
		// A copy: what is left out later changes the lines.
		lines = slices.Clone(b.retainedLines[b.sentLineCount:n])
		b.sentLineCount = n
		b.unsentBytes -= size
		b.signalSpace()
		if b.discardAfterSend {
			logged.Add(int64(-b.removeSentLines(n)))
		}
	}
	if report = b.pendingProgress; report != nil {
		b.pendingProgress, b.progressSentAt = nil, time.Now()
	}
	b.inSendQueue = b.sentLineCount < len(b.retainedLines)
	return lines, report, b.inSendQueue
}

// unackedLines returns the lines that are not known to be recorded.
func (b *logBuffer) unackedLines() []wire.LogLine {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.retainedLines)
}

// loadSpooledLines gives the log of an attempt that has ended the lines that were not recorded.
func (b *logBuffer) loadSpooledLines(lines []wire.LogLine, out *sendQueue) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retainedLines = lines
	for i := range lines {
		b.totalBytes += logLineSize(&lines[i])
		b.lastLineSeq = lines[i].Seq
	}
	b.unsentBytes = b.totalBytes
	out.bufferedLogBytes.Add(int64(b.totalBytes))
}
