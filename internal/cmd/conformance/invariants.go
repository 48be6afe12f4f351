package main

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Violation describes a protocol violation by the agent under test.
type Violation struct {
	Expected string `json:"expected"`
	Got      string `json:"got"`
}

// Error returns the expected and actual behavior.
func (v *Violation) Error() string { return "expected " + v.Expected + "; got " + v.Got }

func newViolation(expected, got string, args ...any) *Violation {
	return &Violation{Expected: expected, Got: fmt.Sprintf(got, args...)}
}

// dispatchAckTimeout is how long the leader waits for the agent to acknowledge a dispatch.
const dispatchAckTimeout = 5 * time.Second

// invariantChecker enforces the rules that apply in every case. It tracks the attempts and calls
// that were sent to the agent, and checks each message from the agent against them.
type invariantChecker struct {
	agentSlots int
	attempts   map[attemptID]*trackedAttempt
	calls      map[uint64]*trackedCall
	lastHello  *wire.Hello
	// These fields track dispatch_seq numbers:
	//   - lastSentMessageNumber is the highest number that the nodes have sent.
	//   - sentMessageNumbers is the set of all numbers that the nodes have sent.
	//   - lastNumberSeenByAgent is the highest number that the agent has reported in
	//     last_dispatch_seq.
	lastSentMessageNumber uint64
	sentMessageNumbers    map[uint64]bool
	lastNumberSeenByAgent uint64

	// leaseDuration and leaseMargin come from the welcome message.
	//
	// If a welcome message shortens the lease, leaseDuration keeps the old, longer value at first.
	// The new value waits in nextLeaseDuration until the lease is next renewed.
	leaseDuration, leaseMargin, nextLeaseDuration time.Duration
	// previousLeaseEnd is the latest expiry time among all earlier leases. If the node has
	// shortened the lease, an earlier lease can expire later than the current lease.
	previousLeaseEnd time.Time
	// leaseGrantedAt is the start of the current lease: the arrival time of the last hello or
	// heartbeat that the node acknowledged. processResumedAt is the time when the agent's process
	// was resumed after SIGSTOP.
	leaseGrantedAt, processResumedAt time.Time
}

// trackedAttempt is the state of an attempt that was dispatched to the agent.
type trackedAttempt struct {
	dispatchMessageNumber  uint64
	dispatchedAt           time.Time
	leaseDuration, timeout time.Duration
	acked, rejectedByAgent bool
	cancelSent             bool
	// ignoresCancellation is true if the agent may be unable to stop the handler. The agent may then
	// list the attempt after a revocation or lease expiry.
	ignoresCancellation bool
	// possiblyLost means that the agent no longer has to list the attempt in its hello and
	// heartbeat messages. It is set in two cases:
	//   - The attempt's lease has expired.
	//   - The connection closed before the agent acknowledged the dispatch, so the dispatch may
	//     never have arrived.
	possiblyLost bool
	// ackOrRevokeMessageNumber is a dispatch_seq value. An agent that reports this value must know
	// that the attempt is over. The field is 0 until the node revokes the attempt or acknowledges
	// its result.
	//
	// For example, the node sends dispatch_seq 7 and then revokes the attempt. The field is set to
	// 8. Messages arrive in order, so an agent that has seen dispatch 8 has also seen the
	// revocation. If the revocation is implied by a newer dispatch of the same job, the field is
	// set to the number of that dispatch.
	//
	// revokedAt is the time when the attempt was revoked, or zero if it was not revoked.
	ackOrRevokeMessageNumber uint64
	revokedAt                time.Time
	// lastLogSeq is the sequence number of the attempt's last log line.
	lastLogSeq   int64
	logTextBySeq map[int64]string
}

// trackedCall is the state of a call that was sent to the agent.
type trackedCall struct {
	creditBytes            int64
	fireAndForget, replied bool
}

func newInvariantChecker(slots int) *invariantChecker {
	return &invariantChecker{
		agentSlots:         slots,
		attempts:           map[attemptID]*trackedAttempt{},
		calls:              map[uint64]*trackedCall{},
		sentMessageNumbers: map[uint64]bool{},
	}
}

// nextMessageNumber allocates the next dispatch_seq.
func (i *invariantChecker) nextMessageNumber() uint64 {
	i.lastSentMessageNumber++
	i.sentMessageNumbers[i.lastSentMessageNumber] = true
	return i.lastSentMessageNumber
}

