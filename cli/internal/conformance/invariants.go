package conformance

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// Violation is what an agent did against the protocol.
type Violation struct {
	Expected string `json:"expected"`
	Got      string `json:"got"`
}

// Error says both in one sentence.
func (f *Violation) Error() string { return "expected " + f.Expected + "; got " + f.Got }

func newViolation(expected, got string, args ...any) *Violation {
	return &Violation{Expected: expected, Got: fmt.Sprintf(got, args...)}
}

// ackTimeout is how long the leader waits for an acknowledgement.
const ackTimeout = 5 * time.Second

// invariantChecker are what holds in every case. They know what the agent was given and what it has
// said of that, and judge each message as it comes.
type invariantChecker struct {
	slots    int
	attempts map[wire.HeldAttempt]*attempt
	calls    map[uint64]*call
	// lastSentNumber is the highest message number sent, and sentNumbers holds all of them. lastSeenNumber is the
	// highest one that the agent has reported.
	lastSentNumber uint64
	sentNumbers    map[uint64]bool
	lastSeenNumber uint64

	// lease and margin come from the welcome. A shorter lease waits in nextLease until the next
	// heartbeat is answered.
	lease, leaseMargin, nextLease time.Duration
	// previousLeaseEnd is the end of a longer lease that was granted before.
	previousLeaseEnd time.Time
	// leaseGrantedAt is when the last answered heartbeat arrived. resumedAt is when the process was
	// continued after SIGSTOP.
	leaseGrantedAt, resumedAt time.Time
}

// attempt is one that was dispatched.
type attempt struct {
	dispatchNumber  uint64
	dispatchedAt    time.Time
	lease, timeout  time.Duration
	acked, rejected bool
	cancelled       bool
	// lost means that its lease has ended, or that it may have been lost on its way: nobody
	// expects it in a list any more.
	lost bool
	// closingMessageNumber is the number by which the agent has read that the attempt is not its own any more,
	// or is recorded; 0 while it is neither. droppedAt is since when, if it was taken away.
	closingMessageNumber uint64
	droppedAt            time.Time
	// lastLogSeq is the number of its last line.
	lastLogSeq int64
	logLines   map[int64]string
}

// call is one that the agent was asked to answer.
type call struct {
	credit                 int64
	fireAndForget, replied bool
}

func newInvariants(slots int) *invariantChecker {
	return &invariantChecker{slots: slots, attempts: map[wire.HeldAttempt]*attempt{}, calls: map[uint64]*call{}, sentNumbers: map[uint64]bool{}}
}

// nextMessageNumber numbers what the node sends.
func (r *invariantChecker) nextMessageNumber() uint64 {
	r.lastSentNumber++
	r.sentNumbers[r.lastSentNumber] = true
	return r.lastSentNumber
}

func attemptName(h wire.HeldAttempt) string {
	return fmt.Sprintf("job %d with fence %d", h.Job, h.Fence)
}

// recordSent notes what the node is about to send.
func (r *invariantChecker) recordSent(m *wire.Message, now time.Time) {
	switch {
	case m.Welcome != nil:
		r.recordDrops(m.Welcome.Drop, now)
		lease := time.Duration(m.Welcome.Lease) * time.Millisecond
		r.leaseMargin, r.nextLease = time.Duration(m.Welcome.Margin)*time.Millisecond, lease
		r.lease = max(r.lease, lease)
	case m.Dispatch != nil:
		r.recordDispatch(m.Dispatch, now)
	case m.Beat != nil:
		r.recordDrops(m.Beat.Drop, now)
	case m.ResultAck != nil:
		if at := r.attempts[wire.HeldAttempt{Job: m.ResultAck.Job, Fence: m.ResultAck.Fence}]; at != nil {
			at.closingMessageNumber = r.lastSentNumber + 1
		}
	case m.Cancel != nil:
		id := wire.HeldAttempt{Job: m.Cancel.Job, Fence: m.Cancel.Fence}
		if m.Cancel.Drop {
			r.recordDrops([]wire.HeldAttempt{id}, now)
		} else if at := r.attempts[id]; at != nil {
			at.cancelled = true
		}
	case m.Call != nil:
		r.calls[m.Call.Call] = &call{credit: m.Call.Credit, fireAndForget: m.Call.Forget}
	case m.Credit != nil:
		if c := r.calls[m.Credit.Call]; c != nil {
			c.credit += m.Credit.Bytes
		}
	}
}

