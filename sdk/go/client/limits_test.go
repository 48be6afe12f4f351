package client_test

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestLimitChangeReplacesTheWholeRate(t *testing.T) {
	t.Parallel()
	const old = `{"rate":{"n":5,"per":"1s","burst":9}}`
	for want, rate := range map[string]job.RateLimit{
		`{"rate":{"n":100,"per":"1m"}}`:           {N: 100, Per: job.Minute},
		`{"rate":{"n":100,"per":"1m","burst":2}}`: {N: 100, Per: job.Minute, Burst: 2},
		`{}`: {},
	} {
		patch, err := client.LimitChange{Rate: &rate}.MarshalJSON()
		if got := job.JSON(old).MergePatch(patch); err != nil || string(got) != want {
			t.Errorf("rate %+v: got %s, %v; want %s", rate, got, err, want)
		}
	}
}
