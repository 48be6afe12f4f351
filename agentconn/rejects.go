package agentconn

import "github.com/orrery-io/orrery/internal/wire"

// An agent keeps a result until it is acknowledged, but sends a reject only once. If the
// reject got lost on its way to the leader, the next heartbeat would look as if the agent had
// lost the attempt. So the node repeats it, before each heartbeat and whenever the session is
// announced, until the leader has answered a heartbeat that came after it.

// maxRejectsWithReason bounds how many rejects are kept with their reasons; the others are kept without.
// There are never more than an agent can have attempts.
const maxRejectsWithReason = 4096

// rejectTracker are guarded by session.up.
type rejectTracker struct {
	list []trackedReject
}

type trackedReject struct {
	reject *wire.Reject
	// seq is that of the first heartbeat that came after it; 0 is none yet.
	seq uint64
}

// trackAndResend remembers the rejects of a frame, and returns the frame with older ones added that
// the leader may not have got. answered is the last heartbeat that the leader has answered.
func (r *rejectTracker) trackAndResend(msgs []wire.Message, answered uint64) []wire.Message {
	done := 0
	for done < len(r.list) && r.list[done].seq != 0 && r.list[done].seq <= answered {
		done++
	}
	if r.list = r.list[done:]; len(r.list) == 0 {
		r.list = nil
	}
	known := len(r.list)
	var out []wire.Message
	for i, m := range msgs {
		switch {
		case m.Reject != nil:
			x := m.Reject
			if len(r.list) >= maxRejectsWithReason {
				x = &wire.Reject{Job: x.Job, Fence: x.Fence}
			}
			r.list = append(r.list, trackedReject{reject: x})
		case m.Heartbeat != nil && len(r.list) > 0:
			if out == nil {
				out = append(make([]wire.Message, 0, len(msgs)+known), msgs[:i]...)
			}
			for k := range r.list {
				if k < known {
					out = append(out, wire.Message{Reject: r.list[k].reject})
				}
				if r.list[k].seq == 0 {
					r.list[k].seq = m.Heartbeat.Seq
				}
			}
			known = 0
		}
		if out != nil {
			out = append(out, m)
		}
	}
	if over := len(r.list) - maxTrackedAttempts; over > 0 {
		r.list = r.list[over:]
	}
	if out == nil {
		return msgs
	}
	return out
}

// all returns them as messages.
func (r *rejectTracker) all() []wire.Message {
	var msgs []wire.Message
	for _, x := range r.list {
		msgs = append(msgs, wire.Message{Reject: x.reject})
	}
	return msgs
}
