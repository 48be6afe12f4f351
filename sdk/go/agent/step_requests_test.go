package agent

import (
	"cmp"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/grouptest"
	"github.com/orrery-io/orrery/sdk/go/task"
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
				return Invoke(ctx, "w", task.Definition[int, any]{Type: "c"}.With(0))
			})
		}).acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "t"))
		expectEqual(t, "the page", string(c.takeLastStep().Children.Jobs), `[{"type":"c","payload":0,"traceparent":"span"}]`)
	})
}

// startSteps dispatches a job to a handler that only runs steps.
func startSteps(t *testing.T, handler func(context.Context) error, edits ...func(*wire.Dispatch)) *fakeConn {
	t.Helper()
	c := startAgent(t, Config{}, func(a *Agent) {
		Handle(a, "t", func(ctx context.Context, _ *Job[any]) (any, error) { return nil, handler(ctx) })
	}).acceptAndWelcome()
	c.send(dispatchMessage(1, 10, "t", edits...))
	return c
}

// slowStep succeeds after d, unless its context ends first.
func slowStep(ctx context.Context, name string, d time.Duration) error {
	_, err := Step(ctx, name, func(ctx context.Context) (bool, error) { return ctxutil.Sleep(ctx, d), ctx.Err() })
	return err
}

func (c *fakeConn) respond(m *wire.Step, ack wire.StepAck) {
	ack.Job = m.Job
	ack.Fence = m.Fence
	ack.Name = m.Name
	ack.Seq = m.Seq
	c.send(wire.Message{StepAck: &ack})
}

func succeeded(number int, name string) *wire.CompletedStep {
	return &wire.CompletedStep{Number: number, Name: name, Kind: job.StepFunction}
}

func TestReplayLetsRunningStepsFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteps(t, func(ctx context.Context) error {
			g, ctx := grouptest.WithContext(ctx)
			g.Go(func() error { return slowStep(ctx, "fast", 0) })
			g.Go(func() error { return slowStep(ctx, "slow", time.Second) })
			return g.Wait()
		})
		c.respond(c.takeLastStep(), wire.StepAck{Replay: true})
		time.Sleep(time.Second)
		slow := c.takeLastStep()
		expectEqual(t, "the slow step's result", string(slow.Result), "true")
		c.respond(slow, wire.StepAck{Outcome: succeeded(1, "slow")})
		expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "replay")
	})
}

func TestResumedSiblingIsNoReactionToAnOutcome(t *testing.T) {
	for name, want := range map[string]int{"resumed": 0, "new": 1} {
		synctest.Test(t, func(t *testing.T) {
			c := startSteps(t, func(ctx context.Context) error {
				_ = slowStep(ctx, "recorded", 0)
				return isolate(func() error { return slowStep(ctx, name, 0) })
			}, func(d *wire.Dispatch) {
				d.CompletedSteps = []wire.CompletedStep{*succeeded(1, "recorded")}
				d.StepRetries = []wire.StepRetry{{Name: "resumed", Attempts: 1}}
			})
			expectEqual(t, "after, for the step "+name, c.takeLastStep().After, want)
		})
	}
}

func TestCancelledWaitReturnsTheSignalThatItConsumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteps(t, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			_, err := WaitFor(ctx, "w", "ok")
			return err
		})
		c.respond(c.takeLastStep(), wire.StepAck{Pending: true})
		expectSliceEqual(t, "the polled waits", c.takeLastStep().Poll.Waits, "w")
		time.Sleep(3 * time.Second) // the cluster elects a leader
		for _, m := range c.takeMessages() {
			if m.Step != nil && m.Step.Poll != nil || m.Result != nil {
				t.Fatalf("got %+v while the wait's outcome was unknown", m)
			}
		}
		time.Sleep(time.Second)
		c.respond(c.takeLastStep(), wire.StepAck{Outcome: &wire.CompletedStep{Number: 1, Name: "w", Kind: job.StepSignal, Signal: "ok"}})
		expectEqual(t, "the outcome", c.takeOnlyResult().Outcome, "completed")
	})
}

func TestHandlerMustReachTheLastStepOfAFailedAttempt(t *testing.T) {
	refunded := func(d *wire.Dispatch) {
		d.CompletedSteps = []wire.CompletedStep{*succeeded(1, "refund")}
		d.MustReach = "refund"
	}
	for _, handler := range []func(context.Context) error{
		func(ctx context.Context) error { return slowStep(ctx, "ship", 0) },
		func(context.Context) error { return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := startSteps(t, handler, refunded)
			time.Sleep(concurrentGracePeriod)
			if f := c.takeOnlyResult().Error; f == nil || f.Kind != job.DivergedKind || f.Step != "refund" {
				t.Errorf("got the error %+v, want a divergence at the refund", f)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		c := startSteps(t, func(ctx context.Context) error {
			time.AfterFunc(time.Second, func() { _ = slowStep(ctx, "refund", 0) })
			return slowStep(ctx, "sibling", 0)
		}, refunded)
		time.Sleep(time.Second)
		expectEqual(t, "the new step", c.takeLastStep().Name, "sibling")
	})
}

func (c *fakeConn) takeLastStep() *wire.Step {
	var last *wire.Step
	for _, m := range c.takeMessages() {
		last = cmp.Or(m.Step, last)
	}
	return last
}
