package scheduler

import "fmt"

// attemptPhase is the delivery state of an attempt between the leader and its agent.
type attemptPhase uint8

const (
	// phaseUnsent means that the dispatch has not been sent yet. The job's row waits in
	// attempt.unsentJob.
	phaseUnsent attemptPhase = iota + 1
	// phaseSent means that the dispatch was sent but not acknowledged.
	phaseSent
	// phaseLostInTransit means that the dispatch did not reach the agent's node and must be resent.
	phaseLostInTransit
	// phaseUnlisted means that the agent should hold the attempt, but omitted it from its list of
	// assigned attempts. The agent has already seen the dispatch or a later message. It has until
	// attempt.ackDeadline to list the attempt.
	phaseUnlisted
	// phaseUndelivered means that the dispatch never reached the agent and never will.
	phaseUndelivered
	// phaseQueuedAtAgent means that the attempt is in the agent's local queue, waiting for a free
	// slot.
	phaseQueuedAtAgent
	// phaseAccepted means that the agent has the attempt and may be executing it.
	phaseAccepted
	// phaseRunning means that the attempt's start has been proposed or committed.
	phaseRunning
	// phaseFinishing means that the attempt's outcome has been proposed.
	phaseFinishing
	// phaseFinished means that the attempt's outcome has been committed.
	phaseFinished
)

var phaseNames = [...]string{
	"", "unsent", "sent", "lost_in_transit", "unlisted", "undelivered", "queued", "accepted", "running", "finishing", "finished",
}

// String returns the phase's name.
func (p attemptPhase) String() string {
	if int(p) < len(phaseNames) {
		return phaseNames[p]
	}
	return fmt.Sprintf("phase(%d)", uint8(p))
}

// mayHaveReachedAgent reports whether the agent may have received the dispatch.
func (p attemptPhase) mayHaveReachedAgent() bool { return p != phaseUnsent && p != phaseUndelivered }

// acknowledged reports whether the agent has confirmed that it holds the attempt.
func (p attemptPhase) acknowledged() bool { return p >= phaseQueuedAtAgent && p <= phaseRunning }

// finishingOrFinished reports whether the attempt's outcome has been proposed or committed.
func (p attemptPhase) finishingOrFinished() bool { return p >= phaseFinishing }

// phaseEvent is an event that can move an attempt to another phase. See phaseTransitions.
type phaseEvent uint8

const (
	onDispatchSent phaseEvent = iota
	// onLostInTransit and onReachedNode occur when the agent's node reports whether it received the
	// dispatch.
	onLostInTransit
	onReachedNode
	// onUnlisted means that the agent reported which attempts it holds, and this attempt was
	// missing. It applies only if the agent had already seen the dispatch or a later message.
	onUnlisted
	// onUndelivered is the node's report that the dispatch will never reach the agent.
	onUndelivered
	// These events are reports from the agent. onAgentAck means that the agent has received the
	// dispatch. onQueuedAtAgent means that the attempt is waiting for a free slot, and
	// onDequeuedAtAgent means that it is no longer waiting.
	onAgentAck
	onQueuedAtAgent
	onDequeuedAtAgent
	// onStartRecorded means that the leader is committing the attempt's start.
	onStartRecorded
	onFinishProposed
	onFinishCommitted
	numPhaseEvents
)

var phaseEventNames = [numPhaseEvents]string{
	"send", "lose", "reach_node", "omit", "fail_delivery", "ack", "queue", "dequeue", "start", "propose_finish", "commit_finish",
}

// String returns the event's name.
func (e phaseEvent) String() string { return phaseEventNames[e] }

// phaseTransitions maps a phase and an event to the next phase. Events without an entry are
// ignored.
var phaseTransitions = [phaseFinished + 1][numPhaseEvents]attemptPhase{
	phaseUnsent: {onDispatchSent: phaseSent, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseSent: {
		onLostInTransit:   phaseLostInTransit,
		onUnlisted:        phaseUnlisted,
		onUndelivered:     phaseUndelivered,
		onAgentAck:        phaseAccepted,
		onFinishProposed:  phaseFinishing,
		onFinishCommitted: phaseFinished,
	},
	phaseLostInTransit: {
		onDispatchSent:    phaseSent,
		onReachedNode:     phaseSent,
		onUndelivered:     phaseUndelivered,
		onAgentAck:        phaseAccepted,
		onFinishProposed:  phaseFinishing,
		onFinishCommitted: phaseFinished,
	},
	phaseUnlisted: {
		onLostInTransit:   phaseLostInTransit,
		onUndelivered:     phaseUndelivered,
		onAgentAck:        phaseAccepted,
		onFinishProposed:  phaseFinishing,
		onFinishCommitted: phaseFinished,
	},
	phaseUndelivered: {onAgentAck: phaseAccepted, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseQueuedAtAgent: {
		onDequeuedAtAgent: phaseAccepted,
		onStartRecorded:   phaseRunning,
		onFinishProposed:  phaseFinishing,
		onFinishCommitted: phaseFinished,
	},
	phaseAccepted: {
		onQueuedAtAgent:   phaseQueuedAtAgent,
		onStartRecorded:   phaseRunning,
		onFinishProposed:  phaseFinishing,
		onFinishCommitted: phaseFinished,
	},
	phaseRunning:   {onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseFinishing: {onFinishCommitted: phaseFinished},
	phaseFinished:  {},
}

// advancePhase applies an event to the attempt's phase, and reports whether a transition occurred.
func (att *attempt) advancePhase(event phaseEvent) bool {
	next := phaseTransitions[att.phase][event]
	if next == 0 {
		return false
	}
	att.phase = next
	return true
}
