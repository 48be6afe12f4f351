package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/census"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// getOrAddAgent returns the agent with the given key, creating the agent if needed. A new agent has
// no session. Its initial lease duration is Settings.LongestLease, because an earlier leader may
// have granted a lease that long.
func (t *leaderTerm) getOrAddAgent(key model.Key) *agent {
	if a := t.agents.byKey[key]; a != nil {
		return a
	}
	a := t.agents.add(key)
	t.credits.initAgent(a)
	t.leases.start(a, t.settings.LongestLease.Duration(), t.clock.now())
	return a
}

// removeAgentIfGone removes an agent if it is still disconnected. The agent's lease must have
// expired, and the agent must have no attempts.
func (t *leaderTerm) removeAgentIfGone(a *agent) {
	if t.agents.removeIfDisconnected(a) {
		t.leases.stop(a)
		t.placement.disableAgent(a)
	}
}

// isNewAgent reports whether the state machine has no record of an agent with this key. This
// matters after the lease setting is reduced: a known agent may still hold an older, longer lease,
// but a new agent cannot.
func (t *leaderTerm) isNewAgent(key model.Key) bool {
	_, err := t.scheduler.machine.Agent(key)
	return errors.Is(err, job.ErrAgentNotFound)
}

// isNewProcess reports whether env opens the first session of an agent's process.
func isNewProcess(env *wire.Envelope) bool {
	return !env.Reannounced && env.OpenSessionHello.HighestDispatchSeq == 0
}

// isRepeatedHello reports whether env announces a new session whose welcome is already pending. A node
// sends a hello twice if the agent connects just before a new leader requests all sessions.
func (t *leaderTerm) isRepeatedHello(env *wire.Envelope) bool {
	a := t.agents.byKey[model.Key(env.Agent)]
	if a == nil || a.sessionID != env.Session || env.Reannounced {
		return false
	}
	return a.session == sessionOpened && !a.registrationRejected
}

// openSession handles a session that is new to this leader. Either the agent has just connected, or
// the agent's node is announcing an existing session. The agent is welcomed once its registration
// is committed.
func (t *leaderTerm) openSession(env wire.Envelope, now time.Duration, fx *deferredEffects) {
	if err := t.checkAgentCluster(env); err != nil {
		fx.closeSession(env, err)
		return
	}

	_, alreadyKnown := t.agents.byKey[model.Key(env.Agent)]
	a := t.getOrAddAgent(model.Key(env.Agent))
	if !alreadyKnown && isNewProcess(&env) && t.isNewAgent(a.key) {
		a.lease.resetForNewAgent(t.settings.Lease.Duration(), now)
	}

	if env.Reannounced && a.sessionID != "" && a.sessionID != env.Session {
		// The agent may have replaced this session, so the announced list of attempts may be out of
		// date. Report a replacement only if the other session is open. A session that is only
		// stored can be the older one, for example if it came from a backup.
		if a.connected() {
			fx.closeSession(env, sessionReplacedError())
		} else {
			fx.closeSession(env, unknownSessionError())
		}
		return
	}
	if a.connected() && a.sessionID != env.Session {
		t.replaceSession(a, fx)
	}

	t.placement.disableAgent(a)
	// stored is the registration that is known to be committed, if any.
	stored := t.agents.unannouncedRows[a.key]
	delete(t.agents.unannouncedRows, a.key)
	if a.session == sessionWelcomed && !a.registrationRejected {
		stored = new(a.registration)
	}

	t.resetSession(a, &env)

	// Remember the lease, so that the renewal can be undone if the registration fails.
	renewedAt, leaseEnd := a.lease.renewedAt, a.lease.expiresAt
	t.leases.renew(a, now)
	t.updateRegistration(a, &env, fx)

	drop := t.rebindAttemptsToSession(a, env, now, fx)
	session := env.Session

	if stored != nil && sameRegistration(stored, &a.registration) {
		// The registration is unchanged, so nothing needs to be written. The session was only
		// announced again because the leader changed or a link between nodes was lost.
		t.leaderConfirmQueue.afterConfirmation(func(_ time.Duration, fx *deferredEffects) {
			switch {
			case !a.hasOpenSession(session):
			case len(drop) == 0 && t.canResume(a, env.Resumption):
				t.resumeSession(a, env.Resumption, fx)
			default:
				t.sendWelcome(a, env.Reannounced, drop, fx)
			}
		})
		return
	}

	t.proposeAgentRegistration(a, fx, func(err error, fx *deferredEffects) {
		hasAttemptsOnFullDisk := leader.IsDiskFull(err) && len(a.attempts) > 0
		if err == nil || hasAttemptsOnFullDisk {
			// If the disk is full, the registration was not written. Welcome the agent anyway if it
			// has attempts, so that it can deliver results and receive cancellations.
			//
			// Registrations are refused on a full disk because an agent can reconnect any number of
			// times. Writing each registration could use up the remaining space.
			t.declarations.afterCount(a, fx, func(fx *deferredEffects) {
				if a.hasOpenSession(session) {
					t.sendWelcome(a, env.Reannounced, drop, fx)
				}
			})
			return
		}

		if a.lease.renewedAt == now { // nothing else has renewed the lease since
			// The agent was not welcomed, so undo the lease renewal that this connection caused. A
			// failed reconnect must not extend the lease.
			t.leases.rollBackRenewal(a, renewedAt, leaseEnd)
		}
		fx.closeSession(a.newEnvelope(), registrationError(err))
	})
}

