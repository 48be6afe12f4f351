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

// agentSeenSeqs tracks which sequence numbers an agent has seen.
type agentSeenSeqs struct {
	// welcomeSeq is the sequence number of the session's first welcome. It is zero if the session
	// was already open and its node only announced it again.
	welcomeSeq uint64
	// seenSeq is the number that the latest heartbeat reported.
	seenSeq uint64
	// highestSeqBeyondSequencer is a sequence counter for this agent alone. It is used only if the
	// agent reports a number higher than any that this leader has issued. Messages to the agent are
	// then numbered from this counter, which holds the highest number issued so far. See
	// skipPastSeenSeq.
	highestSeqBeyondSequencer uint64
	// firstUnseenSeq is the lowest sequence number of this session that no heartbeat has confirmed
	// yet, or zero. unseenSince is when that number was issued.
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

// nextAwaitingSeen is like the next method, but also records that the agent is expected to report
// the returned number as seen.
func (sq *messageSequencer) nextAwaitingSeen(a *agent, now time.Duration) uint64 {
	n := sq.next(a)
	if a.seenSeqs.firstUnseenSeq == 0 {
		a.seenSeqs.firstUnseenSeq, a.seenSeqs.unseenSince = n, now
	}
	return n
}

// highestIssued returns an upper bound on the sequence numbers that were sent to the agent.
func (sq *messageSequencer) highestIssued(a *agent) uint64 {
	return max(sq.lastSeq, a.seenSeqs.highestSeqBeyondSequencer)
}

// skipPastSeenSeq handles an agent that reports a sequence number higher than any that this leader
// has issued. Sequence numbers contain the Raft term, and the term can decrease after a recovery or
// a restore into a new cluster.
//
// The agent would then appear to have seen every new message already. To prevent this,
// skipPastSeenSeq renumbers the agent's existing dispatches above the reported number. Later
// messages to the agent continue from there.
func (sq *messageSequencer) skipPastSeenSeq(a *agent, seen uint64) {
	if seen <= sq.highestIssued(a) {
		return
	}
	a.seenSeqs.highestSeqBeyondSequencer = seen
	n := sq.next(a)
	for _, att := range a.attempts {
		if att.dispatchSeq != 0 {
			att.dispatchSeq = n
		}
	}
	a.lease.offerWelcomeSeq = n
}

// observeSeenAndCheckStalled records the sequence number that a heartbeat reports as seen, and
// reports whether the agent is stalled. An agent is stalled if a message to it has remained
// unconfirmed for longer than the agent's lease.
//
// The caller closes the session of a stalled agent. The leader treats an attempt that a heartbeat
// omits as lost only after the agent has confirmed the dispatch. A stalled agent confirms nothing,
// so its lost attempts would otherwise go undetected.
func (a *agent) observeSeenAndCheckStalled(seen uint64, now time.Duration) bool {
	if seen >= a.seenSeqs.firstUnseenSeq {
		a.seenSeqs.firstUnseenSeq = 0
	}
	return a.seenSeqs.firstUnseenSeq != 0 && a.seenSeqs.unseenSince+a.lease.grantedDuration < now
}
