package featuretest_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestQueueSharesSurviveLeaderKill(t *testing.T) {
	t.Parallel()
	for _, unit := range []time.Duration{time.Second, 20 * time.Millisecond, 4 * time.Millisecond} { // the shorter jobs are prefetched
		t.Run(fmt.Sprint("jobs of ", unit), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				sim.Start(3)
				c := sim.Client()
				succeeds(c.Limits.Put(t.Context(), job.Limit{Key: "queue:mail", Weight: 3}))(t)
				for _, queue := range []string{"bulk", "mail"} {
					jobs := slices.Repeat([]api.Submission{{Type: queue, Queue: queue}}, 1000)
					succeeds(c.SubmitBatch(t.Context(), jobs, client.BatchOptions{}))(t)
				}

				var bulkUnits, mailUnits atomic.Int64
				work := func(units int64, total *atomic.Int64) func(context.Context, *agent.Job[job.JSON]) (bool, error) {
					return func(ctx context.Context, _ *agent.Job[job.JSON]) (bool, error) {
						total.Add(units)
						return ctxutil.Sleep(ctx, time.Duration(units)*unit), nil
					}
				}
				sim.StartAgent(agent.Config{ID: "a", Slots: 4, Queues: []string{"bulk", "mail"}}, func(a *agent.Agent) {
					agent.Handle(a, "bulk", work(2, &bulkUnits))
					agent.Handle(a, "mail", work(1, &mailUnits))
				})
				wantWeightedShares := func() {
					t.Helper()
					bulkUnits.Store(0)
					mailUnits.Store(0)
					for bulkUnits.Load()+mailUnits.Load() < 300 {
						time.Sleep(unit)
					}

					bulk, mail := float64(bulkUnits.Load()), float64(mailUnits.Load())
					if share := mail / (bulk + mail); math.Abs(share-0.75) > 0.05 {
						t.Errorf("queue mail had %.2f of the slot time, want 0.75", share)
					}
				}

				wantWeightedShares()
				sim.Leader().Crash()
				wantWeightedShares()
			})
		})
	}
}
