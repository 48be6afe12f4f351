package agent

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
)

// hasHandlerDeadline reports whether ctx has another deadline than the attempt or middleware gave to the handler.
func hasHandlerDeadline(ctx context.Context) bool {
	outer, inHandler := ctx.Value(stopSignalKey{}).(*stopSignal)
	if !inHandler {
		return false
	}
	outerDeadline, _ := outer.Deadline()
	deadline, hasDeadline := ctx.Deadline()
	return hasDeadline && !deadline.Equal(outerDeadline)
}

// checkDeadlines returns a permanent error if a suspension would discard a step's only time limit.
func (b *blockedSteps) checkDeadlines() error {
	for _, c := range b.calls {
		isWaiting := c.phase == stepWaiting || c.phase == stepWaitingForChildren
		if isWaiting && c.kind != job.StepDetach && !c.hasTimeout && hasHandlerDeadline(c.ctx) {
			return mistakeAt(c.name, "step %q has a context deadline, which cannot expire while the job is suspended; use WaitForTimeout, StepTimeout, or Race with a timer", c.name)
		}
	}
	return nil
}
