package featuretest_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestOrderingKeyExplainsItsFailingFrontJob(t *testing.T) {
	runOrderTest(t, func(_ *testing.T, o *orderTest) {
		o.submit("flaky", `,"max_attempts":4,"retry":{"backoff":"fixed","initial":"1h"}`)
		o.submit("second", "")
		o.submit("third", "")
		o.wantStarts("flaky")

		o.raw.want(http.MethodGet, "/v1/jobs/3/explain", "", http.StatusOK, "job 1 has failed 1 of its 4 attempts; the last error was: planned failure")
		o.raw.want(http.MethodGet, "/v1/jobs/1/explain", "", http.StatusOK, "2 jobs with the ordering key k cannot start")
	})
}

func TestRetryPreviewChecksEveryScheduledJob(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw := newRawClient(t, sim, sim.StartStandalone())
		raw.want(http.MethodPost, "/v1/jobs", `{"type":"other","ordering_key":"k","delay":"1h"}`, http.StatusCreated, "")
		inLine := "[" + strings.TrimPrefix(strings.Repeat(`,{"type":"other","ordering_key":"k"}`, 700), ",") + "]"
		for range 3 {
			raw.want(http.MethodPost, "/v1/jobs/batch", inLine, http.StatusOK, "")
		}

		raw.want(http.MethodPost, "/v1/operations/preview", `{"action":"retry","filter":"state=scheduled"}`,
			http.StatusOK, `"matched":1,"matched_is_lower_bound":false`)
	})
}

func TestGrandchildExplanationNamesEachParent(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw := newRawClient(t, sim, sim.StartStandalone())
		nest := task.Definition[int, any]{Type: "nest", MaxAttempts: 1}
		sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
			agent.Handle(a, nest, func(ctx context.Context, j *agent.Job[int]) (any, error) {
				if j.Args == 0 {
					return nil, errors.New("broken")
				}
				return agent.Invoke(ctx, "child", nest.With(j.Args-1))
			})
		})
		raw.want(http.MethodPost, "/v1/jobs", `{"type":"nest","payload":2,"max_attempts":1}`, http.StatusCreated, "")
		time.Sleep(time.Minute)

		wantParts(t, raw.want(http.MethodGet, "/v1/jobs/3/explain", "", http.StatusOK, ""),
			"the job can be retried only together with its parent, job 2",
			"job 2 can be retried only together with its parent, job 1")
	})
}

func TestErrorFilterIgnoresPayloads(t *testing.T) {
	runOrderTest(t, func(t *testing.T, o *orderTest) {
		o.submit("planned failure", "")
		o.submit("flaky", `,"max_attempts":1`)
		o.wantStarts("planned failure flaky")

		count := func(path string) int {
			return strings.Count(o.raw.want(http.MethodGet, path, "", http.StatusOK, ""), `"ordering_key"`)
		}
		equal(t, count("/v1/jobs?text=planned+failure"), 2)
		equal(t, count("/v1/jobs?error=PLANNED+failure"), 1)
		equal(t, count("/v1/jobs?error=planned&text=flaky"), 1)
		o.raw.want(http.MethodGet, "/v1/dead-letters?error=flaky", "", http.StatusOK, `"total":0`)

		o.raw.want(http.MethodPost, "/v1/operations", `{"action":"delete","filter":"error=planned"}`, http.StatusAccepted, "")
		time.Sleep(5 * time.Second)
		o.raw.want(http.MethodGet, "/v1/jobs/1", "", http.StatusOK, "")
		o.raw.want(http.MethodGet, "/v1/jobs/2", "", http.StatusNotFound, "")
	})
}

