package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// startOrderAgent replaces an agent's process with one of the given version. A job's payload is the
// number of times that it sleeps.
func (e *episode) startOrderAgent(id, version string) {
	e.execute(operation{MethodOrAction: doKillAgent, Agent: id})
	cfg := agent.Config{ID: id, Slots: 2, Versions: map[string]string{"order": version}, Pinned: []string{"order"}}
	e.startGoAgent(cfg, func(a *agent.Agent) {
		agent.Handle(a, "order", func(ctx context.Context, j *agent.Job[int]) (string, error) {
			first, err := agent.Step(ctx, "version", func(context.Context) (string, error) { return version, nil })
			for i := 0; i < j.Args && err == nil; i++ {
				if first != version {
					e.failf("job %d started on version %s and continued on %s", j.ID, first, version)
				}
				err = agent.Sleep(ctx, fmt.Sprint(i), 3*time.Second)
			}
			return first, err
		})
	})
}

// Agents keep restarting under the same IDs with other versions, while leaders crash.
func TestPinnedJobsSurviveDeployments(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.NormalOrLong(1, 8)) {
		synctest.Test(t, func(t *testing.T) {
			e, r, ids := newEpisode(t, seed), rand.New(rand.NewPCG(seed, 3)), []string{mainAgent, jsonAgent}
			e.startCluster(3)
			defer e.stop()
			for range testenv.NormalOrLong(12, 20) {
				e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: `{"type": "order", "payload": 2}`, Async: true})
				time.Sleep(time.Duration(r.IntN(4)) * commitLatency)
				e.startOrderAgent(ids[r.IntN(2)], fmt.Sprint(r.IntN(2)))
				if r.IntN(6) == 0 {
					e.execute(operation{MethodOrAction: doCrash})
				}
				time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
				e.heal()
			}
			for version, id := range ids {
				e.startOrderAgent(id, fmt.Sprint(version))
			}
			for _, j := range listAll[*job.Job](e, "", "/v1/jobs?limit=500", "jobs") {
				if e.get("", fmt.Sprint("/v1/jobs/", j.ID, "?wait=1m"), j); j.State != job.Completed {
					t.Errorf("seed %d: job %d is %s", seed, j.ID, j.State)
				}
			}
			e.checkState()
		})
	}
}

// retryPinnedJobFromFirstStep discards all progress of a job, which a newer version may then run.
func retryPinnedJobFromFirstStep(s *scenarioRun) {
	const id = "orders"
	s.startOrderAgent(id, "1")
	time.Sleep(time.Second)
	order := s.submit(jsonObject{"type": "order", "payload": 1})
	s.post(order.path+"/cancel", nil)
	s.want(order.path, jsonObject{"state": "cancelled", "pinned_version": "1"})

	s.startOrderAgent(id, "2")
	s.post(order.path+"/retry", jsonObject{"from": "version"})
	time.Sleep(5 * time.Second)
	s.want(order.path, jsonObject{"state": "completed", "result": "2"})
}
