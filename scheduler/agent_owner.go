package scheduler

import (
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// checkAgentOwner returns an error if an envelope uses an agent ID that belongs to another identity.
// The agent's node has checked the same rule, but two identities can claim a new ID concurrently, and
// the node's state may be out of date.
func (t *leaderTerm) checkAgentOwner(env *wire.Envelope) *wire.Error {
	key := model.Key(env.Agent)
	a := t.agents.byKey[key]
	if a != nil && a.sessionID == env.Session {
		return nil // the session was checked when it was opened
	}

	row, _ := t.scheduler.machine.Agent(key)
	inUse := a != nil && (a.connected() || len(a.attempts) > 0)
	if inUse && a.registration.Session != "" {
		row = &a.registration // it may not be committed yet
	}

	if err := access.CheckAgentID(env.Identity, key, row, t.scheduler.machine.Enrollment(key)); err != nil {
		return &wire.Error{Code: err.Code, Message: err.Message + "; " + err.Hint, Fatal: true}
	}
	return nil
}

// rejectEnvelope discards an envelope and closes its session.
func (t *leaderTerm) rejectEnvelope(env *wire.Envelope, err *wire.Error, fx *deferredEffects) {
	t.resultBacklogBytes.Add(-envelopeResultBytes(env))
	if env.CloseSessionError == nil {
		fx.closeSession(*env, err)
	}
}
