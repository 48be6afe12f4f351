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
func (ic *invariantChecker) nextMessageNumber() uint64 {
	ic.lastSentMessageNumber++
	ic.sentMessageNumbers[ic.lastSentMessageNumber] = true
	return ic.lastSentMessageNumber
}

type attemptID struct {
	Job   job.ID
	Fence job.Fence
}

func describeAttempt(id attemptID) string {
	return fmt.Sprintf("job %d with fence %d", id.Job, id.Fence)
}

// recordNodeMessage updates the tracked state for a message that the node is about to send.
func (ic *invariantChecker) recordNodeMessage(m *wire.Message, now time.Time) {
	switch {
	case m.Welcome != nil:
		ic.recordRevokedAttempts(m.Welcome.RevokedAttempts, now)
		lease := time.Duration(m.Welcome.LeaseMillis) * time.Millisecond
		ic.leaseMargin = time.Duration(m.Welcome.LeaseMarginMillis) * time.Millisecond
		ic.nextLeaseDuration = lease
		ic.leaseDuration = max(ic.leaseDuration, lease)
	case m.Error != nil && m.Error.Code == wire.CodeOtherCluster:
		clear(ic.attempts) // any further message about these attempts is a violation
	case m.Error != nil && m.Error.Code == wire.CodeAgentIDInUse:
		ic.recordRevokedAttempts(ic.lastHello.AssignedAttempts, now)
	case m.Dispatch != nil:
		ic.recordDispatch(m.Dispatch, now)
	case m.HeartbeatAck != nil:
		ic.recordRevokedAttempts(m.HeartbeatAck.RevokedAttempts, now)
		for _, attemptLease := range m.HeartbeatAck.Leases {
			if att := ic.attempts[attemptID{attemptLease.Job, attemptLease.Fence}]; att != nil {
				att.leaseDuration = time.Duration(attemptLease.LeaseMillis) * time.Millisecond
			}
		}
	case m.ResultAck != nil:
		if att := ic.attempts[attemptID{m.ResultAck.Job, m.ResultAck.Fence}]; att != nil {
			att.ackOrRevokeMessageNumber = ic.lastSentMessageNumber + 1
		}
	case m.Cancel != nil:
		id := attemptID{m.Cancel.Job, m.Cancel.Fence}
		if m.Cancel.Revoked {
			ic.recordRevokedAttempts([]wire.AssignedAttempt{{Job: id.Job, Fence: id.Fence}}, now)
		} else if att := ic.attempts[id]; att != nil {
			att.cancelSent = true
		}
	case m.Call != nil:
		ic.calls[m.Call.CallID] = &trackedCall{creditBytes: m.Call.InitialCreditBytes, fireAndForget: m.Call.FireAndForget}
	case m.Credit != nil:
		if call := ic.calls[m.Credit.CallID]; call != nil {
			call.creditBytes += m.Credit.Bytes
		}
	}
}

// recordDispatch starts to track an attempt, unless the dispatch is a duplicate. A dispatch implicitly
// revokes the job's attempts with lower fencing tokens. If the job already has an attempt with a higher
// token, the agent must ignore the dispatch, so it is not tracked.
func (ic *invariantChecker) recordDispatch(dispatch *wire.Dispatch, now time.Time) {
	id := attemptID{dispatch.Job, dispatch.Fence}
	if ic.attempts[id] != nil {
		return
	}

	isNewest := true
	for other, att := range ic.attempts {
		if other.Job != dispatch.Job {
			continue
		}
		if other.Fence > dispatch.Fence {
			isNewest = false
		} else if att.ackOrRevokeMessageNumber == 0 {
			att.ackOrRevokeMessageNumber = dispatch.DispatchSeq
			att.revokedAt = now
		}
	}

	if isNewest {
		ic.attempts[id] = &trackedAttempt{
			dispatchMessageNumber: dispatch.DispatchSeq,
			dispatchedAt:          now,
			logTextBySeq:          map[int64]string{},
			ignoresCancellation:   dispatch.Type == blockingJobType,
			leaseDuration:         time.Duration(dispatch.LeaseMillis) * time.Millisecond,
			timeout:               time.Duration(dispatch.TimeoutMillis) * time.Millisecond,
		}
	}
}

// recordRevokedAttempts marks attempts as revoked by the node.
func (ic *invariantChecker) recordRevokedAttempts(revoked []wire.AssignedAttempt, now time.Time) {
	for _, attempt := range revoked {
		if att := ic.attempts[attemptID{attempt.Job, attempt.Fence}]; att != nil && att.ackOrRevokeMessageNumber == 0 {
			att.ackOrRevokeMessageNumber = ic.lastSentMessageNumber + 1
			att.revokedAt = now
		}
	}
}

