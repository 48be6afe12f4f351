package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// orderTest records the starts of jobs of the type "send", which take a second. A payload that starts with
// "flaky" fails once, and one that starts with "bad" fails permanently.
type orderTest struct {
	t   *testing.T
	c   *client.Client
	raw rawClient

	mu     sync.Mutex
	starts []string
}

func runOrderTest(t *testing.T, test func(*testing.T, *orderTest)) {
	t.Helper()
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		o := &orderTest{t: t, raw: newRawClient(t, sim, sim.Start(1)[0]), c: sim.Client()}
		sim.StartAgent(agent.Config{ID: "a", Slots: 8, Queues: []string{"default", "other"}}, func(a *agent.Agent) {
			agent.Handle(a, "send", o.send)
			agent.Handle(a, "parent", func(ctx context.Context, j *agent.Job[string]) (any, error) {
				if j.Args == "workflow" {
					return agent.Invoke(ctx, "child", agent.Workflow[any]("flow", nil))
				}
				return agent.Invoke(ctx, "child", task.Definition[string, any]{Type: "send", OrderingKey: "k"}.With("child"))
			})
		})
		test(t, o)
		o.raw.want(http.MethodPost, "/v1/cluster/verify", "", http.StatusOK, "")
	})
}

func (o *orderTest) send(_ context.Context, j *agent.Job[string]) (bool, error) {
	o.mu.Lock()
	o.starts = append(o.starts, j.Args)
	o.mu.Unlock()

	time.Sleep(time.Second)
	switch {
	case strings.HasPrefix(j.Args, "flaky") && j.Attempt == 1:
		return false, errors.New("planned failure")
	case strings.HasPrefix(j.Args, "bad"):
		return false, agent.Permanent(errors.New("planned failure"))
	}
	return true, nil
}

func (o *orderTest) submit(name, fields string) {
	o.raw.want(http.MethodPost, "/v1/jobs", fmt.Sprintf(`{"type":"send","payload":%q,"ordering_key":"k"%s}`, name, fields), http.StatusCreated, "")
}

// wantStarts checks the jobs that have started since its last call.
func (o *orderTest) wantStarts(want string) {
	o.t.Helper()
	time.Sleep(30 * time.Second)
	o.mu.Lock()
	defer o.mu.Unlock()
	equal(o.t, strings.Join(o.starts, " "), want)
	o.starts = nil
}

func TestOrderedJobKeepsItsPlace(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		o.submit("delayed", `,"delay":"5s"`)
		o.submit("flaky", `,"queue":"other","priority":0`)
		o.submit("bad", `,"priority":9`)
		o.submit("cancelled", "")
		o.submit("paused", "")
		o.submit("last", "")
		succeeds(o.c.Jobs.Cancel(t.Context(), 4, ""))(t)
		o.raw.want(http.MethodPost, "/v1/jobs/5/pause", "", http.StatusOK, "")

		o.raw.want(http.MethodPost, "/v1/jobs/2/promote", "", http.StatusConflict, "job_not_first")
		o.raw.want(http.MethodGet, "/v1/jobs/6/explain", "", http.StatusOK, "job 1 has the same ordering key, k, and is scheduled, 4 ahead")
		o.raw.want(http.MethodGet, "/v1/queues/default/backlog", "", http.StatusOK, `"backlog":3`)
		o.raw.want(http.MethodPost, "/v1/explain", `{"type":"send","ordering_key":"k"}`, http.StatusOK, `"outcome":"wait"`)
		o.wantStarts("delayed flaky flaky bad")

		o.raw.want(http.MethodPost, "/v1/jobs/3/retry", "", http.StatusOK, `"job_ahead":6`)
		o.raw.want(http.MethodPost, "/v1/jobs/5/resume", "", http.StatusOK, "")
		o.wantStarts("paused last bad")
		o.raw.want(http.MethodGet, "/v1/queues/default/backlog", "", http.StatusOK, `"backlog":0`)

		o.raw.want(http.MethodPost, "/v1/jobs", `{"type":"send","payload":"x","ordering_key":"kk"}`, http.StatusCreated, "")
		equal(t, strings.Count(o.raw.want(http.MethodGet, "/v1/jobs?ordering_key=k", "", http.StatusOK, ""), `"ordering_key"`), 6)
	})
}

