package featuretest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

type deposit struct {
	Account string `json:"account,omitempty"`
}

var depositTask = task.Definition[deposit, any]{Type: "deposit", OrderingKeyFrom: "payload.account"}

// order is the payload of the type "order", which reaches a deposit through each of its actions in turn.
type order struct {
	Actions string
	Account string
	ByName  bool
}

// bankTest counts the deposits that overlap another one. Each takes five seconds.
type bankTest struct {
	t   *testing.T
	sim *simtest.Cluster
	c   *client.Client
	raw rawClient

	mu                sync.Mutex
	running, overlaps int
}

func runBankTest(t *testing.T, test func(*testing.T, *bankTest)) {
	t.Helper()
	t.Parallel()
	runSerialBankTest(t, test)
}

func runSerialBankTest(t *testing.T, test func(*testing.T, *bankTest)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		b := &bankTest{t: t, sim: sim, raw: newRawClient(t, sim, sim.Start(1)[0]), c: sim.Client()}
		sim.StartAgent(agent.Config{ID: "shop", Slots: 8}, func(a *agent.Agent) { agent.Handle(a, "order", runOrder) })
		test(t, b)
		b.raw.want(http.MethodPost, "/v1/cluster/verify", "", http.StatusOK, "")
	})
}

func (b *bankTest) startBank() {
	b.sim.StartAgent(agent.Config{ID: "bank", Slots: 8}, func(a *agent.Agent) {
		agent.Handle(a, depositTask, func(context.Context, *agent.Job[deposit]) (any, error) {
			b.countRunning(1)
			defer b.countRunning(-1)
			time.Sleep(5 * time.Second)
			return 0, nil
		})
	})
}

func (b *bankTest) countRunning(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running += n
	if b.running > 1 {
		b.overlaps++
	}
}

func runOrder(ctx context.Context, j *agent.Job[order]) (result any, err error) {
	child := depositTask.With(deposit{j.Args.Account})
	if j.Args.ByName {
		child = task.Definition[deposit, any]{Type: "deposit"}.With(deposit{j.Args.Account})
	}

	next := j.Args
	var action string
	action, next.Actions, _ = strings.Cut(j.Args.Actions, " ")
	switch action {
	case "nest":
		return agent.Invoke(ctx, "child", task.Definition[order, any]{Type: "order"}.With(next))
	case "run":
		return agent.Invoke(ctx, "child", agent.Workflow[any]("flow", next))
	case "invoke":
		return agent.Invoke(ctx, "child", child)
	}
	return result, agent.Saga(ctx, "saga", func(ctx context.Context) error {
		refund := agent.Compensate(func(int) task.Child[any] { return child })
		if _, err := agent.Step(ctx, "pay", func(context.Context) (int, error) { return 1, nil }, refund); err != nil {
			return err
		}
		time.Sleep(time.Second)
		return agent.Permanent(errors.New("sold out"))
	})
}

func (b *bankTest) submitOrder(o order, fields string) job.ID {
	var created struct{ ID job.ID }
	body := fmt.Sprintf(`{"type":"order","payload":{"Actions":%q,"Account":%q,"ByName":%t}%s}`, o.Actions, o.Account, o.ByName, fields)
	mustSucceed(b.t, json.Unmarshal([]byte(b.raw.want(http.MethodPost, "/v1/jobs", body, http.StatusCreated, "")), &created))
	return created.ID
}

// lastDeposit waits for all jobs, and returns the newest deposit, or nil.
func (b *bankTest) lastDeposit() *job.Job {
	time.Sleep(30 * time.Second)
	for j, err := range b.c.Jobs.List(b.t.Context(), client.ListOptions{Filter: client.Filter{Types: []string{"deposit"}}}) {
		mustSucceed(b.t, err)
		return j
	}
	return nil
}

func TestChildAndCompensationWaitForTheirKey(t *testing.T) {
	runBankTest(t, func(t *testing.T, b *bankTest) {
		b.startBank()
		for _, o := range []order{{"invoke", "a", false}, {"invoke", "a", true}, {"refund", "a", false}, {"refund", "a", true}} {
			succeeds(depositTask.Enqueue(t.Context(), b.c, deposit{"a"}))(t)
			b.submitOrder(o, "")
			j := b.lastDeposit()
			if j.Parent == nil || j.State != job.Completed || j.OrderingKey != "a" || j.MaxAttempts != job.DefaultMaxAttempts || j.Warning != "" {
				t.Errorf("%+v: got the deposit %+v", o, j)
			}
		}
		equal(t, b.overlaps, 0)
	})
}

// TestChildrenHaveNoKeyInOlderCluster is not parallel, because it changes schema.NewestSupportedVersion.
func TestChildrenHaveNoKeyInOlderCluster(t *testing.T) {
	newest := schema.NewestSupportedVersion
	defer func() { schema.NewestSupportedVersion = newest }()
	schema.NewestSupportedVersion = gate.OrderedChildren - 1

	runSerialBankTest(t, func(t *testing.T, b *bankTest) {
		b.startBank()
		time.Sleep(5 * time.Second) // the agent declares its task
		for _, o := range []order{{"invoke", "a", true}, {"refund", "a", false}, {"refund", "a", true}} {
			root := b.submitOrder(o, "")
			if j := b.lastDeposit(); j == nil || j.ID < root || j.State != job.Completed || j.OrderingKey != "" {
				t.Errorf("%+v: got the deposit %+v, want one that has completed without a key", o, j)
			}
		}

		root := b.submitOrder(order{"invoke", "a", false}, "")
		if j := b.lastDeposit(); j.ID > root {
			t.Errorf("got the deposit %+v, want a child that sets its key to be rejected", j)
		}
		b.raw.want(http.MethodGet, "/v1/jobs/"+root.String(), "", http.StatusOK, "needs cluster version 4")
	})
}

