package cli

import (
	"context"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestResourcesMergeByName(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		node := sim.StartStandalone()
		send := func(line string) { sendRequest(t, sim, node, line) }
		train := task.Definition[any, any]{Type: "train", Priority: new(6), Resources: map[string]int{"gpu": 1, "disk": 1}}
		received := make(chan string, 16)
		want := func(route, resources string) {
			t.Helper()
			select {
			case got := <-received:
				if got != resources {
					t.Errorf("%s: the handler received %s, want %s", route, got, resources)
				}
			case <-time.After(time.Minute):
				t.Fatalf("%s: no job ran", route)
			}
		}

		send(`PUT /v1/types/train {"defaults":{"resources":{"disk":2,"memory":2}}}`)
		send(`POST /v1/jobs {"type":"train","resources":{"memory":3}}`)
		capacity := []agent.Resource{{Name: "disk", Units: 8}, {Name: "gpu", Units: 8}, {Name: "memory", Units: 8}}
		sim.StartAgent(agent.Config{ID: "a", Slots: 8, Resources: capacity}, func(a *agent.Agent) {
			agent.Handle(a, train, func(_ context.Context, j *agent.Job[any]) (any, error) {
				units := map[string]int{}
				for name, ids := range j.Resources {
					units[name] = len(ids)
				}
				received <- job.ResourcesOf(units).String()
				return "done", nil
			})
			agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				return agent.Invoke(ctx, "child", train.With(nil, task.Resources(map[string]int{"memory": 3})))
			})
		})
		const merged = "disk=2,gpu=1,memory=3"
		want("hand-back", merged)

		runCommandLine(t, sim, node, "job submit train --resource memory=3", "")
		want("declaration", merged)
		send(`POST /v1/jobs {"type":"train","resources":{"gpu":0,"disk":0}}`)
		want("opting out", "memory=2")
		send(`PUT /v1/workflows/w {"workflow":"w","steps":[{"job":"train","resources":{"memory":3}}]}`)
		send(`POST /v1/workflows/w/runs {}`)
		want("workflow step", merged)
		send(`POST /v1/jobs {"type":"parent"}`)
		want("child", "disk=1,gpu=1,memory=3") // the SDK sends the task's resources as the job's own

		// A schedule stores only its own resources, so it follows later defaults.
		send(`PUT /v1/schedules/s {"expressions":["@yearly"],"template":{"type":"train","resources":{"memory":3}}}`)
		send(`POST /v1/schedules/s/run {}`)
		want("schedule", merged)
		send(`PATCH /v1/schedules/s {"description":"edited"}`)
		send(`PUT /v1/types/train {"defaults":{"resources":{"disk":4,"gpu":4}}}`)
		time.Sleep(time.Second)
		send(`POST /v1/schedules/s/run {}`)
		want("schedule with new defaults", "disk=4,gpu=4,memory=3")
		runCommandLine(t, sim, node, "schedule edit s --resource gpu=2", "")
		time.Sleep(time.Second)
		send(`POST /v1/schedules/s/run {}`)
		want("edited schedule", "disk=4,gpu=2,memory=3")

		// A pending job cannot take other resources, so a replacement must not be accepted with the old ones.
		replacing := api.Submission{Type: "train", Unique: &api.UniquePolicy{OnConflict: job.ConflictReplace}}
		for i, gpus := range []int{16, 32} {
			replacing.Resources = map[string]int{"gpu": gpus}
			if _, err := node.Client.Submit(t.Context(), replacing); (err != nil) != (i == 1) {
				t.Errorf("submitting gpu=%d: got the error %v", gpus, err)
			}
		}
	})
}
