package agent_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// These tests cover what is specific to Go. server/replaytest runs the cases that all SDKs share.

var (
	refundTask   = task.Definition[string, string]{Type: "refund"}
	undoPayment  = agent.Compensate(func(payment string) task.Child[string] { return refundTask.With(payment) })
	errNoAddress = agent.Permanent(errors.New("no address"))
)

func pay(ctx context.Context, name string, takes time.Duration, options ...agent.RetryOption) error {
	_, err := agent.Step(ctx, name, func(ctx context.Context) (string, error) {
		select {
		case <-time.After(takes):
			return name, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}, options...)
	return err
}

// expectSaga checks how the state, the undone steps and the failure of a job begin.
func expectSaga(t *testing.T, j agenttest.Job, want string, handler func(context.Context) error) {
	t.Helper()
	j.Children = func(a *agent.Agent) {
		agent.Handle(a, refundTask, func(context.Context, *agent.Job[string]) (string, error) { return "", nil })
	}
	runSteps(t, j, handler, func(t *testing.T, o agenttest.Outcome) {
		got := fmt.Sprint(o.State, " ", o.Undone)
		if o.Failure != nil {
			got += " " + o.Failure.Kind + ": " + o.Failure.Message
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

// afterCharge returns a handler whose block has completed one step before it calls rest.
func afterCharge(rest func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		return agent.Saga(ctx, "order", func(ctx context.Context) error {
			if err := pay(ctx, "charge", 0, undoPayment); err != nil {
				return err
			}
			return rest(ctx)
		})
	}
}

func TestSagaEndings(t *testing.T) {
	t.Parallel()
	for want, rest := range map[string]func(context.Context) error{
		"failed [charge] panic": func(context.Context) error { panic("bug") },
		"snoozed []":            func(context.Context) error { return agent.Snooze(time.Hour) },
		"timed_out [charge]":    func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },

		`failed [] saga_undecided: nothing was rolled back, because step "ship" may have done its work`: func(ctx context.Context) error {
			return pay(ctx, "ship", time.Hour)
		},
		`failed [] saga_undecided: nothing was rolled back, because step "ship" completed, and may`: func(ctx context.Context) error {
			_ = pay(ctx, "ship", 0)
			<-ctx.Done()
			return ctx.Err()
		},
		"failed [tip charge] error: no address": func(ctx context.Context) error {
			_ = agent.Sleep(ctx, "packing", day) // an ignored suspension must not end the block
			if pay(ctx, "tip", 0, undoPayment) != nil {
				return nil //nolint:nilerr // the block swallows the suspension on purpose
			}
			return errNoAddress
		},
	} {
		expectSaga(t, agenttest.Job{Timeout: time.Minute}, want, afterCharge(rest))
	}
}

func TestBlockOfAChildStandsAfterItContinuesAsNew(t *testing.T) {
	t.Parallel()
	shipTask := task.Definition[bool, string]{Type: "ship"}
	ship := func(ctx context.Context, j *agent.Job[bool]) (string, error) {
		if hasShipped := j.Args; hasShipped {
			return "", errNoAddress
		}
		if err := agent.Saga(ctx, "parcel", func(ctx context.Context) error { return pay(ctx, "carrier", 0) }); err != nil {
			return "", err
		}
		return "", j.ContinueAsNew(ctx, true)
	}
	order := afterCharge(func(ctx context.Context) error {
		_, err := agent.Invoke(ctx, "ship", shipTask.With(false))
		return err
	})

	j := agenttest.Job{Children: func(a *agent.Agent) { agent.Handle(a, shipTask, ship) }}
	runSteps(t, j, order, func(t *testing.T, o agenttest.Outcome) {
		if got := fmt.Sprint(o.Undone, o.Standing, o.Unknown); got != "[] [charge] [ship]" {
			t.Errorf("the undone, standing and unknown steps are %s, want [] [charge] [ship]", got)
		}
	})
}

func TestCompensationOfSettledMapHidesNoUnknownChild(t *testing.T) {
	t.Parallel()
	shipTask := task.Definition[int, string]{Type: "ship"}
	ship := func(context.Context, *agent.Job[int]) (string, error) { return "", errors.New("read timeout") }
	void := agent.Compensate(func([]agent.Settled[string]) task.Child[string] { return refundTask.With("parcels") })
	order := afterCharge(func(ctx context.Context) error {
		if _, err := agent.MapSettled(ctx, "ship", []task.Child[string]{shipTask.With(1)}, agent.ForChildren(void)); err != nil {
			return err
		}
		return errNoAddress
	})

	j := agenttest.Job{Children: func(a *agent.Agent) { agent.Handle(a, shipTask, ship) }}
	runSteps(t, j, order, func(t *testing.T, o agenttest.Outcome) {
		if got := fmt.Sprint(o.Undone, o.Standing, o.Unknown); got != "[] [charge] [ship]" {
			t.Errorf("the undone, standing and unknown steps are %s, want [] [charge] [ship]", got)
		}
	})
}

func TestSagaStepKeepsItsOwnCancellation(t *testing.T) {
	t.Parallel()
	const undecided = `failed [] saga_undecided: nothing was rolled back, because step "ship" may have done its work`
	expectSaga(t, agenttest.Job{}, undecided, afterCharge(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return pay(ctx, "ship", time.Hour)
	}))
	expectSaga(t, agenttest.Job{}, undecided, afterCharge(func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		time.AfterFunc(time.Second, cancel)
		return pay(ctx, "ship", time.Hour)
	}))

	// The function uses the group's context instead of its own, so a sibling's failure does interrupt it.
	expectSaga(t, agenttest.Job{}, undecided, afterCharge(func(ctx context.Context) error {
		group, cancel := context.WithCancelCause(ctx)
		time.AfterFunc(time.Second, func() { cancel(errNoAddress) })
		_, err := agent.Step(group, "ship", func(context.Context) (string, error) {
			<-group.Done()
			return "", context.Cause(group)
		})
		return err
	}))
}

func TestSagaStopsGoroutinesThatItLeavesBehind(t *testing.T) {
	t.Parallel()
	expectSaga(t, agenttest.Job{}, "completed [hold charge]", func(ctx context.Context) error {
		branch := make(chan error, 1)
		_ = afterCharge(func(ctx context.Context) error {
			go func() {
				_ = pay(ctx, "hold", time.Second, undoPayment)
				branch <- pay(ctx, "book", 0, undoPayment)
			}()
			time.Sleep(time.Millisecond)
			return errNoAddress
		})(ctx)

		if err := <-branch; !errors.Is(err, context.Canceled) {
			return fmt.Errorf("the branch ended with %w", err)
		}
		return pay(ctx, "fallback", 0)
	})
}

func TestSagaOptionMistakes(t *testing.T) {
	t.Parallel()
	wrongType := agent.Compensate(func(int) task.Child[string] { return refundTask.With("") })
	workflow := agent.Compensate(func(string) task.Child[any] { return agent.Workflow[any]("refund", nil) })
	for want, options := range map[string][]agent.RetryOption{
		`step "charge" has an invalid option: its compensation takes int, but its result is string`: {wrongType},
		`step "charge" has an invalid option: it sets Always`:                                       {agent.Always()},
		`step "charge" has an invalid option: it sets NoEffect`:                                     {undoPayment, agent.NoEffect()},
		`the compensation of step "charge" cannot be built: it must be a job`:                       {workflow, agent.Always()},
	} {
		expectSaga(t, agenttest.Job{}, "failed [] error: agent: "+want, func(ctx context.Context) error {
			return agent.Saga(ctx, "order", func(ctx context.Context) error { return pay(ctx, "charge", 0, options...) })
		})
	}

	expectSaga(t, agenttest.Job{}, `failed [] error: agent: step "child" has an invalid option: ForChildren`, func(ctx context.Context) error {
		_, err := agent.Invoke(ctx, "child", refundTask.With(""), agent.ForChildren(agent.MaxAttempts(2)))
		return err
	})
}

func TestUndecidedSagaRunsNoFailureHandler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		order := afterCharge(func(ctx context.Context) error { return pay(ctx, "ship", time.Hour) })
		handler := func(ctx context.Context, _ *agent.Job[any]) (any, error) { return nil, order(ctx) }
		onFailure := func(context.Context, *agent.Job[any]) (any, error) { return "alerted", nil }
		o := agenttest.RunWithFailureHandler(t, handler, onFailure, agenttest.Job{Timeout: time.Minute})
		if o.State != "failed" || o.FailureHandler != nil {
			t.Errorf("got the state %s and the failure handler %+v, want a failure without one", o.State, o.FailureHandler)
		}
	})
}

func TestCompensationNeedsAHandlerInATest(t *testing.T) {
	t.Parallel()
	runSteps(t, agenttest.Job{}, afterCharge(func(context.Context) error { return errNoAddress }), func(t *testing.T, o agenttest.Outcome) {
		if o.Failure == nil || !strings.Contains(o.Failure.Message, "register children") {
			t.Errorf("got %+v, want advice to register the compensation", o.Failure)
		}
	})
}
