package featuretest_test

import (
	"context"
	"fmt"
	"net/http"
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

func TestChildrenStayWithTheirTenant(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p, ctx := startProbedNode(t, sim), t.Context()
		p.must(p.Types.Put(ctx, "typed", api.JobTypeDefinition{Defaults: &api.TypeDefaults{FairnessKeyFrom: `"t:" + metadata.tenant`}}, client.Precondition{}))
		type definition = task.Definition[int, any]
		sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
			agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) ([]any, error) {
				succeeds(agent.Detach(ctx, "later", definition{Type: "plain"}.With(0)))(t)
				own := definition{Type: "plain", FairnessKey: "own", Metadata: map[string]string{"part": "1", "plan": "free"}}
				children := []task.Child[any]{definition{Type: "plain"}.With(0), own.With(0), definition{Type: "typed"}.With(0)}
				return agent.Map(ctx, "all", children, agent.StepTimeout(time.Second))
			})
		})

		parent := p.submit(api.Submission{Type: "parent", FairnessKey: "acme", Metadata: map[string]string{"tenant": "acme", "plan": "pro"}, OnFailure: "plain"})
		time.Sleep(10 * time.Second)
		for i, want := range []string{
			"acme []",
			"acme [{plan pro} {tenant acme}]",
			"own [{part 1} {plan free} {tenant acme}]",
			"t:acme [{plan pro} {tenant acme}]",
			"acme [{plan pro} {tenant acme}]", // the failure handler
		} {
			j := succeeds(p.Jobs.Get(ctx, parent+job.ID(i+1)))(t)
			equal(t, fmt.Sprint(j.FairnessKey, " ", []job.Label(j.Metadata)), want)
		}
	})
}

func TestChildWorkflowStaysWithItsTenant(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p, ctx := startProbedNode(t, sim), t.Context()
		p.must(p.Workflows.Put(ctx, "inner", []byte("{workflow: inner, steps: [{job: leaf}]}"), client.Precondition{}))
		p.must(p.Workflows.Put(ctx, "outer", []byte("{workflow: outer, steps: [{job: leaf}, {workflow: inner}]}"), client.Precondition{}))
		sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
			agent.Handle(a, "leaf", func(context.Context, *agent.Job[any]) (any, error) { return 1, nil })
			agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				return agent.Invoke(ctx, "flow", agent.Workflow[any]("outer", nil))
			})
		})

		parent := p.submit(api.Submission{Type: "parent", FairnessKey: "acme", Metadata: map[string]string{"tenant": "acme"}})
		equal(t, succeeds(p.Wait(ctx, parent))(t).State, job.Completed)
		var keys []string
		for j, err := range p.Jobs.List(ctx, client.ListOptions{Filter: client.Filter{Query: "type=leaf&meta.tenant=acme"}}) {
			mustSucceed(t, err)
			keys = append(keys, j.FairnessKey)
		}
		equal(t, fmt.Sprint(keys), "[acme acme]")
	})
}

// fanOutTest has job 1 import the chunks 2, 3 and 4. The first two fail until isFixed is set, and the last takes a
// minute. The parent returns the number of failures, or fails with them if its payload is true.
type fanOutTest struct {
	t       *testing.T
	sim     *simtest.Cluster
	c       *client.Client
	raw     rawClient
	isFixed atomic.Bool
}

