package featuretest_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// resaveCase is a resource that is created with a PUT of Body to Path. Read is the path to fetch, if it differs.
type resaveCase struct {
	Kind, Name, Path, Read string
	Body                   json.RawMessage
}

// writeStamps matches the fields that a write may advance even if it stores the same values.
var writeStamps = regexp.MustCompile(`"(revision|version)":\d+|"updated_at":"[^"]*"`)

// TestSavingAFetchedResourceChangesNothing runs testdata/resave-cases.json with the Go client. The other SDKs and
// the dashboard run the cases of the kinds that they can save.
func TestSavingAFetchedResourceChangesNothing(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		var table struct{ Setup, Cases []resaveCase }
		mustSucceed(t, json.Unmarshal(must(os.ReadFile("../../testdata/resave-cases.json")), &table))
		f := newApplyFixture(t, sim)
		raw := newRawClient(t, sim, sim.Leader()).as(tokenA)
		create := func(c resaveCase) {
			if status, response := raw.do(http.MethodPut, c.Path, string(c.Body)); status >= http.StatusMultipleChoices {
				t.Fatalf("PUT %s: status %d: %s", c.Path, status, response)
			}
		}
		for _, c := range table.Setup {
			create(c)
		}

		for _, c := range table.Cases {
			create(c)
			read := func() string {
				return writeStamps.ReplaceAllString(raw.want(http.MethodGet, cmp.Or(c.Read, c.Path), "", http.StatusOK, ""), "")
			}
			before := read()
			resave(t, f.Client, c.Kind, c.Name)
			if after := read(); after != before {
				t.Errorf("%s changed from %s to %s", c.Path, before, after)
			}
		}
	})
}

func resave(t *testing.T, c *client.Client, kind, name string) {
	t.Helper()
	ctx := t.Context()
	switch kind {
	case "schedule":
		must(c.Schedules.PutBody(ctx, name, must(c.Schedules.Get(ctx, name)), always))
	case "workflow":
		must(c.Workflows.Put(ctx, name, []byte(must(c.Workflows.Get(ctx, name, 0)).Source), always))
	case "desired":
		must(c.Twins.PutDesired(ctx, name, must(c.Twins.Get(ctx, name)).Desired.State, always))
	case "reported":
		must(c.Twins.PutReported(ctx, name, must(c.Twins.Get(ctx, name)).Reported.State, always))
	case "queue_retention":
		must(c.Queues.PatchRetention(ctx, name, periodsByState(t, must(c.Queues.Get(ctx, name, true)).Retention)))
	case "queue_limit":
		limit := must(c.Queues.Get(ctx, name, true)).Limit
		mustSucceed(t, c.Queues.SetLimit(ctx, name, client.LimitChange{Concurrency: &limit.Concurrency, Rate: limit.Rate, Weight: &limit.Weight}))
	case "limit":
		must(c.Limits.Put(ctx, must(c.Limits.Get(ctx, name)).Limit))
	case "type":
		must(c.Types.PutBody(ctx, name, must(c.Types.Get(ctx, name)), always))
	case "channel":
		must(c.Channels.Put(ctx, name, must(c.Channels.Get(ctx, name)).ChannelSpec))
	case "alert":
		must(c.Alerts.Put(ctx, name, must(c.Alerts.Get(ctx, name)).AlertSpec))
	case "identity":
		identity := must(c.Identities.Get(ctx, name))
		must(c.Identities.Put(ctx, name, api.IdentityRequest{Description: identity.Description, Roles: identity.Roles}))
	case "namespace":
		must(c.Namespaces.Put(ctx, name, must(c.Namespaces.Get(ctx, name)).Description))
	case "namespace_retention":
		must(c.Namespaces.PatchRetention(ctx, name, periodsByState(t, must(c.Namespaces.Get(ctx, name)).Retention)))
	case "quotas":
		must(c.Namespaces.SetQuotas(ctx, name, must(c.Namespaces.Quotas(ctx, name)).QuotaLimits))
	default:
		t.Errorf("unknown kind %q", kind)
	}
}

func periodsByState(t *testing.T, retention *job.Retention) map[string]*job.Duration {
	t.Helper()
	var periods map[string]*job.Duration
	mustSucceed(t, json.Unmarshal(must(json.Marshal(retention)), &periods))
	return periods
}
