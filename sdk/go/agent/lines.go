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
	// maxLine bounds one line of a log, in bytes; text that is longer goes on in the next.
	maxLine = 32 << 10
	// maxSent bounds what is kept of one attempt's log until the cluster has recorded
	// it, maxUnsent what waits for the connection. All attempts together keep maxLogs,
	// and beyond it each may still have minLog of either. A line counts with lineCost
	// added to its text.
	maxSent   = 512 << 10
	maxUnsent = 512 << 10
	maxLogs   = 32 << 20
	minLog    = 8 << 10
	lineCost  = 64
	// progressPace is the least time between two progress messages of an attempt.
	progressPace = 100 * time.Millisecond
	// maxProgress bounds the message of a progress, in bytes.
	maxProgress = 1 << 10
)

// lineBuffer keeps an attempt's log lines until they are recorded, and its progress until it
// is sent. When there are too many lines, those in the middle are left out: the first and
// the newest are worth most.
type lineBuffer struct {
	mu sync.Mutex
	// lines are those that are not known to be recorded. The first of them, as many as sent
	// says, have been sent. bytes is the size of all, unsent that of the others.
	lines         []wire.LogLine
	sent          int
	bytes, unsent int
	// sentAt is when the first of them was sent.
	sentAt time.Time
	// seq is that of the last line.
	seq int64
	// report is the latest progress, not yet sent; reported is when one was.
	report   *wire.Progress
	reported time.Time
	// queued means that the attempt is in outgoing.logging.
	queued bool
	// closed means that no more lines are accepted: the handler has returned. detached means
	// that no acknowledgement will come: lines are forgotten when they are sent.
	closed, detached bool
	// room, when not nil, is closed when lines were sent.
	room chan struct{}
}

// line adds text to the log, line by line.
func (at *attempt) line(now time.Time, level, text string) {
	for one := range splitLines(text) {
		at.text(now, level, one, false)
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

// pieces cuts a line into such as are not too long, and says of each whether the line goes on.
func pieces(text string) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		text = strings.ToValidUTF8(text, "\uFFFD")
		for len(text) > maxLine {
			n := wholeRunes(text, maxLine)
			if !yield(text[:n], true) {
				return
			}
			text = text[n:]
		}
		yield(text, false)
	}
}

// text adds one line, or several when it is too long for one. more means that it
// goes on with what is added next.
func (at *attempt) text(now time.Time, level, text string, more bool) {
	for piece, rest := range pieces(text) {
		at.addLine(wire.LogLine{Time: int64(job.TimeOf(now)), Level: level, Text: piece, More: rest || more})
	}
}

func (at *attempt) addLine(l wire.LogLine) {
	b, cost := &at.log, costOf(&l)
	b.mu.Lock()
	for b.unsent+cost > maxUnsent && !b.closed && at.waitForRoom() {
	}
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.seq++
	l.Seq = b.seq
	b.lines = append(b.lines, l)
	b.bytes += cost
	b.unsent += cost
	freed := b.limit(at.out.logged.Load()+int64(cost) > maxLogs)
	touch := !b.queued
	b.queued = true
	b.mu.Unlock()
	at.out.logged.Add(int64(cost - freed))
	if touch {
		at.out.touch(at)
	}
}

func costOf(l *wire.LogLine) int { return len(l.Text) + lineCost }

// waitForRoom releases the buffer's lock until lines were sent. It returns false when
// waiting is useless: there is no connection, or the attempt was told to stop.
func (at *attempt) waitForRoom() bool {
	b := &at.log
	gone := at.out.gone()
	if gone == nil || at.ctx.Err() != nil {
		return false
	}
	if b.room == nil {
		b.room = make(chan struct{})
	}
	room := b.room
	b.mu.Unlock()
	defer b.mu.Lock()
	select {
	case <-room:
		return true
	case <-gone:
		return true // look again: there may be another connection
	case <-at.ctx.Done():
		return false
	}
}

// limit leaves lines out when there are too many, and returns how many bytes that has
// freed. The buffer is locked.
func (b *lineBuffer) limit(scarce bool) (freed int) {
	sent, unsent := maxSent, maxUnsent
	if scarce {
		sent, unsent = minLog, minLog
	}
	if b.bytes-b.unsent > sent {
		n, bytes := b.leaveOut(0, b.sent, b.bytes-b.unsent-sent/4*3)
		b.sent -= n
		freed += bytes
	}
	if b.unsent > unsent {
		_, bytes := b.leaveOut(b.sent, len(b.lines), b.unsent-unsent/4*3)
		b.unsent -= bytes
		freed += bytes
	}
	b.bytes -= freed
	return freed
}