func runFanOutTest(t *testing.T, name string, strict bool, test func(*testing.T, *fanOutTest)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			f := &fanOutTest{t: t, sim: sim, raw: newRawClient(t, sim, sim.StartStandalone()), c: sim.Client()}
			chunk := task.Definition[int, bool]{Type: "chunk", MaxAttempts: 1}
			sim.StartAgent(agent.Config{ID: "a", Slots: 4}, func(a *agent.Agent) {
				agent.Handle(a, chunk, func(_ context.Context, j *agent.Job[int]) (bool, error) {
					time.Sleep(time.Duration(j.Args) * time.Second)
					if j.Args < 60 && !f.isFixed.Load() {
						return false, fmt.Errorf("chunk %d is broken", j.Args)
					}
					return true, nil
				})
				agent.Handle(a, "import", func(ctx context.Context, j *agent.Job[bool]) (failures int, _ error) {
					if j.Args {
						_, err := agent.Map(ctx, "chunks", chunk.Each([]int{0, 1, 60}))
						return 0, err
					}
					outcomes, err := agent.MapSettled(ctx, "chunks", chunk.Each([]int{0, 1, 60}))
					for _, outcome := range outcomes {
						if outcome.Err != nil {
							failures++
						}
					}
					return failures, err
				})
			})
			succeeds(f.c.Submit(t.Context(), api.Submission{Type: "import", Payload: strict}))(t)
			time.Sleep(10 * time.Second)
			test(t, f)
			f.raw.want(http.MethodPost, "/v1/cluster/verify", "", http.StatusOK, "")
		})
	})
}

// settled returns a job after every chunk has had time to run.
func (f *fanOutTest) settled(id job.ID) *job.Job {
	time.Sleep(2 * time.Minute)
	return succeeds(f.c.Jobs.Get(f.t.Context(), id))(f.t)
}

func TestRetryOfFailedChild(t *testing.T) {
	t.Parallel()
	runFanOutTest(t, "open step", false, func(t *testing.T, f *fanOutTest) {
		f.isFixed.Store(true)
		f.raw.want(http.MethodPost, "/v1/jobs/2/retry", "", http.StatusOK, "")
		f.raw.want(http.MethodPost, "/v1/operations/preview", `{"action":"retry","filter":{"type":"chunk"}}`, http.StatusOK, `"matched":1`)
		f.raw.want(http.MethodPost, "/v1/dead-letters/retry", `{"filter":{},"dry_run":true}`, http.StatusOK, `"matched":1`)
		f.raw.want(http.MethodPost, "/v1/dead-letters/retry", `{"filter":{}}`, http.StatusOK, `"changed":1`)
		equal(t, string(f.settled(1).Result), "0")
	})
	runFanOutTest(t, "another failure remains", true, func(t *testing.T, f *fanOutTest) {
		f.isFixed.Store(true)
		f.raw.want(http.MethodPost, "/v1/jobs/2/retry", "", http.StatusOK, "")
		wantParts(t, f.settled(1).Error.Message, "chunk 1 is broken")
		f.raw.want(http.MethodPost, "/v1/jobs/3/retry", "", http.StatusConflict, "only together with its parent, job 1")

		f.raw.want(http.MethodPost, "/v1/jobs/1/retry", `{"from":"chunks"}`, http.StatusOK, "")
		equal(t, f.settled(1).State, job.Completed)
		f.raw.want(http.MethodGet, "/v1/dead-letters", "", http.StatusOK, `"total":0`)
	})
	runFanOutTest(t, "ended step", false, func(t *testing.T, f *fanOutTest) {
		equal(t, string(f.settled(1).Result), "2")
		f.isFixed.Store(true)
		f.raw.want(http.MethodPost, "/v1/dead-letters/retry", `{"filter":{}}`, http.StatusOK, `"changed":0`)
		equal(t, succeeds(f.c.Jobs.PlanRetry(t.Context(), 2, api.JobRetryRequest{}))(t).FormerParent, 1)

		f.raw.want(http.MethodPost, "/v1/jobs/2/retry", "", http.StatusOK, "")
		equal(t, f.settled(2).State, job.Completed)
		equal(t, f.settled(3).State, job.Failed)
		equal(t, string(f.settled(1).Result), "2")
	})
}

func TestWatchCountsChildren(t *testing.T) {
	t.Parallel()
	runFanOutTest(t, "until the end", false, func(t *testing.T, f *fanOutTest) {
		p := newWatchPage(t, f.sim, api.WatchTokenRequest{Job: 1})
		p.request("GET", f.sim.Leader(), 200)
		p.expect(`children {"total":3,"completed":0,"failed":2}`)
		p.expect(`children {"total":3,"completed":1,"failed":2}`)
	})
}
