package agent_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/internal/grouptest"
)

const day = 24 * time.Hour

// flakyStep runs a step that fails the given number of times.
func flakyStep(ctx context.Context, name string, failures int, options ...agent.RetryOption) error {
	_, err := agent.Step(ctx, name, func(ctx context.Context) (any, error) {
		if agent.StepAttempt(ctx) <= failures {
			return nil, errors.New(name + " is down")
		}
		return name, nil
	}, options...)
	return err
}

// summarize formats the state, the recorded steps, the virtual time and the failure.
func summarize(o agenttest.Outcome) string {
	text := fmt.Sprint(o.State, " ", o.Steps, " ", o.Elapsed)
	if f := o.Failure; f != nil {
		text += fmt.Sprintf(" %s at %q: %s", f.Kind, f.Step, f.Message)
	}
	return text
}

// expectRun runs a handler in virtual time, and checks how the summary of its outcome begins.
func expectRun(t *testing.T, j agenttest.Job, want string, handler func(context.Context) error) {
	t.Helper()
	runSteps(t, j, handler, func(t *testing.T, o agenttest.Outcome) {
		if got := summarize(o); !strings.HasPrefix(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

func TestHandlerSeesOnlyFinalFailures(t *testing.T) {
	t.Parallel()
	saga := func(failures int, options ...agent.RetryOption) func(context.Context) error {
		return func(ctx context.Context) error {
			if err := flakyStep(ctx, "ship", failures, options...); err != nil {
				_ = flakyStep(context.WithoutCancel(ctx), "refund", 1)
				return errors.New("reworded: " + err.Error())
			}
			return flakyStep(ctx, "mail", 4)
		}
	}
	expectRun(t, agenttest.Job{}, "completed [ship mail] 30s", saga(4))
	expectRun(t, agenttest.Job{}, `failed [ship refund] 16s error at "ship"`, saga(5))
	expectRun(t, agenttest.Job{}, "failed [ship refund] 1m1s", saga(2, agent.MaxAttempts(2), agent.Retry(api.RetryPolicy{Initial: time.Minute})))
}

func TestStepRetriesPanicsAndSnoozes(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{MaxAttempts: 2}, `failed [s] 3h0m1s panic at "s"`, func(ctx context.Context) error {
		_, err := agent.Step(ctx, "s", func(ctx context.Context) (int, error) {
			if agent.StepAttempt(ctx) <= 3 {
				return 0, agent.Snooze(time.Hour)
			}
			panic("bug")
		})
		return err
	})
}

func TestSuspensionOutranksPanicsAndLoops(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, "completed [nap]", func(ctx context.Context) error {
		if err := agent.Sleep(ctx, "nap", day); err != nil {
			panic("no nap")
		}
		return nil
	})
	expectRun(t, agenttest.Job{}, "completed [0]", func(ctx context.Context) error {
		for i := 0; ; i++ {
			if agent.Sleep(ctx, strconv.Itoa(i), day) == nil {
				return nil
			}
		}
	})
}

func TestIgnoredTimeoutDoesNotCompleteTheJob(t *testing.T) {
	t.Parallel()
	for want, stepErr := range map[string]error{"timed_out [] ": context.DeadlineExceeded, "timed_out [slow] ": nil} {
		expectRun(t, agenttest.Job{Timeout: time.Second}, want, func(ctx context.Context) error {
			_, _ = agent.Step(ctx, "slow", func(context.Context) (int, error) {
				time.Sleep(2 * time.Second)
				return 0, stepErr
			})
			_ = constantStep(context.WithoutCancel(ctx), "fallback", 1)
			return nil
		})
	}
}

func TestErrgroupReturnsTheSameErrorInEveryReplay(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, `failed [car hotel approval refund] 30s error at "hotel"`, func(ctx context.Context) error {
		g, group := grouptest.WithContext(ctx)
		g.Go(func() error { return agent.Sleep(group, "approval", day) })
		g.Go(func() error { return flakyStep(group, "car", 2) })
		g.Go(func() error {
			time.Sleep(time.Second) // in a replay, the cancelled sleep returns first
			return flakyStep(group, "hotel", 5)
		})
		err := g.Wait()
		return cmp.Or(flakyStep(ctx, "refund", 4), err)
	})
}

func TestBegunStepOutlivesItsHandler(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, `failed [hotel car] 7s error at "hotel"`, func(ctx context.Context) error {
		go func() {
			time.Sleep(time.Millisecond) // in a replay, the handler returns first
			_ = flakyStep(ctx, "car", 3)
			_ = constantStep(ctx, "too late", 1)
		}()
		return flakyStep(ctx, "hotel", 2, agent.MaxAttempts(2))
	})
}

func TestSelectKeepsItsWinner(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, "completed [short long after short]", func(ctx context.Context) error {
		race, cancel := context.WithCancel(ctx)
		ended := make(chan string, 2)
		for name, d := range map[string]time.Duration{"short": time.Hour, "long": day} {
			go func() {
				time.Sleep(50 * time.Millisecond * (day / d)) // by over a second, the loser reaches its step first
				_ = agent.Sleep(race, name, d)
				ended <- name
			}()
		}
		winner := <-ended
		cancel()
		<-ended
		return agent.Sleep(ctx, "after "+winner, day)
	})
}

