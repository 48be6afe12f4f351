package featuretest_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestEventThatStartsNoRunIsNotLost(t *testing.T) {
	t.Parallel()
	const ship = `{workflow: ship, input: {order: {type: integer}}, concurrency: {key: "k${{ input.order }}"},
triggers: [{event: {type: order.paid}, input: {order: "${{ event.data.order }}"}}], steps: [{set: "${{ input.order }}"}]}`
	for name, tt := range map[string]struct {
		quota api.QuotaLimits
		order string
		// wantKind is the error kind of the failed run, or "" if no run can be stored.
		wantKind string
	}{
		"invalid data":           {order: `"A-7"`, wantKind: "invalid_event"},
		"unfinished_runs":        {api.QuotaLimits{UnfinishedRuns: 1}, "7", job.CodeQuotaExceeded},
		"submissions_per_minute": {api.QuotaLimits{SubmissionsPerMinute: 1}, "7", job.CodeQuotaExceeded},
		"resident_bytes":         {api.QuotaLimits{ResidentBytes: 1}, "7", job.CodeQuotaExceeded},
		"stored_bytes":           {api.QuotaLimits{StoredBytes: 1}, "7", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				ctx, n := t.Context(), sim.StartStandalone()
				c, raw := n.Client, newRawClient(t, sim, n)
				for name, source := range map[string]string{
					"ship":     ship,
					"blocker":  `{workflow: blocker, steps: [{delay: 1h}]}`,
					"follower": `{workflow: follower, triggers: [{event: {type: run.ended}}], steps: [{set: 1}]}`,
				} {
					succeeds(c.Workflows.Put(ctx, name, []byte(source), client.Precondition{}))(t)
				}
				succeeds(c.Namespaces.SetQuotas(ctx, "default", api.QuotaLimits{SubmissionsPerMinute: tt.quota.SubmissionsPerMinute}))(t)
				blocker := succeeds(c.Runs.Start(ctx, "blocker", nil, client.RunOptions{}))(t)
				succeeds(c.Namespaces.SetQuotas(ctx, "default", tt.quota))(t)
				succeeds(c.Events.Emit(ctx, api.EventRequest{Type: "order.paid", Data: job.JSON(`{"order":` + tt.order + `}`)}))(t)
				time.Sleep(10 * time.Second)
				raw.want(http.MethodGet, "/v1/health", "", http.StatusOK, "trigger_failed/default/ship")

				path := fmt.Sprint("/v1/runs/", blocker.ID+1)
				if tt.wantKind == "" {
					raw.want(http.MethodGet, path, "", http.StatusNotFound, "run_not_found")
					return
				}
				run := succeeds(c.Runs.Wait(ctx, blocker.ID+1))(t)
				if run.State != job.RunFailed || run.Error.Kind != tt.wantKind || !strings.Contains(string(run.Event), `"order":`+tt.order) {
					t.Fatalf("the run is %s, with the error %+v and the event %s", run.State, run.Error, run.Event)
				}
				raw.want(http.MethodGet, fmt.Sprint("/v1/runs/", run.ID+1), "", http.StatusNotFound, "run_not_found")

				succeeds(c.Namespaces.SetQuotas(ctx, "default", api.QuotaLimits{}))(t)
				if tt.wantKind != job.CodeQuotaExceeded {
					raw.want(http.MethodPost, path+"/retry", "{}", http.StatusConflict, "no valid input")
					return
				}
				raw.want(http.MethodPost, path+"/retry", "{}", http.StatusOK, "")
				time.Sleep(time.Second)
				raw.want(http.MethodGet, path, "", http.StatusOK, `"output":7`)
				raw.want(http.MethodGet, fmt.Sprint("/v1/runs/", run.ID+1), "", http.StatusOK, `"workflow":"follower"`)
			})
		})
	}
}
