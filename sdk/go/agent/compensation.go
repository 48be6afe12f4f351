package agent

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// compensation tracks the latest failure that the handler has received. The steps that follow may roll back
// earlier ones, so they must neither overtake those steps nor receive the job's cancellation.
type compensation struct {
	// firstPosition is that of the first call after the failure of a function or a child, or zero.
	firstPosition int
	// isActive is set from any failure until the next sleep, wait or race.
	isActive bool
}

// noteFailure records that the handler receives a failed outcome. The caller holds s.mu.
func (s *stepState) noteFailure(o *wire.CompletedStep) {
	s.history.failures = append(s.history.failures, o)
	if endedWith(o, job.StepCancelledKind) || endedWith(o, job.JobCancelledKind) {
		return
	}
	s.compensation.isActive = true
	if o.Kind != job.StepSignal {
		s.compensation.firstPosition = len(s.reached)
	}
}

// track classifies a step that the handler begins.
func (p *compensation) track(c *stepCall) {
	isWait := c.kind == job.StepSleep || c.kind == job.StepSignal || c.kind == job.StepRace
	// In a replay, a goroutine can be late in returning to a wait that it began before the failure.
	mayBeOlder := c.isConcurrent && c.isResumed && c.outcome == nil
	if isWait && !mayBeOlder {
		p.isActive = false
	}
	c.isShielded = c.ctx.Value(shieldKey{}) != nil || p.isActive && !isWait
	if !c.isResumed {
		c.heldBelow = p.firstPosition
	}
}

// awaitPredecessors holds a step until the function steps that it may roll back have their outcomes. It
// returns early if the step or one of its contexts ends.
func (c *stepCall) awaitPredecessors() {
	for _, earlier := range c.claimPredecessors() {
		c.setPhase(stepHeld, time.Time{})
		select {
		case <-earlier.ended:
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
