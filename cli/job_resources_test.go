package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestResourcesInCommands(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		node := sim.StartStandalone()
		want := func(line string, texts ...string) {
			t.Helper()
			out := runCommandLine(t, sim, node, line, "")
			for _, text := range texts {
				if !strings.Contains(out, text) {
					t.Errorf("orrery %s printed:\n%s\nwant %q", line, out, text)
				}
			}
		}
		sim.StartAgent(agent.Config{ID: "a", Slots: 8, Resources: []agent.Resource{{Name: "gpu", Units: 4}}}, func(a *agent.Agent) {
			agent.Handle(a, "train", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			})
		})

		for _, units := range []string{"1", "4", "8"} {
			want("job submit train --resource gpu=" + units)
		}
		time.Sleep(time.Minute)
		want("agent ls", "RESOURCES", "gpu 1/4 (3 held)")
		want("agent show a", "gpu 1/4 (3 held)")
		want("job show 2", "gpu=4")
		want("job explain 2", "they are held for this job", "add agents with these resources")
		want("job explain 3", "the most is gpu=4", "has the resources gpu=8")
		want("doctor", "1 job of type train in queue default cannot start because no connected agent has the resources gpu=8")
		want("job submit train --resource gpu=9 --json", `"warning":`, "the job needs gpu=9", "the most is gpu=4")
		time.Sleep(time.Minute)
		want("doctor", "2 jobs of type train in queue default cannot start because no connected agent has enough resources")

		// An edit must not turn the type's default into the schedule's own value.
		sendRequest(t, sim, node, `PUT /v1/types/train {"defaults":{"resources":{"gpu":2}}}`)
		sendRequest(t, sim, node, `PUT /v1/schedules/nightly {"expressions":["@yearly"],"template":{"type":"train"}}`)
		sendRequest(t, sim, node, `PATCH /v1/schedules/nightly {"description":"edited"}`)
		sendRequest(t, sim, node, `PUT /v1/types/train {"defaults":{"resources":{"gpu":3}}}`)
		sendRequest(t, sim, node, `POST /v1/schedules/nightly/run {}`)
		want("type show train", "resources")
		want("schedule create wide @yearly --type train --resource gpu=4")
		want("schedule show wide", "resources", "gpu=4")
		want("job ls --schedule nightly --json", `"resources":{"gpu":3}`)
	})
}

func TestInvalidResourcesAreRejected(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone().Client
		tooMany := map[string]int{}
		for _, letter := range "abcdefghijklmnopq" {
			tooMany[string(letter)] = 1
		}

		for want, resources := range map[string]map[string]int{
			`invalid name "GPU"`:  {"GPU": 1},
			`invalid name "a,b"`:  {"a,b": 1},
			`invalid name ""`:     {"": 1},
			"resources/gpu is -1": {"gpu": -1},
			"more than 16":        tooMany,
		} {
			if _, err := c.Submit(t.Context(), api.Submission{Type: "train", Resources: resources}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: got %v, want an error with %q", resources, err, want)
			}
		}
	})
}
