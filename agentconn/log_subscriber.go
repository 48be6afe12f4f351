package agentconn

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/prometheus/client_golang/prometheus"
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

// LogUpdateFromMessage converts a log or progress message to a LogUpdate. The message's route must
// include wire.ToJobSubscribers.
func LogUpdateFromMessage(m *wire.Message) LogUpdate {
	if p := m.Progress; p != nil {
		return LogUpdate{Job: p.Job, Fence: p.Fence, Progress: &job.Progress{
			Percent: p.Percent, Step: p.CurrentStep, Steps: p.TotalSteps, Message: p.Message,
		}}
	}
	u := LogUpdate{Job: m.Log.Job, Fence: m.Log.Fence, Lines: make([]job.LogLine, len(m.Log.Lines))}
	for i, x := range m.Log.Lines {
		u.Lines[i] = job.LogLine{
			Seq: x.Seq, Time: job.Time(x.UnixMillis), Level: x.Level, Text: x.Text, Continued: x.Continued, DroppedLines: x.DroppedLinesBefore, DroppedBytes: x.DroppedBytesBefore,
		}
	}
	return u
}

// ToWireMessage is the inverse of LogUpdateFromMessage. The message does not include DroppedLines.
func (u LogUpdate) ToWireMessage() wire.Message {
	if p := u.Progress; p != nil {
		return wire.Message{Progress: &wire.Progress{
			Job: u.Job, Fence: u.Fence, Percent: p.Percent, CurrentStep: p.Step, TotalSteps: p.Steps, Message: p.Message,
		}}
	}
	l := &wire.Log{Job: u.Job, Fence: u.Fence, Lines: make([]wire.LogLine, len(u.Lines))}
	for i, line := range u.Lines {
		l.Lines[i] = wire.LogLine{
			Seq: line.Seq, UnixMillis: int64(line.Time), Level: line.Level, Text: line.Text, Continued: line.Continued, DroppedLinesBefore: line.DroppedLines, DroppedBytesBefore: line.DroppedBytes,
		}
	}
	return wire.Message{Log: l}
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

	registry *logSubscriberRegistry
	jobID    job.ID
	// done is closed together with C.
	done chan struct{}

	mu           sync.Mutex
	updates      chan LogUpdate
	droppedLines int
	closed       bool
}

// Done returns a channel that is closed when the subscriber is closed.
func (s *LogSubscriber) Done() <-chan struct{} { return s.done }

// Enqueue queues an update that was received from another node. It does not block.
func (s *LogSubscriber) Enqueue(u LogUpdate) {
	s.mu.Lock()
	s.droppedLines += u.DroppedLines
	s.mu.Unlock()
	s.enqueueDroppingOldest(u, s.registry.droppedLinesMetric)
}

// Close ends the subscription. It may be called more than once.
func (s *LogSubscriber) Close() {
	s.registry.remove(s)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.closed = true
		close(s.updates)
		close(s.done)
	}
}

// enqueueDroppingOldest queues an update without blocking. If the queue is full, it drops the
// oldest update.
func (s *LogSubscriber) enqueueDroppingOldest(u LogUpdate, dropped prometheus.Counter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	for {
		u.DroppedLines = s.droppedLines
		select {
		case s.updates <- u:
			s.droppedLines = 0
			return
		default:
		}
		select {
		case old := <-s.updates:
			s.droppedLines += old.DroppedLines + len(old.Lines)
			dropped.Add(float64(len(old.Lines)))
		default:
		}
	}
}

// logSubscriberRegistry indexes a Hub's log subscribers by job.
type logSubscriberRegistry struct {
	droppedLinesMetric prometheus.Counter
	subscriberCount    atomic.Int64 // allows skipping the locks when there are no subscribers

	mu     sync.RWMutex
	byJob  map[job.ID][]*LogSubscriber
	closed bool
}

func (l *logSubscriberRegistry) add(id job.ID) *LogSubscriber {
	c := make(chan LogUpdate, logSubscriberQueueLen)
	s := &LogSubscriber{C: c, updates: c, registry: l, jobID: id, done: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		s.closed = true
		close(c)
		close(s.done)
		return s
	}
	if l.byJob == nil {
		l.byJob = make(map[job.ID][]*LogSubscriber)
	}
	l.byJob[id] = append(slices.Clip(l.byJob[id]), s)
	l.subscriberCount.Add(1)
	return s
}

func (l *logSubscriberRegistry) remove(s *LogSubscriber) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.byJob[s.jobID], s)
	if i < 0 {
		return
	}
	l.subscriberCount.Add(-1)
	if len(l.byJob[s.jobID]) == 1 {
		delete(l.byJob, s.jobID)
		return
	}
	l.byJob[s.jobID] = slices.Delete(slices.Clone(l.byJob[s.jobID]), i, i+1)
}

func (l *logSubscriberRegistry) forJob(id job.ID) []*LogSubscriber {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.byJob[id]
}

func (l *logSubscriberRegistry) closeAll() {
	l.mu.Lock()
	l.closed = true
	var all []*LogSubscriber
	for _, fs := range l.byJob {
		all = append(all, fs...)
	}
	l.mu.Unlock()
	for _, s := range all {
		s.Close()
	}
}

// publishToLogSubscribers publishes the log lines and progress updates in msgs, but only for
// attempts that are assigned to this agent.
func (s *session) publishToLogSubscribers(msgs []wire.Message) {
	if s.hub.logSubscribers.subscriberCount.Load() == 0 {
		return
	}
	assigned := make([]wire.Message, 0, len(msgs))
	s.mu.Lock()
	for i := range msgs {
		switch m := &msgs[i]; {
		case !s.welcomeSent:
		case m.Log != nil && s.attempts.isAssigned(attemptKey{m.Log.Job, m.Log.Fence}),
			m.Progress != nil && s.attempts.isAssigned(attemptKey{m.Progress.Job, m.Progress.Fence}):
			assigned = append(assigned, *m)
		}
	}
	s.mu.Unlock()
	s.hub.logSubscribers.publish(assigned)
}

// publish sends the log lines and progress in msgs to the subscribers of their jobs.
func (l *logSubscriberRegistry) publish(msgs []wire.Message) {
	for i := range msgs {
		m := &msgs[i]
		var to []*LogSubscriber
		switch {
		case m.Log != nil:
			to = l.forJob(m.Log.Job)
		case m.Progress != nil:
			to = l.forJob(m.Progress.Job)
		}
		if len(to) > 0 {
			l.sendInChunks(to, LogUpdateFromMessage(m))
		}
	}
}

// sendInChunks sends an update to the subscribers, split into pieces of about maxLogUpdateBytes.
func (l *logSubscriberRegistry) sendInChunks(to []*LogSubscriber, u LogUpdate) {
	for lines := u.Lines; ; {
		n, size := 0, 0
		for n < len(lines) && (n == 0 || size+len(lines[n].Text)+logLineOverheadBytes <= maxLogUpdateBytes) {
			size += len(lines[n].Text) + logLineOverheadBytes
			n++
		}
		u.Lines, lines = lines[:n:n], lines[n:]
		for _, s := range to {
			s.enqueueDroppingOldest(u, l.droppedLinesMetric)
		}
		if len(lines) == 0 {
			return
		}
	}
}
