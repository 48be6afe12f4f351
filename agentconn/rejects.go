package agentconn

import "github.com/orrery-io/orrery/internal/wire"

// An agent keeps a result until it is acknowledged, but sends a reject only once. If the
// reject got lost on its way to the leader, the next heartbeat would look as if the agent had
// lost the attempt. So the node repeats it, before each heartbeat and whenever the session is
// announced, until the leader has answered a heartbeat that came after it.

// maxRejectsWithReason bounds how many rejects are kept with their reasons; the others are kept without.
// There are never more than an agent can have attempts.
const maxRejectsWithReason = 4096

// rejectTracker holds the rejects that the leader may not have received. It is guarded by
// session.upstreamMu.
type rejectTracker struct {
	unacked []trackedReject
}

type trackedReject struct {
	reject *wire.Reject
	// followingHeartbeatSeq is that of the first heartbeat that came after it; 0 is none yet.
	followingHeartbeatSeq uint64
}

// trackAndInsertUnacked records the rejects in a frame, and returns the frame with the earlier rejects that
// the leader may not have received. lastAcked is the last heartbeat that the leader has acknowledged.
func (r *rejectTracker) trackAndInsertUnacked(msgs []wire.Message, lastAcked uint64) []wire.Message {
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

// unackedMessages returns them as messages.
func (r *rejectTracker) unackedMessages() []wire.Message {
	var msgs []wire.Message
	for _, reject := range r.unacked {
		msgs = append(msgs, wire.Message{Reject: reject.reject})
	}
	return msgs
}
