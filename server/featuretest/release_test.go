package featuretest_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

// untilLost is long enough for a dead agent to be marked as lost, and for the health report to show it.
const untilLost = 40 * time.Second

// startLeasedJob submits a job with a long lease, and returns the agent that runs it until it is stopped.
func (h *holdTest) startLeasedJob(fields string) *simtest.Agent {
	a := h.sim.StartAgent(agent.Config{ID: "doomed"}, func(a *agent.Agent) {
		agent.Handle(a, "endless", func(ctx context.Context, _ *agent.Job[any]) (bool, error) {
			<-ctx.Done()
			return false, ctx.Err()
		})
	})
	h.submit(`{"type":"endless","lease":"10m"` + fields + `}`)
	time.Sleep(2 * time.Second)
	return a
}

func (h *holdTest) wantReleasedAs(state job.State) {
	h.t.Helper()
	j := succeeds(h.c.Jobs.Release(h.t.Context(), 1))(h.t)
	equal(h.t, j.State, state)
	equal(h.t, j.AgentLost, false)
	equal(h.t, j.Attempts[0].Outcome, job.OutcomeLost)
	equal(h.t, j.Attempts[0].Released, true)
}

func TestReleaseEndsLostAgentsAttempt(t *testing.T) {
	t.Parallel()
	runHoldTest(t, "only once the agent is lost", func(t *testing.T, h *holdTest) {
		a := h.startLeasedJob("")
		h.raw.want(http.MethodPost, "/v1/jobs/1/release", "", http.StatusConflict, "agent_not_lost")
		a.Crash()
		time.Sleep(time.Second)
		h.raw.want(http.MethodPost, "/v1/jobs/1/release", "", http.StatusConflict, "agent_not_lost")
		equal(t, h.firstJob().AgentLost, false)

		time.Sleep(untilLost)
		equal(t, h.firstJob().AgentLost, true)
		h.raw.want(http.MethodGet, "/v1/jobs", "", http.StatusOK, "agent_lost")
		h.raw.want(http.MethodGet, "/v1/jobs/1/explain", "", http.StatusOK, "/v1/jobs/1/release")
		h.raw.want(http.MethodGet, "/v1/health", "", http.StatusOK, "jobs_awaiting_lease/default")

		h.wantReleasedAs(job.Pending)
		equal(t, h.firstJob().Lost, 1)
		equal(t, h.firstJob().Failures, 0)
		h.raw.want(http.MethodGet, "/v1/audit", "", http.StatusOK, "release")
	})
	runHoldTest(t, "one attempt", func(_ *testing.T, h *holdTest) {
		h.startLeasedJob(`,"max_attempts":1`).Crash()
		time.Sleep(untilLost)
		h.wantReleasedAs(job.Failed)
	})
	runHoldTest(t, "cancelled", func(t *testing.T, h *holdTest) {
		h.startLeasedJob("").Crash()
		time.Sleep(untilLost)
		succeeds(h.c.Jobs.Cancel(t.Context(), 1, ""))(t)
		h.wantReleasedAs(job.Cancelled)
	})
	runHoldTest(t, "deleted agent", func(_ *testing.T, h *holdTest) {
		h.startLeasedJob("").Crash()
		time.Sleep(untilLost)
		h.raw.want(http.MethodDelete, "/v1/agents/doomed", "", http.StatusNoContent, "")
		h.wantReleasedAs(job.Pending)
	})
	runHoldTest(t, "remote work is then held", func(t *testing.T, h *holdTest) {
		h.loseRemoteAttempt(`{"type":"remote","lease":"10m"}`)
		time.Sleep(untilLost)
		h.wantReleasedAs(job.Scheduled)
		h.startAgent()
		h.wantStartsAfter(time.Minute, 1)
		h.raw.want(http.MethodGet, "/v1/health", "", http.StatusOK, "jobs_held/default")
		succeeds(h.c.Jobs.Release(t.Context(), 1))(t)
		h.wantStartsAfter(time.Second, 2)
	})
}

func TestReleaseThroughFollowerAfterFailover(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		h := &holdTest{t: t, sim: sim, raw: newRawClient(t, sim, sim.Start(3)[0])}
		h.startLeasedJob("").Crash()
		time.Sleep(untilLost)
		sim.Leader().Crash()
		h.c = sim.Followers()[0].Client
		h.wantReleasedAs(job.Pending)
	})
}
