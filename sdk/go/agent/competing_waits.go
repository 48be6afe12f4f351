package agent

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// listenFor fails the job if the step would compete with another for a signal, unless both are races. A wait
// may have lost a select, which the agent cannot tell from a live branch.
func (c *stepCall) listenFor(waits ...wire.StepWait) error {
	for _, w := range waits {
		if rival := c.addSignal(w.Signal); rival != "" {
			return c.failJob("the steps %q and %q compete for the signal %q; use Race instead of select, wait in sequence, or give each goroutine its own signal",
				rival, c.name, w.Signal)
		}
	}
	return nil
}

// addSignal returns the name of a step that competes for the signal, or "". A timer's signal is empty.
func (c *stepCall) addSignal(signal string) (rival string) {
	s := c.steps
	s.mu.Lock()
	defer s.mu.Unlock()
	if signal == "" || !c.isPending() {
		return ""
	}

	for _, other := range s.calls {
		areRaces := c.kind == job.StepRace && other.kind == job.StepRace
		if !areRaces && slices.Contains(other.awaitedSignals, signal) && other.isPending() {
			return other.name
		}
	}
	c.awaitedSignals = append(c.awaitedSignals, signal)
	return ""
}

// isPending reports whether the step has neither ended nor been cancelled. The caller holds steps.mu.
func (c *stepCall) isPending() bool { return c.outcome == nil && c.ctx.Err() == nil }
