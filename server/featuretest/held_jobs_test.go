package featuretest_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

const (
	holdLength = 2 * time.Minute
	limitedJob = `{"type":"remote","concurrency":[{"key":"k","limit":1}]}`
)

// holdTest has an agent with one slot. The first call of its handler "remote" returns after five seconds,
// or when it is cancelled, and its work continues for holdLength.
type holdTest struct {
	t      *testing.T
	sim    *simtest.Cluster
	c      *client.Client
	raw    rawClient
	agent  *simtest.Agent
	starts atomic.Int64

	namespace string // of the agents that startAgent starts
}

func runHoldTest(t *testing.T, name string, test func(*testing.T, *holdTest)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			n := sim.Start(1)[0]
			h := &holdTest{t: t, sim: sim, c: sim.Client(), raw: newRawClient(t, sim, n)}
			h.startAgent()
			test(t, h)
		})
	})
}

func (h *holdTest) startAgent() {
	h.agent = h.sim.StartAgent(agent.Config{ID: "a", Namespace: h.namespace, Slots: 1, DrainTimeout: time.Second}, func(a *agent.Agent) {
		agent.Handle(a, "remote", func(ctx context.Context, _ *agent.Job[any]) (bool, error) {
			if h.starts.Add(1) > 1 {
				return true, nil
			}
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Second):
			}
			return false, agent.MayStillRun(errors.New("gateway timeout"), time.Now().Add(holdLength))
		})
	})
}

func (h *holdTest) submit(body string) {
	h.raw.want(http.MethodPost, "/v1/jobs", body, http.StatusCreated, "")
	time.Sleep(time.Second)
}

func (h *holdTest) wantStartsAfter(d time.Duration, starts int64) {
	h.t.Helper()
	time.Sleep(d)
	equal(h.t, h.starts.Load(), starts)
}

func (h *holdTest) firstJob() *job.Job { return succeeds(h.c.Jobs.Get(h.t.Context(), 1))(h.t) }

func TestHeldJobKeepsItsLimit(t *testing.T) {
	t.Parallel()
	runHoldTest(t, "restarts", func(t *testing.T, h *holdTest) {
		h.submit(limitedJob)
		h.submit(limitedJob)
		h.submit(`{"type":"remote"}`)
		h.wantStartsAfter(10*time.Second, 2) // the slot is free
		h.agent.Crash()
		n := h.sim.Leader()
		n.Crash()
		n.Start()
		h.startAgent()
		h.wantStartsAfter(time.Until(h.firstJob().HeldUntil.Time())-time.Second, 2)
		h.wantStartsAfter(3*time.Second, 4)
		equal(t, h.firstJob().Failures, 1)
		equal(t, h.firstJob().HeldUntil, 0)
		equal(t, h.firstJob().Attempts[0].Error.Message, "gateway timeout")
	})
	runHoldTest(t, "another namespace", func(t *testing.T, h *holdTest) {
		succeeds(h.c.Namespaces.Put(t.Context(), "team", ""))(t)
		h.namespace = "team"
		h.startAgent()
		for range 2 {
			h.raw.want(http.MethodPost, "/v1/jobs?namespace=team", limitedJob, http.StatusCreated, "")
		}
		h.wantStartsAfter(holdLength/2, 1)
		h.wantStartsAfter(holdLength, 3)
	})
	runHoldTest(t, "stopping agent", func(t *testing.T, h *holdTest) {
		h.submit(limitedJob)
		mustSucceed(t, h.agent.Stop())
		h.startAgent()
		h.wantStartsAfter(holdLength/2, 1)
		h.wantStartsAfter(holdLength, 2)
	})
	for name, delay := range map[string]time.Duration{"cancelled before": 0, "cancelled during": 10 * time.Second} {
		runHoldTest(t, name, func(t *testing.T, h *holdTest) {
			h.submit(limitedJob)
			h.submit(limitedJob)
			time.Sleep(delay)
			succeeds(h.c.Jobs.Cancel(t.Context(), 1, ""))(t)
			h.wantStartsAfter(time.Minute, 1)
			h.raw.want(http.MethodGet, "/v1/jobs/1/explain", "", http.StatusOK, "/v1/jobs/1/release")
			h.raw.want(http.MethodGet, "/v1/jobs/2/explain", "", http.StatusOK, "/v1/jobs/1/release")
			equal(t, succeeds(h.c.Jobs.Release(t.Context(), 1))(t).State, job.Cancelled)
			h.raw.want(http.MethodGet, "/v1/jobs/1", "", http.StatusOK, "may have finished anyway")
			h.wantStartsAfter(time.Second, 2)
			h.raw.want(http.MethodPost, "/v1/jobs/1/release", "", http.StatusConflict, "job_not_held")
		})
	}
}

