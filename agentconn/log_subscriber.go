package agentconn

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/prometheus/client_golang/prometheus"
)

// Bounds of a follower: how many updates wait for it, and how large each is.
const (
	logSubscriberQueueLen = 16
	maxLogUpdateBytes     = 16 << 10
)

// LogUpdate is what a follower of a job is shown: lines, or progress.
type LogUpdate struct {
	Job   job.ID
	Fence job.Fence
	// Lines of the attempt's log, in order. They are shared: do not change them.
	Lines []job.LogLine
	// Progress is set when the handler reported it; its At is not.
	Progress *job.Progress
	// DroppedLines is how many lines were dropped since the last update because they were
	// not read fast enough. The lines' Seq shows where they are missing.
	DroppedLines int
}

// LogUpdateFromMessage returns what followers are shown of a message whose kind is for them
// (wire.ToJobSubscribers).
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

// ToWireMessage returns the message of which LogUpdateFromMessage makes the update again, except for
// DroppedLines.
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

// LogSubscriber gets what a job logs, live.
type LogSubscriber struct {
	// C carries the updates; up to 16 of at most about 16 KiB, or one line, wait in it. When it is
	// full the oldest is dropped and counted in a later LogUpdate.DroppedLines. It is closed by Close,
	// and when the Hub ends.
	C <-chan LogUpdate

	registry *logSubscriberRegistry
	jobID    job.ID
	// done is closed with the follower.
	done chan struct{}

	mu           sync.Mutex
	updates      chan LogUpdate
	droppedLines int
	closed       bool
}

// Done is closed when the LogSubscriber is.
func (s *LogSubscriber) Done() <-chan struct{} { return s.done }

// Publish adds an update that comes from another node. It does not block.
func (s *LogSubscriber) Publish(u LogUpdate) {
	s.mu.Lock()
	s.droppedLines += u.DroppedLines
	s.mu.Unlock()
	s.enqueueDroppingOldest(u, s.registry.droppedLinesMetric)
}

// Close ends the following. It may be called again.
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

// enqueueDroppingOldest never blocks.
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

// logSubscriberRegistry are all of a Hub, by job.
type logSubscriberRegistry struct {
	droppedLinesMetric prometheus.Counter
	subscriberCount    atomic.Int64 // so that looking costs nothing when there are none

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

// publishToLogSubscribers shows followers what of msgs concerns them and is of attempts that the leader
// has given to the agent.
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

// publish shows followers what of msgs concerns them.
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

// sendInChunks shows an update, its lines in pieces of a good size.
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