func TestStartTimeWithoutEffectIsRejected(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		raw := newRawClient(t, sim, sim.Start(1)[0])
		sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
			agent.Handle(a, "nap", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				return nil, agent.Sleep(ctx, "nap", time.Hour)
			})
		})
		for _, body := range []string{
			`{"type":"nap"}`,
			`{"type":"other","ordering_key":"k","delay":"1h"}`,
			`{"type":"other","ordering_key":"k"}`,
			`{"type":"other","ordering_key":"k","delay":"1h"}`,
		} {
			raw.want(http.MethodPost, "/v1/jobs", body, http.StatusCreated, "")
		}
		time.Sleep(5 * time.Second)

		raw.want(http.MethodPost, "/v1/operations/preview", `{"action":"retry","filter":"state=scheduled"}`, http.StatusOK, `"matched":1,`)
		raw.want(http.MethodPatch, "/v1/jobs/1", `{"delay":"0s"}`, http.StatusBadRequest, "suspended in a durable step")
		raw.want(http.MethodPatch, "/v1/jobs/1", `{"delay":"10m"}`, http.StatusBadRequest, "job_not_delayed")
		raw.want(http.MethodPatch, "/v1/jobs/3", `{"run_at":null}`, http.StatusBadRequest,
			`"the start time would have no effect, because the job is in line behind job 2`)
		raw.want(http.MethodPost, "/v1/operations", `{"action":"set","filter":"type=nap","set":{"delay":"0s"}}`, http.StatusAccepted, "")
		time.Sleep(5 * time.Second)
		raw.want(http.MethodGet, "/v1/operations/5", "", http.StatusOK, "suspended in a durable step")

		// These edits postpone a job, remove its delay or leave it ready.
		raw.want(http.MethodPatch, "/v1/jobs/1", `{"delay":"2h"}`, http.StatusOK, "")
		raw.want(http.MethodPatch, "/v1/jobs/3", `{"delay":"10m"}`, http.StatusOK, "")
		raw.want(http.MethodPatch, "/v1/jobs/4", `{"delay":"0s"}`, http.StatusOK, "")
		raw.want(http.MethodPatch, "/v1/jobs/2", `{"delay":"0s"}`, http.StatusOK, `"state":"pending"`)
		raw.want(http.MethodPatch, "/v1/jobs/2", `{"priority":9,"run_at":null}`, http.StatusOK, "")
	})
}

func TestPausedLimitCountsItsJobs(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(3)
		raw := newRawClient(t, sim, nodes[0])
		sim.StartAgent(agent.Config{ID: "a", Slots: 8}, func(a *agent.Agent) {
			agent.Handle(a, "pay", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			})
		})
		submit := func(key string, count int) {
			for range count {
				raw.want(http.MethodPost, "/v1/jobs", `{"type":"pay","concurrency":[{"key":"`+key+`","limit":1}]}`, http.StatusCreated, "")
			}
		}

		submit("stripe", 3) // two of them wait for the limit before the pause
		time.Sleep(5 * time.Second)
		raw.want(http.MethodPost, "/v1/limits/stripe/pause", "", http.StatusOK, "")
		raw.want(http.MethodPost, "/v1/limits/tenant-*/pause", "", http.StatusOK, "")
		submit("stripe", 3)
		submit("tenant-1", 2)
		submit("tenant-2", 1)
		time.Sleep(10 * time.Second)

		raw.want(http.MethodGet, "/v1/limits/stripe", "", http.StatusOK, `"waiting":5`)
		raw.want(http.MethodGet, "/v1/limits/tenant-1", "", http.StatusOK, `"waiting":2`)
		raw.want(http.MethodGet, "/v1/limits/tenant-*", "", http.StatusOK, `"waiting":3`)
		for _, node := range nodes {
			newRawClient(t, sim, node).want(http.MethodGet, "/v1/health", "", http.StatusOK, "5 jobs cannot start because limit stripe is paused")
		}

		raw.want(http.MethodPost, "/v1/limits/stripe/resume", "", http.StatusOK, "")
		time.Sleep(10 * time.Second)
		report := raw.want(http.MethodGet, "/v1/health", "", http.StatusOK, "limit_paused/default/tenant-*")
		equal(t, strings.Contains(report, "limit_paused/default/stripe"), false)
	})
}