func (r *invariantChecker) recordDispatch(d *wire.Dispatch, now time.Time) {
	id := wire.HeldAttempt{Job: d.Job, Fence: d.Fence}
	if r.attempts[id] != nil {
		return
	}
	newest := true
	for other, at := range r.attempts {
		switch {
		case other.Job != d.Job:
		case other.Fence > d.Fence:
			newest = false
		case at.closingMessageNumber == 0:
			at.closingMessageNumber, at.droppedAt = d.Number, now
		}
	}
	if newest { // of an older one nothing is to come
		r.attempts[id] = &attempt{
			dispatchNumber: d.Number, dispatchedAt: now, logLines: map[int64]string{},
			lease: time.Duration(d.Lease) * time.Millisecond, timeout: time.Duration(d.Timeout) * time.Millisecond,
		}
	}
}

// recordDrops notes attempts that are the agent's no more.
func (r *invariantChecker) recordDrops(drop []wire.HeldAttempt, now time.Time) {
	for _, h := range drop {
		if at := r.attempts[wire.HeldAttempt{Job: h.Job, Fence: h.Fence}]; at != nil && at.closingMessageNumber == 0 {
			at.closingMessageNumber, at.droppedAt = r.lastSentNumber+1, now
		}
	}
}

// renewLease notes that the list is answered that came at the given time.
func (r *invariantChecker) renewLease(receivedAt, now time.Time) {
	r.expireLeases(now)
	if receivedAt.After(r.leaseGrantedAt) {
		r.previousLeaseEnd = maxTime(r.previousLeaseEnd, r.leaseGrantedAt.Add(r.lease))
		r.leaseGrantedAt, r.lease = receivedAt, r.nextLease
	}
}

// expireLeases marks what was not renewed in time.
func (r *invariantChecker) expireLeases(now time.Time) {
	for _, at := range r.attempts {
		if !r.leaseGrantedAt.IsZero() && now.After(r.leaseEnd(at)) {
			at.lost = true
		}
	}
}

// leaseEnd is when the attempt's lease does, by the clock of the node.
func (r *invariantChecker) leaseEnd(at *attempt) time.Time {
	return maxTime(r.previousLeaseEnd, r.leaseGrantedAt.Add(max(r.lease, at.lease)))
}

// recordDisconnect notes that the agent may not have got what was sent last.
func (r *invariantChecker) recordDisconnect() {
	for _, at := range r.attempts {
		if !at.acked {
			at.lost = true
		}
	}
}

// checkAckTimeouts finds an attempt that should have been acknowledged by now.
func (r *invariantChecker) checkAckTimeouts(now time.Time) *Violation {
	for id, at := range r.attempts {
		if since := now.Sub(maxTime(at.dispatchedAt, r.resumedAt)); !at.acked && !at.rejected && !at.lost && at.closingMessageNumber == 0 && since > ackTimeout {
			return newViolation("an ack of "+attemptName(id)+" at once, before its handler is called", "none for %s", ackTimeout)
		}
	}
	return nil
}