func TestAncestorsDecideTheKeyOfAChild(t *testing.T) {
	const lock = `,"concurrency":[{"key":"lock","limit":1}]`
	runBankTest(t, func(t *testing.T, b *bankTest) {
		b.startBank()
		const source = "workflow: flow\nsteps: [{id: a, job: order, with: '${{ input }}'}]"
		succeeds(b.c.Workflows.Put(t.Context(), "flow", []byte(source), client.Precondition{}))(t)
		b.raw.want(http.MethodPut, "/v1/limits/narrowed", `{"concurrency":1}`, http.StatusCreated, "")

		for _, c := range []struct{ actions, fields, want string }{
			{"invoke", `,"ordering_key":"a"`, ""},
			{"nest invoke", `,"ordering_key":"a"`, ""},
			{"run invoke", `,"ordering_key":"a"`, ""},
			{"nest refund", `,"ordering_key":"a"`, ""},
			{"refund", `,"ordering_key":"b"`, "a"},
			{"refund", lock, "a"},
			{"invoke", `,"concurrency":[{"key":"wide","limit":2}]`, "a"},
			{"invoke", `,"ordering_key":"b"`, "refused"},
			{"run invoke", `,"ordering_key":"b"`, "refused"},
			{"nest invoke", lock, "refused"},
			{"invoke", `,"concurrency":[{"key":"narrowed","limit":2}]`, "refused"},
		} {
			for _, byName := range []bool{false, true} {
				root := b.submitOrder(order{c.actions, "a", byName}, c.fields)
				j, parent := b.lastDeposit(), succeeds(b.c.Jobs.Get(t.Context(), root))(t)
				if c.want == "refused" {
					if text := fmt.Sprint(parent.Error); j.ID > root || !strings.Contains(text, "without") || !strings.Contains(text, "detach") {
						t.Errorf("%+v: got the error %s, want a refusal that names both remedies", c, text)
					}
				} else if j.ID < root || j.State != job.Completed || j.OrderingKey != c.want || j.Warning != "" {
					t.Errorf("%+v: got the deposit %+v and the error %v", c, j, parent.Error)
				}
			}
		}
	})
}

func TestCompensationRunsWithoutUncomputableKey(t *testing.T) {
	runBankTest(t, func(t *testing.T, b *bankTest) {
		b.startBank()
		for _, byName := range []bool{false, true} {
			root := b.submitOrder(order{Actions: "refund", ByName: byName}, "")
			j := b.lastDeposit()
			equal(t, j.Parent.Job, root)
			equal(t, j.State, job.Completed)
			equal(t, strings.Contains(j.Warning, "ordering_key"), true)
		}
	})
}

func TestChildrenThatPrecedeTheirWorker(t *testing.T) {
	runBankTest(t, func(t *testing.T, b *bankTest) {
		refund := b.submitOrder(order{"refund", "a", true}, "")
		covered := b.submitOrder(order{"invoke", "b", true}, `,"ordering_key":"b"`)
		missed := b.submitOrder(order{"invoke", "c", true}, "")
		refused := b.submitOrder(order{"invoke", "d", true}, `,"ordering_key":"e"`)
		time.Sleep(5 * time.Second)
		b.startBank()
		time.Sleep(30 * time.Second)

		b.raw.want(http.MethodGet, "/v1/jobs?type=deposit&state=completed&ordering_key=a", "", http.StatusOK, `"job":`+refund.String())
		b.raw.want(http.MethodGet, "/v1/jobs/"+covered.String(), "", http.StatusOK, `"state":"completed"`)
		b.raw.want(http.MethodGet, "/v1/jobs/"+missed.String(), "", http.StatusOK, "retry the job to run it with the key")
		b.raw.want(http.MethodGet, "/v1/jobs/"+refused.String(), "", http.StatusOK, "could deadlock")

		b.raw.want(http.MethodPost, "/v1/jobs/"+missed.String()+"/retry", "", http.StatusOK, "")
		time.Sleep(30 * time.Second)
		b.raw.want(http.MethodGet, "/v1/jobs?type=deposit&state=completed&ordering_key=c", "", http.StatusOK, `"job":`+missed.String())
	})
}

func TestCrossedRollbacksAreExplainedAndFreed(t *testing.T) {
	runBankTest(t, func(t *testing.T, b *bankTest) {
		b.startBank()
		first := b.submitOrder(order{Actions: "refund", Account: "b"}, `,"ordering_key":"a"`)
		second := b.submitOrder(order{Actions: "refund", Account: "a"}, `,"ordering_key":"b"`)
		time.Sleep(30 * time.Second)

		explanation := b.raw.want(http.MethodGet, "/v1/jobs/"+first.String()+"/explain", "", http.StatusOK,
			fmt.Sprintf("job %d has the same ordering key, b, and is rolling back", second))
		equal(t, strings.Contains(explanation, "skips the rest of that job's rollback"), true)

		b.raw.want(http.MethodPost, "/v1/jobs/"+second.String()+"/cancel", `{"force":true}`, http.StatusOK, "")
		time.Sleep(30 * time.Second)
		equal(t, succeeds(b.c.Jobs.Get(t.Context(), first))(t).State, job.Failed)

		b.raw.want(http.MethodPost, "/v1/jobs/"+second.String()+"/rollback", "", http.StatusOK, "")
		time.Sleep(30 * time.Second)
		completed := b.raw.want(http.MethodGet, "/v1/jobs?type=deposit&state=completed", "", http.StatusOK, "")
		equal(t, strings.Count(completed, `"ordering_key"`), 2)
	})
}
