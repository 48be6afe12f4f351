package agentconn

import (
	"slices"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/internal/wire"
)

// relay passes on what the agent sent to where the table of package wire says. What it
// returns is how to end the session when not all was right.
func (s *session) relay(msgs []wire.Message) *ending {
	jobs, followed, e := s.route(msgs)
	if len(jobs) == 0 {
		return e
	}
	if !s.track(jobs) {
		return fault("too_many_attempts", "the agent speaks of more attempts than it can have", websocket.StatusPolicyViolation, true)
	}
	if followed {
		s.show(jobs)
	}
	s.report(jobs)
	return e
}

// route returns what of msgs goes to the leader, checked and in order, and whether some of
// it is for followers too.
func (s *session) route(msgs []wire.Message) (jobs []wire.Message, followed bool, e *ending) {
	n := 0
	for i := range msgs {
		m := &msgs[i]
		kind := m.Kind()
		to := kind.Route()
		if to&wire.ToCaller != 0 {
			if e := s.exchanged(m); e != nil {
				return msgs[:n], followed, e
			}
			continue
		}
		if to&wire.ToListeners != 0 {
			s.posted(m.Post)
			continue
		}
		if to&wire.ToLeader == 0 {
			s.ignore(kind)
			continue
		}
		if e := s.check(kind, m); e != nil {
			return msgs[:n], followed, e
		}
		followed = followed || to&wire.ToFollowers != 0
		if kind == wire.KindResult {
			s.hub.outputs.end(attempt{m.Result.Job, m.Result.Fence})
		}
		if n < i {
			msgs[n] = *m
		}
		n++
		if kind == wire.KindBye {
			return msgs[:n], followed, &ending{code: "bye", reason: "the agent said goodbye", status: websocket.StatusNormalClosure}
		}
	}
	return msgs[:n], followed, nil
}

// ignore counts a message that an agent does not send, or not now, and tells the agent of
// the first one of each kind.
func (s *session) ignore(kind wire.Kind) {
	name := kind.String()
	s.hub.metrics.unexpected.WithLabelValues(name).Inc()
	s.useless++
	if s.ignored&(1<<kind) != 0 {
		return
	}
	s.ignored |= 1 << kind
	s.deliver([]wire.Message{{Error: &wire.Error{
		Code: "unexpected_message", Message: "an agent does not send " + name + " here; the node has ignored it", Ignored: name,
	}}})
}

// report gives the leader what the agent said of its jobs: log lines and progress after at
// most gatherFor, but always before the result of their attempt, the rest at once.
func (s *session) report(msgs []wire.Message) {
	s.up.Lock()
	defer s.up.Unlock()
	if refusals := s.takeRefusals(); len(refusals) > 0 {
		msgs = slices.Concat(refusals, msgs)
	}
	if out := s.batchLogs(s.rejects.repeat(msgs, s.answered())); len(out) > 0 {
		s.toLeader(wire.Envelope{Messages: out})
	}
}
