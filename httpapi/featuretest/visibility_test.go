package featuretest

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/prometheus/client_golang/prometheus"
)

func TestEventsAreFilteredByRole(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/namespaces/team", `{}`).wantStatus(201)
		a.post("/v1/jobs", `{"type":"echo","queue":"mail"}`).wantStatus(201)
		a.post("/v1/jobs", `{"type":"echo","queue":"bills"}`).wantStatus(201)
		a.post("/v1/jobs?namespace=team", `{"type":"echo","queue":"mail"}`).wantStatus(201)
		a.post("/v1/events", `{"type":"order.paid"}`)
		everywhere := a.signInAs("everywhere", `{"role":"viewer","namespace":"*"}`)
		team := a.signInAs("team", `{"role":"viewer","namespace":"team"}`)
		for name, c := range map[string]struct {
			headers []string
			want    string
		}{
			"all namespaces": {everywhere, "/namespace/ default/job/mail default/job/bills team/job/mail default/custom/"},
			"header":         {slices.Concat(everywhere, []string{job.NamespaceHeader, "team"}), "team/job/mail"},
			"one namespace":  {team, "team/job/mail"},
			"default":        {a.signInAs("default", "viewer"), "default/job/mail default/job/bills default/custom/"},
			"narrowed":       {a.signInAs("mail", `{"role":"viewer","namespace":"default","queues":["mail"]}`), "default/job/mail"},
		} {
			var list api.EventList
			if err := json.Unmarshal(a.get("/v1/events", c.headers...).wantStatus(200).body, &list); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, e := range list.Events {
				got = append(got, e.Subject.Namespace+"/"+e.Subject.Kind+"/"+e.Queue)
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%s: got events %q, want %q", name, got, c.want)
			}
		}
		agent := a.signInAs("agent", "agent")
		for _, path := range []string{"/v1/events", "/v1/changes"} {
			a.get(path+"?namespace=team", team...).wantStatus(200)
			a.get(path+"?namespace=default", team...).wantProblem(403, "permission_denied")
			a.get(path, slices.Concat(team, []string{job.NamespaceHeader, "default"})...).wantProblem(403, "permission_denied")
			a.get(path, agent...).wantProblem(403, "permission_denied")
		}
	})
}

func TestMetricsAreFilteredByRole(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		jobs := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "orrery_scheduler_queue_jobs", Help: "Jobs by queue."}, []string{"queue"})
		registry.MustRegister(jobs, prometheus.NewGauge(prometheus.GaugeOpts{Name: "node_wide", Help: "A metric without a namespace."}))
		for _, queue := range []string{"mail", "team~bills", "_other"} {
			jobs.WithLabelValues(queue).Set(1)
		}
		labeled := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "labeled", Help: "A metric by namespace."}, []string{"namespace", "name"})
		registry.MustRegister(labeled)
		for namespace, name := range map[string]string{"": "quorum", "default": "nightly", "team": "weekly"} {
			labeled.WithLabelValues(namespace, name).Set(1)
		}
		a := newTestAPI(t, func(c *httpapi.Config) { c.MetricsGatherer = registry })
		a.put("/v1/namespaces/team", `{}`).wantStatus(201)
		all := []string{"mail", "bills", "_other", "node_wide", "quorum", "nightly", "weekly"}
		for namespace, want := range map[string][]string{"*": all, "default": {"mail", "nightly"}, "team": {"bills", "weekly"}} {
			body := string(a.get("/metrics", a.signInAs("scraper", `{"role":"metrics","namespace":"`+namespace+`"}`)...).wantStatus(200).body)
			if got := slices.DeleteFunc(slices.Clone(all), func(s string) bool { return !strings.Contains(body, s) }); !slices.Equal(got, want) {
				t.Errorf("role in %s: got series %q, want %q", namespace, got, want)
			}
		}
		a.get("/metrics", a.signInAs("viewer", "viewer")...).wantProblem(403, "permission_denied")
	})
}
