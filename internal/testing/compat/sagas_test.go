package compat

import (
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

// A node of version 0.2.0 could not roll a block back, so none of its steps may run.
func TestSagasNeedVersion3(t *testing.T) {
	t.Parallel()
	release := filepath.Join(releasesDir, "0.2.0")
	runWithNode(t, release, unpackData(t, release), func(t *testing.T, c *simtest.Cluster) {
		var charges atomic.Int32
		c.StartAgent(agent.Config{ID: "shop"}, func(a *agent.Agent) {
			agent.Handle(a, "order", func(ctx context.Context, _ *agent.Job[any]) (bool, error) {
				return true, agent.Saga(ctx, "order", func(ctx context.Context) error {
					_, err := agent.Step(ctx, "charge", func(context.Context) (int32, error) { return charges.Add(1), nil })
					return err
				})
			})
		})

		submitted, err := c.Client().Submit(t.Context(), api.Submission{Type: "order"})
		check(t, err)
		j, err := c.Client().Wait(t.Context(), submitted.ID)
		check(t, err)
		if j.State != job.Failed || !strings.Contains(j.Error.Message, "need cluster version 3") || charges.Load() != 0 {
			t.Fatalf("the job is %s with the error %+v, after %d charges", j.State, j.Error, charges.Load())
		}

		node := c.Nodes[0]
		node.Stop()
		node.Config.MigrateImmediately = true
		node.Start()
		_, err = c.Client().Jobs.Retry(t.Context(), j.ID)
		check(t, err)
		j, err = c.Client().Wait(t.Context(), j.ID)
		check(t, err)
		if j.State != job.Completed || charges.Load() != 1 {
			t.Errorf("after the upgrade, the job is %s with the error %+v, after %d charges", j.State, j.Error, charges.Load())
		}
	})
}
