package featuretest_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// deployments runs parents whose children take stopTime to stop after a cancellation.
type deployments struct {
	stopTime                 time.Duration
	hasCleanedUp, overlapped atomic.Bool
}

func (d *deployments) handle(a *agent.Agent) {
	agent.Handle(a, "deploy", func(ctx context.Context, j *agent.Job[bool]) (bool, error) {
		if isFirst := j.Args; isFirst {
			return agent.Invoke(ctx, "upload", task.Definition[any, bool]{Type: "upload"}.With(nil))
		}
		d.overlapped.Store(!d.hasCleanedUp.Load())
		return true, nil
	})
	agent.Handle(a, "upload", func(ctx context.Context, _ *agent.Job[any]) (bool, error) {
		<-ctx.Done()
		time.Sleep(d.stopTime)
		d.hasCleanedUp.Store(true)
		return false, context.Cause(ctx)
	})
}

func TestNextJobWaitsForChildOfCancelledJob(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]api.Submission{
		"lock":          {Concurrency: []job.Concurrency{{Key: "site", Limit: 1}}},
		"cancel_oldest": {Concurrency: []job.Concurrency{{Key: "site", Limit: 1, WhenFull: job.CancelOldest}}},
		"ordering key":  {OrderingKey: "site"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				raw, c := newRawClient(t, sim, sim.Start(1)[0]), sim.Client()
				d := deployments{stopTime: 3 * time.Second}
				sim.StartAgent(agent.Config{ID: "a", Slots: 4}, d.handle)
				submit := func(isFirst bool) job.ID {
					s := options
					s.Type = "deploy"
					s.Payload = isFirst
					return succeeds(c.Submit(t.Context(), s))(t).ID
				}

				first := submit(true)
				time.Sleep(5 * time.Second)
				next := submit(false)
				if name != "cancel_oldest" {
					succeeds(c.Jobs.Cancel(t.Context(), first, ""))(t)
				}
				time.Sleep(time.Second)
				raw.want(http.MethodGet, fmt.Sprintf("/v1/jobs/%d/explain", next), "", http.StatusOK, "until its descendant")
				raw.want(http.MethodDelete, fmt.Sprint("/v1/jobs/", first), "", http.StatusConflict, "job_keeps_keys")

				time.Sleep(5 * time.Second)
				if j := succeeds(c.Jobs.Get(t.Context(), next))(t); j.State != job.Completed || d.overlapped.Load() {
					t.Errorf("the next job is %s, and overlapped the child: %t", j.State, d.overlapped.Load())
				}
			})
		})
	}
}

func TestKeptKeysSurviveFailover(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]api.Submission{
		"lock":         {Concurrency: []job.Concurrency{{Key: "site", Limit: 1}}},
		"ordering key": {OrderingKey: "site"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				sim.Start(3)
				c, d := sim.Client(), deployments{stopTime: 25 * time.Second}
				sim.StartAgent(agent.Config{ID: "a", Slots: 4}, d.handle)
				options.Type = "deploy"
				options.Payload = true
				first := succeeds(c.Submit(t.Context(), options))(t).ID
				time.Sleep(5 * time.Second)
				options.Payload = false
				next := succeeds(c.Submit(t.Context(), options))(t).ID
				succeeds(c.Jobs.Cancel(t.Context(), first, ""))(t)

				sim.Leader().Crash()
				time.Sleep(10 * time.Second)
				newRawClient(t, sim, sim.Leader()).want(http.MethodGet, fmt.Sprintf("/v1/jobs/%d/explain", first), "", http.StatusOK, "(upload): cancellation was requested")

				time.Sleep(time.Minute)
				if j := succeeds(c.Jobs.Get(t.Context(), next))(t); j.State != job.Completed || d.overlapped.Load() {
					t.Errorf("the next job is %s, and overlapped the child: %t", j.State, d.overlapped.Load())
				}
				mustSucceed(t, c.Jobs.Delete(t.Context(), first))
			})
		})
	}
}

func TestRetriedJobThatKeepsKeysGetsNextTurnOfItsSchedule(t *testing.T) {
	t.Parallel()
	for _, key := range []string{`"ordering_key":"site"`, `"concurrency":[{"key":"site","limit":1}]`} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				raw, c := newRawClient(t, sim, sim.Start(1)[0]), sim.Client()
				d := deployments{stopTime: 3 * time.Second}
				sim.StartAgent(agent.Config{ID: "a", Slots: 4}, d.handle)
				raw.want(http.MethodPut, "/v1/schedules/s", `{"expressions":"@yearly","overlap":"skip","template":{"type":"deploy","payload":true,`+key+`}}`, http.StatusCreated, "")
				raw.do(http.MethodPost, "/v1/schedules/s/run", "")
				time.Sleep(5 * time.Second)
				raw.do(http.MethodPost, "/v1/schedules/s/run", "")
				var first job.ID
				for j, err := range c.Jobs.List(t.Context(), client.ListOptions{Filter: client.Filter{Types: []string{"deploy"}}}) {
					if !succeeds(j, err)(t).AwaitsTurn {
						first = j.ID
					}
				}

				succeeds(c.Jobs.Cancel(t.Context(), first, ""))(t)
				succeeds(c.Jobs.Retry(t.Context(), first))(t)
				time.Sleep(time.Minute)
				if j := succeeds(c.Jobs.Get(t.Context(), first))(t); j.AwaitsTurn {
					t.Error("the job waits for the turn of a job that needs its key")
				}
			})
		})
	}
}

