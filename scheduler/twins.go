package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// twinSync tracks two things for an agent's twin: sending the desired state to the agent, and
// committing the state that the agent reports.
type twinSync struct {
	// These fields track the delivery of the desired state. The subscribed field is set if the
	// agent has requested that state. sentVersion is the latest version that the leader sent, and
	// ackedVersion is the version that the agent has acknowledged.
	subscribed                bool
	ackedVersion, sentVersion uint64
	// ackOverdue is set if the agent should have acknowledged sentVersion by now but has not. An
	// acknowledgment is overdue once the agent has sent a heartbeat after the version was sent.
	ackOverdue bool
	// savingReport is set while a report is being committed.
	savingReport bool
}

func newTwinSync(h *wire.Hello) twinSync {
	if h.TwinVersion == nil {
		return twinSync{}
	}
	return twinSync{subscribed: true, ackedVersion: h.TwinVersion.Version, sentVersion: h.TwinVersion.Version}
}

// sendTwin sends an agent its desired state, unless the agent has both received the current version
// and reported on it. Every new session therefore receives the desired state, which prompts the
// agent to confirm its twin.
func (t *leaderTerm) sendTwin(a *agent, fx *deferredEffects) {
	if !a.twinSync.subscribed || a.session != sessionWelcomed {
		return
	}

	twin := wire.Twin{}
	if row := t.scheduler.machine.Twin(a.key); row != nil {
		twin.DesiredVersion = row.Desired.Version
		twin.Desired = row.Desired.State
		twin.Difference = row.Difference()
		if row.Desired.Version != 0 && row.ObservedVersion != row.Desired.Version {
			// The agent has not reported on this version. Forget that it was sent, so that it is sent again below.
			a.twinSync.sentVersion = 0
			a.twinSync.ackedVersion = 0
		}
	}

	if twin.DesiredVersion != a.twinSync.sentVersion {
		a.twinSync.sentVersion = twin.DesiredVersion
		a.twinSync.ackOverdue = false
		fx.sendToAgent(a, wire.Message{Twin: &twin})
	}
}

// resendTwin resends the desired state if the agent has not acknowledged it. Call it on each
// heartbeat.
//
// It waits for a second heartbeat before it resends. When the first heartbeat arrives, the
// acknowledgment may still be in flight.
func (t *leaderTerm) resendTwin(a *agent, fx *deferredEffects) {
	switch {
	case a.twinSync.sentVersion == a.twinSync.ackedVersion: // nothing is unacknowledged
	case !a.twinSync.ackOverdue:
		a.twinSync.ackOverdue = true
	default:
		a.twinSync.sentVersion = a.twinSync.ackedVersion // makes sendTwin treat the version as unsent
		t.sendTwin(a, fx)
	}
}

// handleTwinReport proposes the state that an agent reports for its twin, and acknowledges the
// report. Each agent has at most one report in flight.
func (rp *reportProposer) handleTwinReport(a *agent, m *wire.Twin, fx *deferredEffects) {
	size := len(m.Reported)
	if a.twinSync.savingReport || !rp.fits(size) {
		return
	}

	a.twinSync.savingReport = true
	rp.usedBytes += size
	session := a.sessionID
	if size == 0 {
		m.Reported = job.JSON("{}") // the agent sent no state, only the outcome of applying the desired state
	}

	change := &command.ChangeTwin{
		Agents:             []model.Key{a.key},
		Side:               model.TwinReported,
		Patch:              m.Reported,
		Replace:            m.ReplaceReported,
		SeenDesiredVersion: m.DesiredVersion,
		Error:              m.Error,
		Session:            session,
	}

	fx.queueProposal(change, func(r command.Result, err error, fx *deferredEffects) {
		rp.usedBytes -= size
		if a.sessionID != session {
			return // the agent resends the report in its new session
		}

		a.twinSync.savingReport = false
		isTransient := r.Err != nil && (r.Err.Kind == job.Overloaded || r.Err.Kind == job.Unavailable)
		if err != nil || isTransient {
			return // the agent resends the report
		}

		ack := wire.TwinAck{ReportSeq: m.ReportSeq}
		if r.Err != nil {
			ack.RejectionReason = r.Err.Message
		}
		fx.sendToAgent(a, wire.Message{TwinAck: &ack})
	})
}