// loseRemoteAttempt crashes an agent while its remote handler runs the submitted job.
func (h *holdTest) loseRemoteAttempt(body string) {
	mustSucceed(h.t, h.agent.Stop())
	remote := h.sim.StartAgent(agent.Config{ID: "a", Slots: 1}, func(a *agent.Agent) {
		agent.Handle(a, "*", func(ctx context.Context, _ *agent.Job[any]) (bool, error) {
			h.starts.Add(1)
			<-ctx.Done()
			return false, ctx.Err()
		})
		a.MarkRemote("*", holdLength)
	})
	h.submit(body)
	h.wantStartsAfter(2*time.Second, 1)
	remote.Crash()
}

func TestHeldJobAfterAgentLoss(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*holdTest){
		"agent restarts": func(*holdTest) {},
		"lease expires":  func(*holdTest) { time.Sleep(30 * time.Second) },
		"leader restarts": func(h *holdTest) {
			n := h.sim.Leader()
			n.Crash()
			n.Start()
		},
	} {
		runHoldTest(t, name, func(t *testing.T, h *holdTest) {
			h.loseRemoteAttempt(limitedJob)
			deadline := time.Now().Add(holdLength)
			h.submit(limitedJob)
			fault(h)
			h.startAgent() // its handler is not marked as remote
			h.wantStartsAfter(time.Until(deadline), 1)
			h.wantStartsAfter(time.Minute, 3)
			equal(t, h.firstJob().Failures, 1)
			equal(t, h.firstJob().Attempts[0].Outcome, job.OutcomeLost)
		})
	}
	runHoldTest(t, "explicit timeout", func(_ *testing.T, h *holdTest) {
		h.loseRemoteAttempt(`{"type":"remote","timeout":"5m"}`)
		h.startAgent()
		h.wantStartsAfter(5*time.Minute-3*time.Second, 1)
		h.wantStartsAfter(time.Minute, 2)
	})
	runHoldTest(t, "cancelled", func(t *testing.T, h *holdTest) {
		h.loseRemoteAttempt(limitedJob)
		succeeds(h.c.Jobs.Cancel(t.Context(), 1, ""))(t)
		h.submit(limitedJob)
		h.startAgent()
		h.wantStartsAfter(holdLength-4*time.Second, 1)
		h.wantStartsAfter(time.Minute, 2)
		equal(t, h.firstJob().State, job.Cancelled)
	})
}

func TestHeldJobUsesAttemptsWhileCircuitIsOpen(t *testing.T) {
	t.Parallel()
	runHoldTest(t, "gateway timeouts", func(t *testing.T, h *holdTest) {
		const jobs = 20
		h.raw.want(http.MethodPut, "/v1/types/slow", `{"circuit_breaker":true}`, http.StatusCreated, "")
		h.sim.StartAgent(agent.Config{ID: "b"}, func(a *agent.Agent) {
			agent.Handle(a, "slow", func(context.Context, *agent.Job[any]) (bool, error) {
				h.starts.Add(1)
				return false, agent.MayStillRun(errors.New("gateway timeout"), time.Now().Add(time.Second))
			})
		})
		for range jobs {
			h.submit(`{"type":"slow","max_attempts":2}`)
		}
		h.wantStartsAfter(10*time.Minute, 2*jobs)
	})
}

