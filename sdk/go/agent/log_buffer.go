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
	lines                   []wire.LogLine
	sentCount               int
	totalBytes, unsentBytes int
	// unackedSince is when the wait for the next acknowledgement started.
	sentAt time.Time
	// seq is that of the last line.
	seq int64
	// pendingProgress is the latest unsent progress report. progressSentAt is when the previous
	// report was sent.
	pendingProgress *wire.Progress
	progressSentAt  time.Time
	// inSendQueue is set while the attempt is in sendQueue.attemptsWithLogs.
	queued bool
	// closed is set once the handler has returned, and no more lines are accepted. discardAfterSend
	// is set when no acknowledgement can arrive, so lines are not retained after sending.
	closed, detached bool
	// spaceFreed, when not nil, is closed when lines were sent.
	spaceFreed chan struct{}
}

// logLines adds text to the log, line by line.
func (at *attempt) logLines(now time.Time, level, text string) {
	for one := range splitLines(text) {
		at.logFragment(now, level, one, false)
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

// logFragment adds one line, or several when it is too long for one. more means that it
// goes on with what is added next.
func (at *attempt) logFragment(now time.Time, level, text string, more bool) {
	for fragment, rest := range splitLongLine(text) {
		at.appendLogLine(wire.LogLine{Time: int64(job.TimeOf(now)), Level: level, Text: fragment, More: rest || more})
	}
}

func (at *attempt) appendLogLine(l wire.LogLine) {
	b, cost := &at.log, logLineSize(&l)
	b.mu.Lock()
	for b.unsentBytes+cost > maxUnsentLogBytes && !b.closed && at.waitForLogSpace() {
	}
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.seq++
	l.Seq = b.seq
	b.lines = append(b.lines, l)
	b.totalBytes += cost
	b.unsentBytes += cost
	freed := b.enforceLimits(at.sendQueue.bufferedLogBytes.Load()+int64(cost) > maxTotalLogBytes)
	needsQueue := !b.queued
	b.queued = true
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
	b := &at.log
	disconnected := at.sendQueue.disconnected()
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
		n, bytes := b.dropMiddleLines(0, b.sentCount, b.totalBytes-b.unsentBytes-sent/4*3)
		b.sentCount -= n
		freed += bytes
	}
	if b.unsentBytes > unsent {
		_, bytes := b.dropMiddleLines(b.sentCount, len(b.lines), b.unsentBytes-unsent/4*3)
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
		all += logLineSize(&b.lines[i])
	}
	first, kept := from, 0
	for first < to && kept+logLineSize(&b.lines[first]) <= (all-bytes)/2 {
		kept += logLineSize(&b.lines[first])
		first++
	}
	next := first
	var cut, text int64
	for next < to-1 && freed < bytes {
		l := &b.lines[next]
		freed += logLineSize(l)
		cut += l.Cut + 1
		text += l.CutBytes + int64(len(l.Text))
		next++
	}
	if n = next - first; n > 0 {
		b.lines[next].Cut += cut
		b.lines[next].CutBytes += text
		b.lines = slices.Delete(b.lines, first, next)
	}
	return n, freed
}

// reportProgress replaces what has not been sent yet.
func (at *attempt) reportProgress(p wire.Progress) {
	p.Job, p.Fence = at.id(), at.fence()
	p.Message = truncateText(p.Message, maxProgressMessageBytes)
	b := &at.log
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.pendingProgress = &p
	needsQueue := !b.queued && time.Since(b.progressSentAt) >= progressInterval
	b.queued = b.queued || needsQueue
	b.mu.Unlock()
	if needsQueue {
		at.sendQueue.queueLogs(at)
	}
}

// queuePendingProgress queues a progress that waited for its pace.
func (at *attempt) queueProgress() {
	b := &at.log
	b.mu.Lock()
	needsQueue := b.pendingProgress != nil && !b.queued
	b.queued = b.queued || needsQueue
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

// detachLog closes the log of an attempt that is being removed and can no longer receive
// acknowledgements. Unsent lines are sent once. Unacknowledged lines are discarded, or sent once
// more if resend is set.
func (at *attempt) detachLog(resend bool) {
	b := &at.log
	b.mu.Lock()
	b.closed, b.detached, b.pendingProgress = true, true, nil
	if resend {
		b.markAllUnsent()
	}
	freed := b.removeSentLines(b.sentCount)
	needsQueue := !b.queued && len(b.lines) > 0
	b.queued = b.queued || needsQueue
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
		freed += logLineSize(&b.lines[i])
	}
	clear(b.lines[:n])
	if b.lines = b.lines[n:]; len(b.lines) == 0 {
		b.lines = nil
	}
	b.sentCount -= n
	b.totalBytes -= freed
	return freed
}

// markAllUnsent makes everything unsent.
func (b *logBuffer) markAllUnsent() { b.sentCount, b.unsentBytes = 0, b.totalBytes }

// ackLogLines forgets the lines up to seq, and with resend has those after it sent
// again.
func (at *attempt) ackLogLines(seq int64, resend bool) {
	b := &at.log
	b.mu.Lock()
	n := 0
	for n < b.sentCount && b.lines[n].Seq <= seq {
		n++
	}
	freed := b.removeSentLines(n)
	if n > 0 {
		b.sentAt = time.Now()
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
	b := &at.log
	b.mu.Lock()
	needsQueue := false
	if b.sentCount > 0 && time.Since(b.sentAt) >= after {
		b.markAllUnsent()
		needsQueue = !b.queued
		b.queued = true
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
	n, size := b.sentCount, 0
	for n < len(b.lines) && (n == b.sentCount || size < budget) {
		size += logLineSize(&b.lines[n])
		n++
	}
	if n > b.sentCount {
		if b.sentCount == 0 {
			b.sentAt = time.Now()
		}
		// A copy: what is left out later changes the lines.
		lines = slices.Clone(b.lines[b.sentCount:n])
		b.sentCount = n
		b.unsentBytes -= size
		b.signalSpace()
		if b.detached {
			logged.Add(int64(-b.removeSentLines(n)))
		}
	}
	if report = b.pendingProgress; report != nil {
		b.pendingProgress, b.progressSentAt = nil, time.Now()
	}
	b.queued = b.sentCount < len(b.lines)
	return lines, report, b.queued
}

// unackedLines returns the lines that are not known to be recorded.
func (b *logBuffer) unackedLines() []wire.LogLine {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.lines)
}

// loadSpooledLines gives the log of an attempt that has ended the lines that were not recorded.
func (b *logBuffer) loadSpooledLines(lines []wire.LogLine, out *sendQueue) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = lines
	for i := range lines {
		b.totalBytes += logLineSize(&lines[i])
		b.seq = lines[i].Seq
	}
	b.unsentBytes = b.totalBytes
	out.bufferedLogBytes.Add(int64(b.totalBytes))
}
