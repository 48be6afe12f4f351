package simulation

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestBurstSplitsByGauge sends bursts of jobs and calls to agents whose gauges never show the new work.
func TestBurstSplitsByGauge(t *testing.T) {
	t.Parallel()
	runCheckedScenarios(t, func(s *scenarioRun) {
		for reading := 1; reading <= 3; reading++ {
			id := fmt.Sprint("gpu", reading)
			gauges := func() map[string]float64 { return map[string]float64{"load": float64(reading)} }
			s.startGoAgent(agent.Config{ID: id, Slots: 16, Gauges: gauges}, func(a *agent.Agent) {
				agent.Handle(a, "infer", func(context.Context, *agent.Job[any]) (bool, error) {
					s.noteStart(id)
					time.Sleep(2 * time.Second)
					return true, nil
				})
			})
		}
		time.Sleep(10 * time.Second)
		const split = "gpu1 gpu1 gpu1 gpu1 gpu1 gpu2 gpu2 gpu2 gpu2 gpu3 gpu3 gpu3"

		submission := jsonObject{"type": "infer", "placement": "lowest load"}
		for range 3 {
			s.submit(submission)
			time.Sleep(2 * time.Second)
			s.wantStarts("gpu1")
		}
		s.post("/v1/jobs/batch", slices.Repeat([]jsonObject{submission}, 12))
		time.Sleep(3 * time.Second)
		s.wantStartsInAnyOrder(split)

		var calls sync.WaitGroup
		for range 12 {
			calls.Go(func() {
				s.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/call/infer?placement=lowest+load", Body: "{}", MustSucceed: true})
			})
		}
		calls.Wait()
		s.wantStartsInAnyOrder(split)
	})
}