// renewLease renews the lease when the node acknowledges a hello or heartbeat. The new lease starts
// when the acknowledged message arrived (receivedAt), not when it was acknowledged.
func (ic *invariantChecker) renewLease(receivedAt, now time.Time) {
	ic.expireLeases(now)
	if receivedAt.After(ic.leaseGrantedAt) {
		ic.previousLeaseEnd = maxTime(ic.previousLeaseEnd, ic.leaseGrantedAt.Add(ic.leaseDuration))
		ic.leaseGrantedAt = receivedAt
		ic.leaseDuration = ic.nextLeaseDuration
	}
}

// expireLeases marks attempts whose lease has expired as possibly lost.
func (ic *invariantChecker) expireLeases(now time.Time) {
	for _, att := range ic.attempts {
		if !ic.leaseGrantedAt.IsZero() && now.After(ic.leaseEnd(att)) {
			att.possiblyLost = true
		}
	}
}

// leaseEnd returns when an attempt's lease expires, according to the node's clock.
func (ic *invariantChecker) leaseEnd(att *trackedAttempt) time.Time {
	return maxTime(ic.previousLeaseEnd, ic.leaseGrantedAt.Add(max(ic.leaseDuration, att.leaseDuration)))
}

// recordDisconnect marks each unacknowledged attempt as possibly lost. The connection may have
// closed before the attempt's dispatch reached the agent.
func (ic *invariantChecker) recordDisconnect() {
	for _, att := range ic.attempts {
		if !att.acked {
			att.possiblyLost = true
		}
	}
}