func TestOrderedJobStartsInTheEntryThatFinishesTheJobAhead(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		for _, name := range []string{"a", "bad", "c", "d"} {
			o.submit(name, "")
		}
		o.submit("in-paused-queue", `,"queue":"other"`)
		o.raw.want(http.MethodPost, "/v1/queues/other/pause", "", http.StatusOK, "")
		o.wantStarts("a bad c d")

		// A fencing token is the index of the log entry that dispatched the attempt.
		fence := func(id job.ID) job.Fence { return succeeds(o.c.Jobs.Get(t.Context(), id))(t).Attempts[0].Fence }
		equal(t, fence(4), fence(3)+1)

		o.raw.want(http.MethodPost, "/v1/queues/other/resume", "", http.StatusOK, "")
		o.wantStarts("in-paused-queue")
	})
}

func TestOrderingKeyOnEveryRoute(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		// The schedule is older than the type's key.
		o.raw.want(http.MethodPut, "/v1/schedules/s", `{"expressions":["@every 20s"],"template":{"type":"send","payload":"tick"}}`, http.StatusCreated, "")
		o.raw.want(http.MethodPut, "/v1/types/send", `{"defaults":{"ordering_key_from":"'k'"}}`, http.StatusCreated, "")
		o.submit("first", `,"delay":"22s"`)
		o.raw.want(http.MethodPost, "/v1/jobs/batch", `[{"type":"send","payload":"b1"},{"type":"send","payload":"b2","priority":9}]`, http.StatusOK, "")
		startWorkflow(t, o.c, "steps: [{id: a, job: send, with: step, ordering_key: k}]")
		time.Sleep(21 * time.Second)
		o.raw.want(http.MethodPost, "/v1/schedules/s/pause", "", http.StatusOK, "")
		o.wantStarts("first b1 b2 step tick")
	})
}

func TestOrderingKeyRefusals(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		o.submit("first", "")
		for _, option := range []string{`"depends_on":[1]`, `"debounce":{"wait":"1s"}`, `"collect":{"wait":"1s"}`, `"unique":{"on_conflict":"replace"}`} {
			o.raw.want(http.MethodPost, "/v1/jobs", `{"type":"send","ordering_key":"k",`+option+`}`, http.StatusBadRequest, "ordering key")
		}

		o.raw.want(http.MethodPost, "/v1/jobs", `{"type":"held","ordering_key":"h","unique":true}`, http.StatusCreated, "")
		o.raw.want(http.MethodPost, "/v1/jobs", `{"type":"held","unique":{"on_conflict":"replace"}}`, http.StatusConflict, "ordering key")

		const source = "workflow: flow\nsteps: [{id: a, job: send, with: step, ordering_key: k}]"
		_, err := o.c.Workflows.Put(t.Context(), "flow", []byte(source), client.Precondition{})
		mustSucceed(t, err)
		for payload, want := range map[string]string{"job": "could deadlock", "workflow": "cannot have an ordering key"} {
			body := `{"type":"parent","max_attempts":1,"ordering_key":"other","payload":"` + payload + `"}`
			if _, response := o.raw.do(http.MethodPost, "/v1/jobs?wait=1m", body); !strings.Contains(response, want) {
				t.Errorf("a child %s: got %s, want an error with %q", payload, response, want)
			}
		}
		o.wantStarts("first")
	})
}

func TestBulkCancellationStartsNoOrderedJob(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		o.submit("first", `,"delay":"1h"`)
		jobs := slices.Repeat([]string{`{"type":"send","payload":"x","ordering_key":"k"}`}, 30)
		o.raw.want(http.MethodPost, "/v1/jobs/batch", "["+strings.Join(jobs, ",")+"]", http.StatusOK, "")
		o.raw.want(http.MethodPost, "/v1/operations", `{"action":"cancel","filter":{"type":"send"},"per_second":10}`, http.StatusAccepted, "")
		o.wantStarts("")
		o.raw.want(http.MethodGet, "/v1/operations/32", "", http.StatusOK, `"done":31,"skipped":0`)
		equal(t, succeeds(o.c.Jobs.Get(t.Context(), 1))(t).State, job.Cancelled)
	})
}

func TestBulkRetryKeepsOrder(t *testing.T) {
	runOrderTest(t, func(_ *testing.T, o *orderTest) {
		for _, name := range []string{"bad1", "bad2", "bad3"} {
			o.submit(name, "")
		}
		o.wantStarts("bad1 bad2 bad3")
		o.raw.want(http.MethodPost, "/v1/dead-letters/retry", `{"filter":{}}`, http.StatusOK, `"changed":3`)
		o.wantStarts("bad1 bad2 bad3")
	})
}
