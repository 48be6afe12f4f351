package scheduler

import "fmt"

// phase is how far an attempt has come between the leader and its agent.
type phase uint8

const (
	// phaseUnsent is an attempt whose dispatch was not sent to anyone: attempt.unsent has the
	// job.
	phaseUnsent phase = iota + 1
	// phaseSent is on its way, or the agent has it and has not said so.
	phaseSent
	// phaseLostInTransit did not reach the agent's node, and is to be sent again.
	phaseLostInTransit
	// phaseUnlisted is one that the agent has not named although it has seen the dispatch, or
	// what came after it. It has until attempt.ackBy to do so.
	phaseUnlisted
	// phaseUndelivered never reached the agent and never will.
	phaseUndelivered
	// phaseQueued waits in the agent's own queue.
	phaseQueued
	// phaseHeld is one that the agent has; it may execute it.
	phaseHeld
	// phaseRunning is executed, and the log knows or is being told so.
	phaseRunning
	// phaseFinishing is one whose end is being recorded.
	phaseFinishing
	// phaseFinished is one that the log has ended.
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

// phaseEvent is what happens to an attempt. Together with its phase it selects a line of the
// table.
type phaseEvent uint8

const (
	// onSend is its dispatch being sent.
	onSend phaseEvent = iota
	// onLostInTransit and onReachedNode are the word of the agent's node that it did not get the
	// dispatch, and that it did.
	onLostInTransit
	onReachedNode
	// onUnlisted is a list of the agent that should name the attempt and does not.
	onUnlisted
	// onUndelivered is the word of the agent's node that the dispatch will never reach it.
	onUndelivered
	// onAck is the agent's word that it has the attempt, onQueued that it waits there,
	// onDequeued that it waits no longer.
	onAck
	onQueued
	onDequeued
	// onStart is the log being told that it runs.
	onStart
	// onFinishProposed is its end being proposed, onFinishCommitted that being recorded.
	onFinishProposed
	onFinishCommitted
	numPhaseEvents
)

var phaseEventNames = [numPhaseEvents]string{"send", "stray", "reach", "miss", "return", "ack", "queue", "take", "start", "end", "forget"}

// String returns the step's name.
func (s phaseEvent) String() string { return phaseEventNames[s] }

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
