package featuretest_test

import (
	"context"
	"errors"
	"fmt"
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

// The jobs of a recoveryTest.
const (
	recoveryRoot  job.ID = 1
	recoveryChild job.ID = 2
)

// recoveryTest is a node with a root job that invokes a child.
type recoveryTest struct {
	*client.Client
	t   *testing.T
	sim *simtest.Cluster
}

func runOperatorTest(t *testing.T, child func(context.Context) error, test func(*testing.T, recoveryTest)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		r := recoveryTest{sim.StartStandalone(withToken).Client, t, sim}
		sim.StartAgent(agent.Config{ID: "a", Token: tokenA}, func(a *agent.Agent) {
			agent.Handle(a, "root", func(ctx context.Context, _ *agent.Job[any]) (int, error) {
				return agent.Invoke(ctx, "order", task.Definition[int, int]{Type: "child"}.With(0))
			})
			agent.Handle(a, "child", func(ctx context.Context, _ *agent.Job[int]) (int, error) { return 0, child(ctx) })
		})
		succeeds(r.Submit(t.Context(), api.Submission{Type: "root"}))(t)
		time.Sleep(5 * time.Second)
		test(t, r)
	})
}

// wantShown checks the child's explanation and the details of its steps. See wantParts.
func (r recoveryTest) wantShown(parts ...string) {
	r.t.Helper()
	time.Sleep(5 * time.Second)
	shown := []any{succeeds(r.Jobs.Explain(r.t.Context(), recoveryChild))(r.t)}
	for _, n := range succeeds(r.Jobs.Tree(r.t.Context(), recoveryChild))(r.t).Nodes {
		shown = append(shown, n.Name, n.State, n.Detail)
	}
	wantParts(r.t, fmt.Sprintln(shown...), parts...)
}

// followAdvice checks that the root's explanation recommends the given retry of the child, and that it works.
func (r recoveryTest) followAdvice(want api.JobRetryRequest) {
	r.t.Helper()
	ctx := r.t.Context()
	if e := succeeds(r.Jobs.Explain(ctx, recoveryRoot))(r.t); e.Retry == nil || *e.Retry != (api.RetryAdvice{Job: recoveryChild, JobRetryRequest: want}) {
		r.t.Fatalf("got %+v, want the advice %+v", e, want)
	}
	role := job.RoleBinding{Role: "operator", Namespace: "default", Types: []string{"child"}}
	narrowed := r.sim.NewClient(client.Config{Token: createToken(r.t, r.Client, "ann", role).Secret})
	_, err := narrowed.Jobs.RetryWith(ctx, recoveryChild, want)
	wantParts(r.t, fmt.Sprint(err), "operate")
	_, err = narrowed.Jobs.PlanRetry(ctx, recoveryChild, want)
	wantParts(r.t, fmt.Sprint(err), "view", "job 1")

	succeeds(r.Jobs.RetryWith(ctx, recoveryChild, want))(r.t)
	if j := succeeds(r.Wait(ctx, recoveryRoot))(r.t); j.State != job.Completed {
		r.t.Errorf("the root is %s: %v", j.State, j.Error)
	}
}

func (r recoveryTest) wantAudited(detail string) {
	r.t.Helper()
	var details []string
	for e, err := range r.Audit.List(r.t.Context(), client.AuditOptions{}) {
		details = append(details, succeeds(e, err)(r.t).Detail)
	}
	wantParts(r.t, fmt.Sprint(details), detail)
}