type attemptID struct {
	Job   job.ID
	Fence job.Fence
}

func describeAttempt(h attemptID) string {
	return fmt.Sprintf("job %d with fence %d", h.Job, h.Fence)
}

// recordNodeMessage updates the tracked state for a message that the node is about to send.
func (i *invariantChecker) recordNodeMessage(m *wire.Message, now time.Time) {
	switch {
	case m.Welcome != nil:
		i.recordRevokedAttempts(m.Welcome.RevokedAttempts, now)
		lease := time.Duration(m.Welcome.LeaseMillis) * time.Millisecond
		i.leaseMargin = time.Duration(m.Welcome.LeaseMarginMillis) * time.Millisecond
		i.nextLeaseDuration = lease
		i.leaseDuration = max(i.leaseDuration, lease)
	case m.Error != nil && m.Error.Code == wire.CodeOtherCluster:
		clear(i.attempts) // any further message about these attempts is a violation
	case m.Error != nil && m.Error.Code == wire.CodeAgentIDInUse:
		i.recordRevokedAttempts(i.lastHello.AssignedAttempts, now)
	case m.Dispatch != nil:
		i.recordDispatch(m.Dispatch, now)
	case m.HeartbeatAck != nil:
		i.recordRevokedAttempts(m.HeartbeatAck.RevokedAttempts, now)
		for _, l := range m.HeartbeatAck.Leases {
			if at := i.attempts[attemptID{l.Job, l.Fence}]; at != nil {
				at.leaseDuration = time.Duration(l.LeaseMillis) * time.Millisecond
			}
		}
	case m.ResultAck != nil:
		if at := i.attempts[attemptID{m.ResultAck.Job, m.ResultAck.Fence}]; at != nil {
			at.ackOrRevokeMessageNumber = i.lastSentMessageNumber + 1
		}
	case m.Cancel != nil:
		id := attemptID{m.Cancel.Job, m.Cancel.Fence}
		if m.Cancel.Revoked {
			i.recordRevokedAttempts([]wire.AssignedAttempt{{Job: id.Job, Fence: id.Fence}}, now)
		} else if at := i.attempts[id]; at != nil {
			at.cancelSent = true
		}
	case m.Call != nil:
		i.calls[m.Call.CallID] = &trackedCall{creditBytes: m.Call.InitialCreditBytes, fireAndForget: m.Call.FireAndForget}
	case m.Credit != nil:
		if c := i.calls[m.Credit.CallID]; c != nil {
			c.creditBytes += m.Credit.Bytes
		}
	}
}

func (i *invariantChecker) recordDispatch(d *wire.Dispatch, now time.Time) {
	id := attemptID{d.Job, d.Fence}
	if i.attempts[id] != nil {
		return
	}
	newest := true
	for other, at := range i.attempts {
		switch {
		case other.Job != d.Job:
		case other.Fence > d.Fence:
			newest = false
		case at.ackOrRevokeMessageNumber == 0:
			at.ackOrRevokeMessageNumber = d.DispatchSeq
			at.revokedAt = now
		}
	}
	if newest { // track only the dispatch with the highest fencing token, because the agent must ignore older ones
		i.attempts[id] = &trackedAttempt{
			dispatchMessageNumber: d.DispatchSeq,
			dispatchedAt:          now,
			logTextBySeq:          map[int64]string{},
			ignoresCancellation:   d.Type == blockingJobType,
			leaseDuration:         time.Duration(d.LeaseMillis) * time.Millisecond,
			timeout:               time.Duration(d.TimeoutMillis) * time.Millisecond,
		}
	}
}

// recordRevokedAttempts marks attempts as revoked by the node.
func (i *invariantChecker) recordRevokedAttempts(drop []wire.AssignedAttempt, now time.Time) {
	for _, h := range drop {
		if at := i.attempts[attemptID{h.Job, h.Fence}]; at != nil && at.ackOrRevokeMessageNumber == 0 {
			at.ackOrRevokeMessageNumber = i.lastSentMessageNumber + 1
			at.revokedAt = now
		}
	}
}