// leaveOut takes about so many bytes out of the lines from..to, so that the first
// and the last of them remain, about as many of either. It returns how many lines and
// bytes it took. The line after the gap says what is missing.
func (b *lineBuffer) leaveOut(from, to, bytes int) (n, freed int) {
	all := 0
	for i := from; i < to; i++ {
		all += costOf(&b.lines[i])
	}
	first, kept := from, 0
	for first < to && kept+costOf(&b.lines[first]) <= (all-bytes)/2 {
		kept += costOf(&b.lines[first])
		first++
	}
	next := first
	var cut, text int64
	for next < to-1 && freed < bytes {
		l := &b.lines[next]
		freed += costOf(l)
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

// progress replaces what has not been sent yet.
func (at *attempt) progress(p wire.Progress) {
	p.Job, p.Fence = at.id(), at.fence()
	p.Message = clip(p.Message, maxProgress)
	b := &at.log
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.report = &p
	touch := !b.queued && time.Since(b.reported) >= progressPace
	b.queued = b.queued || touch
	b.mu.Unlock()
	if touch {
		at.out.touch(at)
	}
}

// queueProgress queues a progress that waited for its pace.
func (at *attempt) queueProgress() {
	b := &at.log
	b.mu.Lock()
	touch := b.report != nil && !b.queued
	b.queued = b.queued || touch
	b.mu.Unlock()
	if touch {
		at.out.touch(at)
	}
}

// close accepts no more lines.
func (b *lineBuffer) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.makeRoom()
}

// detach is for an attempt that is being forgotten, so that no acknowledgement will reach
// it: lines that were not sent are sent once, the others are forgotten. With again those
// that are not known to be recorded are sent once more.
func (at *attempt) detach(again bool) {
	b := &at.log
	b.mu.Lock()
	b.closed, b.detached, b.report = true, true, nil
	if again {
		b.rewind()
	}
	freed := b.forget(b.sent)
	touch := !b.queued && len(b.lines) > 0
	b.queued = b.queued || touch
	b.makeRoom()
	b.mu.Unlock()
	if freed > 0 {
		at.out.logged.Add(int64(-freed))
	}
	if touch {
		at.out.touch(at)
	}
}

// forget removes the first n lines, which were sent, and returns what they counted.
func (b *lineBuffer) forget(n int) (freed int) {
	for i := range n {
		freed += costOf(&b.lines[i])
	}
	clear(b.lines[:n])
	if b.lines = b.lines[n:]; len(b.lines) == 0 {
		b.lines = nil
	}
	b.sent -= n
	b.bytes -= freed
	return freed
}

// rewind makes everything unsent.
func (b *lineBuffer) rewind() { b.sent, b.unsent = 0, b.bytes }

// acknowledge forgets the lines up to seq, and with resend has those after it sent
// again.
func (at *attempt) acknowledge(seq int64, resend bool) {
	b := &at.log
	b.mu.Lock()
	n := 0
	for n < b.sent && b.lines[n].Seq <= seq {
		n++
	}
	freed := b.forget(n)
	if n > 0 {
		b.sentAt = time.Now()
	}
	b.mu.Unlock()
	at.out.logged.Add(int64(-freed))
	if resend {
		at.resendLines(0)
	}
}

// resendLines sends the lines again that are not known to be recorded, if no acknowledgement
// came for the given time.
func (at *attempt) resendLines(after time.Duration) {
	b := &at.log
	b.mu.Lock()
	touch := false
	if b.sent > 0 && time.Since(b.sentAt) >= after {
		b.rewind()
		touch = !b.queued
		b.queued = true
	}
	b.mu.Unlock()
	if touch {
		at.out.touch(at)
	}
}

func (b *lineBuffer) makeRoom() {
	if b.room != nil {
		close(b.room)
		b.room = nil
	}
}

// take returns lines worth about budget bytes, at least one if there is any, and the
// progress. It reports whether more is left.
func (b *lineBuffer) take(budget int, logged *atomic.Int64) (lines []wire.LogLine, report *wire.Progress, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, size := b.sent, 0
	for n < len(b.lines) && (n == b.sent || size < budget) {
		size += costOf(&b.lines[n])
		n++
	}
	if n > b.sent {
		if b.sent == 0 {
			b.sentAt = time.Now()
		}
		// A copy: what is left out later changes the lines.
		lines = slices.Clone(b.lines[b.sent:n])
		b.sent = n
		b.unsent -= size
		b.makeRoom()
		if b.detached {
			logged.Add(int64(-b.forget(n)))
		}
	}
	if report = b.report; report != nil {
		b.report, b.reported = nil, time.Now()
	}
	b.queued = b.sent < len(b.lines)
	return lines, report, b.queued
}

// unrecorded returns the lines that are not known to be recorded.
func (b *lineBuffer) unrecorded() []wire.LogLine {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.lines)
}

// restore gives the log of an attempt that has ended the lines that were not recorded.
func (b *lineBuffer) restore(lines []wire.LogLine, out *outgoing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = lines
	for i := range lines {
		b.bytes += costOf(&lines[i])
		b.seq = lines[i].Seq
	}
	b.unsent = b.bytes
	out.logged.Add(int64(b.bytes))
}
