package agent

import (
	"slices"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// selectCandidates holds the waits that began, and the sleeps that ended, outside the handler's own goroutine.
// The agent cannot see a select between them, so it infers one from their order.
type selectCandidates struct {
	waits  []*stepCall
	sleeps []*wire.CompletedStep
}

// listenFor sets the wait's signal, which is empty for a sleep. It returns the name of a wait for the same
// signal that appears to have lost a select against a sleep, or "". Nothing would receive that wait's signal.
func (c *stepCall) listenFor(signal string) (loser string) {
	s := c.steps
	s.mu.Lock()
	defer s.mu.Unlock()
	c.signal = signal
	if signal == "" || c.outcome != nil || len(s.selects.sleeps) == 0 {
		return ""
	}
	// Replayed outcomes arrive so quickly that they can fall between waits that begin together.
	replayed := len(s.dispatch.CompletedSteps) + s.dispatch.MoreSteps
	for _, other := range s.calls {
		isPending := other.signal == signal && other.outcome == nil && other.ctx.Err() == nil
		if isPending && c.after > max(other.after, replayed) {
			return other.name
		}
	}
	return ""
}

// checkSelectLosers fails the job if a wait that appears to have lost a select could take a signal from the
// next round. A wait that has ended may have been joined, so it proves nothing. The caller holds s.mu.
func (s *stepState) checkSelectLosers() {
	hasExpired := func(sleep *wire.CompletedStep) bool { return sleep.Error == nil }
	if !slices.ContainsFunc(s.selects.sleeps, hasExpired) {
		return
	}
	s.awaitReplay(func() bool { return len(s.unreached) == 0 })
	for _, wait := range s.selects.waits {
		if wait.ctx.Err() == nil && wait.outcome == nil {
			s.endLocked(mistakeAt(wait.name, "the wait %q outlived a concurrent sleep, so ContinueAsNew could lose its signal; use Race instead of select, or cancel the wait's context", wait.name))
			return
		}
	}
}
