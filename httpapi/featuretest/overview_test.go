package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api"
)

func TestOverview(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.dispatchJob(a.submitJob()) // registers an agent

		var o api.Overview
		a.get("/v1/overview").wantStatus(200).decode(&o)
		if o.Agents.Ready != 1 || o.Agents.Slots == 0 {
			t.Errorf("got agents %+v, want one ready agent", o.Agents)
		}
	})
}