// renewLease renews the lease when the node acknowledges a hello or heartbeat. The new lease starts
// when the acknowledged message arrived (receivedAt), not when it was acknowledged.
func (i *invariantChecker) renewLease(receivedAt, now time.Time) {
	i.expireLeases(now)
	if receivedAt.After(i.leaseGrantedAt) {
		i.previousLeaseEnd = maxTime(i.previousLeaseEnd, i.leaseGrantedAt.Add(i.leaseDuration))
		i.leaseGrantedAt = receivedAt
		i.leaseDuration = i.nextLeaseDuration
	}
}

// expireLeases marks attempts whose lease has expired as possibly lost.
func (i *invariantChecker) expireLeases(now time.Time) {
	for _, at := range i.attempts {
		if !i.leaseGrantedAt.IsZero() && now.After(i.leaseEnd(at)) {
			at.possiblyLost = true
		}
	}
}

// leaseEnd returns when an attempt's lease expires, according to the node's clock.
func (i *invariantChecker) leaseEnd(at *trackedAttempt) time.Time {
	return maxTime(i.previousLeaseEnd, i.leaseGrantedAt.Add(max(i.leaseDuration, at.leaseDuration)))
}

// recordDisconnect marks each unacknowledged attempt as possibly lost. The connection may have
// closed before the attempt's dispatch reached the agent.
func (i *invariantChecker) recordDisconnect() {
	for _, at := range i.attempts {
		if !at.acked {
			at.possiblyLost = true
		}
	}
}

