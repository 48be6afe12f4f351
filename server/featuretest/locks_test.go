package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// lockProgram is the payload of a job that records its name, pauses, and records its name again.
type lockProgram struct {
	Name string `json:"name"`
	// Pause is "child", "workflow", "backoff", "retry", "sleep" or "signal".
	Pause    string `json:"pause"`
	ChildKey string `json:"child_key"`
}

type lockTest struct {
	t   *testing.T
	sim *simtest.Cluster
	c   *client.Client
	raw rawClient

	mu    sync.Mutex
	trace []string
}

func runLockTest(t *testing.T, name string, test func(*testing.T, *lockTest)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			l := &lockTest{t: t, sim: sim, raw: newRawClient(t, sim, sim.StartStandalone()), c: sim.Client()}
			const source = "workflow: flow\nsteps: [{id: a, job: slow, concurrency: [{key: k, limit: 1}]}]"
			_, err := l.c.Workflows.Put(t.Context(), "flow", []byte(source), client.Precondition{})
			mustSucceed(t, err)
			sim.StartAgent(agent.Config{ID: "a", Slots: 4}, func(a *agent.Agent) {
				agent.Handle(a, "program", l.runProgram)
				agent.Handle(a, "slow", func(context.Context, *agent.Job[any]) (bool, error) {
					time.Sleep(10 * time.Second)
					return true, nil
				})
			})
			test(t, l)
		})
	})
}

func (l *lockTest) runProgram(ctx context.Context, j *agent.Job[lockProgram]) (bool, error) {
	record := func(suffix string) error {
		_, err := agent.Step(ctx, suffix, func(context.Context) (bool, error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.trace = append(l.trace, j.Args.Name+suffix)
			return true, nil
		})
		return err
	}
	if err := record("1"); err != nil {
		return false, err
	}
	if err := pauseProgram(ctx, j); err != nil {
		return false, err
	}
	return true, record("2")
}

func pauseProgram(ctx context.Context, j *agent.Job[lockProgram]) (err error) {
	switch j.Args.Pause {
	case "child":
		child := task.Definition[any, bool]{Type: "slow"}
		if j.Args.ChildKey != "" {
			child.Concurrency = []job.Concurrency{{Key: j.Args.ChildKey, Limit: 1}}
		}
		_, err = agent.Map(ctx, "children", child.Each([]any{1, 2}))
	case "workflow":
		_, err = agent.Invoke(ctx, "run", agent.Workflow[any]("flow", nil))
	case "backoff":
		_, err = agent.Step(ctx, "flaky", func(ctx context.Context) (bool, error) {
			return true, errUnless(agent.StepAttempt(ctx) > 1)
		}, agent.Retry(api.RetryPolicy{Initial: 10 * time.Second}))
	case "retry":
		if j.Attempt == 1 {
			err = errors.New("planned failure")
		}
	case "sleep":
		err = agent.Sleep(ctx, "pause", 10*time.Second)
	case "signal":
		_, _ = agent.WaitForTimeout(ctx, "pause", "never", 10*time.Second)
	}
	return err
}

func (l *lockTest) submit(p lockProgram, limit job.Concurrency) job.ID {
	s := api.Submission{Type: "program", Payload: p, Concurrency: []job.Concurrency{limit}, Retry: api.RetryPolicy{Initial: 10 * time.Second}}
	return succeeds(l.c.Submit(l.t.Context(), s))(l.t).ID
}

func (l *lockTest) wantTrace(want string) {
	l.t.Helper()
	time.Sleep(2 * time.Minute)
	l.mu.Lock()
	defer l.mu.Unlock()
	equal(l.t, strings.Join(l.trace, " "), want)
}

