package scheduler

import "fmt"

// phase is the delivery state of an attempt between the leader and its agent.
type phase uint8

const (
	// phaseUnsent means that the dispatch has not been sent; see attempt.unsentJob.
	phaseUnsent phase = iota + 1
	// phaseSent means that the dispatch was sent but not acknowledged.
	phaseSent
	// phaseLostInTransit means that the dispatch did not reach the agent's node and must be resent.
	phaseLostInTransit
	// phaseUnlisted means that the agent has seen the dispatch or a later message, but has not listed
	// the attempt. It has until attempt.ackBy to do so.
	phaseUnlisted
	// phaseUndelivered means that the dispatch never reached the agent and never will.
	phaseUndelivered
	// phaseQueued means that the attempt waits in the agent's own queue.
	phaseQueued
	// phaseHeld means that the agent has the attempt and may be executing it.
	phaseHeld
	// phaseRunning means that its start is committed or proposed.
	phaseRunning
	// phaseFinishing means that its end is proposed.
	phaseFinishing
	// phaseFinished means that its end is committed.
	phaseFinished
)

var phaseNames = [...]string{"", "unsent", "sent", "strayed", "unlisted", "unreached", "queued", "held", "running", "ending", "ended"}

// String returns the phase's name.
func (p phase) String() string {
	if int(p) < len(phaseNames) {
		return phaseNames[p]
	}
	return fmt.Sprintf("phase(%d)", uint8(p))
}

// mayHaveReachedAgent reports whether the agent may have the attempt, or have had it.
func (p phase) mayHaveReachedAgent() bool { return p != phaseUnsent && p != phaseUndelivered }

// acknowledged reports whether the agent has said that it has the attempt.
func (p phase) acknowledged() bool { return p >= phaseQueued && p <= phaseRunning }

// finishing reports whether nothing is awaited of the agent any more.
func (p phase) finishing() bool { return p >= phaseFinishing }

// phaseEvent is an input to the state machine in phaseTransitions.
type phaseEvent uint8

const (
	onSend phaseEvent = iota
	// onLostInTransit and onReachedNode are reports from the agent's node about the dispatch.
	onLostInTransit
	onReachedNode
	// onUnlisted is a list from the agent that should contain the attempt and does not.
	onUnlisted
	// onUndelivered is the node's report that the dispatch will never reach the agent.
	onUndelivered
	// onAck, onQueued and onDequeued are reports from the agent.
	onAck
	onQueued
	onDequeued
	// onStart means that the start is being committed.
	onStart
	onFinishProposed
	onFinishCommitted
	numPhaseEvents
)

var phaseEventNames = [numPhaseEvents]string{"send", "stray", "reach", "miss", "return", "ack", "queue", "take", "start", "end", "forget"}

// String returns the event's name.
func (e phaseEvent) String() string { return phaseEventNames[e] }

// phaseTransitions has the phase that follows. What is not in it changes nothing.
var phaseTransitions = [phaseFinished + 1][numPhaseEvents]phase{
	phaseUnsent:        {onSend: phaseSent, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseSent:          {onLostInTransit: phaseLostInTransit, onUnlisted: phaseUnlisted, onUndelivered: phaseUndelivered, onAck: phaseHeld, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseLostInTransit: {onSend: phaseSent, onReachedNode: phaseSent, onUndelivered: phaseUndelivered, onAck: phaseHeld, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseUnlisted:      {onLostInTransit: phaseLostInTransit, onUndelivered: phaseUndelivered, onAck: phaseHeld, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseUndelivered:   {onAck: phaseHeld, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseQueued:        {onDequeued: phaseHeld, onStart: phaseRunning, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseHeld:          {onQueued: phaseQueued, onStart: phaseRunning, onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseRunning:       {onFinishProposed: phaseFinishing, onFinishCommitted: phaseFinished},
	phaseFinishing:     {onFinishCommitted: phaseFinished},
	phaseFinished:      {},
}

// transition takes the attempt to the phase that follows, and reports whether there is one.
func (att *attempt) transition(s phaseEvent) bool {
	next := phaseTransitions[att.phase][s]
	if next == 0 {
		return false
	}
	att.phase = next
	return true
}
