package agentconn

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Authorization limits what the agent on a connection may claim.
type Authorization struct {
	// Identity is the stored identity that authenticated the connection, or "" if there is none.
	Identity string
	// AdmitHello returns an error unless the agent may make the claims in a valid hello. It may
	// modify the hello. If AdmitHello is nil, the agent may claim anything.
	AdmitHello func(*wire.Hello) *job.Error
	// ServeStep answers a step that has Children or Read set, with the rights of the identity. It returns
	// nil if the agent should send the step again. Calls can be concurrent.
	ServeStep func(context.Context, *wire.Step) *wire.StepAck
}

// authorizeHello returns the reason for closing the session if the hello is not allowed.
func (s *session) authorizeHello(hello *wire.Hello) *closeReason {
	if s.authorization.AdmitHello == nil {
		return nil
	}
	if err := s.authorization.AdmitHello(hello); err != nil {
		return fatalViolation(err.Code, err.Message+"; "+err.Hint)
	}
	return nil
}

// assignedAttemptMask reports whether the leader has confirmed that the attempt belongs to this agent. Until
// the welcome arrives, the attempts in the hello are only claims. It also returns the attempt's mask, under
// the same lock, because releasing an attempt removes its mask.
func (s *session) assignedAttemptMask(key attemptKey) (mask *attemptMask, assigned bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.attempts.masks[key], s.welcomeSent && s.attempts.isAssigned(key)
}

// mayUseAgentID reports whether this node can trust the agent ID in the hello. A stored identity could
// claim another identity's agent ID, so it must wait for the leader's welcome to confirm the ID.
func (s *session) mayUseAgentID() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.welcomeSent || s.authorization.Identity == ""
}
