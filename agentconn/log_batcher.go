package agentconn

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Job logs are batched and rate limited. Batching saves Raft log entries when a job writes one line
// at a time. The rate limit prevents an attempt from flooding the Raft log.
const (
	logFlushInterval = time.Second // longest time that a line is buffered
	logChunkBytes    = 32 << 10    // maximum size of a batch, unless a single line is longer
	// logBurstBytes is how many bytes an attempt may log before it is rate limited. The burst is
	// large enough for an agent to resend all of its unacknowledged lines. After the burst, the
	// attempt may log logBytesPerInterval bytes per logFlushInterval.
	//
	// If an attempt exceeds the rate limit, its oldest unsent lines are dropped until at most
	// throttledLogTailBytes remain. The first line after the gap records how much was dropped.
	logBurstBytes         = 1 << 20
	logBytesPerInterval   = 256 << 10
	throttledLogTailBytes = 64 << 10
	// logLineOverheadBytes is the size charged for a line in addition to its text.
	logLineOverheadBytes = 32
	// maxBufferedLogBytes is the total size of a session's buffered log lines that triggers a flush
	// of all of them.
	maxBufferedLogBytes = 1 << 20
)

// logBatcher holds the log lines and progress that have not been sent to the leader yet. It is
// guarded by session.upstreamMu.
type logBatcher struct {
	logBuffers        map[attemptKey]*logBuffer
	bufferedLogBytes  int // total size of logBuffers
	logFlushScheduled bool
}

// logBuffer holds the unsent lines and progress of one attempt.
type logBuffer struct {
	lines          []wire.LogLine
	bufferedBytes  int
	latestProgress *wire.Progress
	burstBytesUsed int // grows with each byte sent; shrinks by logBytesPerInterval every logFlushInterval
}

