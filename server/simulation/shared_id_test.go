package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// A job keeps its only attempt while random nodes restart and more processes start with its agent's ID.
func TestSharedAgentIDCausesNoOverlap(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.NormalOrLong(1, 8)) {
		synctest.Test(t, func(t *testing.T) {
			e, r := newEpisode(t, seed), rand.New(rand.NewPCG(seed, 4))
			e.startCluster(3)
			defer e.stop()

			var starts atomic.Int32
			startProcess := func() {
				e.startGoAgent(agent.Config{ID: mainAgent, Slots: 2}, func(a *agent.Agent) {
					agent.Handle(a, "work", func(ctx context.Context, _ *agent.Job[any]) (bool, error) {
						starts.Add(1)
						<-ctx.Done()
						return false, context.Cause(ctx)
					})
				})
			}
			startProcess()
			e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: `{"type": "work", "lease": "5m"}`, MustSucceed: true})
			time.Sleep(2 * time.Second)

			faults := []string{doCrash, doStopNode, doTransfer}
			for round := range 8 {
				e.agents[fmt.Sprint("earlier-", round)] = e.agents[mainAgent] // so that the episode still stops it
				startProcess()
				e.execute(operation{MethodOrAction: faults[r.IntN(len(faults))], Node: r.IntN(3)})
				time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
				e.heal()
				time.Sleep(time.Duration(r.IntN(20)) * time.Second)
			}
			if n := starts.Load(); n != 1 {
				t.Errorf("seed %d: the job started %d times, want 1", seed, n)
			}
			e.checkState()
		})
	}
}