func TestLimitOfOneIsHeldBetweenAttempts(t *testing.T) {
	t.Parallel()
	const held, released = "a1 a2 b1 b2", "a1 b1 b2 a2"
	for _, tc := range []struct {
		pause, childKey, want string
	}{
		{"child", "", held},
		{"child", "k", held},
		{"workflow", "", held},
		{"backoff", "", held},
		{"retry", "", held},
		{"sleep", "", released},
		{"signal", "", released},
	} {
		runLockTest(t, tc.pause+tc.childKey, func(_ *testing.T, l *lockTest) {
			l.submit(lockProgram{Name: "a", Pause: tc.pause, ChildKey: tc.childKey}, job.Concurrency{Key: "k", Limit: 1})
			l.submit(lockProgram{Name: "b"}, job.Concurrency{Key: "k", Limit: 1})
			l.wantTrace(tc.want)
		})
	}

	runLockTest(t, "declared limit and restart", func(_ *testing.T, l *lockTest) {
		l.raw.want(http.MethodPut, "/v1/limits/k", `{"concurrency":1}`, http.StatusCreated, "")
		owner := l.submit(lockProgram{Name: "a", Pause: "child", ChildKey: "k"}, job.Concurrency{Key: "k", Limit: 5})
		waiter := l.submit(lockProgram{Name: "b"}, job.Concurrency{Key: "k", Limit: 5})
		time.Sleep(5 * time.Second)
		l.raw.want(http.MethodGet, fmt.Sprintf("/v1/jobs/%d/explain", waiter), "", http.StatusOK, fmt.Sprintf("job %d holds concurrency limit k", owner))
		crashAndRestartLeader(l.sim)
		l.wantTrace(held)
	})
	runLockTest(t, "raised limit", func(_ *testing.T, l *lockTest) {
		l.submit(lockProgram{Name: "a", Pause: "child"}, job.Concurrency{Key: "k", Limit: 1})
		l.submit(lockProgram{Name: "b"}, job.Concurrency{Key: "k", Limit: 1})
		time.Sleep(5 * time.Second)
		l.raw.want(http.MethodPut, "/v1/limits/k", `{"concurrency":2}`, http.StatusCreated, "")
		l.wantTrace(released)
	})
	runLockTest(t, "larger limit", func(_ *testing.T, l *lockTest) {
		l.submit(lockProgram{Name: "a", Pause: "child"}, job.Concurrency{Key: "k", Limit: 2, Units: 2})
		l.submit(lockProgram{Name: "b"}, job.Concurrency{Key: "k", Limit: 2, Units: 2})
		l.wantTrace(released)
	})
}

func TestWhenFullAppliesToHeldLimit(t *testing.T) {
	t.Parallel()
	for policy, want := range map[job.WhenFull]string{job.DropWhenFull: "a1 a2", job.CancelOldest: "a1 b1 b2", job.KeepNewest: "a1 a2 b1 b2"} {
		runLockTest(t, policy.String(), func(_ *testing.T, l *lockTest) {
			l.submit(lockProgram{Name: "a", Pause: "child"}, job.Concurrency{Key: "k", Limit: 1, WhenFull: policy})
			time.Sleep(5 * time.Second)
			l.submit(lockProgram{Name: "b"}, job.Concurrency{Key: "k", Limit: 1, WhenFull: policy})
			l.wantTrace(want)
		})
	}
}

func TestLockCycleIsNamed(t *testing.T) {
	t.Parallel()
	runLockTest(t, "two parents", func(t *testing.T, l *lockTest) {
		l.raw.want(http.MethodPost, "/v1/types/slow/pause", `{"for":"5s"}`, http.StatusOK, "")
		a := l.submit(lockProgram{Name: "a", Pause: "child", ChildKey: "y"}, job.Concurrency{Key: "x", Limit: 1})
		time.Sleep(time.Second)
		b := l.submit(lockProgram{Name: "b", Pause: "child", ChildKey: "x"}, job.Concurrency{Key: "y", Limit: 1})
		l.wantTrace("a1 b1")

		cycle := fmt.Sprintf("job %d needs concurrency limit y, which job %d holds, and job %d needs concurrency limit x, which job %d holds", a, b, b, a)
		for _, path := range []string{"/v1/health", fmt.Sprintf("/v1/jobs/%d/explain", a), fmt.Sprintf("/v1/jobs/%d/explain", b+1)} {
			l.raw.want(http.MethodGet, path, "", http.StatusOK, cycle)
		}

		succeeds(l.c.Jobs.Cancel(t.Context(), b, ""))(t)
		l.wantTrace("a1 b1 a2")
		if _, health := l.raw.do(http.MethodGet, "/v1/health", ""); strings.Contains(health, api.ConditionJobsDeadlocked) {
			t.Errorf("the cycle is still reported: %s", health)
		}
	})
}
