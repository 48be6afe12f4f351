package server_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestGrantedLeaseSurvivesShorterSettingAndRestart checks that shortening the lease setting does
// not shorten a lease that was already granted. An agent that has not received the new setting
// still relies on its old lease. The nodes must honor that lease even after all of them have
// restarted.
func TestGrantedLeaseSurvivesShorterSettingAndRestart(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(3)
		c := sim.Client()
		var running atomic.Int32
		started := make(chan struct{})
		register := func(a *agent.Agent) {
			agent.Handle(a, "exclusive", func(ctx context.Context, j *agent.Job[any]) (any, error) {
				defer running.Add(-1)
				if running.Add(1) > 1 {
					t.Error("two agents executed the job at the same time")
				}
				if j.Attempt == 1 {
					close(started)
					<-ctx.Done()
				}
				return nil, ctx.Err()
			})
		}
		first := sim.StartAgent(agent.Config{ID: "first"}, register)
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "exclusive"}))(t).ID
		receive(t, started)
		settle()
		sim.Net.Isolate(first.IP())
		changeSetting(t, c, "lease", "2s")
		for _, n := range nodes {
			n.Crash()
		}
		for _, n := range nodes {
			mustSucceed(t, n.Launch())
		}
		sim.StartAgent(agent.Config{ID: "second"}, register)
		if j := succeeds(c.Wait(t.Context(), id))(t); j.State != job.Completed || len(j.Attempts) != 2 {
			t.Errorf("got state %s with the attempts %+v, want completed after 2 attempts", j.State, j.Attempts)
		}
	})
}
