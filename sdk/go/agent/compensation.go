package agent

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// noteFailure records that the handler receives a failed outcome. The caller holds s.mu.
func (s *stepState) noteFailure(outcome *wire.CompletedStep) {
	s.history.failures = append(s.history.failures, outcome)
	if endedWith(outcome, job.StepCancelledKind) || endedWith(outcome, job.JobCancelledKind) {
		return
	}

	// The handler can no longer react. Do not wait for other steps' backoffs, because a replay could
	// deliver this failure before the handler returns, and so complete the job.
	if s.hasSucceeded {
		s.endLocked(recordedError(outcome))
	}
	if outcome.Kind != job.StepSignal {
		s.callsBeforeFailure = len(s.reached)
	}
}

// awaitPredecessors holds a step until the function steps that it may roll back have their outcomes. It
// returns early if the step or one of its contexts ends.
func (c *stepCall) awaitPredecessors() {
	for _, earlier := range c.claimPredecessors() {
		c.setPhase(stepDeferred, time.Time{})
		select {
		case <-earlier.ended:
		case <-earlier.saga.block.whenLeft(): // it may never end, and the block's rollback waits for its function
		case <-c.ended:
		case <-c.ctx.Done():
		case <-c.steps.at.ctx.Done():
		}
	}
	c.setPhase(stepActive, time.Time{})
}

// claimPredecessors returns the steps that c must wait for. They inherit its shield, because a parked step
// and a shielded one would otherwise wait for each other.
func (c *stepCall) claimPredecessors() (predecessors []*stepCall) {
	s := c.steps
	s.mu.Lock()
	defer s.mu.Unlock()

	s.awaitRetriedSteps()
	for _, other := range s.calls {
		// Goroutines return to their steps in any order, so a resumed step may be older than its position.
		isEarlier := other.position < c.heldBelow || other.isResumed
		if isEarlier && other.kind == job.StepFunction && other.outcome == nil {
			other.isShielded = other.isShielded || c.isShielded
			predecessors = append(predecessors, other)
		}
	}
	return predecessors
}
