package scheduler

import "time"

// seqCounterBits is the number of low bits of a sequence number that count within one term.
const seqCounterBits = 40

// messageSequencer numbers dispatches, welcomes and heartbeat responses. An agent reports the highest
// number that it has seen, which proves that it has received or lost everything before it. The Raft
// term is in the high bits, so numbers also increase across terms.
type messageSequencer struct{ lastSeq uint64 }

// agentSeenSeqs tracks which sequence numbers an agent has seen.
type agentSeenSeqs struct {
	// welcomeSeq is the number of the session's first welcome, or zero if another leader sent it.
	welcomeSeq uint64
	// seenSeq is the number that the latest heartbeat reported.
	seenSeq uint64
	// highestSeqBeyondSequencer is the highest number issued to an agent that is ahead of the sequencer; see skipPastSeenSeq.
	highestSeqBeyondSequencer uint64
	// firstUnseenSeq is the session's first number that no heartbeat has reported, or zero. It was
	// issued at unseenSince.
	firstUnseenSeq uint64
	unseenSince    time.Duration
}

// next returns a number greater than any that the agent was sent.
func (sq *messageSequencer) next(a *agent) uint64 {
	sq.lastSeq++
	if a.seenSeqs.highestSeqBeyondSequencer < sq.lastSeq {
		return sq.lastSeq
	}
	a.seenSeqs.highestSeqBeyondSequencer++
	return a.seenSeqs.highestSeqBeyondSequencer
}

// nextAwaitingSeen is like next, for a message that the agent must report as seen.
func (sq *messageSequencer) nextAwaitingSeen(a *agent, now time.Duration) uint64 {
	n := sq.next(a)
	if a.seenSeqs.firstUnseenSeq == 0 {
		a.seenSeqs.firstUnseenSeq, a.seenSeqs.unseenSince = n, now
	}
	return n
}

// highestIssued returns a number at least as high as any that the agent was sent.
func (sq *messageSequencer) highestIssued(a *agent) uint64 {
	return max(sq.lastSeq, a.seenSeqs.highestSeqBeyondSequencer)
}

// skipPastSeenSeq handles an agent that has seen a number that this leader has not issued. Numbers derive
// from the Raft term, which can be lower after a recovery or a restore into a new cluster. Such a
// number proves nothing, so the agent's attempts and later messages are renumbered above it.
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

// observeSeenAndCheckStalled records the number that a heartbeat reports, and returns whether the agent has not seen
// a message for longer than its lease. Its heartbeats could then never prove an attempt missing.
func (a *agent) observeSeenAndCheckStalled(seen uint64, now time.Duration) bool {
	if seen >= a.seenSeqs.firstUnseenSeq {
		a.seenSeqs.firstUnseenSeq = 0
	}
	return a.seenSeqs.firstUnseenSeq != 0 && a.seenSeqs.unseenSince+a.lease.grantedDuration < now
}
