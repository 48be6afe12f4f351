package agentconn

import (
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// How logs are gathered, so that lines written one by one cost few entries of the
// cluster's log, and an attempt that writes without end costs a bounded number.
const (
	gatherFor = time.Second // at most, from the first line
	chunkSize = 32 << 10    // bytes of a chunk, unless one line is longer
	// logBurst is how many bytes of one attempt are passed on as fast as they come, enough
	// for an agent to send again all that it keeps. After that it is logRate in each
	// gatherFor. Of what exceeds it the newest logTail bytes are kept until there is room
	// again, and the line after a gap says how long the gap is.
	logBurst = 1 << 20
	logRate  = 256 << 10
	logTail  = 64 << 10
	// lineOverhead is what a line costs beside its text.
	lineOverhead = 32
	// maxGathered bounds what waits in one session.
	maxGathered = 1 << 20
)

// gather holds log lines and progress that were not passed on yet. It is guarded
// by session.up.
type gather struct {
	open    map[attempt]*gathered
	pending int // bytes in all of open
	timer   *time.Timer
}

// gathered has the lines and progress of one attempt that wait.
type gathered struct {
	lines    []wire.LogLine
	size     int
	progress *wire.Progress
	spent    int // bytes passed on, less logRate for each gatherFor since
}

// batchLogs keeps the lines and progress of msgs for later, and returns the other messages.
// Before a result or a reject it inserts what was kept of that attempt.
func (s *session) batchLogs(msgs []wire.Message) []wire.Message {
	if len(s.open) == 0 && !hasLogs(msgs) {
		return msgs
	}
	out := make([]wire.Message, 0, len(msgs))
	for _, m := range msgs {
		switch {
		case m.Log != nil:
			out = s.gatherLog(out, m.Log)
		case m.Progress != nil:
			s.of(attempt{m.Progress.Job, m.Progress.Fence}).progress = m.Progress
		case m.Result != nil:
			out = s.passAttempt(out, attempt{m.Result.Job, m.Result.Fence})
			out = append(out, m)
		case m.Reject != nil:
			out = s.passAttempt(out, attempt{m.Reject.Job, m.Reject.Fence})
			out = append(out, m)
		default:
			out = append(out, m)
		}
	}
	if s.pending > maxGathered {
		out = s.passAll(out)
	}
	if len(s.open) > 0 && s.timer == nil {
		s.timer = time.AfterFunc(gatherFor, s.tick)
	}
	return out
}

func hasLogs(msgs []wire.Message) bool {
	for i := range msgs {
		if msgs[i].Log != nil || msgs[i].Progress != nil {
			return true
		}
	}
	return false
}

// of returns what waits of an attempt.
func (s *session) of(a attempt) *gathered {
	g := s.open[a]
	if g == nil {
		if s.open == nil {
			s.open = make(map[attempt]*gathered)
		}
		g = new(gathered)
		s.open[a] = g
	}
	return g
}

// gatherLog takes lines in, and appends chunks that are full to out.
func (s *session) gatherLog(out []wire.Message, l *wire.Log) []wire.Message {
	s.hub.metrics.logLines.Add(float64(len(l.Lines)))
	a := attempt{l.Job, l.Fence}
	g := s.of(a)
	for _, line := range l.Lines {
		if n := len(g.lines); n > 0 && line.Seq <= g.lines[n-1].Seq {
			continue // it waits here already, and was sent again
		}
		size := len(line.Text) + lineOverhead
		over := g.spent+g.size+size > logBurst
		if !over && g.size+size > chunkSize || over && g.spent+g.size <= logBurst {
			out = s.pass(out, a, g)
		}
		g.lines = append(g.lines, line)
		g.size += size
		s.pending += size
		if over {
			s.trimLines(g)
		}
	}
	return out
}

// trimLines leaves out the oldest lines that wait, until the newest are few enough.
func (s *session) trimLines(g *gathered) {
	for g.size > logTail && len(g.lines) > 1 {
		old, next := &g.lines[0], &g.lines[1]
		size := len(old.Text) + lineOverhead
		next.Cut += old.Cut + 1
		next.CutBytes += old.CutBytes + int64(len(old.Text))
		g.lines = g.lines[1:]
		g.size -= size
		s.pending -= size
		s.surplus += size
		s.hub.metrics.logDropped.Inc()
	}
}

// pass appends what waits of an attempt to out.
func (s *session) pass(out []wire.Message, a attempt, g *gathered) []wire.Message {
	if len(g.lines) > 0 {
		out = append(out, wire.Message{Log: &wire.Log{Job: a.job, Fence: a.fence, Lines: g.lines}})
		s.pending -= g.size
		g.spent += g.size
		g.lines, g.size = nil, 0
	}
	if g.progress != nil {
		out = append(out, wire.Message{Progress: g.progress})
		g.progress = nil
	}
	return out
}

// passAttempt passes on what waits of an attempt that has ended.
func (s *session) passAttempt(out []wire.Message, a attempt) []wire.Message {
	if g := s.open[a]; g != nil {
		out = s.pass(out, a, g)
		delete(s.open, a)
	}
	return out
}

func (s *session) passAll(out []wire.Message) []wire.Message {
	for a, g := range s.open {
		out = s.pass(out, a, g)
	}
	return out
}

// flush gives the leader all that waits; s.up is held.
func (s *session) flush() {
	if out := s.passAll(nil); len(out) > 0 {
		s.toLeader(wire.Envelope{Messages: out})
	}
}

// tick is called by the timer.
func (s *session) tick() {
	s.up.Lock()
	defer s.up.Unlock()
	s.timer = nil
	if s.down {
		return
	}
	s.flush()
	for a, g := range s.open {
		if g.spent -= logRate; g.spent <= 0 {
			delete(s.open, a)
		}
	}
	if len(s.open) == 0 {
		s.open = nil // an idle session keeps no memory for it
		return
	}
	s.timer = time.AfterFunc(gatherFor, s.tick)
}

// stopGathering ends the timer; s.up is held.
func (s *session) stopGathering() {
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}
