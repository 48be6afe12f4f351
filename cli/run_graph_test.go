package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestDrawGraphWithDurableSteps checks that a run's graph shows the durable steps of a job, both
// while the job is running and after it has completed.
func TestDrawGraphWithDurableSteps(t *testing.T) {
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		node := c.StartStandalone().Client
		c.StartAgent(agent.Config{ID: "one"}, func(a *agent.Agent) {
			agent.Handle(a, "order", func(ctx context.Context, _ *agent.Job[any]) (string, error) {
				if _, err := agent.Step(ctx, "charge", func(context.Context) (int, error) { return 7, nil }); err != nil {
					return "", err
				}
				_, err := agent.WaitFor(ctx, "approval", "go")
				return "", err
			})
		})
		ctx := t.Context()
		if _, err := node.Workflows.Put(ctx, "shop", []byte("workflow: shop\nsteps: [{id: buy, job: order}]\n"), client.Precondition{}); err != nil {
			t.Fatal(err)
		}
		r, err := node.Runs.Start(ctx, "shop", nil, client.RunOptions{})
		if err != nil {
			t.Fatal(err)
		}
		drawn := func(r *api.Run) string {
			return formatWorkflowGraph([]api.WorkflowStep{{ID: "buy", Kind: "job"}}, r, time.Now())
		}
		for want := "✓ charge\n  ◷ waiting for signal go"; !strings.Contains(drawn(r), want); {
			if r, err = node.Runs.Get(ctx, r.ID); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if _, err := node.Jobs.Signal(ctx, r.Steps[0].Job, "go", nil); err != nil {
			t.Fatal(err)
		}
		if r, err = node.Runs.Wait(ctx, r.ID); err != nil || r.State != job.RunCompleted {
			t.Fatalf("got run %+v and error %v, want a completed run", r, err)
		}
		if got := drawn(r); !strings.Contains(got, "  ✓ charge\n  ✓ ") || strings.Contains(got, "◷") {
			t.Errorf("got graph:\n%s\nwant only completed durable steps", got)
		}
	})
}

func TestFailedDurableStepIsMarkedAsFailed(t *testing.T) {
	t.Parallel()
	steps := &job.Steps{Done: []job.Step{{Name: "charge"}, {Name: "ship", Error: &job.Failure{Kind: "error"}}}}
	got := strings.Join(durableStepLines(steps, time.Now()), ", ")
	if want := "✓ charge, " + stepStateSymbols[job.StepFailed] + " ship"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDrawGraphInStartOrder(t *testing.T) {
	t.Parallel()
	graph := []api.WorkflowStep{
		{ID: "never"},
		{ID: "late"},
		{ID: "fork"},
		{ID: "b", ParentStep: "fork", Branch: "left"},
		{ID: "a", ParentStep: "fork", Branch: "left"},
		{ID: "c", ParentStep: "fork", Branch: "right"},
	}
	r := &api.Run{}
	for i, id := range []string{"fork", "a", "c", "late", "b"} {
		r.Steps = append(r.Steps, job.RunStep{ID: id, State: job.StepRunning, StartedAt: job.Time(i + 1)})
	}

	names := func(r *api.Run) string {
		var names []string
		for line := range strings.Lines(formatWorkflowGraph(graph, r, time.Now())) {
			names = append(names, strings.Fields(line)[1])
		}
		return strings.Join(names, " ")
	}
	if got, want := names(r), "fork left a b right c late never"; got != want {
		t.Errorf("got the run's steps as %q, want %q", got, want)
	}
	if got, want := names(nil), "never late fork left b a right c"; got != want {
		t.Errorf("got the workflow's steps as %q, want %q", got, want)
	}
}

func TestDrawGraphWithRaceCatchAndLoop(t *testing.T) {
	t.Parallel()
	graph := []api.WorkflowStep{
		{ID: "race", Kind: "parallel"},
		{ID: "a", ParentStep: "race", Branch: "left"},
		{ID: "b", ParentStep: "race", Branch: "right"},
		{ID: "fetch", Kind: "job"},
		{ID: "fallback", ParentStep: "fetch", Branch: "catch 1"},
		{ID: "each", Kind: "steps", IsLoop: true},
		{ID: "ask", Kind: "approval", ParentStep: "each"},
		{ID: "group", ParentStep: "each"},
		{ID: "send", ParentStep: "group"},
		{ID: "handler", ParentStep: "each", Branch: "catch 1"},
	}
	r := &api.Run{Waiting: []api.WaitingStep{{Step: "ask", Run: 9, Loop: "each", Iteration: 2}}}
	r.Steps = []job.RunStep{
		{ID: "race", State: job.StepCompleted, Branch: 2},
		{ID: "fetch", State: job.StepCompleted, Catch: 1, CaughtError: &job.RunError{Kind: "status", Message: "busy", HTTPStatus: 503}},
		{ID: "each", State: job.StepRunning, Loop: &job.LoopProgress{Total: 3, Running: 1, Cancelled: 1}},
	}
	got := formatWorkflowGraph(graph, r, time.Now())
	for _, want := range []string{"won by right", "┌ catch 1", "catch handler 1 caught status: busy (HTTP status 503)", "1 cancelled", "↻ send", "· handler", "◷ ask", "waiting for approval in iteration 2 (run 9)"} {
		if !strings.Contains(got, want) {
			t.Errorf("the graph lacks %q:\n%s", want, got)
		}
	}
}
