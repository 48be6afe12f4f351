package agentconn

import "github.com/orrery-io/orrery/internal/wire"

// The node resends an agent's reject messages until it knows that the leader has received them.
//
// An agent resends a result until the result is acknowledged, but it sends a reject only once.
// Suppose that the reject is lost on the way to the leader. The attempt is missing from the agent's
// next heartbeat, so the leader would conclude that the agent had lost the attempt.
//
// The node therefore resends the reject before each heartbeat and with each announcement of the
// session. It stops when the leader acknowledges a heartbeat that was sent after the reject.

// maxRejectsWithReason limits the memory used by unackedRejects. Once the tracker holds this many
// reject messages, it stores further ones without their reason text. It holds at most
// maxTrackedAttempts messages in total.
const maxRejectsWithReason = 4096

// unackedRejects holds the reject messages that the leader may not have received yet. It is guarded
// by session.upstreamMu.
type unackedRejects struct {
	unacked []trackedReject
}

type trackedReject struct {
	reject *wire.Reject
	// followingHeartbeatSeq is the sequence number of the first heartbeat that followed this reject
	// message. It is 0 until such a heartbeat arrives.
	followingHeartbeatSeq uint64
}

// trackAndInsertUnacked records the reject messages in msgs and returns the messages to send. If
// msgs contains a heartbeat, it resends the earlier, unacknowledged rejects by inserting them
// before that heartbeat.
//
// A reject counts as acknowledged once the leader acknowledges a heartbeat that was sent after it.
// lastAcked is the sequence number of the latest acknowledged heartbeat.
func (r *unackedRejects) trackAndInsertUnacked(msgs []wire.Message, lastAcked uint64) []wire.Message {
	done := 0
	for done < len(r.unacked) && r.unacked[done].followingHeartbeatSeq != 0 && r.unacked[done].followingHeartbeatSeq <= lastAcked {
		done++
	}
	if r.unacked = r.unacked[done:]; len(r.unacked) == 0 {
		r.unacked = nil
	}
	known := len(r.unacked)
	var out []wire.Message
	for i, m := range msgs {
		switch {
		case m.Reject != nil:
			x := m.Reject
			if len(r.unacked) >= maxRejectsWithReason {
				x = &wire.Reject{Job: x.Job, Fence: x.Fence}
			}
			r.unacked = append(r.unacked, trackedReject{reject: x})
		case m.Heartbeat != nil && len(r.unacked) > 0:
			if out == nil {
				out = append(make([]wire.Message, 0, len(msgs)+known), msgs[:i]...)
			}
			for k := range r.unacked {
				if k < known {
					out = append(out, wire.Message{Reject: r.unacked[k].reject})
				}
				if r.unacked[k].followingHeartbeatSeq == 0 {
					r.unacked[k].followingHeartbeatSeq = m.Heartbeat.Seq
				}
			}
			known = 0
		}
		if out != nil {
			out = append(out, m)
		}
	}
	if excess := len(r.unacked) - maxTrackedAttempts; excess > 0 {
		r.unacked = r.unacked[excess:]
	}
	if out == nil {
		return msgs
	}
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
