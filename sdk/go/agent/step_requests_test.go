package agent

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/wire"
)

func TestChildContinuesTraceOfMiddleware(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startAgent(t, Config{}, func(a *Agent) {
			a.Use(func(next HandlerFunc) HandlerFunc {
				return func(ctx context.Context, j *RawJob) (any, error) {
					traced := *j
					traced.Traceparent = "span"
					return next(ctx, &traced)
				}
			})
			Handle(a, "t", func(ctx context.Context, _ *Job[any]) (any, error) {
				return Invoke(ctx, "w", Task[int, any]{Type: "c"}.With(0))
			})
		}).acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "t"))
		expectEqual(t, "the page", string(c.takeLastStep().Children.Jobs), `[{"type":"c","payload":0,"traceparent":"span"}]`)
	})
}

// During a replay, a goroutine can reach its old step after a sibling has received a failure.
func TestOnlyNewStepsHandleFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startAgent(t, Config{}, func(a *Agent) {
			Handle(a, "t", func(ctx context.Context, _ *Job[any]) (any, error) {
				for _, name := range []string{"first", "old", "new", "last"} {
					_, _ = Invoke(ctx, name, Workflow[any]("w", nil))
				}
				return nil, nil
			})
		}).acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "t", func(d *wire.Dispatch) { d.PendingWaits = []string{"old"} }))
		for _, want := range [][]string{nil, nil, {"first", "old"}, {"new"}} {
			m := c.takeLastStep()
			expectSliceEqual(t, "handled by "+m.Name, m.Handled, want...)
			ack := m.Ack()
			ack.Outcome = &wire.CompletedStep{Error: &wire.Failure{Kind: "timeout"}}
			c.send(wire.Message{StepAck: ack})
		}
	})
}

func (c *fakeConn) takeLastStep() *wire.Step {
	msgs := c.takeMessages()
	return msgs[len(msgs)-1].Step
}
