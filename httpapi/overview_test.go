package httpapi

import (
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/overviewapi"
)

func TestOverview(t *testing.T) {
	t.Parallel()
	a := newTestAPI(t)
	id := a.submitJob()
	a.finishJob(id, a.dispatchJob(id), job.Completed)
	id = a.submitJob()
	a.finishJob(id, a.dispatchJob(id), job.Failed)
	a.post("/v1/jobs", `{"type":"video.encode","queue":"media"}`).wantStatus(201)
	a.post("/v1/jobs", `{"type":"echo","queue":"slow"}`).wantStatus(201)
	a.post("/v1/queues/slow/pause", `{}`).wantStatus(200)

	var o api.Overview
	a.get("/v1/overview").wantStatus(200).decode(&o)
	if o.Agents.Ready != 1 || o.Agents.Slots == 0 {
		t.Errorf("got agents %+v, want one ready agent", o.Agents)
	}
	for _, want := range []api.AttentionItem{
		{Kind: "dead_letters", Count: 1},
		{Kind: "no_agent", Type: "video.encode", Queue: "media", Count: 1},
		{Kind: "queue_paused", Queue: "slow", Count: 1},
	} {
		if !slices.ContainsFunc(o.Attention, func(i api.AttentionItem) bool { i.Since = 0; return i == want }) {
			t.Errorf("%+v is missing from %+v", want, o.Attention)
		}
	}
}

func TestOverviewWarnsOfExpiringCertificate(t *testing.T) {
	t.Parallel()
	for left, want := range map[time.Duration]bool{-time.Hour: true, 24 * time.Hour: true, 2 * overviewapi.CertificateWarningPeriod: false} {
		end := time.Now().Add(left)
		a := newTestAPI(t, func(c *Config) { c.CertificateExpiry = func() time.Time { return end } })
		var o api.Overview
		a.get("/v1/overview").wantStatus(200).decode(&o)
		if slices.Contains(o.Attention, api.AttentionItem{Kind: "certificate", Count: 1, Until: job.TimeOf(end)}) != want {
			t.Errorf("certificate expiring in %s: unexpected attention items %+v", left, o.Attention)
		}
	}
}
