package featuretest_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// effectLog records the steps whose functions have succeeded.
type effectLog struct {
	mu    sync.Mutex
	names []string
}

// step runs a step that takes a second, and fails the given number of times.
func (l *effectLog) step(ctx context.Context, name string, failures int) error {
	_, err := agent.Step(ctx, name, func(ctx context.Context) (string, error) {
		if !ctxutil.Sleep(ctx, time.Second) || agent.StepAttempt(ctx) <= failures {
			return "", errors.New(name + " is down")
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.names = append(l.names, name)
		return name, nil
	}, agent.MaxAttempts(3), agent.Retry(api.RetryPolicy{Initial: 4 * time.Second, NoJitter: true}))
	return err
}

// expect waits for the job, and checks its state and the effects.
func (l *effectLog) expect(t *testing.T, c *client.Client, id job.ID, want string) *job.Job {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	j := succeeds(c.Wait(ctx, id))(t)
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := fmt.Sprintf("%s %s", j.State, l.names); got != want {
		t.Fatalf("got %s (%+v), want %s", got, j.Error, want)
	}
	return j
}

// saga is a handler whose argument is the number of times that shipping fails.
func (l *effectLog) saga(ctx context.Context, j *agent.Job[int]) (int, error) {
	if err := cmp.Or(agent.AllowCleanup(ctx, time.Minute), l.step(ctx, "charge", 0)); err != nil {
		return 0, err
	}
	if err := l.step(ctx, "ship", j.Args); err != nil {
		return 0, cmp.Or(l.step(agent.Shield(ctx), "refund", 1), err)
	}
	return 0, nil
}

func submitNumber(t *testing.T, c *client.Client, n int) job.ID {
	t.Helper()
	return succeeds(c.Submit(t.Context(), numberTask.Submission(n)))(t).ID
}

func TestSagaShipsOrRefundsAcrossAFailover(t *testing.T) {
	t.Parallel()
	for failures, want := range map[int]string{2: "completed [charge ship]", 3: "failed [charge refund]"} {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			var effects effectLog
			sim.Start(3)
			sim.StartAgent(agent.Config{ID: "w"}, func(a *agent.Agent) { agent.Handle(a, numberTask, effects.saga) })
			c := sim.Client()
			id := submitNumber(t, c, failures)
			time.Sleep(1900 * time.Millisecond)
			sim.Leader().Crash()
			effects.expect(t, c, id, want)
		})
	}
}

func TestCancelledSagaRefunds(t *testing.T) {
	t.Parallel()
	for name, after := range map[string]time.Duration{"charge": 500 * time.Millisecond, "failing step": 1500 * time.Millisecond, "backoff": 4 * time.Second} {
		t.Run("during the "+name, func(t *testing.T) {
			var effects effectLog
			runOnOneSlot(t, effects.saga, func(t *testing.T, c *client.Client) {
				id := submitNumber(t, c, 1)
				time.Sleep(after)
				succeeds(c.Jobs.Cancel(t.Context(), id, ""))(t)
				effects.expect(t, c, id, "cancelled [charge refund]")
			})
		})
	}
}

func TestRetryResumesTheStepsThatAnErrgroupCancelled(t *testing.T) {
	t.Parallel()
	var effects effectLog
	var failures atomic.Int64
	failures.Store(3)
	runOnOneSlot(t, func(ctx context.Context, _ *agent.Job[int]) (int, error) {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return effects.step(ctx, "car", 1) })
		g.Go(func() error { return effects.step(ctx, "hotel", int(failures.Load())) })
		g.Go(func() error { return cmp.Or(agent.Sleep(ctx, "sale", 30*time.Second), effects.step(ctx, "flight", 0)) })
		return 0, g.Wait()
	}, func(t *testing.T, c *client.Client) {
		id := submitNumber(t, c, 0)
		if j := effects.expect(t, c, id, "failed [car]"); j.Error.Step != "hotel" {
			t.Errorf("got %+v, want the hotel's failure", j.Error)
		}
		failures.Store(0)
		succeeds(c.Jobs.Retry(t.Context(), id))(t)
		effects.expect(t, c, id, "completed [car hotel flight]")
	})
}