// resetSession makes the session that env opens the agent's current one, and clears the state of the previous one.
func (t *leaderTerm) resetSession(a *agent, env *wire.Envelope) {
	if a.sessionID != env.Session {
		a.connectedAt = time.Now()
	}
	a.sessionID = env.Session
	a.nodeID = env.Node
	a.session = sessionOpened

	a.leaseExpired = false
	a.byeReceived = false
	a.seenSeqs.firstWelcomeSeq = 0
	a.seenSeqs.firstUnseenSeq = 0
	a.sentStopOrderIndex = 0
	t.sequencer.skipPastSeenSeq(a, env.OpenSessionHello.HighestDispatchSeq)
	a.twinSync = newTwinSync(env.OpenSessionHello)
}

// updateRegistration replaces the agent's registration in memory with the one in env's hello.
func (t *leaderTerm) updateRegistration(a *agent, env *wire.Envelope, fx *deferredEffects) {
	row := agentRowFromHello(*env)
	firstSeenAt := a.registration.FirstSeenAt
	draining := a.registration.Session == env.Session && a.registration.Status == job.AgentDraining
	if row.Process != a.registration.Process && a.registration.Session != "" {
		a.markAttemptsAfterRestart()
	}

	a.registration = row
	a.pinVersions = pinVersionsOf(&row)
	a.program = census.ProgramOf(&row, env.DeclarationsDigest)
	t.declarations.requestCount(a.program)
	a.remoteTimeouts = remoteTimeoutsOf(row.Capabilities)
	t.setHandlerStatuses(a, env.OpenSessionHello.Handlers)

	if draining {
		a.registration.Status = job.AgentDraining // the agent started draining after it sent this hello
	}
	a.registration.FirstSeenAt = firstSeenAt
	a.registration.ConnectedAt = job.TimeOf(a.connectedAt)
	t.loadCordonAndLabelsOnConnect(a, env, fx)
}

// checkAgentCluster rejects an agent whose previous session was with an unrelated cluster. That
// cluster may have issued the same job IDs and fencing tokens as this one. A cluster counts as
// related if this cluster was recovered from its data.
func (t *leaderTerm) checkAgentCluster(env wire.Envelope) *wire.Error {
	machine, id := t.scheduler.machine, env.OpenSessionHello.ClusterID
	if id == "" || id == machine.ClusterID() {
		return nil
	}
	if row := machine.Settings(); row != nil && slices.Contains(row.FormerClusterIDs, id) {
		return nil
	}
	return &wire.Error{
		Code: wire.CodeOtherCluster,
		Message: fmt.Sprintf("the agent was last connected to cluster %s, but this is cluster %s; "+
			"the agent must discard its attempts and results, and then reconnect", id, machine.ClusterID()),
	}
}

// proposeAgentRegistration proposes the agent's registration and passes the outcome to the done
// callback. If the session has ended by then, the callback is not called.
func (t *leaderTerm) proposeAgentRegistration(a *agent, fx *deferredEffects, done func(error, *deferredEffects)) {
	session := a.sessionID
	a.registrationRejected = false
	fx.queueProposal(&command.SetAgent{Agent: a.registration}, func(r command.Result, err error, fx *deferredEffects) {
		if err == nil && r.Err != nil {
			err = r.Err
		}

		if e, ok := errors.AsType[*job.Error](err); ok && e.Kind != job.Unknown && a.sessionID == session {
			a.registrationRejected = true
			// The registration was rejected, so the stored row still describes an earlier session.
			// Mark that session as disconnected here, because no other code will do so.
			if row, err := t.scheduler.machine.Agent(a.key); err == nil && !row.Status.Offline() {
				fx.queueProposal(&command.EndAgentSession{
					AgentKey: string(a.key),
					Session:  row.Session,
					Status:   job.AgentDisconnected,
				}, nil)
			}
		}

		if a.hasOpenSession(session) {
			done(err, fx)
		}
	})
}

