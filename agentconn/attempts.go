package agentconn

import (
	"cmp"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// attempt names one. A fence alone doesn't: one entry of the log dispatches many
// jobs.
type attempt struct {
	job   job.ID
	fence job.Fence
}

// holding is how an agent has an attempt.
type holding uint8

const (
	holdsWaiting holding = iota + 1 // acknowledged, not begun
	holdsRunning
	holdsResult // in its outbox: sent, and not acknowledged by the leader
	holdsSent   // the dispatch was written to the socket, and nothing heard since
	holdsGone   // the agent had it, and no longer lists it
)

// maxAttempts bounds what is remembered of one agent, far above what the largest
// one has been given: its slots, as many waiting, and results on their way.
const maxAttempts = 1 << 17

// maxReleased bounds how many are remembered that an agent no longer has.
const maxReleased = 256

// attempts is what a node knows of the attempts that an agent has. session.mu guards it.
type attempts struct {
	state map[attempt]holding
	// claimed are those of state that only the agent has spoken of: they were neither given
	// to it in this session, nor in its hello.
	claimed map[attempt]struct{}
	// released are the last ones that the agent no longer has, as many as may be on their way once
	// more; at is the place of the next one. strange counts claims that are not among them.
	released []attempt
	at       int
	strange  int
}

// track updates what the agent has by what it says. It returns false when that cannot be
// true.
func (s *session) track(msgs []wire.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempts.strange = 0
	for i := range msgs {
		if h := msgs[i].Heartbeat; h != nil {
			s.beats.last = h.Seq
			now := time.Now()
			if now.Sub(s.beat) < beatEvery {
				s.useless++
			}
			s.beat = now
		}
		s.attempts.track(&msgs[i])
	}
	s.useless += claimNoise * s.attempts.strange
	return len(s.attempts.state) <= maxAttempts
}

func (l *attempts) track(m *wire.Message) {
	if l.state == nil {
		l.state = make(map[attempt]holding)
	}
	switch {
	case m.Ack != nil:
		a := attempt{m.Ack.Job, m.Ack.Fence}
		l.claim(a)
		if h := l.state[a]; h == 0 || h == holdsSent {
			l.state[a] = holdsWaiting
		}
	case m.Result != nil:
		a := attempt{m.Result.Job, m.Result.Fence}
		l.claim(a)
		l.state[a] = holdsResult
	case m.Start != nil:
		a := attempt{m.Start.Job, m.Start.Fence}
		l.claim(a)
		if l.state[a] != holdsResult {
			l.state[a] = holdsRunning
		}
	case m.Reject != nil:
		l.release(wire.Held{Job: m.Reject.Job, Fence: m.Reject.Fence})
	case m.Heartbeat != nil:
		for a, h := range l.state {
			if h == holdsWaiting || h == holdsRunning {
				l.state[a] = holdsGone // until the leader has drawn its conclusions
			}
		}
		for _, h := range m.Heartbeat.Held {
			l.claim(attempt{h.Job, h.Fence})
		}
		l.hold(m.Heartbeat.Held)
		l.holdResults(m.Heartbeat.Outbox)
	case m.Hello != nil:
		l.hold(m.Hello.Held)
		l.holdResults(m.Hello.Outbox)
	}
}

// holdResults adds attempts whose results the agent lists. The leader does not deny those
// that are not the agent's, but refuses their results.
func (l *attempts) holdResults(list []wire.Held) {
	for _, h := range list {
		a := attempt{h.Job, h.Fence}
		l.claim(a)
		l.state[a] = holdsResult
	}
}

// claim marks an attempt as claimed if it is not known yet.
func (l *attempts) claim(a attempt) {
	if l.state[a] == 0 {
		if l.claimed == nil {
			l.claimed = make(map[attempt]struct{})
		}
		l.claimed[a] = struct{}{}
		if !slices.Contains(l.released, a) {
			l.strange++
		}
	}
}

// given reports whether the attempt was given to the agent: in this session, or the leader
// has not denied it since the agent listed it in its hello.
func (l *attempts) given(a attempt) bool {
	_, claimed := l.claimed[a]
	return l.state[a] != 0 && !claimed
}

// sent marks an attempt whose dispatch is about to be written to the agent.
func (l *attempts) sent(a attempt) {
	delete(l.claimed, a)
	if l.state[a] == 0 {
		l.state[a] = holdsSent
	}
}

// hold adds attempts that the agent lists. Some may be there with their results already.
func (l *attempts) hold(list []wire.Held) {
	for _, h := range list {
		a := attempt{h.Job, h.Fence}
		switch {
		case l.state[a] == holdsResult:
		case h.Waiting:
			l.state[a] = holdsWaiting
		default:
			l.state[a] = holdsRunning
		}
	}
}

// release removes attempts that the agent no longer has.
func (l *attempts) release(list ...wire.Held) {
	for _, h := range list {
		a := attempt{h.Job, h.Fence}
		if _, claimed := l.claimed[a]; !claimed && l.state[a] == holdsResult {
			l.remember(a)
		}
		delete(l.state, a)
		delete(l.claimed, a)
	}
}

// remember keeps an attempt whose result the agent may send once more.
func (l *attempts) remember(a attempt) {
	if len(l.released) < maxReleased {
		l.released = append(l.released, a)
		return
	}
	l.released[l.at] = a
	l.at = (l.at + 1) % maxReleased
}

// holdings is what the agent has, for a leader that doesn't know.
type holdings struct {
	held, outbox []wire.Held
	// sent are dispatches that are on their way to it, or were and it does not list.
	sent []wire.Held
	// welcomed means that the agent has got its welcome.
	welcomed bool
	// number is the highest number that the agent can have seen in this session.
	number uint64
}

func (s *session) holdings() (all holdings) {
	s.mu.Lock()
	all.welcomed, all.number = s.welcomed, s.beats.number
	for a, h := range s.attempts.state {
		x := wire.Held{Job: a.job, Fence: a.fence, Waiting: h == holdsWaiting}
		switch h {
		case holdsResult:
			all.outbox = append(all.outbox, x)
		case holdsSent, holdsGone:
			all.sent = append(all.sent, x)
		default:
			all.held = append(all.held, x)
		}
	}
	for i := range s.queue.msgs {
		if d := s.queue.msgs[i].Dispatch; d != nil && s.attempts.state[attempt{d.Job, d.Fence}] == 0 {
			all.sent = append(all.sent, wire.Held{Job: d.Job, Fence: d.Fence})
		}
	}
	s.mu.Unlock()
	sortHeld(all.held)
	sortHeld(all.outbox)
	sortHeld(all.sent)
	return all
}

// numbered reports whether the agent was sent a number to tell of in its lists.
func (s *session) numbered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.beats.numbered
}

// answered is the last heartbeat that the leader has answered.
func (s *session) answered() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.beats.answered
}

// reached lists every attempt that the agent may have got and has not handed back,
// when nothing more is written to it.
func (s *session) reached() (list []wire.Held) {
	s.mu.Lock()
	for a := range s.attempts.state {
		list = append(list, wire.Held{Job: a.job, Fence: a.fence})
	}
	s.mu.Unlock()
	sortHeld(list)
	return list
}

func sortHeld(list []wire.Held) {
	slices.SortFunc(list, func(a, b wire.Held) int { return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.Fence, b.Fence)) })
}