func TestSubscriptionKeepsASignalThatArrivesBetweenRaces(t *testing.T) {
	t.Parallel()
	var effects effectLog
	runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		var reason string
		winner, err := agent.Race(ctx, "month", agent.Branches{"stop": agent.Signal("stop", &reason), "due": agent.Timer(4 * time.Second)})
		if winner != "due" {
			return 0, cmp.Or(err, effects.step(ctx, reason, 0))
		}
		if err := effects.step(ctx, fmt.Sprint(j.Args), 1); err != nil {
			return 0, err
		}
		return 0, j.ContinueAsNew(ctx, j.Args+1)
	}, func(t *testing.T, c *client.Client) {
		id := submitNumber(t, c, 1)
		time.Sleep(57 * time.Second) // a month takes ten seconds, so this is in the sixth backoff
		succeeds(c.Jobs.Signal(t.Context(), id, "stop", "moved"))(t)
		effects.expect(t, c, id, "completed [1 2 3 4 5 6 moved]")
	})
}

func TestRefundForAnUnrecordedErrorPreventsShipping(t *testing.T) {
	t.Parallel()
	var effects effectLog
	runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		if j.Attempt == 1 {
			return 0, cmp.Or(effects.step(ctx, "refund", 0), errors.New("the lookup failed"))
		}
		return 0, effects.step(ctx, "ship", 0)
	}, func(t *testing.T, c *client.Client) {
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: numberTask.Type, MaxAttempts: 2}))(t).ID
		if j := effects.expect(t, c, id, "failed [refund]"); j.Error.Kind != job.DivergedKind {
			t.Errorf("got %+v, want a divergence", j.Error)
		}
	})
}

func TestChildInheritsPriorityUnlessItSetsOne(t *testing.T) {
	t.Parallel()
	withPriority := func(p int) task.Definition[int, int] {
		return task.Definition[int, int]{Type: numberTask.Type, Priority: &p}
	}
	runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		if j.Parent != 0 {
			return j.Priority, nil
		}
		got, err := agent.Map(ctx, "s", []task.Child[int]{numberTask.With(0), withPriority(0).With(0)})
		if err != nil {
			return 0, err
		}
		return 10*got[0] + got[1], nil
	}, func(t *testing.T, c *client.Client) {
		if j := succeeds(c.SubmitAndWait(t.Context(), withPriority(8).Submission(0)))(t); string(j.Result) != "80" {
			t.Errorf("got %s, %+v; want the priorities 8 and 0", j.Result, j.Error)
		}
	})
}

func TestJobCannotBeItsOwnSuccessor(t *testing.T) {
	t.Parallel()
	self := api.Submission{Type: numberTask.Type, Unique: &api.UniquePolicy{}}
	var shared atomic.Pointer[client.Client]
	runOnOneSlot(t, func(ctx context.Context, _ *agent.Job[int]) (int, error) {
		c := shared.Load()
		_, single := c.Submit(ctx, self)
		_, _, withOutcome := c.SubmitWithOutcome(ctx, self)
		_, batch := c.SubmitBatch(ctx, []api.Submission{self}, client.BatchOptions{})
		for i, err := range []error{single, withOutcome, batch} {
			if !errors.Is(err, client.ErrDuplicateOfCaller) {
				t.Errorf("submission %d returned %v, want ErrDuplicateOfCaller", i, err)
			}
		}
		return 0, single
	}, func(t *testing.T, c *client.Client) {
		shared.Store(c)
		if j := succeeds(c.SubmitAndWait(t.Context(), self))(t); j.Error == nil || !j.Error.Permanent {
			t.Errorf("got %s, %+v; want a permanent failure", j.State, j.Error)
		}
	})
}
