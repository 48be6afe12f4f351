package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// A film has 600 steps and 600 parts. Part 550 invokes an upload, whose queue has no agent.
var (
	filmTask   = task.Definition[any, []int]{Type: "film"}
	partTask   = task.Definition[int, int]{Type: "part"}
	uploadTask = task.Definition[int, int]{Type: "upload", Queue: "vault"}
)

func handleFilms(a *agent.Agent) {
	agent.Handle(a, filmTask, func(ctx context.Context, _ *agent.Job[any]) ([]int, error) {
		parts := make([]int, 600)
		for i := range parts {
			parts[i] = i
			if _, err := agent.Step(ctx, fmt.Sprint("s", i), func(context.Context) (string, error) { return strings.Repeat("x", 100), nil }); err != nil {
				return nil, err
			}
		}
		return agent.Map(ctx, "encode/all", partTask.Each(parts))
	})
	agent.Handle(a, partTask, func(ctx context.Context, j *agent.Job[int]) (int, error) {
		if j.Args == 550 {
			return agent.Invoke(ctx, "store", uploadTask.With(0))
		}
		return j.Args, nil
	})
}

// firstBranch follows the first node of each level.
func firstBranch(n *api.TreeNode) string {
	text := fmt.Sprintf("%s %s +%d", n.Name, n.State, n.Omitted)
	if len(n.Nodes) > 0 {
		text += " > " + firstBranch(n.Nodes[0])
	}
	return text
}

// wantParts checks that got contains each part, except those that start with "!".
func wantParts(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if text, unwanted := strings.CutPrefix(part, "!"); strings.Contains(got, text) == unwanted {
			t.Errorf("got %s\nwant %s", got, part)
		}
	}
}

func TestJobTree(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		const film, part, upload = 1, 552, 602
		ctx, admin := t.Context(), sim.StartStandalone(withToken).Client
		role := job.RoleBinding{Role: "viewer", Namespace: "default", Queues: []string{"default"}}
		narrowed := sim.NewClient(client.Config{Token: createToken(t, admin, "ann", role).Secret})
		sim.StartAgent(agent.Config{ID: "a1", Slots: 50, Token: tokenA, Queues: []string{"default"}}, handleFilms)
		succeeds(admin.Submit(ctx, filmTask.Submission(nil)))(t)
		explain := func(c *client.Client, id job.ID) string {
			return fmt.Sprintf("%+v", succeeds(c.Jobs.Explain(ctx, id))(t))
		}

		sim.Eventually("only the upload remains", func() error {
			if got := explain(admin, film); !strings.Contains(got, "waiting for 1 of 600 children of encode/all job 602 (upload): ") {
				return errors.New(got)
			}
			return nil
		})
		wantParts(t, explain(admin, film), "Stuck:true", "serves queue vault", "!promote")
		wantParts(t, explain(narrowed, film), "job 552 (part)", "!upload", "!vault", "!602")
		steps := succeeds(admin.Jobs.Tree(ctx, film))(t).Nodes
		wantParts(t, firstBranch(steps[0]), "s571 completed")
		wantParts(t, firstBranch(steps[29]), "encode/all waiting +595 > part suspended +0 > store waiting +0 > upload pending")

		succeeds(admin.Jobs.Cancel(ctx, upload, ""))(t)
		succeeds(admin.Wait(ctx, film))(t)
		tree := succeeds(admin.Jobs.Tree(ctx, film))(t)
		wantParts(t, firstBranch(tree), "film failed +571 > s571 completed")
		wantParts(t, firstBranch(tree.Nodes[29]), "encode/all failed +595 > part failed +0 > store failed +0 > upload cancelled")
		wantParts(t, firstBranch(succeeds(narrowed.Jobs.Tree(ctx, film))(t).Nodes[29]), "store failed +1", "!upload")
		wantParts(t, explain(admin, part), "/jobs/1/retry", "!/jobs/552/retry")

		wantSequence(t, admin.Jobs.Steps(ctx, film), 601, func(s job.Step) int { return s.Number - 1 })
		index := func(c job.Child) int { return c.Index }
		wantSequence(t, narrowed.Jobs.Children(ctx, film, "encode/all"), 600, index)
		wantSequence(t, admin.Jobs.Children(ctx, part, "store"), 1, index)
		wantSequence(t, narrowed.Jobs.Children(ctx, part, "store"), 0, index)
	})
}

func wantSequence[T any](t *testing.T, items iter.Seq2[T, error], count int, index func(T) int) {
	t.Helper()
	n := 0
	for item, err := range items {
		if err != nil || index(item) != n {
			t.Fatalf("item %d is %+v, error %v", n, item, err)
		}
		n++
	}
	if n != count {
		t.Errorf("got %d items, want %d", n, count)
	}
}

func TestTracesConnectChildJobs(t *testing.T) {
	t.Parallel()
	const plain, run = "job echo(attempt echo, queue default)", "run child(step c)"
	for hasTracer, below := range map[bool]string{
		false: plain + ", " + plain + ", " + run,
		true:  "process parent(" + jobTree("echo") + ", " + jobTree("echo") + ", " + run + ")",
	} {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			spans := newSpanReceiver(t)
			sim.StartStandalone(spans.configure)
			app := newTracedApp(spans.exporter())
			app.Client = sim.NewClient(client.Config{Tracer: app.tracer})
			app.define(t, "child", "steps: [{id: c, set: 1}]")
			echo := task.Definition[int, any]{Type: "echo"}
			again := "attempt parent"
			if hasTracer {
				again += "(process parent)"
			}
			sim.StartAgent(agent.Config{ID: "a1", Slots: 1}, func(a *agent.Agent) { // with one slot, the parent always suspends
				if hasTracer {
					a.Use(app.tracer.Middleware)
				}
				agent.Handle(a, echo, func(context.Context, *agent.Job[int]) (any, error) { return 1, nil })
				agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) ([]any, error) {
					succeeds(agent.Detach(ctx, "later", echo.With(1)))(t)
					return agent.Map(ctx, "both", []task.Child[any]{echo.With(2), agent.Workflow[any]("child", nil)})
				})
			})
			ctx, id := app.newTrace(t)
			succeeds(app.Submit(ctx, api.Submission{Type: "parent"}))(t)
			attempts := []string{"attempt parent(" + below + ")", again}
			slices.Sort(attempts)
			spans.waitForTree(t, id, "app(send parent(job parent("+strings.Join(attempts, ", ")+", queue default, queue default)))")
		})
	}
}
