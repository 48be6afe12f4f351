package agent

import "time"

// lease is how long the agent may go on without hearing from the leader. It runs
// from the moment at which the heartbeat was sent that was answered last, because
// the leader can't have counted from an earlier one. All times are the agent's
// monotonic clock.
type lease struct {
	// length, margin and heartbeat are what the welcome said.
	length, margin, heartbeat time.Duration
	// base is when the last heartbeat that was answered was sent; the zero Time
	// before the first welcome.
	base time.Time
	// was is what was granted before, if a shorter lease has taken its place: it holds
	// until it is over.
	was grant
	// seq is that of the last heartbeat; sent are those without an answer.
	seq  uint64
	sent []beat
	last time.Time
}

// grant is a lease that began at a moment.
type grant struct {
	base           time.Time
	length, margin time.Duration
}

// until returns when work must have stopped whose own lease is the given one: the longer
// of that and the session's counts.
func (g *grant) until(own time.Duration) time.Time {
	length := max(own, g.length)
	return g.base.Add(length - min(g.margin, length/2))
}

type beat struct {
	seq uint64
	at  time.Time
}

// maxUnanswered bounds lease.sent. An answer to one that was forgotten renews
// nothing.
const maxUnanswered = 64

// renew begins a session: the hello, sent at the given time, was answered.
func (l *lease) renew(length, margin, heartbeat time.Duration, sent time.Time) {
	l.length, l.margin, l.heartbeat = length, margin, heartbeat
	l.sent = l.sent[:0]
	l.last = sent
	if sent.After(l.base) {
		l.base = sent
	}
}

// send numbers a heartbeat that is about to be sent.
func (l *lease) send(now time.Time) uint64 {
	l.seq++
	if len(l.sent) == maxUnanswered {
		l.sent = l.sent[:copy(l.sent, l.sent[1:])]
	}
	l.sent = append(l.sent, beat{l.seq, now})
	l.last = now
	return l.seq
}

// answered takes the answer to heartbeat seq. One that was never sent in this
// session changes nothing.
func (l *lease) answered(seq uint64) {
	for i, b := range l.sent {
		if b.seq == seq {
			if b.at.After(l.base) {
				l.base = b.at
			}
			l.sent = l.sent[:copy(l.sent, l.sent[i+1:])]
			return
		}
	}
}

// unanswered returns when the oldest heartbeat without an answer was sent.
func (l *lease) unanswered() (time.Time, bool) {
	if len(l.sent) == 0 {
		return time.Time{}, false
	}
	return l.sent[0].at, true
}

// again takes a further welcome on the same connection: the leader has changed, or the
// lease. A new leader may not answer the heartbeats that went to the old one. A shorter
// lease counts from the next heartbeat on that is answered.
func (l *lease) again(length, margin, heartbeat time.Duration) {
	if now := l.now(); length < l.length && now.until(0).After(l.was.until(0)) {
		l.was = now
	}
	l.length, l.margin, l.heartbeat = length, margin, heartbeat
	l.sent = l.sent[:0]
}

// now is what was granted last.
func (l *lease) now() grant { return grant{l.base, l.length, l.margin} }

// until returns when work must have stopped whose own lease is the given one.
func (l *lease) until(own time.Duration) time.Time {
	now := l.now()
	end := now.until(own)
	if was := l.was.until(own); !l.was.base.IsZero() && was.After(end) {
		end = was
	}
	return end
}

// valid reports whether work with that lease may be begun or go on.
func (l *lease) valid(own time.Duration, now time.Time) bool {
	return !l.base.IsZero() && now.Before(l.until(own))
}

// leaseLeft returns for how long the attempt may still be worked on, and a channel that
// is closed when that changes otherwise than by the time that passes.
func (e *executor) leaseLeft(at *attempt) (time.Duration, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.leaseChange == nil {
		e.leaseChange = make(chan struct{})
	}
	if at.leaseLost || at.revoked.Load() {
		return 0, e.leaseChange
	}
	return max(e.lease.until(at.lease).Sub(e.now()), 0), e.leaseChange
}

// leaseChanged tells those who wait for a change of a lease.
func (e *executor) leaseChanged() {
	if e.leaseChange != nil {
		close(e.leaseChange)
		e.leaseChange = nil
	}
}
