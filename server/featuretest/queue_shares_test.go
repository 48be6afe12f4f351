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
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestQueueSharesSurviveLeaderKill(t *testing.T) {
	t.Parallel()
	for _, unit := range []time.Duration{testenv.NormalOrLong(100*time.Millisecond, time.Second), 4 * time.Millisecond} { // the shorter jobs are prefetched
		t.Run(fmt.Sprint("jobs of ", unit), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				sim.Start(3)
				c := sim.Client()
				succeeds(c.Limits.Put(t.Context(), job.Limit{Key: "queue:mail", Weight: 3}))(t)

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
				measure := func(units int64) {
					bulkUnits.Store(0)
					mailUnits.Store(0)
					for bulkUnits.Load()+mailUnits.Load() < units {
						time.Sleep(unit)
					}
				}
				wantWeightedShares := func() {
					t.Helper()
					// Short jobs may have used up the earlier backlog while the leader was being stopped.
					bulkJob, mailJob := api.Submission{Type: "bulk", Queue: "bulk"}, api.Submission{Type: "mail", Queue: "mail"}
					succeeds(c.SubmitBatch(t.Context(), slices.Repeat([]api.Submission{bulkJob, mailJob, mailJob, mailJob}, 200), client.BatchOptions{}))(t)
					measure(100) // the jobs that were already prefetched
					measure(300)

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
