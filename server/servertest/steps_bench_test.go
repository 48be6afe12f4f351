package servertest_test

import (
	"context"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/servertest"
)

// BenchmarkThreeDurableSteps measures jobs per second for a handler with three no-op durable steps.
//
//	go test -run '^$' -bench ThreeDurableSteps -benchtime 20x ./server/servertest
func BenchmarkThreeDurableSteps(b *testing.B) {
	const batch = 1000
	node, finished := servertest.Start(b), make(chan struct{}, batch)
	node.AgentWith(agent.Config{Slots: 500}, func(a *agent.Agent) {
		agent.Handle(a, "steps", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
			for _, name := range []string{"reserve", "charge", "ship"} {
				if _, err := agent.Step(ctx, name, func(context.Context) (string, error) { return name, nil }); err != nil {
					return nil, err
				}
			}
			finished <- struct{}{}
			return "done", nil
		})
	})
	jobs := slices.Repeat([]api.Submission{{Type: "steps"}}, batch)
	for b.Loop() {
		if res, err := node.SubmitBatch(b.Context(), jobs, client.BatchOptions{}); err != nil || res.Accepted != batch {
			b.Fatalf("batch: %v, %v", res, err)
		}
		for range batch {
			<-finished
		}
	}
	b.ReportMetric(float64(b.N*batch)/b.Elapsed().Seconds(), "jobs/s")
}