// retryRegistration tries again to store a registration that was rejected because the disk was
// full. The agent has been welcomed in the meantime, but it receives no new jobs until the
// registration is stored.
func (t *leaderTerm) retryRegistration(a *agent, fx *deferredEffects) {
	if !a.registrationRejected || a.session != sessionWelcomed {
		return
	}
	t.proposeAgentRegistration(a, fx, func(err error, fx *deferredEffects) {
		switch {
		case err == nil:
			const reannounced = true // the session has already had its first welcome
			t.sendWelcome(a, reannounced, nil, fx)
		case !leader.IsDiskFull(err):
			fx.closeSession(a.newEnvelope(), registrationError(err))
		}
	})
}

// proposeOffline proposes a command that marks the agent's latest session as ended. If the session
// was never stored, it does nothing.
func (a *agent) proposeOffline(status job.AgentStatus, fx *deferredEffects) {
	if !a.registrationRejected {
		fx.queueProposal(&command.EndAgentSession{AgentKey: string(a.key), Session: a.sessionID, Status: status}, nil)
	}
}

// registrationError converts a failed registration to an error for the agent. The error is fatal if
// the registration itself is unacceptable. Otherwise the agent reconnects.
func registrationError(err error) *wire.Error {
	e, ok := errors.AsType[*job.Error](err)
	if !ok || e.Kind == job.Unknown || e.Kind == job.Unavailable {
		return &wire.Error{Code: "unavailable", Message: "the registration could not be stored; reconnect"}
	}
	return &wire.Error{
		Code:    e.Code,
		Message: e.Message,
		Fatal:   e.Kind != job.TooLarge && e.Kind != job.Overloaded && e.Kind != job.NotFound,
	}
}

// replaceSession closes an agent's current session because the same process has opened a new one,
// usually after losing its node.
func (t *leaderTerm) replaceSession(a *agent, fx *deferredEffects) {
	t.log.Info("session replaced", obs.Agent(a.id), obs.Session(a.sessionID), obs.Node(a.nodeID))
	fx.closeSession(a.newEnvelope(), sessionReplacedError())
	t.keepAgentID(a)
}

// sessionReplacedError returns the error for closing a session that a newer one has replaced.
func sessionReplacedError() *wire.Error {
	return &wire.Error{Code: "replaced", Message: "this connection was replaced by a newer connection with the same agent ID"}
}

// unknownSessionError returns the error for closing a session that the leader has no record of.
func unknownSessionError() *wire.Error {
	return &wire.Error{Code: "unknown_session", Message: "the leader has no record of this session; reconnect"}
}

func agentRowFromHello(env wire.Envelope) model.Agent {
	hello := env.OpenSessionHello
	queues := hello.Queues
	if len(queues) == 0 {
		queues = []string{job.DefaultQueue}
	}

	status := job.AgentReady
	if hello.Draining {
		status = job.AgentDraining
	}

	namespace, id := model.Key(env.Agent).Split()
	return model.Agent{
		Namespace:    namespace,
		ID:           id,
		Name:         cmp.Or(hello.Name, id),
		Group:        hello.Group,
		Labels:       job.LabelsOf(hello.Labels),
		Capabilities: hello.Capabilities,
		Queues:       queues,
		Slots:        max(1, hello.Slots),
		Resources:    job.ResourcesOf(hello.Resources).Positive(),
		Version:      hello.AgentVersion,
		TrustedCAs:   hello.TrustedCAs,
		Identity:     env.Identity,
		Status:       status,
		Session:      env.Session,
		Process:      hello.Process,
		Node:         env.Node,
		GeneratedID:  hello.GeneratedID,
		System:       hello.System,
		Address:      env.Address,
	}
}

// sameRegistration reports whether a and b describe the same session with the same status. The other
// fields come from the hello, which an agent sends once per session. A row may predate gate.Resources, though.
func sameRegistration(a, b *model.Agent) bool {
	return a.Session == b.Session && a.Node == b.Node && a.Status == b.Status && slices.Equal(a.Resources, b.Resources)
}

// canResume reports whether a welcome would be redundant: the agent has nothing to resend, has the
// current settings, and holds every attempt that is assigned to it.
func (t *leaderTerm) canResume(a *agent, r *wire.Resumption) bool {
	if r == nil || r.LeaseMillis != int64(t.settings.Lease) || r.RestoreIndex != t.settings.RestoreIndex {
		return false
	}
	return !slices.ContainsFunc(a.attempts, func(att *attempt) bool { return att.lastAssignedListID != a.lastAssignedListID })
}

// resumeSession takes over a session without sending the agent a welcome.
//
// This cannot make two agents run one job, because it neither extends the agent's deadline nor
// finishes an attempt. The omitted welcome still takes a sequence number. An agent that reports a
// higher number has therefore received the identical earlier welcome, and no earlier leader's
// dispatch is still in transit to it. See docs/decisions/0048-fleet-failover.md.
func (t *leaderTerm) resumeSession(a *agent, r *wire.Resumption, fx *deferredEffects) {
	a.lease.offerDuration(t.settings.Lease.Duration(), t.sequencer.next(a))
	a.seenSeqs.welcomeOmitted = true
	t.setGauges(a, r.Gauges)
	t.activateSession(a, fx)
}

