package agentconn

import (
	"context"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// holdForStorage keeps a chunk until the leader has stored it, and reports whether the attempt's output should be sent
// now. r.mu must be held.
func (r *outputRegistry) holdForStorage(output *attemptOutput, chunk *wire.Chunk) (isDue bool) {
	unstored := &output.unstored
	otherBytes := r.totalBytes - unstored.memoryBytes
	isDue = unstored.add(chunk)

	// The newest batch always stays, because the leader may be holding back a step until it arrives.
	for len(unstored.batches) > 1 && otherBytes+unstored.memoryBytes > 2*r.maxTotalBytes {
		unstored.dropOldest()
	}
	r.totalBytes = otherBytes + unstored.memoryBytes
	return isDue
}

// markOutputDue makes an attempt's unstored output precede the messages of the current frame.
func (s *session) markOutputDue(key attemptKey) {
	if s.hub.jobOutputs.outputCount.Load() > 0 {
		s.dueOutputs = append(s.dueOutputs, key)
	}
}

// takeDueOutput returns the messages for the attempts that were passed to markOutputDue.
func (s *session) takeDueOutput() []wire.Message {
	if len(s.dueOutputs) == 0 {
		return nil
	}
	keys := s.dueOutputs
	s.dueOutputs = nil
	return s.unstoredOutputOf(keys...)
}

// unstoredOutputOf returns one message for each of the agent's given attempts that has unstored output.
func (s *session) unstoredOutputOf(keys ...attemptKey) (msgs []wire.Message) {
	registry := &s.hub.jobOutputs
	registry.mu.Lock()
	defer registry.mu.Unlock()

	included := make(map[attemptKey]bool)
	for _, key := range keys {
		output := registry.byAttempt[key]
		if output == nil || output.unstored.isEmpty() || included[key] || !s.hasSent(output) {
			continue
		}
		included[key] = true
		msgs = append(msgs, output.unstored.message(key))
	}
	return msgs
}

// hasSent reports whether the session's agent has sent output, possibly in an earlier session.
func (s *session) hasSent(output *attemptOutput) bool {
	return output.agentKey == s.agentKey && s.mayUseAgentID()
}

// sendRemainingOutput sends the unstored output of all of the agent's attempts. s.upstreamMu must be held.
func (s *session) sendRemainingOutput() {
	if s.hub.jobOutputs.outputCount.Load() == 0 {
		return
	}
	var keys []attemptKey
	for _, attempt := range s.listTrackedAttempts() {
		keys = append(keys, attemptKey{attempt.Job, attempt.Fence})
	}
	s.sendUnstoredOutput(keys...)
}

// sendUnstoredOutput sends the unstored output of the given attempts, if any. s.upstreamMu must be held.
func (s *session) sendUnstoredOutput(keys ...attemptKey) {
	if msgs := s.unstoredOutputOf(keys...); len(msgs) > 0 {
		s.sendToLeader(wire.Envelope{Messages: msgs})
	}
}

// keepOutputBefore prepares a checkpoint to keep the output that precedes it.
func (s *session) keepOutputBefore(checkpoint *wire.Checkpoint) {
	key := attemptKey{checkpoint.Job, checkpoint.Fence}
	s.markOutputDue(key)
	if size := checkpoint.OutputBytes; size != nil {
		*size = min(max(*size, 0), maxExactInteger)
		return
	}

	registry := &s.hub.jobOutputs
	registry.mu.Lock()
	defer registry.mu.Unlock()
	if output := registry.byAttempt[key]; output != nil && s.hasSent(output) {
		checkpoint.OutputBytes = new(output.endOffset)
	}
}

// observeLeaderMessage updates the outputs from a message that the leader has sent to the session.
func (s *session) observeLeaderMessage(m *wire.Message) {
	if s.hub.jobOutputs.outputCount.Load() == 0 {
		return
	}
	switch {
	case m.StoreOutputAck != nil:
		s.hub.jobOutputs.acknowledge(m.StoreOutputAck)
	case m.Cancel != nil && m.Cancel.Revoked:
		s.endRevokedOutput(wire.AssignedAttempt{Job: m.Cancel.Job, Fence: m.Cancel.Fence})
	case m.HeartbeatAck != nil:
		s.endRevokedOutput(m.HeartbeatAck.RevokedAttempts...)
	}
}

func (r *outputRegistry) acknowledge(ack *wire.StoreOutputAck) {
	r.mu.Lock()
	defer r.mu.Unlock()
	output := r.byAttempt[attemptKey{ack.Job, ack.Fence}]
	if output == nil {
		return
	}

	r.totalBytes -= output.unstored.memoryBytes
	output.unstored.acknowledge(ack)
	r.totalBytes += output.unstored.memoryBytes
	if r.isDisposable(output) {
		r.remove(output)
	}
}

// endRevokedOutput stores and ends the output of attempts for which the agent will send no result.
func (s *session) endRevokedOutput(attempts ...wire.AssignedAttempt) {
	for _, attempt := range attempts {
		key := attemptKey{attempt.Job, attempt.Fence}
		if !s.hasOutput(key) {
			continue
		}

		s.upstreamMu.Lock()
		if !s.closeSentToLeader {
			s.sendUnstoredOutput(key)
		}
		s.upstreamMu.Unlock()
		s.hub.jobOutputs.markAttemptEnded(key)
	}
}

// verifyResentOutput confirms that the agent owns the attempts whose output it resends, although they ended while it
// was disconnected. The hello lists such an attempt only as a result, and the leader does not check that claim.
//
// It must run before maskSecrets, which keeps the state for masking raw bytes only for a confirmed attempt.
func (s *session) verifyResentOutput(ctx context.Context, msgs []wire.Message) {
	if s.hub.cfg.RunsAttempt == nil {
		return
	}

	for i := range msgs {
		chunk := msgs[i].Chunk
		if chunk == nil || chunk.Job == 0 {
			continue
		}
		key := attemptKey{chunk.Job, chunk.Fence}
		s.mu.Lock()
		needsCheck := s.welcomeSent && s.attempts.states[key] == attemptResultPending && !s.attempts.isAssigned(key)
		s.mu.Unlock()
		if !needsCheck || key == s.lastRejectedClaim {
			continue
		}

		if !s.hub.cfg.RunsAttempt(ctx, s.agentKey, key.jobID, key.fence) {
			s.lastRejectedClaim = key
			continue
		}
		s.mu.Lock()
		delete(s.attempts.unverifiedClaims, key)
		s.mu.Unlock()
	}
}
