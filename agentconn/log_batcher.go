package agentconn

import (
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// How logs are gathered, so that lines written one by one cost few entries of the
// cluster's log, and an attempt that writes without end costs a bounded number.
const (
	logFlushInterval = time.Second // at most, from the first line
	logChunkBytes    = 32 << 10    // bytes of a chunk, unless one line is longer
	// logBurstBytes is how many bytes of one attempt are passed on as fast as they come, enough
	// for an agent to send again all that it keeps. After that it is logBytesPerInterval in each
	// logFlushInterval. Of what exceeds it the newest throttledLogTailBytes bytes are kept until there is room
	// again, and the line after a gap says how long the gap is.
	logBurstBytes         = 1 << 20
	logBytesPerInterval   = 256 << 10
	throttledLogTailBytes = 64 << 10
	// logLineOverheadBytes is what a line costs beside its text.
	logLineOverheadBytes = 32
	// maxBufferedLogBytes bounds what waits in one session.
	maxBufferedLogBytes = 1 << 20
)

// logBatcher holds log lines and progress that were not passed on yet. It is guarded by
// session.upstreamMu.
type logBatcher struct {
	logBuffers       map[attemptKey]*logBuffer
	bufferedLogBytes int // total size of logBuffers
	logFlushTimer    *time.Timer
}

// logBuffer has the lines and progress of one attempt that wait.
type logBuffer struct {
	lines          []wire.LogLine
	bufferedBytes  int
	latestProgress *wire.Progress
	burstBytesUsed int // bytes passed on, less logBytesPerInterval for each logFlushInterval since
}

// bufferLogsAndProgress keeps the lines and progress of msgs for later, and returns the other messages.
// Before a result or a reject it inserts what was kept of that attempt.
func (s *session) bufferLogsAndProgress(msgs []wire.Message) []wire.Message {
	if len(s.logBuffers) == 0 && !containsLogOrProgress(msgs) {
		return msgs
	}
	out := make([]wire.Message, 0, len(msgs))
	for _, m := range msgs {
		switch {
		case m.Log != nil:
			out = s.bufferLog(out, m.Log)
		case m.Progress != nil:
			s.logBufferFor(attemptKey{m.Progress.Job, m.Progress.Fence}).latestProgress = m.Progress
		case m.Result != nil:
			out = s.flushAttemptLogs(out, attemptKey{m.Result.Job, m.Result.Fence})
			out = append(out, m)
		case m.Reject != nil:
			out = s.flushAttemptLogs(out, attemptKey{m.Reject.Job, m.Reject.Fence})
			out = append(out, m)
		default:
			out = append(out, m)
		}
	}
	if s.bufferedLogBytes > maxBufferedLogBytes {
		out = s.flushAllLogs(out)
	}
	if len(s.logBuffers) > 0 && s.logFlushTimer == nil {
		s.logFlushTimer = time.AfterFunc(logFlushInterval, s.onLogTimer)
	}
	return out
}

func containsLogOrProgress(msgs []wire.Message) bool {
	for i := range msgs {
		if msgs[i].Log != nil || msgs[i].Progress != nil {
			return true
		}
	}
	return false
}

// logBufferFor returns what waits of an attempt.
func (s *session) logBufferFor(a attemptKey) *logBuffer {
	b := s.logBuffers[a]
	if b == nil {
		if s.logBuffers == nil {
			s.logBuffers = make(map[attemptKey]*logBuffer)
		}
		b = new(logBuffer)
		s.logBuffers[a] = b
	}
	return b
}

// bufferLog takes lines in, and appends chunks that are full to out.
func (s *session) bufferLog(out []wire.Message, l *wire.Log) []wire.Message {
	s.hub.metrics.logLinesReceived.Add(float64(len(l.Lines)))
	a := attemptKey{l.Job, l.Fence}
	b := s.logBufferFor(a)
	for _, line := range l.Lines {
		if n := len(b.lines); n > 0 && line.Seq <= b.lines[n-1].Seq {
			continue // it waits here already, and was sent again
		}
		size := len(line.Text) + logLineOverheadBytes
		overBudget := b.burstBytesUsed+b.bufferedBytes+size > logBurstBytes
		if !overBudget && b.bufferedBytes+size > logChunkBytes || overBudget && b.burstBytesUsed+b.bufferedBytes <= logBurstBytes {
			out = s.flushLogBuffer(out, a, b)
		}
		b.lines = append(b.lines, line)
		b.bufferedBytes += size
		s.bufferedLogBytes += size
		if overBudget {
			s.dropOldestLogLines(b)
		}
	}
	return out
}

// dropOldestLogLines leaves out the oldest lines that wait, until the newest are few enough.
func (s *session) dropOldestLogLines(b *logBuffer) {
	for b.bufferedBytes > throttledLogTailBytes && len(b.lines) > 1 {
		old, next := &b.lines[0], &b.lines[1]
		size := len(old.Text) + logLineOverheadBytes
		next.DroppedLinesBefore += old.DroppedLinesBefore + 1
		next.DroppedBytesBefore += old.DroppedBytesBefore + int64(len(old.Text))
		b.lines = b.lines[1:]
		b.bufferedBytes -= size
		s.bufferedLogBytes -= size
		s.droppedLogBytes += size
		s.hub.metrics.logLinesDropped.Inc()
	}
}

// flushLogBuffer appends what waits of an attempt to out.
func (s *session) flushLogBuffer(out []wire.Message, a attemptKey, b *logBuffer) []wire.Message {
	if len(b.lines) > 0 {
		out = append(out, wire.Message{Log: &wire.Log{Job: a.jobID, Fence: a.fence, Lines: b.lines}})
		s.bufferedLogBytes -= b.bufferedBytes
		b.burstBytesUsed += b.bufferedBytes
		b.lines, b.bufferedBytes = nil, 0
	}
	if b.latestProgress != nil {
		out = append(out, wire.Message{Progress: b.latestProgress})
		b.latestProgress = nil
	}
	return out
}

// flushAttemptLogs passes on what waits of an attempt that has ended.
func (s *session) flushAttemptLogs(out []wire.Message, a attemptKey) []wire.Message {
	if b := s.logBuffers[a]; b != nil {
		out = s.flushLogBuffer(out, a, b)
		delete(s.logBuffers, a)
	}
	return out
}

func (s *session) flushAllLogs(out []wire.Message) []wire.Message {
	for a, b := range s.logBuffers {
		out = s.flushLogBuffer(out, a, b)
	}
	return out
}

// sendBufferedLogs gives the leader all that waits; s.upstreamMu is held.
func (s *session) sendBufferedLogs() {
	if out := s.flushAllLogs(nil); len(out) > 0 {
		s.sendToLeader(wire.Envelope{Messages: out})
	}
}

// onLogTimer is called by the timer.
func (s *session) onLogTimer() {
	s.upstreamMu.Lock()
	defer s.upstreamMu.Unlock()
	s.logFlushTimer = nil
	if s.closeSentToLeader {
		return
	}
	s.sendBufferedLogs()
	for a, b := range s.logBuffers {
		if b.burstBytesUsed -= logBytesPerInterval; b.burstBytesUsed <= 0 {
			delete(s.logBuffers, a)
		}
	}
	if len(s.logBuffers) == 0 {
		s.logBuffers = nil // an idle session keeps no memory for it
		return
	}
	s.logFlushTimer = time.AfterFunc(logFlushInterval, s.onLogTimer)
}

// stopLogTimer ends the timer; s.upstreamMu is held.
func (s *session) stopLogTimer() {
	if s.logFlushTimer != nil {
		s.logFlushTimer.Stop()
		s.logFlushTimer = nil
	}
}