func maxTime(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// check looks at what the agent has sent.
func (r *invariantChecker) check(m *message, now time.Time) *Violation {
	w := &m.decoded
	switch {
	case w.Hello != nil:
		return r.checkHeldList(m, w.Hello.Held, w.Hello.Outbox, w.Hello.Seen, now)
	case w.Heartbeat != nil:
		return r.checkHeartbeat(m, now)
	case w.Ack != nil:
		return r.checkAck(m, wire.HeldAttempt{Job: w.Ack.Job, Fence: w.Ack.Fence})
	case w.Reject != nil:
		return r.recordReject(wire.HeldAttempt{Job: w.Reject.Job, Fence: w.Reject.Fence})
	case w.Start != nil:
		return r.checkHandlerMessage(m, wire.HeldAttempt{Job: w.Start.Job, Fence: w.Start.Fence})
	case w.Progress != nil:
		return r.checkHandlerMessage(m, wire.HeldAttempt{Job: w.Progress.Job, Fence: w.Progress.Fence})
	case w.Checkpoint != nil:
		return r.checkHandlerMessage(m, wire.HeldAttempt{Job: w.Checkpoint.Job, Fence: w.Checkpoint.Fence})
	case w.Log != nil:
		return r.checkLog(m, w.Log)
	case w.Result != nil:
		return r.checkResult(m, w.Result)
	case w.Chunk != nil && w.Chunk.Job != 0:
		return r.checkHandlerMessage(m, wire.HeldAttempt{Job: w.Chunk.Job, Fence: w.Chunk.Fence})
	case w.Chunk != nil:
		return r.checkChunk(m, w.Chunk)
	case w.Reply != nil:
		return r.checkReply(m, w.Reply)
	}
	return nil
}

func (r *invariantChecker) checkHeartbeat(m *message, now time.Time) *Violation {
	h := m.decoded.Heartbeat
	switch {
	case m.conn.heartbeatSeqs[h.Seq]:
		return newViolation("a seq that grows with each heartbeat", "%d again: %s", h.Seq, m)
	case h.Seen == 0:
		return newViolation("the greatest number that the agent has seen, in each heartbeat as seen", "%s", m)
	}
	m.conn.heartbeatSeqs[h.Seq] = true
	return r.checkHeldList(m, h.Held, h.Outbox, h.Seen, now)
}

// checkHeldList checks what the agent says that it has.
func (r *invariantChecker) checkHeldList(m *message, held, outbox []wire.HeldAttempt, seen uint64, now time.Time) *Violation {
	switch {
	case seen != 0 && !r.sentNumbers[seen]:
		return newViolation("as seen a number that a node has sent", "%d: %s", seen, m)
	case seen < r.lastSeenNumber:
		return newViolation(fmt.Sprintf("as seen %d or more, because it never shrinks", r.lastSeenNumber), "%d: %s", seen, m)
	}
	r.lastSeenNumber = seen
	r.expireLeases(now)
	listed := map[wire.HeldAttempt]bool{}
	running := 0
	for _, h := range held {
		id := wire.HeldAttempt{Job: h.Job, Fence: h.Fence}
		at := r.attempts[id]
		if at == nil {
			return newViolation("a list of attempts that the agent was given", "%s: %s", attemptName(id), m)
		}
		listed[id] = true
		if h.Waiting {
			continue
		}
		running++
		if end := maxTime(r.leaseEnd(at), r.resumedAt.Add(r.leaseMargin)); at.lost && now.After(end) {
			return newViolation(attemptName(id)+" stopped, because its lease has ended", "it still runs %s later: %s", now.Sub(end).Round(time.Millisecond), m)
		}
	}
	if running > r.slots {
		return newViolation(fmt.Sprintf("at most %d attempts without waiting, one for each slot", r.slots), "%s", m)
	}
	for _, h := range outbox {
		listed[wire.HeldAttempt{Job: h.Job, Fence: h.Fence}] = true
	}
	return r.checkListComplete(m, listed, seen, now)
}

// checkListComplete checks that nothing is missing in the lists, or too long there.
func (r *invariantChecker) checkListComplete(m *message, listed map[wire.HeldAttempt]bool, seen uint64, now time.Time) *Violation {
	for id, at := range r.attempts {
		switch {
		case listed[id]:
			at.acked = at.acked || m.decoded.Hello != nil // its ack may have been lost with a connection
			if at.closingMessageNumber != 0 && at.closingMessageNumber <= seen && now.After(maxTime(at.droppedAt, r.resumedAt).Add(r.leaseMargin)) {
				return newViolation(attemptName(id)+" gone from the lists, because the agent has seen that it is over", "%s", m)
			}
		case now.After(r.leaseEnd(at).Add(-r.leaseMargin * 3 / 2)): // the agent stops by itself about now
		case at.dispatchNumber <= seen && !at.rejected && !at.lost && at.closingMessageNumber == 0:
			return newViolation(attemptName(id)+" in a list whose seen is not below its dispatch, number "+fmt.Sprint(at.dispatchNumber), "%s", m)
		}
	}
	return nil
}

func (r *invariantChecker) checkAck(m *message, id wire.HeldAttempt) *Violation {
	at := r.attempts[id]
	if at == nil {
		return newViolation("acknowledgements of what the agent was given and doesn't have with a newer fence", "%s", m)
	}
	at.acked = true
	return nil
}

func (r *invariantChecker) recordReject(id wire.HeldAttempt) *Violation {
	if at := r.attempts[id]; at != nil {
		at.rejected = true
	}
	return nil
}

// checkHandlerMessage checks a message that only a handler causes.
func (r *invariantChecker) checkHandlerMessage(m *message, id wire.HeldAttempt) *Violation {
	at := r.attempts[id]
	switch {
	case at == nil:
		return newViolation("messages about attempts that the agent was given", "%s", m)
	case at.rejected:
		return newViolation("nothing more of "+attemptName(id)+", which was handed back", "%s", m)
	case !at.acked:
		return newViolation("an ack of "+attemptName(id)+" before its handler is called", "%s", m)
	}
	return nil
}

func (r *invariantChecker) checkLog(m *message, l *wire.Log) *Violation {
	id := wire.HeldAttempt{Job: l.Job, Fence: l.Fence}
	if f := r.checkHandlerMessage(m, id); f != nil {
		return f
	}
	at := r.attempts[id]
	for _, line := range l.Lines {
		if text, duplicate := at.logLines[line.Seq]; duplicate {
			if text != line.Text {
				return newViolation(fmt.Sprintf("line %d as it was before, %q", line.Seq, text), "%s", m)
			}
			continue
		}
		if want := at.lastLogSeq + 1 + line.Cut; line.Seq != want {
			return newViolation(fmt.Sprintf("lines numbered without a gap: %d", want), "%s", m)
		}
		at.lastLogSeq, at.logLines[line.Seq] = line.Seq, line.Text
	}
	return nil
}

func (r *invariantChecker) checkResult(m *message, w *wire.Result) *Violation {
	id := wire.HeldAttempt{Job: w.Job, Fence: w.Fence}
	if f := r.checkHandlerMessage(m, id); f != nil {
		return f
	}
	at := r.attempts[id]
	switch w.Outcome {
	case "completed", "failed", "snoozed":
	case "timed_out":
		if at.timeout == 0 {
			return newViolation("timed_out only of jobs with a timeout", "%s", m)
		}
	case "cancelled":
		if !at.cancelled {
			return newViolation("cancelled only after a cancel", "%s", m)
		}
	default:
		return newViolation("an outcome that the protocol knows", "%s", m)
	}
	switch {
	case w.Result != nil && w.ResultBytes != nil:
		return newViolation("result or result_bytes, not both", "%s", m)
	case w.LogSeq != 0 && w.LogSeq != at.lastLogSeq:
		return newViolation(fmt.Sprintf("as log_seq the number of the last line, %d, which came before", at.lastLogSeq), "%s", m)
	case !at.droppedAt.IsZero() && at.closingMessageNumber <= r.lastSeenNumber:
		return newViolation("no report of "+attemptName(id)+", which was taken from the agent", "%s", m)
	}
	return nil
}

func (r *invariantChecker) checkChunk(m *message, w *wire.Chunk) *Violation {
	c := r.calls[w.Call]
	switch {
	case c == nil, c.replied, c.fireAndForget:
		return newViolation("chunks of calls that somebody waits for, before their reply", "%s", m)
	case c.credit <= 0:
		return newViolation("a pause until there is new credit", "%s", m)
	}
	c.credit -= w.CreditCost()
	return nil
}

func (r *invariantChecker) checkReply(m *message, w *wire.Reply) *Violation {
	c := r.calls[w.Call]
	if c == nil || c.replied || c.fireAndForget {
		return newViolation("one reply to each call that somebody waits for", "%s", m)
	}
	c.replied = true
	return nil
}
