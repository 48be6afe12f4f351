package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

// startSleeper starts an agent on node n. Its handler sleeps for a number of milliseconds, and counts its starts.
func startSleeper(sim *simtest.Cluster, n *simtest.Node, starts *atomic.Int64) {
	gauges := func() map[string]float64 { return map[string]float64{"cpu": 0} }
	sim.StartAgent(agent.Config{ID: "a", Slots: 16, Gauges: gauges, Addrs: []string{n.URL()}}, func(a *agent.Agent) {
		agent.Handle(a, "sleep", func(ctx context.Context, j *agent.Job[int]) (any, error) {
			starts.Add(1)
			time.Sleep(time.Duration(j.Args) * time.Millisecond)
			return nil, ctx.Err()
		})
	})
}

func awaitCompletedRun(t *testing.T, sim *simtest.Cluster, id job.ID) {
	t.Helper()
	sim.Eventually("the end of the run", func() error {
		r, err := sim.Client().Runs.Get(t.Context(), id)
		if err == nil && r.Error != nil {
			t.Fatalf("the run failed: %+v", r.Error)
		}
		return errUnless(err == nil && r.State == job.RunCompleted, r, err)
	})
}

// plannedChanges are the routine actions that take leadership or agents away from a node.
var plannedChanges = map[string]func(*testing.T, *simtest.Node){
	"transfer": func(t *testing.T, n *simtest.Node) { succeeds(n.Client.Cluster.TransferLeadership(t.Context(), ""))(t) },
	"restart":  func(_ *testing.T, n *simtest.Node) { n.Stop(); n.Start() },
	"drain": func(t *testing.T, n *simtest.Node) {
		succeeds(n.Client.Cluster.DrainNode(t.Context(), n.ID(), true))(t)
	},
	"remove": func(t *testing.T, n *simtest.Node) {
		succeeds(n.Others()[0].Client.Cluster.RemoveMember(t.Context(), n.ID(), false))(t)
		equal(t, errors.Is(n.AwaitExit(), cluster.ErrRemoved), true)
	},
}

func TestPlannedChangeFailsNoStep(t *testing.T) {
	t.Parallel()
	parallel, serial := testenv.NormalOrLong(48, 150), testenv.NormalOrLong(8, 25)
	for load, tc := range map[string]struct {
		steps  string
		starts int64
	}{
		"requests": {`
  - {needs: [], foreach: "${{ range(6) }}", limit: 3, steps: [{notify: "URL"}]}
  - {needs: [], call: sleep, with: 3000}
  - {needs: [], foreach: "${{ range(6) }}", limit: 2, steps: [{call: sleep, with: 200, timeout: 1s}]}`, 13},
		"jobs": {fmt.Sprintf(`
  - {needs: [], foreach: "${{ range(%d) }}", limit: 6, steps: [{job: sleep, with: 1, max_attempts: 1}]}
  - {needs: [], foreach: "${{ range(%d) }}", limit: 1, steps: [{job: sleep, with: 1, agents: "cpu<1"}]}`, parallel, serial), int64(parallel + serial)},
	} {
		for name, change := range plannedChanges {
			for _, role := range []string{"leader", "follower"} {
				t.Run(load+"/"+name+"/"+role, func(t *testing.T) {
					t.Parallel()
					simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
						sim.Start(3, withLocalWebhooks)
						n := sim.Leader()
						if role == "follower" {
							n = n.Others()[0]
						}
						var starts atomic.Int64
						receiver := sim.Host.StartServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
							starts.Add(1)
							time.Sleep(time.Second)
						}))
						startSleeper(sim, n, &starts)
						id := startWorkflow(t, sim.Client(), "steps:"+strings.ReplaceAll(tc.steps, "URL", receiver.URL))
						time.Sleep(20 * time.Millisecond)
						change(t, n)
						awaitCompletedRun(t, sim, id)
						equal(t, starts.Load(), tc.starts)
					})
				})
			}
		}
	}
}

func TestTransferIsRejectedDuringLongStep(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(3)
		startSleeper(sim, sim.Leader(), new(atomic.Int64))
		id := startWorkflow(t, sim.Client(), `steps: [{call: sleep, with: 40000, timeout: 1m}, {needs: [], delay: 1s}, {call: sleep, with: 1}]`)
		settle()
		if _, err := sim.Followers()[0].Client.Cluster.TransferLeadership(t.Context(), ""); !strings.Contains(fmt.Sprint(err), "still in flight") {
			t.Errorf("got %v, want a rejection", err)
		}
		awaitCompletedRun(t, sim, id)
	})
}
