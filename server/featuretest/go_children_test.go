package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

var numberTask = task.Definition[int, int]{Type: "number", MaxAttempts: 1}

// runOnOneSlot calls test with a node whose only agent has one slot, and handles numberTask.
func runOnOneSlot(t *testing.T, handler func(context.Context, *agent.Job[int]) (int, error), test func(*testing.T, *client.Client)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.StartStandalone()
		sim.StartAgent(agent.Config{ID: "w", Slots: 1}, func(a *agent.Agent) { agent.Handle(a, numberTask, handler) })
		test(t, sim.Client())
	})
}

func finishNumberJob(t *testing.T, c *client.Client, payload int, limit time.Duration) *job.Job {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	return succeeds(c.SubmitAndWait(ctx, numberTask.Submission(payload)))(t)
}

func TestThreeLevelsOfChildrenFinishOnOneSlot(t *testing.T) {
	t.Parallel()
	width := testenv.NormalOrLong(4, 10)
	count := int64(width * width * width)
	var leaves atomic.Int64
	runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (sum int, _ error) {
		if j.Args == 0 {
			return int(leaves.Add(1)), nil
		}
		results, err := agent.Map(ctx, "level", numberTask.Each(slices.Repeat([]int{j.Args - 1}, width)))
		for _, n := range results {
			sum += n
		}
		return sum, err
	}, func(t *testing.T, c *client.Client) {
		if j := finishNumberJob(t, c, 3, 30*time.Second); string(j.Result) != fmt.Sprint(count*(count+1)/2) || leaves.Load() != count {
			t.Errorf("got %s, %+v after %d leaves; want the sum of 1 to %d", j.Result, j.Error, leaves.Load(), count)
		}
	})
}

func TestRetriedErrgroupKeepsCompletedChildren(t *testing.T) {
	t.Parallel()
	var started atomic.Int64
	runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		if j.Parent != 0 {
			if started.Add(1) == 20 {
				return 0, errors.New("the last child fails")
			}
			return j.Args, nil
		}
		var sum atomic.Int64
		g, ctx := errgroup.WithContext(ctx)
		for i := range j.Args {
			g.Go(func() error {
				n, err := agent.Invoke(ctx, fmt.Sprint("child ", i), numberTask.With(i))
				sum.Add(int64(n))
				return err
			})
		}
		err := g.Wait()
		return int(sum.Load()), err
	}, func(t *testing.T, c *client.Client) {
		j := finishNumberJob(t, c, 20, 1500*time.Millisecond)
		if j.Error == nil || j.Error.Kind != "child_failed" {
			t.Fatalf("got %s, %+v; want the child's failure", j.State, j.Error)
		}
		succeeds(c.Jobs.Retry(t.Context(), j.ID))(t)
		if sum := succeeds(numberTask.HandleFor(c, j.ID).Result(t.Context()))(t); sum != 190 || started.Load() != 21 {
			t.Errorf("got %d after %d children started, want 190 after 21", sum, started.Load())
		}
	})
}

func TestHandlerInvokesWorkflow(t *testing.T) {
	t.Parallel()
	const source = `
workflow: double
input:
  number: {type: integer}
steps:
  - job: number
    with: ${{ input.number }}
`
	runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		if j.Args > 0 {
			return 2 * j.Args, nil
		}
		return agent.Invoke(ctx, "run", agent.Workflow[int]("double", map[string]int{"number": 21}))
	}, func(t *testing.T, c *client.Client) {
		succeeds(c.Workflows.Put(t.Context(), "double", []byte(source), client.Precondition{}))(t)
		if j := finishNumberJob(t, c, 0, time.Second); string(j.Result) != "42" {
			t.Errorf("got %s, %+v; want 42", j.Result, j.Error)
		}
	})
}

func TestHandlerPinsWorkflowVersion(t *testing.T) {
	t.Parallel()
	runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		return agent.Invoke(ctx, "run", agent.WorkflowVersion[int]("stage", j.Args, nil))
	}, func(t *testing.T, c *client.Client) {
		put := func(fields string) {
			succeeds(c.Workflows.Put(t.Context(), "stage", []byte("{workflow: stage, steps: [{delay: 1ms}], "+fields+"}"), client.Precondition{}))(t)
		}
		put("output: 1")
		put("output: 2")
		if j := finishNumberJob(t, c, 1, time.Second); j.Error == nil || !strings.Contains(j.Error.Message, "allow_old_versions") {
			t.Errorf("got %s, %+v; want the old version to be rejected", j.Result, j.Error)
		}
		put("output: 3, allow_old_versions: true")
		for version, want := range []string{"3", "1", "2", "3"} {
			if j := finishNumberJob(t, c, version, time.Second); string(j.Result) != want {
				t.Errorf("version %d: got %s, %+v; want %s", version, j.Result, j.Error, want)
			}
		}
	})
}

func TestLongHistoryIsReplayed(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		steps, bytes int
		limit        string // a pattern for the error, if there is one
	}{
		"several pages":  {150, 8 << 10, ""},
		"most steps":     {job.MaxSteps - 1, 10, ""},
		"too many steps": {job.MaxSteps, 10, "10,?000"},
		"most bytes":     {67, 1e6, ""},
		"too many bytes": {68, 1e6, "64 MiB|67108864"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "several pages" {
				testenv.RequireLong(t, "it fills a job's history")
			}
			var calls atomic.Int64
			runOnOneSlot(t, func(ctx context.Context, j *agent.Job[int]) (int, error) {
				for i := range tc.steps {
					want := fmt.Sprint(i, strings.Repeat("x", tc.bytes))
					got, err := agent.Step(ctx, fmt.Sprint(i), func(context.Context) (string, error) { calls.Add(1); return want, nil })
					if got != want {
						return 0, fmt.Errorf("step %d returned %.20q: %w", i, got, err)
					}
				}
				return j.Attempt, agent.Sleep(ctx, "suspend", 5*time.Second)
			}, func(t *testing.T, c *client.Client) {
				switch j := finishNumberJob(t, c, 0, simtest.Timeout); {
				case calls.Load() != int64(tc.steps):
					t.Errorf("got %d calls and %+v, want %d calls", calls.Load(), j.Error, tc.steps)
				case tc.limit == "" && string(j.Result) != "2":
					t.Errorf("got %s, %+v; want the second attempt to complete", j.Result, j.Error)
				case !regexp.MustCompile(tc.limit).MatchString(fmt.Sprint(j.Error)):
					t.Errorf("got %+v, want an error that names the limit", j.Error)
				}
			})
		})
	}
}

func TestAbandonedWaitForASignalFailsTheJob(t *testing.T) {
	t.Parallel()
	runOnOneSlot(t, func(ctx context.Context, _ *agent.Job[int]) (int, error) {
		for i := range 3 {
			ended := make(chan error, 2)
			go func() {
				_, err := agent.WaitFor(ctx, fmt.Sprint("stop ", i), "stop")
				ended <- err
			}()
			go func() { ended <- agent.Sleep(ctx, fmt.Sprint("pause ", i), 2*time.Second) }()
			if err := <-ended; err != nil {
				return 0, err
			}
		}
		return 0, nil
	}, func(t *testing.T, c *client.Client) {
		if j := finishNumberJob(t, c, 0, 30*time.Second); j.State != job.Failed || !strings.Contains(j.Error.Message, "Race") {
			t.Errorf("got %s, %+v; want a failure that recommends Race", j.State, j.Error)
		}
	})
}