func TestOperatorRetriesFromStep(t *testing.T) {
	t.Parallel()
	var fixed atomic.Bool
	succeed := func(context.Context) (int, error) { return 0, nil }
	ship := func(context.Context) (int, error) { return 0, errUnless(fixed.Load(), "no truck") }
	runOperatorTest(t, func(ctx context.Context) error {
		_, _ = agent.Step(ctx, "charge", succeed)
		_, err := agent.Step(ctx, "ship", ship, agent.MaxAttempts(2), agent.Retry(api.RetryPolicy{Initial: time.Hour}))
		if err != nil {
			_, _ = agent.Step(ctx, "alert", succeed)
		}
		return err
	}, func(t *testing.T, r recoveryTest) {
		ctx := t.Context()
		r.wantShown("ship waiting waiting for attempt 2 until", "no truck", "/jobs/2/retry", "!promote", "!rescheduled")
		succeeds(r.Jobs.Signal(ctx, recoveryChild, "approved", nil))(t)
		succeeds(r.Jobs.Retry(ctx, recoveryChild))(t)
		r.wantShown("ship failed attempt 2: ", `/jobs/2/retry {"from":"ship"}`, `{"only":"ship"}`, "!/jobs/1/retry")

		dead := succeeds(r.DeadLetters.Retry(ctx, client.DeadLetterSelection{Filter: new(client.Filter)}))(t)
		wantParts(t, fmt.Sprintf("%+v", dead), "Changed:0", "NeedStep:[1]")
		o := succeeds(r.Operations.Start(ctx, client.Bulk{Action: job.BulkRetry}))(t)
		wantParts(t, fmt.Sprint(succeeds(r.Operations.Get(ctx, o.ID, 10*time.Second))(t).Errors), "--from", "explain 1")

		plan := succeeds(r.Jobs.PlanRetry(ctx, recoveryChild, api.JobRetryRequest{From: "ship"}))(t)
		wantParts(t, fmt.Sprint(plan.Jobs), "[{2 child [{ship step failed false 0 0} {alert step completed false 0 0}] [alert] [approved]} {1 root [{order invoke failed true 0 0}] [] []}]")
		fixed.Store(true)
		r.followAdvice(api.JobRetryRequest{From: "ship"})
		r.wantAudited("from step ship")
	})
}

func TestOperatorResumesDivergedJob(t *testing.T) {
	t.Parallel()
	var replays atomic.Int64
	runOperatorTest(t, func(ctx context.Context) error {
		_, err := agent.Detach(ctx, "mail", task.Definition[int64, any]{Type: "mail"}.With(replays.Add(1)))
		return errors.Join(err, agent.Sleep(ctx, "pause", time.Minute))
	}, func(t *testing.T, r recoveryTest) {
		succeeds(r.Wait(t.Context(), recoveryRoot))(t)
		r.followAdvice(api.JobRetryRequest{UseRecorded: true})
		r.wantAudited("with recorded input")
	})
}

func TestOperatorSeesRacesAndCleanup(t *testing.T) {
	t.Parallel()
	child := func(ctx context.Context) error {
		err := agent.AllowCleanup(ctx, time.Minute)
		for i := 0; err == nil; i++ {
			_, err = agent.Race(ctx, fmt.Sprint("race", i), agent.Branches{"ok": agent.Signal("approved", new(any)), "late": agent.Timer(time.Hour)})
		}
		return agent.Sleep(ctx, "refund", time.Hour)
	}
	for name, end := range map[string]func(*testing.T, recoveryTest){
		"timeout": func(_ *testing.T, r recoveryTest) {
			time.Sleep(time.Minute)
			r.wantShown("state cancelled", "did not finish its cleanup")
		},
		"force": func(t *testing.T, r recoveryTest) {
			succeeds(r.Jobs.ForceCancel(t.Context(), recoveryChild, ""))(t)
			r.wantShown("state cancelled")
			r.wantAudited("forced")
		},
		"bulk force": func(t *testing.T, r recoveryTest) {
			succeeds(r.Operations.Start(t.Context(), client.Bulk{Action: job.BulkCancel, Force: true}))(t)
			r.wantShown("state cancelled")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runOperatorTest(t, child, func(t *testing.T, r recoveryTest) {
				r.wantShown("race0 waiting waiting for signal approved or a timer", "the timer expires at", "/signals/approved", "!rescheduled")
				succeeds(r.Jobs.Signal(t.Context(), recoveryChild, "approved", 7))(t)
				r.wantShown("race0 completed signal approved won: 7")
				succeeds(r.Jobs.Promote(t.Context(), recoveryChild))(t)
				r.wantShown("race1 completed the timer won")
				succeeds(r.Jobs.Cancel(t.Context(), recoveryChild, ""))(t)
				r.wantShown("race2 cancelled", "may clean up until", `{"force":true}`, "!rescheduled")
				end(t, r)
			})
		})
	}
}
