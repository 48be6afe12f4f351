package scheduler

// releasedAttempt is the owner of the timer that ends an attempt which was released in an earlier term.
type releasedAttempt attempt

// finishReleased ends an attempt that an operator has released, as the expiry of its lease would.
func (t *leaderTerm) finishReleased(att *attempt, fx *deferredEffects) {
	// The agent may have returned since the release, and then keeps its attempt. Both checks are needed: a
	// session opens before its row is stored, and a new leader has the row before the session is announced.
	row, _ := t.scheduler.machine.Agent(att.agent.key) // nil if the agent was deleted
	if att.agent.connected() || !row.IsGone() {
		return
	}

	t.finishAsLost(att, "an operator released the job from its lost agent "+att.agent.id, fx)
}