// checkAckTimeouts returns a Violation if a dispatch has gone unacknowledged for longer than
// dispatchAckTimeout.
func (ic *invariantChecker) checkAckTimeouts(now time.Time) *Violation {
	for id, att := range ic.attempts {
		waited := now.Sub(maxTime(att.dispatchedAt, ic.processResumedAt))
		if !att.acked && att.mustBeAssigned() && waited > dispatchAckTimeout {
			return newViolation("an ack for "+describeAttempt(id)+" immediately, before its handler is called",
				"no ack within %s", dispatchAckTimeout)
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
func (ic *invariantChecker) checkAgentMessage(m *agentMessage, now time.Time) *Violation {
	if v := checkValueLimits(m); v != nil {
		return v
	}

	msg := &m.decoded
	switch {
	case msg.Hello != nil:
		return ic.checkHello(m, now)
	case msg.Heartbeat != nil:
		return ic.checkHeartbeat(m, now)
	case msg.Ack != nil:
		return ic.checkAck(m, attemptID{msg.Ack.Job, msg.Ack.Fence})
	case msg.Reject != nil:
		if att := ic.attempts[attemptID{msg.Reject.Job, msg.Reject.Fence}]; att != nil {
			att.rejectedByAgent = true
		}
	case msg.Start != nil:
		return ic.checkHandlerMessage(m, attemptID{msg.Start.Job, msg.Start.Fence})
	case msg.Progress != nil:
		return ic.checkHandlerMessage(m, attemptID{msg.Progress.Job, msg.Progress.Fence})
	case msg.Checkpoint != nil:
		return ic.checkHandlerMessage(m, attemptID{msg.Checkpoint.Job, msg.Checkpoint.Fence})
	case msg.Step != nil:
		if page := msg.Step.Children; page != nil && !isValidPage(page) {
			return m.violates("a page of at most 500 children and 512 KiB that ends at or before count")
		}
		return ic.checkHandlerMessage(m, attemptID{msg.Step.Job, msg.Step.Fence})
	case msg.Log != nil:
		return ic.checkLog(m, msg.Log)
	case msg.Result != nil:
		return ic.checkResult(m, msg.Result)
	case msg.Chunk != nil && msg.Chunk.Job != 0:
		return ic.checkHandlerMessage(m, attemptID{msg.Chunk.Job, msg.Chunk.Fence})
	case msg.Chunk != nil:
		return ic.checkChunk(m, msg.Chunk)
	case msg.Reply != nil:
		return ic.checkReply(m, msg.Reply)
	}
	return nil
}

func (ic *invariantChecker) checkHello(m *agentMessage, now time.Time) *Violation {
	hello := m.decoded.Hello
	if ic.lastHello != nil && hello.Process != ic.lastHello.Process {
		return m.violates(fmt.Sprintf("the same process, %q, in every hello", ic.lastHello.Process))
	}
	ic.lastHello = hello
	return ic.checkAssignedList(m, hello.AssignedAttempts, hello.UnackedResults, hello.HighestDispatchSeq, now)
}

func (ic *invariantChecker) checkHeartbeat(m *agentMessage, now time.Time) *Violation {
	heartbeat := m.decoded.Heartbeat
	switch {
	case m.conn.seenHeartbeatSeqs[heartbeat.Seq]:
		return newViolation("a seq that increases with each heartbeat", "a repeated seq %d: %s", heartbeat.Seq, m)
	case heartbeat.HighestDispatchSeq == 0:
		return m.violates("last_dispatch_seq in every heartbeat, set to the highest dispatch_seq received")
	}
	m.conn.seenHeartbeatSeqs[heartbeat.Seq] = true
	return ic.checkAssignedList(m, heartbeat.AssignedAttempts, heartbeat.UnackedResults, heartbeat.HighestDispatchSeq, now)
}

// checkAssignedList checks three fields of a hello or heartbeat message: "assigned", "outbox" and
// "last_dispatch_seq".
func (ic *invariantChecker) checkAssignedList(
	m *agentMessage, assigned, outbox []wire.AssignedAttempt, lastDispatchSeq uint64, now time.Time,
) *Violation {
	switch {
	case lastDispatchSeq != 0 && !ic.sentMessageNumbers[lastDispatchSeq]:
		return newViolation("a last_dispatch_seq that a node has sent", "%d: %s", lastDispatchSeq, m)
	case lastDispatchSeq < ic.lastNumberSeenByAgent:
		expected := fmt.Sprintf("a last_dispatch_seq of at least %d, because it must never decrease", ic.lastNumberSeenByAgent)
		return newViolation(expected, "%d: %s", lastDispatchSeq, m)
	}

	ic.lastNumberSeenByAgent = lastDispatchSeq
	ic.expireLeases(now)

	listed := map[attemptID]bool{}
	running := 0
	for _, attempt := range assigned {
		id := attemptID{attempt.Job, attempt.Fence}
		att := ic.attempts[id]
		if att == nil {
			return newViolation("only attempts that were dispatched to the agent in the assigned list", "%s: %s", describeAttempt(id), m)
		}

		listed[id] = true
		if attempt.NotStarted {
			continue
		}
		running++
		// A suspended process cannot stop its handlers, so it gets the lease margin to do so once it is resumed.
		stopBy := maxTime(ic.leaseEnd(att), ic.processResumedAt.Add(ic.leaseMargin))
		mustHaveStopped := att.possiblyLost && !att.ignoresCancellation && now.After(stopBy)
		if mustHaveStopped {
			return newViolation(describeAttempt(id)+" to be stopped, because its lease has expired",
				"an attempt that is still running %s later: %s", now.Sub(stopBy).Round(time.Millisecond), m)
		}
	}

	if running > ic.agentSlots {
		return m.violates(fmt.Sprintf("at most %d assigned attempts that are not waiting, one per slot", ic.agentSlots))
	}

	for _, attempt := range outbox {
		listed[attemptID{attempt.Job, attempt.Fence}] = true
	}
	return ic.checkNoMissingOrStaleAttempts(m, listed, lastDispatchSeq, now)
}

// checkNoMissingOrStaleAttempts checks the attempts that the agent lists in a hello or heartbeat:
//   - The agent must list every attempt that it should still have.
//   - The agent must stop listing an attempt after the node revokes the attempt or acknowledges its
//     result.
func (ic *invariantChecker) checkNoMissingOrStaleAttempts(
	m *agentMessage, listed map[attemptID]bool, lastDispatchSeq uint64, now time.Time,
) *Violation {
	for id, att := range ic.attempts {
		switch {
		case listed[id]:
			// The ack may have been lost with the old connection, so being listed in a hello also counts as an ack.
			att.acked = att.acked || m.decoded.Hello != nil

			released := att.ackOrRevokeMessageNumber != 0 && att.ackOrRevokeMessageNumber <= lastDispatchSeq
			removeBy := maxTime(att.revokedAt, ic.processResumedAt).Add(ic.leaseMargin)
			if released && !att.ignoresCancellation && now.After(removeBy) {
				return m.violates(describeAttempt(id) +
					" to be removed from assigned and outbox, because it was revoked or its result was acknowledged")
			}
		case now.After(ic.leaseEnd(att).Add(-ic.leaseMargin * 3 / 2)):
			// The agent must stop its handlers one margin before the lease expires, and may begin earlier.
			// From one and a half margins before the expiry, it no longer has to list the attempt.
		case att.dispatchMessageNumber <= lastDispatchSeq && att.mustBeAssigned():
			return m.violates(describeAttempt(id) +
				" in assigned or outbox, because last_dispatch_seq has reached its dispatch_seq of " +
				fmt.Sprint(att.dispatchMessageNumber))
		}
	}
	return nil
}

func (ic *invariantChecker) checkAck(m *agentMessage, id attemptID) *Violation {
	att := ic.attempts[id]
	if att == nil {
		return m.violates("acks only for dispatched attempts that are not superseded by a newer fence")
	}
	att.acked = true
	return nil
}

// checkHandlerMessage checks a message that the agent sent while running an attempt's handler. The
// message is valid only if all of the following are true:
//   - The attempt was dispatched to the agent.
//   - The agent has acknowledged the attempt.
//   - The agent has not rejected the attempt.
func (ic *invariantChecker) checkHandlerMessage(m *agentMessage, id attemptID) *Violation {
	att := ic.attempts[id]
	switch {
	case att == nil:
		return m.violates("messages only about attempts that were dispatched to the agent")
	case att.rejectedByAgent:
		return m.violates("no more messages about " + describeAttempt(id) + ", which the agent rejected")
	case !att.acked:
		return m.violates("an ack for " + describeAttempt(id) + " before its handler is called")
	}
	return nil
}

func (ic *invariantChecker) checkLog(m *agentMessage, log *wire.Log) *Violation {
	id := attemptID{log.Job, log.Fence}
	if v := ic.checkHandlerMessage(m, id); v != nil {
		return v
	}

	att := ic.attempts[id]
	for _, line := range log.Lines {
		if text, duplicate := att.logTextBySeq[line.Seq]; duplicate {
			if text != line.Text {
				return m.violates(fmt.Sprintf("resent log line %d to have its original text %q", line.Seq, text))
			}
			continue
		}
		if want := att.lastLogSeq + 1 + line.DroppedLinesBefore; line.Seq != want {
			return m.violates(fmt.Sprintf("consecutive log line numbers, with seq %d next", want))
		}
		att.lastLogSeq = line.Seq
		att.logTextBySeq[line.Seq] = line.Text
	}
	return nil
}

func (ic *invariantChecker) checkResult(m *agentMessage, result *wire.Result) *Violation {
	id := attemptID{result.Job, result.Fence}
	if v := ic.checkHandlerMessage(m, id); v != nil {
		return v
	}

	att := ic.attempts[id]
	if err := result.Validate(); err != nil {
		return m.violates("an outcome that the protocol defines, with its own fields (" + err.Error() + ")")
	}
	switch result.Outcome {
	case "timed_out":
		if att.timeout == 0 {
			return m.violates("the outcome timed_out only for a job that has a timeout")
		}
	case "cancelled":
		if !att.cancelSent {
			return m.violates("the outcome cancelled only after a cancel message")
		}
	}

	switch {
	case result.Result != nil && result.ResultBytes != nil:
		return m.violates("result or result_bytes, not both")
	case result.LastLogSeq != 0 && result.LastLogSeq != att.lastLogSeq:
		return m.violates(fmt.Sprintf("log_seq %d, the seq of the last log line sent before the result", att.lastLogSeq))
	case !att.revokedAt.IsZero() && att.ackOrRevokeMessageNumber <= ic.lastNumberSeenByAgent:
		return m.violates("no result for " + describeAttempt(id) + ", which was revoked")
	}
	return nil
}

func (ic *invariantChecker) checkChunk(m *agentMessage, chunk *wire.Chunk) *Violation {
	call := ic.calls[chunk.CallID]
	switch {
	case call == nil, call.replied, call.fireAndForget:
		return m.violates("chunks only for a call that is still waiting for its reply")
	case call.creditBytes <= 0:
		return m.violates("no more chunks until the node grants more credit")
	}
	call.creditBytes -= chunk.CreditCost()
	return nil
}

func (ic *invariantChecker) checkReply(m *agentMessage, reply *wire.Reply) *Violation {
	call := ic.calls[reply.CallID]
	if call == nil || call.replied || call.fireAndForget {
		return m.violates("exactly one reply per call, and none for a fire-and-forget call")
	}
	call.replied = true
	return nil
}

// mustBeAssigned reports whether the agent is still responsible for the attempt.
func (att *trackedAttempt) mustBeAssigned() bool {
	return !att.rejectedByAgent && !att.possiblyLost && att.ackOrRevokeMessageNumber == 0
}

func isValidPage(page *wire.StepChildren) bool {
	var jobs []json.RawMessage
	if len(page.Jobs) > 0 && json.Unmarshal(page.Jobs, &jobs) != nil {
		return false
	}
	fits := len(jobs) == 1 || len(page.Jobs) <= wire.MaxChildPageBytes // a single child cannot be split
	return fits && len(jobs) <= min(wire.MaxChildrenPerPage, page.Count-page.Offset)
}
