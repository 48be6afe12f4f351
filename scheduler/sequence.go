package scheduler

import "time"

// seqCounterBits is the number of low bits of a sequence number that hold a counter. The high bits
// hold the Raft term.
const seqCounterBits = 40

// messageSequencer assigns sequence numbers to dispatches, welcomes and heartbeat acknowledgments.
// An agent reports the highest number that it has seen. The leader then knows that no earlier
// message is still in transit: each has either arrived or been lost. The high bits of a number hold
// the Raft term, so numbers also increase across terms.
type messageSequencer struct{ lastSeq uint64 }

// agentSeenSeqs tracks which of the leader's messages an agent has received, by sequence number.
type agentSeenSeqs struct {
	// latestWelcomeSeq is the sequence number of the welcome that followed the session's latest
	// announcement. It differs from firstWelcomeSeq after a leader change.
	latestWelcomeSeq uint64
	// welcomeOmitted is set from resumeSession until the next welcome.
	welcomeOmitted bool
	// firstWelcomeSeq is the sequence number that was sent in the session's first welcome message. It is
	// zero if the leader learned of the session when a node re-announced it.
	firstWelcomeSeq uint64
	// seenSeq is the highest sequence number that the agent has seen, according to its latest
	// heartbeat.
	seenSeq uint64
	// highestSeqBeyondSequencer is normally unused. It is set if the agent reports a sequence
	// number that is higher than any that this leader has issued. The field then replaces the
	// shared counter for this agent, and holds the number of the latest message to the agent. See
	// skipPastSeenSeq.
	highestSeqBeyondSequencer uint64
	// firstUnseenSeq is the lowest sequence number sent in this session that the agent has not yet
	// confirmed in a heartbeat. It is zero if there is no such number. unseenSince is when the
	// number was issued.
	firstUnseenSeq uint64
	unseenSince    time.Duration
}

// next returns a sequence number greater than any that was sent to the agent.
func (sq *messageSequencer) next(a *agent) uint64 {
	sq.lastSeq++
	if a.seenSeqs.highestSeqBeyondSequencer < sq.lastSeq {
		return sq.lastSeq
	}
	a.seenSeqs.highestSeqBeyondSequencer++
	return a.seenSeqs.highestSeqBeyondSequencer
}

// nextAwaitingSeen returns the next sequence number for a message to the agent. Unlike the next
// method, it also records that the agent is expected to confirm that it has seen this number.
func (sq *messageSequencer) nextAwaitingSeen(a *agent, now time.Duration) uint64 {
	seq := sq.next(a)
	if a.seenSeqs.firstUnseenSeq == 0 {
		a.seenSeqs.firstUnseenSeq = seq
		a.seenSeqs.unseenSince = now
	}
	return seq
}

// highestIssued returns an upper bound on the sequence numbers that were sent to the agent.
func (sq *messageSequencer) highestIssued(a *agent) uint64 {
	return max(sq.lastSeq, a.seenSeqs.highestSeqBeyondSequencer)
}

// skipPastSeenSeq handles an agent that reports a higher sequence number than this leader has
// issued. This can happen because sequence numbers contain the Raft term. The term can decrease
// after a recovery, or after a restore into a new cluster.
//
// Such an agent would appear to have seen every new message already. To prevent this,
// skipPastSeenSeq gives the agent's existing dispatches a number above the reported one. Later
// messages to the agent continue from there.
func (sq *messageSequencer) skipPastSeenSeq(a *agent, seen uint64) {
	if seen <= sq.highestIssued(a) {
		return
	}

	a.seenSeqs.highestSeqBeyondSequencer = seen
	seq := sq.next(a)
	for _, att := range a.attempts {
		if att.dispatchSeq != 0 {
			att.dispatchSeq = seq
		}
	}
	a.lease.offerWelcomeSeq = seq
}

// observeSeenAndCheckStalled records the highest sequence number that the agent has received, as
// reported in a heartbeat. It reports whether the agent is stalled, which means that the agent has
// left a message unconfirmed for longer than its lease.
//
// The caller closes the session of a stalled agent. Otherwise, the leader could not detect that
// agent's lost attempts. An attempt counts as lost only if the agent confirms the dispatch and
// omits the attempt from a heartbeat, and a stalled agent confirms nothing.
func (a *agent) observeSeenAndCheckStalled(seen uint64, now time.Duration) bool {
	if seen >= a.seenSeqs.firstUnseenSeq {
		a.seenSeqs.firstUnseenSeq = 0
	}
	return a.seenSeqs.firstUnseenSeq != 0 && a.seenSeqs.unseenSince+a.lease.grantedDuration < now
}