func TestHeldJobDelaysItsRetry(t *testing.T) {
	t.Parallel()
	runHoldTest(t, "automatic", func(t *testing.T, h *holdTest) {
		h.submit(`{"type":"remote"}`)
		h.wantStartsAfter(10*time.Second, 1)
		h.raw.want(http.MethodPost, "/v1/jobs/1/retry", "", http.StatusConflict, "held until 2000-")
		h.raw.want(http.MethodPost, "/v1/jobs/1/promote", "", http.StatusConflict, "job_held")
		h.raw.want(http.MethodPatch, "/v1/jobs/1", `{"delay":"1s"}`, http.StatusOK, "")
		h.wantStartsAfter(time.Minute, 1)
		succeeds(h.c.Jobs.Release(t.Context(), 1))(t)
		h.wantStartsAfter(time.Second, 2)
	})
	runHoldTest(t, "dead letter", func(t *testing.T, h *holdTest) {
		h.submit(`{"type":"remote","max_attempts":1}`)
		time.Sleep(5 * time.Second)
		equal(t, h.firstJob().State, job.Failed)
		succeeds(h.c.DeadLetters.Retry(t.Context(), client.DeadLetterSelection{IDs: []job.ID{1}}))(t)
		h.wantStartsAfter(holdLength/2, 1)
		h.wantStartsAfter(holdLength/2, 2)
	})
	runHoldTest(t, "cancelled", func(t *testing.T, h *holdTest) {
		h.submit(`{"type":"remote"}`)
		succeeds(h.c.Jobs.Cancel(t.Context(), 1, ""))(t)
		time.Sleep(time.Second)
		equal(t, h.firstJob().State, job.Cancelled)
		succeeds(h.c.Jobs.Retry(t.Context(), 1))(t)
		h.wantStartsAfter(holdLength/2, 1)
		h.wantStartsAfter(holdLength/2, 2)
	})
}

func TestHeldJobBlocksDuplicates(t *testing.T) {
	t.Parallel()
	const uniqueJob = `{"type":"remote","unique":true,"max_attempts":1}`
	runHoldTest(t, "cancelled", func(t *testing.T, h *holdTest) {
		h.submit(uniqueJob)
		succeeds(h.c.Jobs.Cancel(t.Context(), 1, ""))(t)
		h.submit(uniqueJob)
		h.raw.want(http.MethodPost, "/v1/jobs", uniqueJob, http.StatusOK, "")
		h.wantStartsAfter(holdLength/2, 1)
		h.wantStartsAfter(holdLength, 2)
	})
	runHoldTest(t, "last attempt", func(t *testing.T, h *holdTest) {
		h.submit(uniqueJob)
		time.Sleep(10 * time.Second)
		h.raw.want(http.MethodPost, "/v1/jobs", uniqueJob, http.StatusOK, "")
		h.wantStartsAfter(holdLength, 1)
		h.submit(uniqueJob)
		h.wantStartsAfter(time.Second, 2)
	})
}

func TestHeldJobDelaysItsOwner(t *testing.T) {
	t.Parallel()
	runHoldTest(t, "schedule", func(t *testing.T, h *holdTest) {
		h.raw.want(http.MethodPut, "/v1/schedules/s", `{"expressions":"@yearly","overlap":"skip","template":{"type":"remote","max_attempts":1}}`, http.StatusCreated, "")
		for range 2 {
			succeeds(h.c.Schedules.Run(t.Context(), "s", ""))(t)
		}
		h.wantStartsAfter(holdLength, 1)
		h.wantStartsAfter(10*time.Second, 2)
	})
	runHoldTest(t, "batch", func(t *testing.T, h *holdTest) {
		h.raw.want(http.MethodPost, "/v1/batches", `{"jobs":[{"type":"remote","max_attempts":1}],"on_complete":{"type":"remote"}}`, http.StatusCreated, "")
		h.wantStartsAfter(holdLength, 1)
		h.wantStartsAfter(10*time.Second, 2)
	})
	runHoldTest(t, "run", func(t *testing.T, h *holdTest) {
		succeeds(h.c.Workflows.Put(t.Context(), "w", []byte("{workflow: w, steps: [{job: remote, max_attempts: 1}]}"), client.Precondition{}))(t)
		h.raw.want(http.MethodPost, "/v1/workflows/w/runs", "{}", http.StatusCreated, "")
		h.wantStartsAfter(10*time.Second, 1)
		h.raw.want(http.MethodGet, "/v1/runs/1/explain", "", http.StatusOK, "/v1/jobs/2/release")
		time.Sleep(holdLength)
		succeeds(h.c.Runs.Retry(t.Context(), 1, api.RetryRunRequest{}))(t)
		h.wantStartsAfter(time.Second, 2)
	})
}
