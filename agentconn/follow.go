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
	followerUpdates = 16
	updateSize      = 16 << 10
)

// Update is what a follower of a job is shown: lines, or progress.
type Update struct {
	Job   job.ID
	Fence job.Fence
	// Lines of the attempt's log, in order. They are shared: do not change them.
	Lines []job.LogLine
	// Progress is set when the handler reported it; its At is not.
	Progress *job.Progress
	// Dropped is how many lines were dropped since the last update because they were
	// not read fast enough. The lines' Seq shows where they are missing.
	Dropped int
}

// UpdateOf returns what followers are shown of a message whose kind is for them
// (wire.ToFollowers).
func UpdateOf(m *wire.Message) Update {
	if p := m.Progress; p != nil {
		return Update{Job: p.Job, Fence: p.Fence, Progress: &job.Progress{
			Percent: p.Percent, Step: p.Step, Steps: p.Steps, Message: p.Message,
		}}
	}
	u := Update{Job: m.Log.Job, Fence: m.Log.Fence, Lines: make([]job.LogLine, len(m.Log.Lines))}
	for i, x := range m.Log.Lines {
		u.Lines[i] = job.LogLine{
			Seq: x.Seq, Time: job.Time(x.Time), Level: x.Level, Text: x.Text, Continued: x.More, DroppedLines: x.Cut, DroppedBytes: x.CutBytes,
		}
	}
	return u
}

// Message returns the message of which UpdateOf makes the update again, but for Dropped.
func (u Update) Message() wire.Message {
	if p := u.Progress; p != nil {
		return wire.Message{Progress: &wire.Progress{
			Job: u.Job, Fence: u.Fence, Percent: p.Percent, Step: p.Step, Steps: p.Steps, Message: p.Message,
		}}
	}
	l := &wire.Log{Job: u.Job, Fence: u.Fence, Lines: make([]wire.LogLine, len(u.Lines))}
	for i, x := range u.Lines {
		l.Lines[i] = wire.LogLine{
			Seq: x.Seq, Time: int64(x.Time), Level: x.Level, Text: x.Text, More: x.Continued, Cut: x.DroppedLines, CutBytes: x.DroppedBytes,
		}
	}
	return wire.Message{Log: l}
}

// Follower gets what a job logs, live.
type Follower struct {
	// C carries the updates; up to 16 of at most about 16 KiB, or one line, wait in it. When it is
	// full the oldest is dropped and counted in a later Update.Dropped. It is closed
	// by Close, and when the Hub ends.
	C <-chan Update

	all *followers
	id  job.ID
	// done is closed with the follower.
	done chan struct{}

	mu      sync.Mutex
	c       chan Update
	dropped int
	closed  bool
}

// Done is closed when the Follower is.
func (f *Follower) Done() <-chan struct{} { return f.done }

// Show adds an update that comes from another node. It does not block.
func (f *Follower) Show(u Update) {
	f.mu.Lock()
	f.dropped += u.Dropped
	f.mu.Unlock()
	f.send(u, f.all.dropped)
}

// Close ends the following. It may be called again.
func (f *Follower) Close() {
	f.all.remove(f)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		close(f.c)
		close(f.done)
	}
}

// send never blocks.
func (f *Follower) send(u Update, dropped prometheus.Counter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	for {
		u.Dropped = f.dropped
		select {
		case f.c <- u:
			f.dropped = 0
			return
		default:
		}
		select {
		case old := <-f.c:
			f.dropped += old.Dropped + len(old.Lines)
			dropped.Add(float64(len(old.Lines)))
		default:
		}
	}
}

// followers are all of a Hub, by job.
type followers struct {
	dropped prometheus.Counter
	count   atomic.Int64 // so that looking costs nothing when there are none

	mu     sync.RWMutex
	byJob  map[job.ID][]*Follower
	closed bool
}

func (l *followers) add(id job.ID) *Follower {
	c := make(chan Update, followerUpdates)
	f := &Follower{C: c, c: c, all: l, id: id, done: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		f.closed = true
		close(c)
		close(f.done)
		return f
	}
	if l.byJob == nil {
		l.byJob = make(map[job.ID][]*Follower)
	}
	l.byJob[id] = append(slices.Clip(l.byJob[id]), f)
	l.count.Add(1)
	return f
}

func (l *followers) remove(f *Follower) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.byJob[f.id], f)
	if i < 0 {
		return
	}
	l.count.Add(-1)
	if len(l.byJob[f.id]) == 1 {
		delete(l.byJob, f.id)
		return
	}
	l.byJob[f.id] = slices.Delete(slices.Clone(l.byJob[f.id]), i, i+1)
}

func (l *followers) of(id job.ID) []*Follower {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.byJob[id]
}

func (l *followers) closeAll() {
	l.mu.Lock()
	l.closed = true
	var all []*Follower
	for _, fs := range l.byJob {
		all = append(all, fs...)
	}
	l.mu.Unlock()
	for _, f := range all {
		f.Close()
	}
}

// show shows followers what of msgs concerns them and is of attempts that the leader
// has given to the agent.
func (s *session) show(msgs []wire.Message) {
	if s.hub.followers.count.Load() == 0 {
		return
	}
	given := make([]wire.Message, 0, len(msgs))
	s.mu.Lock()
	for i := range msgs {
		switch m := &msgs[i]; {
		case !s.welcomed:
		case m.Log != nil && s.attempts.given(attempt{m.Log.Job, m.Log.Fence}),
			m.Progress != nil && s.attempts.given(attempt{m.Progress.Job, m.Progress.Fence}):
			given = append(given, *m)
		}
	}
	s.mu.Unlock()
	s.hub.followers.publish(given)
}

// publish shows followers what of msgs concerns them.
func (l *followers) publish(msgs []wire.Message) {
	for i := range msgs {
		m := &msgs[i]
		var to []*Follower
		switch {
		case m.Log != nil:
			to = l.of(m.Log.Job)
		case m.Progress != nil:
			to = l.of(m.Progress.Job)
		}
		if len(to) > 0 {
			l.send(to, UpdateOf(m))
		}
	}
}

// send shows an update, its lines in pieces of a good size.
func (l *followers) send(to []*Follower, u Update) {
	for lines := u.Lines; ; {
		n, size := 0, 0
		for n < len(lines) && (n == 0 || size+len(lines[n].Text)+lineOverhead <= updateSize) {
			size += len(lines[n].Text) + lineOverhead
			n++
		}
		u.Lines, lines = lines[:n:n], lines[n:]
		for _, f := range to {
			f.send(u, l.dropped)
		}
		if len(lines) == 0 {
			return
		}
	}
}