func TestReminderLoopReceivesItsSignal(t *testing.T) {
	t.Parallel()
	j := agenttest.Job{Signals: map[string][]any{"unsubscribe": {agenttest.After(50*time.Hour, "bored")}}}
	expectRun(t, j, "completed [0 1 2 bored] 50h", func(ctx context.Context) error {
		for i := 0; ; i++ {
			var reason string
			winner, err := agent.Race(ctx, strconv.Itoa(i), agent.Branches{"stop": agent.Signal("unsubscribe", &reason), "due": agent.Timer(day)})
			if err != nil {
				return err
			}
			if winner == "stop" {
				return constantStep(ctx, reason, 1)
			}
		}
	})
}

func TestLoserOfSelectCannotSwallowASignal(t *testing.T) {
	t.Parallel()
	j := agenttest.Job{Signals: map[string][]any{"stop": {agenttest.After(30*time.Hour, nil)}}}
	for want, cancelsLoser := range map[string]bool{"completed": true, `failed [day 0 remind 0] 24h0m0s error at "stop `: false} {
		expectRun(t, j, want, func(ctx context.Context) error {
			for i := range 3 {
				round, cancel := context.WithCancel(ctx)
				context.AfterFunc(ctx, cancel)
				stopped, due := make(chan error, 1), make(chan error, 1)
				go func() {
					_, err := agent.WaitFor(round, fmt.Sprint("stop ", i), "stop")
					stopped <- err
				}()
				go func() { due <- agent.Sleep(round, fmt.Sprint("day ", i), day) }()
				select {
				case err := <-stopped:
					return err
				case <-due:
				}
				if cancelsLoser {
					cancel()
				}
				_ = constantStep(ctx, fmt.Sprint("remind ", i), 1)
			}
			return errors.New("the signal was lost")
		})
	}
}

func TestChangedInputIsADivergence(t *testing.T) {
	t.Parallel()
	calls := 0
	want := `failed [mail] 0s diverged at "mail": step "mail" differs from an earlier attempt in the field "row"`
	expectRun(t, agenttest.Job{Children: registerChildren}, want, func(ctx context.Context) error {
		calls++
		_, _ = agent.Invoke(ctx, "mail", describe.With(map[string]int{"list": 7, "row": calls}))
		return nil
	})
}

func TestCleanupAfterCancellation(t *testing.T) {
	t.Parallel()
	lease := func(cooldown time.Duration) func(context.Context) error {
		return func(ctx context.Context) error {
			err := cmp.Or(agent.AllowCleanup(ctx, time.Hour), agent.Sleep(ctx, "lease", day))
			if !errors.Is(err, agent.ErrCancelled) || errors.As(err, new(*agent.StepError)) {
				return err
			}
			return cmp.Or(agent.Sleep(ctx, "cooldown", cooldown), flakyStep(ctx, "release", 1), err)
		}
	}
	j := agenttest.Job{CancelAfter: time.Hour}
	expectRun(t, j, "cancelled [lease cooldown release] 1h1m1s", lease(time.Minute))
	expectRun(t, j, "cancelled [lease] 2h0m0s cleanup_timeout", lease(day))
	expectRun(t, j, "cancelled [] 1h", func(ctx context.Context) error { return agent.Sleep(ctx, "lease", day) })
}

func TestStepKeyChangesOnlyWhenTheJobContinuesAsNew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		charges := map[string]int{}
		o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[int]) (any, error) {
			_, _ = agent.Step(ctx, "charge", func(ctx context.Context) (any, error) {
				charges[agent.StepKey(ctx)]++
				return nil, errors.New("declined")
			})
			return nil, j.ContinueAsNew(ctx, j.Args+1)
		}, agenttest.Job{Continuations: 2})
		if o.State != "continued" || string(o.NextPayload) != "3" || !slices.Equal(slices.Collect(maps.Values(charges)), []int{5, 5, 5}) {
			t.Errorf("got %+v and the charges %v, want three keys with five attempts each", o, charges)
		}
	})
}

func TestContinueAsNewRejectsADeferredStep(t *testing.T) {
	t.Parallel()
	for want, onlyOnError := range map[string]bool{"continued": true, "failed": false} {
		o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[int]) (_ any, err error) {
			defer func() {
				if err != nil || !onlyOnError {
					_ = constantStep(agent.Shield(ctx), "release", 1)
				}
			}()
			return nil, j.ContinueAsNew(ctx, 1)
		}, agenttest.Job{})
		if got := summarize(o); o.State != want || strings.Contains(got, `at "release"`) == onlyOnError {
			t.Errorf("got %s, want the state %s", got, want)
		}
	}
}

func TestNullCannotReplaceAPayload(t *testing.T) {
	t.Parallel()
	for want, payload := range map[string]any{"continued": nil, "failed": "cursor"} {
		o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[*string]) (any, error) {
			return nil, j.ContinueAsNew(ctx, nil)
		}, agenttest.Job{Payload: payload})
		if o.State != want {
			t.Errorf("got %s for the payload %v, want %s", summarize(o), payload, want)
		}
	}
}

func TestEachLineIsLoggedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[any]) (any, error) {
			if j.Attempt == 4 {
				j.Logf("outage")
				return nil, errors.New("the database is down")
			}
			j.Logf("start")
			for _, name := range []string{"a", "b", "c"} {
				j.Logf("%s %v", name, agent.Sleep(ctx, name, day))
			}
			return "done", nil
		}, agenttest.Job{})
		var got []string
		for _, line := range o.Logs {
			got = append(got, line.Text)
		}
		if want := []string{"start", "a <nil>", "b <nil>", "outage"}; !slices.Equal(got, want) {
			t.Errorf("got the log %q, want %q", got, want)
		}
	})
}
