package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestOrderSurvivesFailovers checks that no attempt starts after that of a later job with the same key, while
// jobs fail, sleep and are cancelled, leaders crash and agents restart.
func TestOrderSurvivesFailovers(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.NormalOrLong(1, 20)) {
		synctest.Test(t, func(t *testing.T) {
			e, r := newEpisode(t, seed), rand.New(rand.NewPCG(seed, 3))
			var mu sync.Mutex
			latest := map[string]job.ID{}
			e.addHandlers = func(a *agent.Agent) {
				agent.Handle(a, "ordered", func(ctx context.Context, j *agent.Job[string]) (bool, error) {
					mu.Lock()
					if j.ID < latest[j.Args] {
						e.failf("job %d with key %s started after job %d", j.ID, j.Args, latest[j.Args])
					}
					latest[j.Args] = j.ID
					mu.Unlock()

					if j.ID%3 == 0 && j.Attempt == 1 {
						return false, errors.New("planned failure")
					}
					return true, agent.Sleep(ctx, "pause", time.Duration(j.ID%2)*2*time.Second)
				})
			}
			e.startCluster(3)
			defer e.stop()

			for range 12 {
				e.startAgent(mainAgent)
				e.startAgent(jsonAgent)
				var jobs []jsonObject
				for range 3 {
					key := pickOne(r, "x", "y")
					jobs = append(jobs, jsonObject{
						"type": "ordered", "payload": key, "ordering_key": key, "priority": r.IntN(10), "queue": pickOne(r, "default", "bulk"),
					})
				}
				e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/batch", Body: encodeJSON(jobs)})
				e.execute(operation{MethodOrAction: http.MethodPost, Path: fmt.Sprintf("/v1/jobs/@job:%d/cancel", r.IntN(8)), Async: true})
				time.Sleep(time.Duration(r.IntN(6)) * commitLatency)
				e.execute(operation{MethodOrAction: pickOne(r, doCrash, doTransfer, doKillAgent, doDisconnect), Agent: pickOne(r, mainAgent, jsonAgent)})
				time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
				e.heal()
			}

			e.startAgent(mainAgent)
			e.startAgent(jsonAgent)
			for _, j := range listAll[*job.Job](e, "", "/v1/jobs?limit=500", "jobs") {
				for try := 0; try < 10 && !j.State.Terminal(); try++ {
					e.get("", fmt.Sprint("/v1/jobs/", j.ID, "?wait=1m"), j)
				}
				if j.State != job.Completed && j.State != job.Cancelled {
					t.Errorf("seed %d: job %d is %s", seed, j.ID, j.State)
				}
			}
			e.checkConvergence()
			e.checkState()
		})
	}
}
