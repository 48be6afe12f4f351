package agentconn

import (
	"math"
	"slices"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// The node resends an agent's reject messages until it knows that the leader has received them.
//
// An agent resends a result until the result is acknowledged, but it sends a reject only once.
// Suppose that the reject is lost on the way to the leader. The attempt is missing from the agent's
// next heartbeat, so the leader would conclude that the agent had lost the attempt.
//
// The node therefore resends the reject before each heartbeat and with each announcement of the
// session. It stops when the leader acknowledges a heartbeat that was sent after the reject.

// unackedRejects holds the reject messages that the leader may not have received yet. It is guarded
// by session.upstreamMu.
type unackedRejects struct {
	unacked []trackedReject
}

type trackedReject struct {
	reject *wire.Reject
	// followingHeartbeatSeq is the sequence number of the first heartbeat that followed this reject
	// message. It is math.MaxUint64 until such a heartbeat arrives.
	followingHeartbeatSeq uint64
}

// trackAndInsertUnacked records the reject messages in msgs and returns the messages to send. If
// msgs contains a heartbeat, it resends the earlier, unacknowledged rejects by inserting them
// before that heartbeat.
//
// A reject counts as acknowledged once the leader acknowledges a heartbeat that was sent after it.
// lastAcked is the sequence number of the latest acknowledged heartbeat.
func (r *unackedRejects) trackAndInsertUnacked(msgs []wire.Message, lastAcked uint64) []wire.Message {
	for len(r.unacked) > 0 && r.unacked[0].followingHeartbeatSeq <= lastAcked {
		r.unacked = r.unacked[1:]
	}

	out := msgs
	toResend := len(r.unacked)
	for i := range msgs {
		m := &msgs[i]
		switch {
		case m.Reject != nil:
			r.unacked = append(r.unacked, trackedReject{reject: m.Reject, followingHeartbeatSeq: math.MaxUint64})
		case m.Heartbeat != nil:
			for k := range r.unacked {
				r.unacked[k].followingHeartbeatSeq = min(r.unacked[k].followingHeartbeatSeq, m.Heartbeat.Seq)
			}
			if toResend > 0 {
				out = slices.Concat(msgs[:i], r.unackedMessages()[:toResend], msgs[i:])
				toResend = 0
			}
		}
	}

	excess := max(len(r.unacked)-maxTrackedAttempts, 0)
	r.unacked = r.unacked[excess:]
	return out
}

// unackedMessages returns the unacknowledged rejects as messages.
func (r *unackedRejects) unackedMessages() []wire.Message {
	var msgs []wire.Message
	for _, reject := range r.unacked {
		msgs = append(msgs, wire.Message{Reject: reject.reject})
	}
	return msgs
}
