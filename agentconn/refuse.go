package agentconn

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// A dispatch that does not reach the agent is handed back to the leader, with a reject such as
// the agent might have sent: the job goes to another agent at once. The leader may send a
// dispatch twice, when it believes that the first was lost. So the node remembers what it has
// refused, and does not give the second to the agent, until the leader certainly knows of
// the reject.

// Why a dispatch is refused.
const (
	noRoom       = "the node has no room for more dispatches to the agent, which does not read fast enough"
	notWritable  = "the node cannot write the dispatch in the format that the agent has chosen"
	noSuchAgent  = "the agent's connection to the node has ended"
	endedFor     = time.Minute // how long the end of a session is remembered
	maxEnded     = 4096        // and of how many
	maxEndedHeld = 1 << 16     // with so many attempts and rejects in all
)

// refusals are the dispatches that were handed back. session.mu guards them.
type refusals struct {
	// last is the agent's last heartbeat before each.
	last map[attempt]uint64
	// unsent are rejects that the leader has not been sent yet.
	unsent []wire.Message
	// logged means that it was logged since the writer has last taken the queue.
	logged bool
}

// refuse queues a reject for a dispatch that does not reach the agent; s.mu is held. handBack
// sends it.
func (s *session) refuse(d *wire.Dispatch, why string) {
	a := attempt{d.Job, d.Fence}
	if s.refusals.last == nil {
		s.refusals.last = make(map[attempt]uint64)
	}
	s.refusals.last[a] = s.beats.last
	s.refusals.unsent = append(s.refusals.unsent, wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence, Reason: why}})
	s.hub.metrics.dispatchDropped.Inc()
	if !s.refusals.logged {
		s.refusals.logged = true
		s.hub.log.Warn("dispatches handed back to the leader", obs.Agent(s.agent), obs.Session(s.id), obs.Reason(why))
	}
}

// notWritten hands back a dispatch that the writer could not write.
func (s *session) notWritten(d *wire.Dispatch) {
	if d == nil {
		return
	}
	s.mu.Lock()
	s.attempts.release(wire.Held{Job: d.Job, Fence: d.Fence})
	s.refuse(d, notWritable)
	s.mu.Unlock()
	s.handBack()
}

// forgetBefore forgets what was refused before a heartbeat that the leader has answered: the
// rejects were sent before it.
func (r *refusals) forgetBefore(seq uint64) {
	for a, beat := range r.last {
		if beat < seq {
			delete(r.last, a)
		}
	}
}

// handBack sends the queued rejects to the leader, if they have not been sent meanwhile.
func (s *session) handBack() {
	s.up.Lock()
	defer s.up.Unlock()
	if out := s.collectRefusals(); len(out) > 0 && !s.down {
		s.toLeader(wire.Envelope{Messages: out})
	}
}

// collectRefusals returns the queued rejects, and has them repeated like the agent's own;
// s.up is held.
func (s *session) collectRefusals() []wire.Message {
	out := s.takeRefusals()
	if len(out) > 0 {
		s.rejects.repeat(out, s.answered())
	}
	return out
}

// takeRefusals empties the queue of rejects and returns them.
func (s *session) takeRefusals() []wire.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.refusals.unsent
	s.refusals.unsent = nil
	return out
}

// endedSessions remembers how sessions have ended. If a Down got lost, the leader would keep a
// session that no longer exists, and what it sends there would be lost.
type endedSessions struct {
	mu   sync.Mutex
	list []endedSession // in the order of at
	held int            // attempts and rejects in them
}

type endedSession struct {
	env wire.Envelope
	at  time.Time
}

func (f *endedSession) held() int { return len(f.env.Sent) + len(f.env.Messages) }

// add remembers the last envelope of a session.
func (e *endedSessions) add(env wire.Envelope, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f := endedSession{env, now}
	e.list = append(e.list, f)
	e.held += f.held()
	e.trim(now)
}

// trim forgets what is old or too much.
func (e *endedSessions) trim(now time.Time) {
	n := 0
	for rest := len(e.list); rest > 0; rest-- {
		if old := &e.list[n]; now.Sub(old.at) < endedFor && rest <= maxEnded && (e.held <= maxEndedHeld || rest == 1) {
			break
		}
		e.held -= e.list[n].held()
		n++
	}
	clear(e.list[:n])
	e.list = e.list[n:]
}

// all returns those that are remembered, oldest first.
func (e *endedSessions) all(now time.Time) []wire.Envelope {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.trim(now)
	var all []wire.Envelope
	for i := range e.list {
		all = append(all, e.list[i].env)
	}
	return all
}

// undelivered answers envelopes for a session that no longer exists, if they have dispatches.
// The leader gets the session's Down again. If the node has forgotten it, as after a restart,
// it gets a Down that says so, with rejects for these dispatches.
func (h *Hub) undelivered(env *wire.Envelope) {
	late := wire.Envelope{
		Session: env.Session, Node: h.cfg.Node, Agent: env.Agent, Again: true,
		Down: &wire.Error{Code: "unknown_session", Message: noSuchAgent},
	}
	for i := range env.Messages {
		if d := env.Messages[i].Dispatch; d != nil {
			late.Messages = append(late.Messages, wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence, Reason: noSuchAgent}})
		}
	}
	if len(late.Messages) == 0 {
		return
	}
	for _, known := range h.ended.all(time.Now()) {
		if known.Session == env.Session {
			late = known
			break
		}
	}
	h.cfg.ToLeader([]wire.Envelope{late})
}