// checkAckTimeouts returns a Violation if a dispatch has gone unacknowledged for longer than
// dispatchAckTimeout.
func (i *invariantChecker) checkAckTimeouts(now time.Time) *Violation {
	for id, at := range i.attempts {
		if since := now.Sub(maxTime(at.dispatchedAt, i.processResumedAt)); !at.acked && at.mustBeAssigned() && since > dispatchAckTimeout {
			return newViolation("an ack for "+describeAttempt(id)+" immediately, before its handler is called", "no ack within %s", dispatchAckTimeout)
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

// checkAgentMessage checks that a message received from the agent satisfies the invariants. It also
// updates the tracked state.
func (i *invariantChecker) checkAgentMessage(m *agentMessage, now time.Time) *Violation {
	if v := checkValueLimits(m); v != nil {
		return v
	}
	w := &m.decoded
	switch {
	case w.Hello != nil:
		return i.checkHello(m, now)
	case w.Heartbeat != nil:
		return i.checkHeartbeat(m, now)
	case w.Ack != nil:
		return i.checkAck(m, attemptID{w.Ack.Job, w.Ack.Fence})
	case w.Reject != nil:
		if at := i.attempts[attemptID{w.Reject.Job, w.Reject.Fence}]; at != nil {
			at.rejectedByAgent = true
		}
	case w.Start != nil:
		return i.checkHandlerMessage(m, attemptID{w.Start.Job, w.Start.Fence})
	case w.Progress != nil:
		return i.checkHandlerMessage(m, attemptID{w.Progress.Job, w.Progress.Fence})
	case w.Checkpoint != nil:
		return i.checkHandlerMessage(m, attemptID{w.Checkpoint.Job, w.Checkpoint.Fence})
	case w.Step != nil:
		if c := w.Step.Children; c != nil && !isValidPage(c) {
			return m.violates("a page of at most 500 children and 512 KiB that ends at or before count")
		}
		return i.checkHandlerMessage(m, attemptID{w.Step.Job, w.Step.Fence})
	case w.Log != nil:
		return i.checkLog(m, w.Log)
	case w.Result != nil:
		return i.checkResult(m, w.Result)
	case w.Chunk != nil && w.Chunk.Job != 0:
		return i.checkHandlerMessage(m, attemptID{w.Chunk.Job, w.Chunk.Fence})
	case w.Chunk != nil:
		return i.checkChunk(m, w.Chunk)
	case w.Reply != nil:
		return i.checkReply(m, w.Reply)
	}
	return nil
}

func (i *invariantChecker) checkHello(m *agentMessage, now time.Time) *Violation {
	h := m.decoded.Hello
	if i.lastHello != nil && h.Process != i.lastHello.Process {
		return m.violates(fmt.Sprintf("the same process, %q, in every hello", i.lastHello.Process))
	}
	i.lastHello = h
	return i.checkAssignedList(m, h.AssignedAttempts, h.UnackedResults, h.HighestDispatchSeq, now)
}

func (i *invariantChecker) checkHeartbeat(m *agentMessage, now time.Time) *Violation {
	h := m.decoded.Heartbeat
	switch {
	case m.conn.seenHeartbeatSeqs[h.Seq]:
		return newViolation("a seq that increases with each heartbeat", "a repeated seq %d: %s", h.Seq, m)
	case h.HighestDispatchSeq == 0:
		return m.violates("last_dispatch_seq in every heartbeat, set to the highest dispatch_seq received")
	}
	m.conn.seenHeartbeatSeqs[h.Seq] = true
	return i.checkAssignedList(m, h.AssignedAttempts, h.UnackedResults, h.HighestDispatchSeq, now)
}

// checkAssignedList checks three fields of a hello or heartbeat message: "assigned", "outbox" and
// "last_dispatch_seq".
func (i *invariantChecker) checkAssignedList(m *agentMessage, assigned, outbox []wire.AssignedAttempt, seen uint64, now time.Time) *Violation {
	switch {
	case seen != 0 && !i.sentMessageNumbers[seen]:
		return newViolation("a last_dispatch_seq that a node has sent", "%d: %s", seen, m)
	case seen < i.lastNumberSeenByAgent:
		return newViolation(fmt.Sprintf("a last_dispatch_seq of at least %d, because it must never decrease", i.lastNumberSeenByAgent), "%d: %s", seen, m)
	}
	i.lastNumberSeenByAgent = seen
	i.expireLeases(now)
	listed := map[attemptID]bool{}
	running := 0
	for _, h := range assigned {
		id := attemptID{h.Job, h.Fence}
		at := i.attempts[id]
		if at == nil {
			return newViolation("only attempts that were dispatched to the agent in the assigned list", "%s: %s", describeAttempt(id), m)
		}
		listed[id] = true
		if h.NotStarted {
			continue
		}
		running++
		if end := maxTime(i.leaseEnd(at), i.processResumedAt.Add(i.leaseMargin)); at.possiblyLost && !at.ignoresCancellation && now.After(end) {
			return newViolation(describeAttempt(id)+" to be stopped, because its lease has expired", "an attempt that is still running %s later: %s", now.Sub(end).Round(time.Millisecond), m)
		}
	}
	if running > i.agentSlots {
		return m.violates(fmt.Sprintf("at most %d assigned attempts that are not waiting, one per slot", i.agentSlots))
	}
	for _, h := range outbox {
		listed[attemptID{h.Job, h.Fence}] = true
	}
	return i.checkNoMissingOrStaleAttempts(m, listed, seen, now)
}

// checkNoMissingOrStaleAttempts checks the attempts that the agent lists in a hello or heartbeat:
//   - The agent must list every attempt that it should still have.
//   - The agent must stop listing an attempt after the node revokes the attempt or acknowledges its
//     result.
func (i *invariantChecker) checkNoMissingOrStaleAttempts(m *agentMessage, listed map[attemptID]bool, seen uint64, now time.Time) *Violation {
	for id, at := range i.attempts {
		switch {
		case listed[id]:
			at.acked = at.acked || m.decoded.Hello != nil // the ack may have been lost with the old connection, so being listed in a hello also counts as an ack
			released := at.ackOrRevokeMessageNumber != 0 && at.ackOrRevokeMessageNumber <= seen
			if released && !at.ignoresCancellation && now.After(maxTime(at.revokedAt, i.processResumedAt).Add(i.leaseMargin)) {
				return m.violates(describeAttempt(id) + " to be removed from assigned and outbox, because it was revoked or its result was acknowledged")
			}
		case now.After(i.leaseEnd(at).Add(-i.leaseMargin * 3 / 2)): // the lease is about to expire, so the agent may have dropped the attempt already
		case at.dispatchMessageNumber <= seen && at.mustBeAssigned():
			return m.violates(describeAttempt(id) + " in assigned or outbox, because last_dispatch_seq has reached its dispatch_seq of " + fmt.Sprint(at.dispatchMessageNumber))
		}
	}
	return nil
}

func (i *invariantChecker) checkAck(m *agentMessage, id attemptID) *Violation {
	at := i.attempts[id]
	if at == nil {
		return m.violates("acks only for dispatched attempts that are not superseded by a newer fence")
	}
	at.acked = true
	return nil
}

// checkHandlerMessage checks a message that the agent sent while running an attempt's handler. The
// message is valid only if all of the following are true:
//   - The attempt was dispatched to the agent.
//   - The agent has acknowledged the attempt.
//   - The agent has not rejected the attempt.
func (i *invariantChecker) checkHandlerMessage(m *agentMessage, id attemptID) *Violation {
	at := i.attempts[id]
	switch {
	case at == nil:
		return m.violates("messages only about attempts that were dispatched to the agent")
	case at.rejectedByAgent:
		return m.violates("no more messages about " + describeAttempt(id) + ", which the agent rejected")
	case !at.acked:
		return m.violates("an ack for " + describeAttempt(id) + " before its handler is called")
	}
	return nil
}

func (i *invariantChecker) checkLog(m *agentMessage, l *wire.Log) *Violation {
	id := attemptID{l.Job, l.Fence}
	if v := i.checkHandlerMessage(m, id); v != nil {
		return v
	}
	at := i.attempts[id]
	for _, line := range l.Lines {
		if text, duplicate := at.logTextBySeq[line.Seq]; duplicate {
			if text != line.Text {
				return m.violates(fmt.Sprintf("resent log line %d to have its original text %q", line.Seq, text))
			}
			continue
		}
		if want := at.lastLogSeq + 1 + line.DroppedLinesBefore; line.Seq != want {
			return m.violates(fmt.Sprintf("consecutive log line numbers, with seq %d next", want))
		}
		at.lastLogSeq = line.Seq
		at.logTextBySeq[line.Seq] = line.Text
	}
	return nil
}

func (i *invariantChecker) checkResult(m *agentMessage, w *wire.Result) *Violation {
	id := attemptID{w.Job, w.Fence}
	if v := i.checkHandlerMessage(m, id); v != nil {
		return v
	}
	at := i.attempts[id]
	if err := w.Validate(); err != nil {
		return m.violates("an outcome that the protocol defines, with its own fields (" + err.Error() + ")")
	}
	switch w.Outcome {
	case "timed_out":
		if at.timeout == 0 {
			return m.violates("the outcome timed_out only for a job that has a timeout")
		}
	case "cancelled":
		if !at.cancelSent {
			return m.violates("the outcome cancelled only after a cancel message")
		}
	}
	switch {
	case w.Result != nil && w.ResultBytes != nil:
		return m.violates("result or result_bytes, not both")
	case w.LastLogSeq != 0 && w.LastLogSeq != at.lastLogSeq:
		return m.violates(fmt.Sprintf("log_seq %d, the seq of the last log line sent before the result", at.lastLogSeq))
	case !at.revokedAt.IsZero() && at.ackOrRevokeMessageNumber <= i.lastNumberSeenByAgent:
		return m.violates("no result for " + describeAttempt(id) + ", which was revoked")
	}
	return nil
}

func (i *invariantChecker) checkChunk(m *agentMessage, w *wire.Chunk) *Violation {
	c := i.calls[w.CallID]
	switch {
	case c == nil, c.replied, c.fireAndForget:
		return m.violates("chunks only for a call that is still waiting for its reply")
	case c.creditBytes <= 0:
		return m.violates("no more chunks until the node grants more credit")
	}
	c.creditBytes -= w.CreditCost()
	return nil
}

func (i *invariantChecker) checkReply(m *agentMessage, w *wire.Reply) *Violation {
	c := i.calls[w.CallID]
	if c == nil || c.replied || c.fireAndForget {
		return m.violates("exactly one reply per call, and none for a fire-and-forget call")
	}
	c.replied = true
	return nil
}

// mustBeAssigned reports whether the agent is still responsible for the attempt.
func (at *trackedAttempt) mustBeAssigned() bool {
	return !at.rejectedByAgent && !at.possiblyLost && at.ackOrRevokeMessageNumber == 0
}

func isValidPage(c *wire.StepChildren) bool {
	var jobs []json.RawMessage
	if len(c.Jobs) > 0 && json.Unmarshal(c.Jobs, &jobs) != nil {
		return false
	}
	fits := len(jobs) == 1 || len(c.Jobs) <= wire.MaxChildPageBytes
	return fits && len(jobs) <= min(wire.MaxChildrenPerPage, c.Count-c.Offset)
}
