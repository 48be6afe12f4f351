package featuretest_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestChildWithShellOperatorIsRefused(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw := newRawClient(t, sim, sim.Start(1)[0])
		sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
			agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				exec := task.Definition[map[string][]string, any]{Type: "exec"}
				return agent.Invoke(ctx, "child", exec.With(map[string][]string{"argv": {"a", "||", "b"}}))
			})
		})

		raw.want(http.MethodPost, "/v1/jobs", `{"type":"parent","max_attempts":1}`, http.StatusCreated, "")
		time.Sleep(10 * time.Second)
		raw.want(http.MethodGet, "/v1/jobs/1", "", http.StatusOK, "sh -c 'a || b'")
	})
}

func TestBulkCancellationStartsNoDependent(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		o.raw.want(http.MethodPost, "/v1/jobs", `{"type":"send","payload":"first","delay":"1h"}`, http.StatusCreated, "")
		for id := 1; id < 4; id++ {
			dependent := fmt.Sprintf(`{"type":"send","payload":"dependent","depends_on":{"jobs":[%d],"on_failure":"continue"}}`, id)
			o.raw.want(http.MethodPost, "/v1/jobs", dependent, http.StatusCreated, "")
		}

		o.raw.want(http.MethodPost, "/v1/operations", `{"action":"cancel","filter":{"type":"send"}}`, http.StatusAccepted, "")
		o.wantStarts("")
		o.raw.want(http.MethodGet, "/v1/operations/5", "", http.StatusOK, `"done":4,"skipped":0`)
		equal(t, succeeds(o.c.Jobs.Get(t.Context(), 1))(t).State, job.Cancelled)
	})
}

func TestBatchCancellationStartsNoJobOfANestedBatch(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		const first = `{"type":"send","payload":"first","ordering_key":"k","delay":"1h"}`
		o.raw.want(http.MethodPost, "/v1/batches", `{"open":true,"jobs":[`+first+`]}`, http.StatusCreated, "")
		o.raw.want(http.MethodPost, "/v1/batches", `{"parent":1,"on_complete":{"type":"send","payload":"callback"},"jobs":[
			{"type":"send","payload":"behind","ordering_key":"k"},
			{"type":"send","payload":"dependent","depends_on":{"jobs":[2],"on_failure":"continue"}}]}`, http.StatusCreated, "")

		o.raw.want(http.MethodPost, "/v1/batches/1/cancel", "", http.StatusOK, "")
		o.wantStarts("callback")
		equal(t, succeeds(o.c.Jobs.Get(t.Context(), 2))(t).State, job.Cancelled)
	})
}

// holdUntilCancelled is a handler that reports each start.
func holdUntilCancelled(started chan<- job.ID) func(*agent.Agent) {
	return func(a *agent.Agent) {
		agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[any]) (any, error) {
			started <- j.ID
			<-ctx.Done()
			return nil, ctx.Err()
		})
	}
}

func TestBulkCancellationFreesNoSlotForItsJobs(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw := newRawClient(t, sim, sim.Start(1)[0])
		started := make(chan job.ID, 20)
		sim.StartAgent(agent.Config{ID: "a", Slots: 1}, holdUntilCancelled(started))
		raw.want(http.MethodPost, "/v1/jobs/batch", "["+strings.Repeat(`{"type":"hold"},`, 9)+`{"type":"hold"}]`, http.StatusOK, "")
		time.Sleep(5 * time.Second)

		raw.want(http.MethodPost, "/v1/operations", `{"action":"cancel","filter":{},"per_second":1}`, http.StatusAccepted, "")
		time.Sleep(time.Minute)
		equal(t, len(started), 1)
		raw.want(http.MethodGet, "/v1/operations/11", "", http.StatusOK, `"done":10,"skipped":0`)
	})
}

func TestScheduleThatDropsJobsIsNotFailing(t *testing.T) {
	const (
		lockedJob = `{"type":"sleep","payload":{"for":"330s"},"concurrency":[{"key":"stock","limit":1,"when_full":"drop"}]}`
		workflow  = `{"workflow":"w","concurrency":{"key":"stock","limit":1,"when_full":"drop"},"steps":[{"delay":"330s"}]}`
	)
	for name, c := range map[string]struct{ target, holderPath, holder, want string }{
		"its own job holds the lock": {target: `"template":` + lockedJob, want: api.ConditionScheduleOverrunning},
		"its own run holds the lock": {target: `"workflow":"w"`, want: api.ConditionScheduleOverrunning},
		"another job holds the lock": {`"template":` + lockedJob, "/v1/jobs", lockedJob, api.ConditionScheduleMissed},
		"another run holds the lock": {`"workflow":"w"`, "/v1/workflows/w/runs", `{}`, api.ConditionScheduleMissed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				raw := newRawClient(t, sim, sim.StartStandalone())
				sim.StartAgent(agent.Config{ID: "a", Slots: 2}, func(a *agent.Agent) {
					agent.Handle(a, "sleep", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
						select {
						case <-time.After(330 * time.Second):
						case <-ctx.Done():
						}
						return nil, ctx.Err()
					})
				})
				raw.want(http.MethodPut, "/v1/workflows/w", workflow, http.StatusCreated, "")
				if c.holder != "" {
					raw.want(http.MethodPost, c.holderPath, c.holder, http.StatusCreated, "")
				}
				raw.want(http.MethodPut, "/v1/schedules/s", `{"expressions":"* * * * *","overlap":"allow",`+c.target+`}`, http.StatusCreated, "")

				var kinds []string
				for range 50 { // until after the lock is released
					time.Sleep(10 * time.Second)
					for _, condition := range succeeds(sim.Client().Monitoring.Health(t.Context(), ""))(t).Conditions {
						kinds = append(kinds, condition.Kind)
					}
				}
				if slices.Contains(kinds, api.ConditionScheduleFailing) || !slices.Contains(kinds, c.want) {
					t.Errorf("got the conditions %v, want %s and no %s", slices.Compact(kinds), c.want, api.ConditionScheduleFailing)
				}
			})
		})
	}
}
