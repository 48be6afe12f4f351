package agent

import (
	"fmt"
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
	// maxLogLineBytes is the maximum length of a log line. Longer text continues in the next line.
	maxLogLineBytes = 32 << 10
	// These constants limit the memory used by buffered log lines. The size of a line is its length
	// plus logLineOverhead.
	//
	// Each attempt may buffer maxUnsentLogBytes of unsent lines, plus maxUnackedLogBytes of lines
	// that were sent but not yet acknowledged. If the total for all attempts exceeds
	// maxTotalLogBytes, both per-attempt limits drop to minAttemptLogBytes.
	maxUnackedLogBytes = 512 << 10
	maxUnsentLogBytes  = 512 << 10
	maxTotalLogBytes   = 32 << 20
	minAttemptLogBytes = 8 << 10
	logLineOverhead    = 64
	// splitLines shortens text that exceeds maxTextBytes or maxTextLines, which is more than a node
	// stores by default. It keeps at most keptTextBytes and keptTextLines of each end.
	maxTextBytes  = 1 << 20
	maxTextLines  = 16 << 10
	keptTextBytes = 60 << 10
	keptTextLines = 1000
	// droppedMiddleFormat is the note that replaces the middle of a large text.
	droppedMiddleFormat = "… (the middle of this text was dropped; %d bytes total)"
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

// writeLogLines implements handlerSink.
func (at *attempt) writeLogLines(now time.Time, level, text string) {
	for one := range splitLines(text) {
		at.writeLogFragment(now, level, one, false)
	}
}

// abridge returns the start and end of a large text, with a note in place of the middle.
func abridge[T string | []byte](text T) string {
	n := min(keptTextBytes, len(text)/2)
	head := strings.Split(string(text[:n]), "\n")
	tail := strings.Split(string(text[len(text)-n:]), "\n")
	note := fmt.Sprintf(droppedMiddleFormat, len(text))
	return strings.Join(slices.Concat(head[:min(len(head), keptTextLines)], []string{note}, tail[max(0, len(tail)-keptTextLines):]), "\n")
}

// splitLines yields the lines of text without their line endings. It abridges a large text.
func splitLines(text string) iter.Seq[string] {
	if len(text) > maxTextBytes || strings.Count(text, "\n") > maxTextLines {
		text = abridge(text)
	}
	return func(yield func(string) bool) {
		for one := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
			if !yield(strings.TrimSuffix(one, "\r")) {
				return
			}
		}
	}
}

// splitLongLine splits text into parts of at most maxLogLineBytes. The boolean is true for every
// part but the last.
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

// writeLogFragment implements handlerSink.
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
	if len(b.retainedLines) == 1 {
		b.retainedLines = slices.Grow(b.retainedLines, 11) // a job that logs two lines usually logs more
	}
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

// enforceLimits drops lines if the buffer exceeds its limit for sent or for unsent lines. If
// overTotalLimit is true, both limits are lowered to minAttemptLogBytes. It returns the number of
// bytes freed. The caller holds b.mu.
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

// dropMiddleLines removes about the given number of bytes from the middle of
// retainedLines[from:to]. It returns the number of lines and bytes that it removed. The first line
// after the gap records how much was dropped.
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
	needsQueue := !b.inSendQueue && time.Since(b.progressSentAt) >= progressInterval
	b.inSendQueue = b.inSendQueue || needsQueue
	b.mu.Unlock()
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

// queuePendingProgress queues the attempt's unsent progress report, if there is one. A report is
// left unsent when it comes less than progressInterval after the previous report.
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

// removeSentLines removes the first n lines, which must have been sent, and returns their size.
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

func (b *logBuffer) markAllUnsent() { b.sentLineCount, b.unsentBytes = 0, b.totalBytes }

// ackLogLines discards the acknowledged lines, up to and including the line with sequence number
// seq. If resend is true, it sends the remaining lines again.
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

// resendLogLines resends the unacknowledged lines if no acknowledgement has arrived for the given
// duration.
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

// takeUnsent returns the next unsent lines and marks them as sent. It takes lines until their total
// size reaches the budget, in bytes. If there are unsent lines, it takes at least one.
//
// It also returns the pending progress report, or nil. The last result is true if unsent lines
// remain.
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
		// Copy the lines, because dropMiddleLines modifies retainedLines in place.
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

// unackedLines returns a copy of the lines that have not been acknowledged.
func (b *logBuffer) unackedLines() []wire.LogLine {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.retainedLines)
}

// loadSpooledLines restores the unacknowledged lines of an attempt that was loaded from disk.
func (b *logBuffer) loadSpooledLines(lines []wire.LogLine, out *sendQueue) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retainedLines = lines
	for i := range lines {
		lines[i].Level = knownLevel(lines[i].Level)
		b.totalBytes += logLineSize(&lines[i])
		b.lastLineSeq = lines[i].Seq
	}
	b.unsentBytes = b.totalBytes
	out.bufferedLogBytes.Add(int64(b.totalBytes))
}
