package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// inboxBatchSize is the maximum number of envelopes handled before the mutex is released.
const inboxBatchSize = 256

// inboxLoop handles envelopes from agents in the order of their arrival.
func (t *leaderTerm) inboxLoop(ctx context.Context) {
	var taken []wire.Envelope
	for chanutil.Wait(ctx, t.agentInbox.wakeup) {
		taken = t.agentInbox.takeAll(taken)
		for chunk := range slices.Chunk(taken, inboxBatchSize) {
			t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
				now := t.clock.now()
				for i := range chunk {
					t.handleEnvelope(&chunk[i], now, fx)
				}
			})
		}
		clear(taken)
	}
}

func (t *leaderTerm) handleEnvelope(env *wire.Envelope, now time.Duration, fx *deferredEffects) {
	t.declarations.keepDocument(env, now) // other sessions may refer to it, even if this one is rejected
	if err := t.checkAgentOwner(env); err != nil {
		t.rejectEnvelope(env, err, fx)
		return
	}
	if err := t.claimAgentID(env, now); err != nil {
		t.rejectEnvelope(env, err, fx)
		return
	}

	if env.OpenSessionHello != nil && !t.isRepeatedHello(env) {
		t.openSession(*env, now, fx)
	}

	// The flag Reannounced on a close means that the node has lost its record of the session's dispatches.
	dispatchesUnknown := env.CloseSessionError != nil && env.Reannounced
	for i := range env.Messages {
		m := &env.Messages[i]
		if dispatchesUnknown && t.attempts.isAmbiguousReject(m.Reject) {
			continue
		}
		t.handleMessage(env, m, now, fx)
	}

	if env.CloseSessionError != nil {
		t.handleSessionClosed(env, fx)
	}
}

// handleSessionClosed handles a node's report that one of its sessions has ended.
func (t *leaderTerm) handleSessionClosed(env *wire.Envelope, fx *deferredEffects) {
	a := t.agents.byKey[model.Key(env.Agent)]
	if a == nil {
		return
	}

	if !env.Reannounced {
		t.revokeUndelivered(a, env, fx)
		t.revokeAfterBye(a, env, fx)
	}
	if a.hasOpenSession(env.Session) {
		t.keepAgentIDAfterClose(a, env.CloseSessionError.Code)
		t.recordSessionEnd(a, job.AgentDisconnected, fx)
	}
}

// handleMessage handles one message from an agent. A report about an attempt is accepted from any
// of the agent's sessions, because the report's fencing token shows whether the report is stale.
// Other messages are accepted only from the current session.
func (t *leaderTerm) handleMessage(env *wire.Envelope, m *wire.Message, now time.Duration, fx *deferredEffects) {
	switch {
	case m.Result != nil:
		t.handleResult(*env, m.Result, now, fx)
		return
	case m.Heartbeat != nil:
		t.handleHeartbeat(*env, m.Heartbeat, now, fx)
		return
	}

	a := t.agents.byKey[model.Key(env.Agent)]
	if a == nil {
		return
	}

	isCurrentSession := a.hasOpenSession(env.Session)
	switch {
	case m.Ack != nil:
		t.handleAck(a, m.Ack)
	case m.Reject != nil:
		t.handleReject(a, m.Reject, now, fx)
	case m.Start != nil:
		t.handleStart(a, m.Start, now, fx)
	case m.Progress != nil:
		t.handleProgress(a, m.Progress, now, fx)
	case m.Log != nil:
		t.handleLog(a, m.Log, now, fx)
	case m.StoreOutput != nil:
		t.handleOutput(env, a, m.StoreOutput, now, fx)
	case m.Checkpoint != nil && !t.followsDroppedOutput(m.Checkpoint.Job, now):
		t.reportProposer.handleCheckpoint(a, m.Checkpoint, fx)
	case m.Step != nil && !t.followsDroppedOutput(m.Step.Job, now):
		t.reportProposer.handleStep(a, m.Step, &t.outcomePolicy, fx)
	case m.Twin != nil && isCurrentSession:
		t.reportProposer.handleTwinReport(a, m.Twin, fx)
	case m.TwinAck != nil && isCurrentSession:
		a.twinSync.ackedVersion = m.TwinAck.DesiredVersion
		a.twinSync.ackOverdue = false
	case m.Drain != nil && isCurrentSession:
		t.handleDrain(a, fx)
	case m.Bye != nil && isCurrentSession:
		t.handleBye(a, fx)
	}
}