// sendWelcome confirms the agent's registration and activates its session.
func (t *leaderTerm) sendWelcome(a *agent, reannounced bool, drop []wire.AssignedAttempt, fx *deferredEffects) {
	seq := t.sendWelcomeWithLease(a, drop, fx)
	if !reannounced {
		a.seenSeqs.firstWelcomeSeq = seq
	}
	t.activateSession(a, fx)
}

// activateSession sends the messages that were waiting for the welcome. If the agent is ready, it
// becomes eligible for dispatch.
func (t *leaderTerm) activateSession(a *agent, fx *deferredEffects) {
	a.session = sessionWelcomed
	a.seenSeqs.latestWelcomeSeq = a.lease.offerWelcomeSeq
	a.lease.ackedHeartbeatAt = 0

	now := t.clock.now()
	for _, att := range a.attempts {
		if att.dispatchSeq == 0 && att.phase != phaseUnsent {
			// An earlier leader sent the dispatch, so number it as if it were sent with this welcome.
			att.dispatchSeq = t.sequencer.highestIssued(a)
		}
		if att.cancelRequested && att.phase != phaseUnsent {
			t.sendCancel(att, now, fx) // the agent may hold even an attempt that appears to be lost in transit
		}
		t.sendIfUndelivered(att, now, fx)
	}

	t.sendTwin(a, fx)
	t.sendStopOrderIfDue(a, fx)
	if a.registrationRejected || a.registration.Status != job.AgentReady {
		return
	}

	// Enable the agent only after the welcome is in the outbox. Otherwise, another goroutine could
	// send a dispatch ahead of the welcome.
	fx.afterUnlock = append(fx.afterUnlock, func(ctx context.Context) {
		t.withLockThenRunEffects(ctx, func(*deferredEffects) {
			stillReady := a.session == sessionWelcomed && a.registration.Status == job.AgentReady
			if stillReady && a.class == nil {
				t.placement.enableAgent(a)
			}
		})
	})
}

// recordSessionEnd marks the agent as disconnected and proposes its new status. The agent's lease
// remains valid until it expires.
func (t *leaderTerm) recordSessionEnd(a *agent, status job.AgentStatus, fx *deferredEffects) {
	t.markDisconnected(a, fx)
	a.proposeOffline(status, fx)
}

// handleBye handles an agent's clean shutdown. Just before the bye message, the agent sends a list
// of the attempts that it still holds.
//
// An attempt that the agent received but did not list is no longer running, so handleBye ends it
// without waiting for the lease to expire. Dispatches that may still be in transit are handled
// later, when the session closes.
func (t *leaderTerm) handleBye(a *agent, fx *deferredEffects) {
	for _, att := range a.attempts {
		isListed := att.lastAssignedListID == a.lastAssignedListID && att.lastAssignedListID != 0
		mayBeInTransit := att.dispatchSeq == 0 || att.dispatchSeq > a.seenSeqs.seenSeq
		switch {
		case isListed, mayBeInTransit, att.phase.finishingOrFinished(), att.phase == phaseUnsent:
		case att.phase.acknowledged():
			t.finishAsLost(att, "the agent shut down without finishing the attempt", fx)
		default:
			t.revokeAttempt(att, "the agent left before it received the dispatch", fx)
		}
	}

	a.byeReceived = true
	a.idClaim.keptUntil = 0
	t.placement.recheckStickyGroups(a)
	t.recordSessionEnd(a, job.AgentLeft, fx)
}

// markDisconnected stops dispatching to the agent, and revokes the attempts whose dispatch was
// never sent. The agent keeps its other attempts until its lease expires or it reconnects.
func (t *leaderTerm) markDisconnected(a *agent, fx *deferredEffects) {
	t.placement.disableAgent(a)
	a.session = sessionClosed
	for _, att := range a.attempts {
		t.credits.releaseUnackedBytes(att)
		if att.phase == phaseUnsent {
			t.revokeAttempt(att, "the agent disconnected before the job was sent to it", fx)
		}
	}
}

// handleDrain stops dispatching to an agent that has started draining.
func (t *leaderTerm) handleDrain(a *agent, fx *deferredEffects) {
	if a.registration.Status == job.AgentDraining {
		return
	}
	t.placement.disableAgent(a)
	a.registration.Status = job.AgentDraining
	t.placement.recheckStickyGroups(a)
	fx.queueProposal(&command.SetAgent{Agent: a.registration}, nil)
}