func TestLockOfIdleHolderIsReportedAsStalled(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw, c := newRawClient(t, sim, sim.Start(1)[0]), sim.Client()
		sim.StartAgent(agent.Config{ID: "a", Slots: 4}, func(a *agent.Agent) {
			agent.Handle(a, "order", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				return agent.Invoke(ctx, "pay", task.Definition[any, any]{Type: "payment"}.With(nil))
			})
			agent.Handle(a, "payment", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				return agent.WaitFor(ctx, "confirmation", "paid")
			})
		})
		raw.want(http.MethodPatch, "/v1/settings", `{"health_grace":"2s"}`, http.StatusOK, "")
		order := api.Submission{Type: "order", Concurrency: []job.Concurrency{{Key: "customer", Limit: 1}}}
		succeeds(c.Submit(t.Context(), order))(t)
		time.Sleep(5 * time.Second)
		waiting := succeeds(c.Submit(t.Context(), order))(t).ID

		isStalled := func() bool {
			_, health := raw.do(http.MethodGet, "/v1/health", "")
			return strings.Contains(health, api.ConditionLockStalled)
		}
		time.Sleep(30 * time.Second)
		if isStalled() {
			t.Error("the lock is reported too early")
		}
		time.Sleep(time.Minute)
		if !isStalled() {
			t.Error("the lock is not reported")
		}
		raw.want(http.MethodGet, fmt.Sprintf("/v1/jobs/%d/explain", waiting), "", http.StatusOK, "confirmation")
	})
}

func TestRetryOfParentResumesItsFailedRun(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(1)
		c := sim.Client()
		const source = "workflow: release\nsteps: [{id: build, job: build}, {id: push, job: push, max_attempts: 1}]"
		succeeds(c.Workflows.Put(t.Context(), "release", []byte(source), client.Precondition{}))(t)

		var builds, pushes atomic.Int32
		sim.StartAgent(agent.Config{ID: "a", Slots: 4}, func(a *agent.Agent) {
			agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				return agent.Invoke(ctx, "run", agent.Workflow[any]("release", nil))
			})
			agent.Handle(a, "build", func(context.Context, *agent.Job[any]) (int32, error) { return builds.Add(1), nil })
			agent.Handle(a, "push", func(context.Context, *agent.Job[any]) (bool, error) { return true, errUnless(pushes.Add(1) > 1) })
		})

		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "parent"}))(t).ID
		time.Sleep(10 * time.Second)
		succeeds(c.Jobs.PlanRetry(t.Context(), id, api.JobRetryRequest{}))(t)
		succeeds(c.Jobs.Retry(t.Context(), id))(t)
		time.Sleep(10 * time.Second)
		if j := succeeds(c.Jobs.Get(t.Context(), id))(t); j.State != job.Completed || builds.Load() != 1 || pushes.Load() != 2 {
			t.Errorf("the parent is %s after %d builds and %d pushes", j.State, builds.Load(), pushes.Load())
		}
	})
}

func TestRejectedRetryOfParentResumesNoRun(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw, c := newRawClient(t, sim, sim.Start(1)[0]), sim.Client()
		for name, source := range map[string]string{
			"resumable": "steps: [{id: push, job: push, max_attempts: 1}]",
			"final":     "on_failure: compensate\nsteps: [{id: build, job: build, compensate: {job: build}}, {delay: 1s}, {id: push, job: push, max_attempts: 1}]",
		} {
			succeeds(c.Workflows.Put(t.Context(), name, []byte("workflow: "+name+"\n"+source), client.Precondition{}))(t)
		}

		var pushes atomic.Int32
		sim.StartAgent(agent.Config{ID: "a", Slots: 4}, func(a *agent.Agent) {
			agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) ([]any, error) {
				return agent.Map(ctx, "runs", []task.Child[any]{agent.Workflow[any]("resumable", nil), agent.Workflow[any]("final", nil)})
			})
			agent.Handle(a, "build", func(context.Context, *agent.Job[any]) (bool, error) { return true, nil })
			agent.Handle(a, "push", func(context.Context, *agent.Job[any]) (int32, error) { return pushes.Add(1), errUnless(false) })
		})

		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "parent"}))(t).ID
		time.Sleep(10 * time.Second)
		raw.want(http.MethodPost, fmt.Sprintf("/v1/jobs/%d/retry", id), "", http.StatusConflict, "retry_needs_step")
		time.Sleep(10 * time.Second)
		equal(t, pushes.Load(), 2)
	})
}

func TestCycleThroughWorkflowSlotIsReportedAsDeadlock(t *testing.T) {
	runLockTest(t, "", func(t *testing.T, l *lockTest) {
		const source = "workflow: flow\nconcurrency: {key: all, limit: 1}\n" +
			"steps: [{delay: 5s}, {id: a, job: slow, concurrency: [{key: k, limit: 1}]}]"
		succeeds(l.c.Workflows.Put(t.Context(), "flow", []byte(source), client.Precondition{}))(t)
		l.raw.do(http.MethodPost, "/v1/workflows/flow/runs", "{}")
		time.Sleep(time.Second)
		holder := l.submit(lockProgram{Name: "a", Pause: "workflow"}, job.Concurrency{Key: "k", Limit: 1})
		waiter := l.submit(lockProgram{Name: "b"}, job.Concurrency{Key: "k", Limit: 1})

		time.Sleep(5 * time.Minute)
		for _, path := range []string{"/v1/health", fmt.Sprintf("/v1/jobs/%d/explain", holder), fmt.Sprintf("/v1/jobs/%d/explain", waiter)} {
			l.raw.want(http.MethodGet, path, "", http.StatusOK, "needs a slot of workflow flow")
		}

		succeeds(l.c.Jobs.Cancel(t.Context(), holder, ""))(t)
		l.wantTrace("a1 b1 b2")
	})
}
