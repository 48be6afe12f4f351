package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// twinSight is what an agent knows of what it should be, and how its reports stand.
type twinSight struct {
	// wants means that it asks for its desired state. has is the version that it has
	// acknowledged, sent the newest that is on its way or there.
	wants     bool
	has, sent uint64
	// late means that a heartbeat has come since sent was, without an acknowledgement.
	late bool
	// saving is set while a report is on its way into the log.
	saving bool
}

func twinSightOf(h *wire.Hello) twinSight {
	if h.Twin == nil {
		return twinSight{}
	}
	return twinSight{wants: true, has: h.Twin.Version, sent: h.Twin.Version}
}

// tellTwin sends an agent its desired state, unless it has that version or is being sent it.
func (t *term) tellTwin(a *agent, fx *effects) {
	if !a.twin.wants || !a.welcomed {
		return
	}
	m := wire.Twin{}
	if row := t.s.machine.Twin(a.key); row != nil {
		m.Version, m.Desired, m.Difference = row.Desired.Version, row.Desired.State, row.Difference()
	}
	if m.Version != a.twin.sent {
		a.twin.sent, a.twin.late = m.Version, false
		fx.send(a, wire.Message{Twin: &m})
	}
}

// tellTwinAgain does so with each heartbeat: what was sent may have been lost on its way. An
// acknowledgement can be behind the first one.
func (t *term) tellTwinAgain(a *agent, fx *effects) {
	switch {
	case a.twin.sent == a.twin.has:
	case !a.twin.late:
		a.twin.late = true
	default:
		a.twin.sent = a.twin.has
		t.tellTwin(a, fx)
	}
}

// twinReported has what an agent says of itself recorded, and tells the agent. One that is
// passed over comes again: there is one at a time of an agent, and they share the room of log
// lines.
func (t *term) twinReported(a *agent, m *wire.Twin, fx *effects) {
	size := len(m.Reported)
	if a.twin.saving || t.logBacklog+size > t.s.cfg.LogBytes {
		return
	}
	a.twin.saving = true
	t.logBacklog += size
	session := a.session
	if size == 0 {
		m.Reported = job.JSON("{}") // only how it went with the desired state
	}
	c := &command.ChangeTwin{Agents: []job.Key{a.key}, Side: job.TwinReported, Patch: m.Reported, Replace: m.Replace, Seen: m.Version, Error: m.Error}
	fx.propose(c, func(r command.Result, err error, fx *effects) {
		t.logBacklog -= size
		if a.session != session {
			return // the agent says it again over its new one
		}
		a.twin.saving = false
		ack := wire.TwinAck{Seq: m.Seq}
		switch {
		case err != nil, r.Err != nil && (r.Err.Kind == job.Overloaded || r.Err.Kind == job.Unavailable):
			return // it comes again
		case r.Err != nil:
			ack.Reason = r.Err.Message
		}
		fx.send(a, wire.Message{TwinAck: &ack})
	})
}
