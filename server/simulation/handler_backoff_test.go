package simulation

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// errRefused is what push delivery reports for a 404 response.
var errRefused = &agent.Error{Kind: wire.KindNotReady, Message: "planned refusal", HTTPStatus: 404, Err: agent.Snooze(time.Second)}

// TestHandlerOutageIsReported checks that an outage is reported once it outlasts a restart, and costs no job.
func TestHandlerOutageIsReported(t *testing.T) {
	t.Parallel()
	for _, jobs := range []int{1, 30} {
		synctest.Test(t, func(t *testing.T) {
			e := newEpisode(t, 0)
			e.startCluster(1)
			defer e.stop()
			recovery := time.Now().Add(2 * time.Minute)
			e.startGoAgent(agent.Config{ID: mainAgent, Slots: 4}, func(a *agent.Agent) {
				agent.Handle(a, "pushed", func(context.Context, *agent.Job[any]) (any, error) {
					if time.Now().Before(recovery) {
						return nil, errRefused
					}
					return "ok", nil
				})
			})
			batch := encodeJSON(slices.Repeat([]jsonObject{{"type": "pushed", "max_attempts": 1}}, jobs))
			e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/batch", Body: batch, MustSucceed: true})
			wantHealth := func(after time.Duration, status string) {
				t.Helper()
				time.Sleep(after)
				var r api.HealthReport
				e.get("", "/v1/health", &r)
				i := slices.IndexFunc(r.Conditions, func(c api.Condition) bool { return strings.Contains(c.Error, errRefused.Message) })
				if (i >= 0) != (status == "reported") {
					t.Errorf("%d jobs: got %+v, want the outage to be %s", jobs, r.Conditions, status)
				}
			}
			wantHealth(time.Minute, "tolerated")
			wantHealth(time.Minute, "reported")
			wantHealth(11*time.Minute, "over")
			if n := len(listAll[struct{}](e, "", "/v1/jobs?state=completed", "jobs")); n != jobs {
				t.Errorf("%d of %d jobs completed", n, jobs)
			}
		})
	}
}