// bufferLogsAndProgress buffers the log lines and progress in msgs, and returns the messages to
// send now. If msgs contains a result or reject for an attempt, the attempt's buffered lines and
// progress are inserted before that message.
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
	if len(s.logBuffers) > 0 && !s.logFlushScheduled {
		s.logFlushScheduled = true
		time.AfterFunc(logFlushInterval, s.onLogTimer)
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

// logBufferFor returns the buffer of an attempt, creating it if necessary.
func (s *session) logBufferFor(key attemptKey) *logBuffer {
	buffer := s.logBuffers[key]
	if buffer == nil {
		if s.logBuffers == nil {
			s.logBuffers = make(map[attemptKey]*logBuffer)
		}
		buffer = new(logBuffer)
		s.logBuffers[key] = buffer
	}
	return buffer
}

// bufferLog buffers the lines of log, and appends any full batches to out. Once the attempt exceeds its
// rate limit, bufferLog sends no more batches, and keeps only the newest lines for the next flush.
func (s *session) bufferLog(out []wire.Message, log *wire.Log) []wire.Message {
	s.hub.metrics.logLinesReceived.Add(float64(len(log.Lines)))
	key := attemptKey{log.Job, log.Fence}
	buffer := s.logBufferFor(key)

	isResend := false
	if len(buffer.lines) > 0 && len(log.Lines) > 0 {
		firstSeq := buffer.lines[0].Seq - buffer.lines[0].DroppedLinesBefore // dropped lines were received too
		isResend = log.Lines[0].Seq < firstSeq
	}
	if isResend {
		// The agent is resending from an earlier line, which the leader may need. The buffered
		// lines are unacknowledged too, so they will arrive again.
		s.bufferedLogBytes -= buffer.bufferedBytes
		buffer.lines = nil
		buffer.bufferedBytes = 0
	}

	buffer.lines = slices.Grow(buffer.lines, min(len(log.Lines), 16))
	for _, line := range log.Lines {
		if n := len(buffer.lines); n > 0 && line.Seq <= buffer.lines[n-1].Seq {
			continue // the agent resent a line that is already buffered
		}

		size := len(line.Text) + logLineOverheadBytes
		usedBytes := buffer.burstBytesUsed + buffer.bufferedBytes
		overBudget := usedBytes+size > logBurstBytes
		endsBatch := buffer.bufferedBytes+size > logChunkBytes
		if overBudget {
			// If this is the first line over the budget, the lines before it still fit. Send them now,
			// so that they are not dropped.
			endsBatch = usedBytes <= logBurstBytes
		}
		if endsBatch {
			out = s.flushLogBuffer(out, key, buffer)
		}

		buffer.lines = append(buffer.lines, line)
		buffer.bufferedBytes += size
		s.bufferedLogBytes += size
		if overBudget {
			s.dropOldestLogLines(buffer)
		}
	}
	return out
}

// dropOldestLogLines drops the oldest lines until the buffer fits in throttledLogTailBytes or only
// one line remains.
func (s *session) dropOldestLogLines(buffer *logBuffer) {
	for buffer.bufferedBytes > throttledLogTailBytes && len(buffer.lines) > 1 {
		old, next := &buffer.lines[0], &buffer.lines[1]
		size := len(old.Text) + logLineOverheadBytes
		next.DroppedLinesBefore += old.DroppedLinesBefore + 1
		next.DroppedBytesBefore += old.DroppedBytesBefore + int64(len(old.Text))
		buffer.lines = buffer.lines[1:]
		buffer.bufferedBytes -= size
		s.bufferedLogBytes -= size
		s.droppedLogBytes += size
		s.hub.metrics.logLinesDropped.Inc()
	}
}

// flushLogBuffer appends an attempt's buffered lines and progress to out.
func (s *session) flushLogBuffer(out []wire.Message, key attemptKey, buffer *logBuffer) []wire.Message {
	if len(buffer.lines) > 0 {
		out = append(out, wire.Message{Log: &wire.Log{Job: key.jobID, Fence: key.fence, Lines: buffer.lines}})
		s.bufferedLogBytes -= buffer.bufferedBytes
		buffer.burstBytesUsed += buffer.bufferedBytes
		buffer.lines = nil
		buffer.bufferedBytes = 0
	}
	if buffer.latestProgress != nil {
		out = append(out, wire.Message{Progress: buffer.latestProgress})
		buffer.latestProgress = nil
	}
	return out
}

// flushAttemptLogs flushes and deletes the buffer of an attempt that has ended.
func (s *session) flushAttemptLogs(out []wire.Message, key attemptKey) []wire.Message {
	if buffer := s.logBuffers[key]; buffer != nil {
		out = s.flushLogBuffer(out, key, buffer)
		delete(s.logBuffers, key)
	}
	return out
}

func (s *session) flushAllLogs(out []wire.Message) []wire.Message {
	for key, buffer := range s.logBuffers {
		out = s.flushLogBuffer(out, key, buffer)
	}
	return out
}

// sendBufferedLogs sends all buffered lines and progress to the leader. s.upstreamMu must be held.
func (s *session) sendBufferedLogs() {
	if out := s.flushAllLogs(nil); len(out) > 0 {
		s.sendToLeader(wire.Envelope{Messages: out})
	}
}

// onLogTimer flushes all buffers and replenishes each attempt's rate limit.
func (s *session) onLogTimer() {
	s.upstreamMu.Lock()
	defer s.upstreamMu.Unlock()
	s.logFlushScheduled = false
	if s.closeSentToLeader {
		return
	}

	s.sendBufferedLogs()
	// An empty buffer still records how much of the burst is used, so it stays until the burst has recovered.
	for key, buffer := range s.logBuffers {
		buffer.burstBytesUsed -= logBytesPerInterval
		if buffer.burstBytesUsed <= 0 {
			delete(s.logBuffers, key)
		}
	}

	if len(s.logBuffers) == 0 {
		s.logBuffers = nil // free the map while the session is idle
		return
	}
	s.logFlushScheduled = true
	time.AfterFunc(logFlushInterval, s.onLogTimer)
}

// droppedLogBytesPerSecond is the maximum rate at which the node reads log lines that it then has to
// drop. It is generous, because the agent's heartbeats can be queued behind megabytes of logs.
const droppedLogBytesPerSecond = 16 << 20

// pauseForDroppedLogs sleeps to enforce droppedLogBytesPerSecond. The pause slows down the job's
// handler, as if the handler were writing its logs to a slow pipe.
func (s *session) pauseForDroppedLogs() {
	pause := time.Duration(s.droppedLogBytes) * time.Second / droppedLogBytesPerSecond
	if pause >= time.Millisecond {
		s.droppedLogBytes = 0
		time.Sleep(pause)
	}
}
