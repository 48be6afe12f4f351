package agent

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// outerDeadlineKey is the context key for the deadline that the attempt or middleware gave to the handler.
type outerDeadlineKey struct{}

func withOuterDeadline(ctx context.Context) context.Context {
	deadline, _ := ctx.Deadline()
	return context.WithValue(ctx, outerDeadlineKey{}, deadline)
}

func hasHandlerDeadline(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	outer, inHandler := ctx.Value(outerDeadlineKey{}).(time.Time)
	return hasDeadline && inHandler && !deadline.Equal(outer)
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
