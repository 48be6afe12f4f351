package scheduler

import "time"

// seqBits is the number of low bits of a sequence number that count within one term.
const seqBits = 40

// sequencer numbers dispatches, welcomes and heartbeat responses. An agent reports the highest
// number that it has seen, which proves that it has received or lost everything before it. The Raft
// term is in the high bits, so numbers also increase across terms.
type sequencer struct{ last uint64 }

// sequenceState tracks which sequence numbers an agent has seen.
type sequenceState struct {
	// welcomeSeq is the number of the session's first welcome, or zero if another leader sent it.
	welcomeSeq uint64
	// seenSeq is the number that the latest heartbeat reported.
	seenSeq uint64
	// perAgentSeq is the highest number issued to an agent that is ahead of the sequencer; see skipPast.
	perAgentSeq uint64
	// firstUnseen is the session's first number that no heartbeat has reported, or zero. It was
	// issued at unseenSince.
	firstUnseen uint64
	unseenSince time.Duration
}

// next returns a number greater than any that the agent was sent.
func (sq *sequencer) next(a *agent) uint64 {
	sq.last++
	if a.seq.perAgentSeq < sq.last {
		return sq.last
	}
	a.seq.perAgentSeq++
	return a.seq.perAgentSeq
}

// nextForMessage is like next, for a message that the agent must report as seen.
func (sq *sequencer) nextForMessage(a *agent, now time.Duration) uint64 {
	n := sq.next(a)
	if a.seq.firstUnseen == 0 {
		a.seq.firstUnseen, a.seq.unseenSince = n, now
	}
	return n
}

// highest returns a number at least as high as any that the agent was sent.
func (sq *sequencer) highest(a *agent) uint64 { return max(sq.last, a.seq.perAgentSeq) }

// skipPast handles an agent that has seen a number that this leader has not issued. Numbers derive
// from the Raft term, which can be lower after a recovery or a restore into a new cluster. Such a
// number proves nothing, so the agent's attempts and later messages are renumbered above it.
func (sq *sequencer) skipPast(a *agent, seen uint64) {
	if seen <= sq.highest(a) {
		return
	}
	a.seq.perAgentSeq = seen
	n := sq.next(a)
	for _, att := range a.attempts {
		if att.seq != 0 {
			att.seq = n
		}
	}
	a.lease.offerSeq = n
}

// isStalled records the number that a heartbeat reports, and returns whether the agent has not seen
// a message for longer than its lease. Its heartbeats could then never prove an attempt missing.
func (a *agent) isStalled(seen uint64, now time.Duration) bool {
	if seen >= a.seq.firstUnseen {
		a.seq.firstUnseen = 0
	}
	return a.seq.firstUnseen != 0 && a.seq.unseenSince+a.lease.grantedDuration < now
}
