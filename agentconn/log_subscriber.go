package agentconn

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler"
)

// Limits on the number of updates queued for a log subscriber, and on the size of each update.
const (
	logSubscriberQueueLen = 16
	maxLogUpdateBytes     = 16 << 10
)

// LogUpdate carries either log lines or progress to a LogSubscriber.
type LogUpdate struct {
	Job   job.ID
	Fence job.Fence
	// Lines are the attempt's log lines, in order. They are shared and must not be modified.
	Lines []job.LogLine
	// Progress is set if the handler reported progress. Its timestamp is not set.
	Progress *job.Progress
	// DroppedLines is the number of lines that were dropped since the previous update, because the
	// subscriber read too slowly. To find out which lines are missing, look for gaps in their Seq
	// numbers.
	DroppedLines int
}

// LogUpdateFromMessage converts a log or progress message to a LogUpdate.
func LogUpdateFromMessage(m *wire.Message) LogUpdate {
	if p := m.Progress; p != nil {
		return LogUpdate{
			Job:   p.Job,
			Fence: p.Fence,
			Progress: &job.Progress{
				Percent: p.Percent,
				Step:    p.CurrentStep,
				Steps:   p.TotalSteps,
				Message: p.Message,
			},
		}
	}

	update := LogUpdate{Job: m.Log.Job, Fence: m.Log.Fence, Lines: make([]job.LogLine, len(m.Log.Lines))}
	for i := range m.Log.Lines {
		update.Lines[i] = scheduler.LogLineFromWire(&m.Log.Lines[i])
	}
	return update
}

// ToWireMessage is the inverse of LogUpdateFromMessage. The message does not include DroppedLines.
func (u LogUpdate) ToWireMessage() wire.Message {
	if p := u.Progress; p != nil {
		return wire.Message{Progress: &wire.Progress{
			Job:         u.Job,
			Fence:       u.Fence,
			Percent:     p.Percent,
			CurrentStep: p.Step,
			TotalSteps:  p.Steps,
			Message:     p.Message,
		}}
	}

	log := &wire.Log{Job: u.Job, Fence: u.Fence, Lines: make([]wire.LogLine, len(u.Lines))}
	for i, line := range u.Lines {
		log.Lines[i] = wire.LogLine{
			Seq:                line.Seq,
			UnixMillis:         int64(line.Time),
			Level:              line.Level,
			Text:               line.Text,
			Continued:          line.Continued,
			DroppedLinesBefore: line.DroppedLines,
			DroppedBytesBefore: line.DroppedBytes,
		}
	}
	return wire.Message{Log: log}
}

// LogSubscriber receives a job's log lines and progress as they arrive.
type LogSubscriber struct {
	// C delivers the updates. It buffers up to 16 updates. An update holds up to about 16 KiB of
	// lines, or a single longer line.
	//
	// If C is full, the oldest update is dropped. A later update reports the number of lost lines
	// in DroppedLines.
	//
	// C is closed when you call Close or when the Hub stops.
	C <-chan LogUpdate

	hub    *Hub
	jobID  job.ID
	ctx    context.Context //nolint:containedctx // see Context
	cancel context.CancelFunc

	mu      sync.Mutex
	updates chan LogUpdate
	closed  bool
}

// SubscribeLog subscribes to a job's future log lines and progress from agents on this node. The
// caller must close the LogSubscriber.
func (h *Hub) SubscribeLog(id job.ID) *LogSubscriber {
	updates := make(chan LogUpdate, logSubscriberQueueLen)
	s := &LogSubscriber{C: updates, updates: updates, hub: h, jobID: id}
	s.ctx, s.cancel = context.WithCancel(h.stopped)
	h.logSubscribers.add(id, s)
	context.AfterFunc(s.ctx, s.Close)
	return s
}

// Context returns a context that ends when the subscriber is closed.
func (s *LogSubscriber) Context() context.Context { return s.ctx }

// Enqueue queues an update without blocking. If the queue is full, it drops the oldest update.
func (s *LogSubscriber) Enqueue(update LogUpdate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}

	if len(s.updates) == cap(s.updates) {
		select {
		case old := <-s.updates:
			update.DroppedLines += old.DroppedLines + len(old.Lines)
			s.hub.metrics.subscriberLinesDropped.Add(float64(len(old.Lines)))
		default: // the subscriber has emptied the queue
		}
	}
	s.updates <- update // cannot block: there is room now, and s.mu keeps other senders out
}

// Close ends the subscription. It may be called more than once.
func (s *LogSubscriber) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.closed = true
		close(s.updates)
		s.cancel()
		s.hub.logSubscribers.remove(s.jobID, s)
	}
}

// publishToLogSubscribers publishes the log lines and progress updates in msgs, but only for
// attempts that are assigned to this agent.
func (s *session) publishToLogSubscribers(msgs []wire.Message) {
	if s.hub.logSubscribers.count.Load() == 0 {
		return
	}
	for i := range msgs {
		if m := &msgs[i]; m.Log != nil || m.Progress != nil {
			key, _ := attemptWithOutput(m)
			if _, assigned := s.assignedAttemptMask(key); assigned {
				s.hub.publishLog(key.jobID, m)
			}
		}
	}
}

// publishLog sends a log or progress message to a job's subscribers, in pieces of about maxLogUpdateBytes.
func (h *Hub) publishLog(id job.ID, m *wire.Message) {
	subscribers := h.logSubscribers.get(id)
	if len(subscribers) == 0 {
		return
	}

	update := LogUpdateFromMessage(m)
	lines := update.Lines
	// Send at least one update, because a progress update has no lines.
	for {
		n := linesInNextUpdate(lines)
		update.Lines = lines[:n:n]
		lines = lines[n:]
		for _, s := range subscribers {
			s.Enqueue(update)
		}
		if len(lines) == 0 {
			return
		}
	}
}

// linesInNextUpdate returns how many of the first lines fit in maxLogUpdateBytes. The first line always fits.
func linesInNextUpdate(lines []job.LogLine) int {
	size := 0
	for i := range lines {
		size += len(lines[i].Text) + logLineOverheadBytes
		if i > 0 && size > maxLogUpdateBytes {
			return i
		}
	}
	return len(lines)
}
