package simulation

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func (b *opBuilder) alertPath() string { return "/v1/alerts/" + b.pickName("a1", "a2") }

// The address filter rejects the URL of these alerts' channel, so their deliveries stay pending.
var alertRequests = []weightedGenerator{
	{4, func(g *opBuilder) {
		g.put("/v1/channels/pager", jsonObject{"type": "webhook", "url": "http://127.0.0.1:9/"})
		alert := pick(g,
			jsonObject{"min_severity": "info", "all_namespaces": g.chance(50)},
			jsonObject{"schedule": g.pickName("s1", "s2", "s3"), "no_success_for": "5s", "remind_every": "1m"},
			jsonObject{"events": []string{"job.failed", "job.submitted", "run.failed", "agent.offline"}, "resolve_after": "5s", "all_namespaces": g.chance(50)},
			jsonObject{"events": []string{"job.completed", "job.retrying"}, "type": "work"})
		alert["channel"], alert["group_wait"], alert["interval"] = "pager", "1s", "1s"
		g.put(g.alertPath(), alert)
		g.sleep(pick(g, time.Millisecond, 6*time.Second))
	}},
	{2, func(g *opBuilder) { g.delete(pick(g, g.alertPath(), "/v1/channels/pager")) }},
	{2, func(g *opBuilder) { g.get(g.alertPath() + pick(g, "", "/deliveries")) }},
}

// checkAlerts checks that each problem is tracked once, and that each alert's state is bounded. Cluster
// verification checks the channels and the deliveries.
func (e *episode) checkAlerts(namespace string) {
	for _, a := range listAll[api.Alert](e, namespace, "/v1/alerts", "alerts") {
		seen, individual := map[string]bool{}, 0
		for _, p := range a.Problems {
			if !p.Overflow {
				individual++
			}
			if seen[p.ID] || p.Count > p.Total || individual > job.MaxAlertProblems {
				e.failf("alert %s in namespace %s has the invalid problem %+v", a.Name, namespace, p)
			}
			seen[p.ID] = true
		}
	}
}
