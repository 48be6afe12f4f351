package featuretest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestBacklogScalesAgentsFromZero(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(3)
		ctx, c, web := t.Context(), sim.Client(), &http.Client{Transport: sim.Host.Transport()}
		wantOnEveryNode := func(when, path, want string) {
			t.Helper()
			for _, url := range sim.URLs() {
				resp, err := web.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil)))
				mustSucceed(t, err)
				if body := must(io.ReadAll(resp.Body)); !strings.Contains(string(body), want) {
					t.Errorf("%s: %s%s lacks %s: %.200s", when, url, path, want, body)
				}
				mustSucceed(t, resp.Body.Close())
			}
		}
		wantBacklog := func(when string, n int) {
			t.Helper()
			time.Sleep(2 * time.Second)
			wantOnEveryNode(when, "/v1/queues/default/backlog", fmt.Sprintf(`{"backlog":%d}`, n))
			wantOnEveryNode(when, "/v1/queues", fmt.Sprintf(`"backlog":%d,`, n))
			wantOnEveryNode(when, "/metrics", fmt.Sprintf(`orrery_queue_backlog{queue="default"} %d`, n))
		}
		wantOnEveryNode("unused", "/v1/queues/default/backlog", `{"backlog":0}`)
		succeeds(c.Submit(ctx, api.Submission{Type: "nap"}))(t)
		wantBacklog("pending", 1)
		mustSucceed(t, c.Queues.PauseUntil(ctx, "default", "", time.Now().Add(3*time.Second)))
		wantBacklog("paused", 0)
		wantBacklog("after the pause", 1)

		proceed := make(chan struct{})
		worker := sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "nap", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				<-proceed
				return nil, agent.Sleep(ctx, "nap", 15*time.Second)
			})
		})
		wantBacklog("running", 1)
		mustSucceed(t, c.Queues.Pause(ctx, "default", ""))
		wantBacklog("running while paused", 1)
		mustSucceed(t, c.Queues.Resume(ctx, "default"))
		close(proceed)
		wantBacklog("suspended", 0)
		mustSucceed(t, worker.Stop())
		time.Sleep(15 * time.Second)
		wantBacklog("due without an agent", 1)
	})
}
