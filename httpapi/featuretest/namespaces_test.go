package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestNamespaceResource(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		var n api.Namespace
		a.sendRequest("PUT", "/v1/namespaces/team-a", `{"description":"of team A"}`).wantStatus(201).decode(&n)
		if n.Name != "team-a" || n.Description != "of team A" || n.CreatedAt == 0 {
			t.Errorf("%+v", n)
		}
		if a.sendRequest("PUT", "/v1/namespaces/team-a", "").wantStatus(200).decode(&n); n.Description != "of team A" {
			t.Errorf("a PUT without a body changed the description to %q", n.Description)
		}
		a.sendRequest("PUT", "/v1/namespaces/Team", "").wantProblem(400, "invalid_name")
		a.sendRequest("PUT", "/v1/namespaces/default", "").wantProblem(409, "default_namespace")
		a.get("/v1/namespaces/nowhere").wantProblem(404, "namespace_not_found")

		a.post("/v1/jobs?namespace=team-a", `{"type":"echo"}`).wantStatus(201)
		var list api.NamespaceList
		a.get("/v1/namespaces").wantStatus(200).decode(&list)
		if len(list.Namespaces) != 2 || list.Namespaces[0].Name != "default" || list.Namespaces[1].Jobs[job.Pending] != 1 {
			t.Errorf("%+v", list)
		}
		a.sendRequest("DELETE", "/v1/namespaces/team-a", "").wantProblem(409, "namespace_not_empty")
		a.propose(&command.Delete{Jobs: []job.ID{1}}) // has no effect, because the job is still pending
		a.post("/v1/jobs/1/cancel?namespace=team-a", "").wantStatus(200)
		a.propose(&command.Delete{Jobs: []job.ID{1}})
		a.sendRequest("DELETE", "/v1/namespaces/team-a", "").wantStatus(204)
		a.get("/v1/jobs?namespace=team-a").wantProblem(404, "namespace_not_found")
	})
}

// TestNamespacesAreIsolated checks that the resources of one namespace are invisible from another.
func TestNamespacesAreIsolated(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.sendRequest("PUT", "/v1/namespaces/team-a", "").wantStatus(201)
		const defaultNS, otherNS = "", "?namespace=team-a"
		schedule := `{"expressions":"@daily","template":{"type":"echo"}}`
		for _, in := range []string{defaultNS, otherNS} {
			a.post("/v1/jobs"+in, `{"type":"echo","idempotency_key":"k"}`).wantStatus(201)
			a.sendRequest("PUT", "/v1/schedules/nightly"+in, schedule).wantStatus(201)
		}
		for id, other := range map[string]string{"1": otherNS, "2": defaultNS} {
			for _, path := range []string{"", "/logs", "/events", "/explain"} {
				a.get("/v1/jobs/"+id+path+other).wantProblem(404, "job_not_found")
			}
			for _, verb := range []string{"/cancel", "/retry", "/promote"} {
				a.post("/v1/jobs/"+id+verb+other, "").wantProblem(404, "job_not_found")
			}
		}
		for _, in := range []string{defaultNS, otherNS} {
			var jobs api.JobList
			var queues api.QueueList
			var schedules api.ScheduleList
			a.get("/v1/jobs" + in).wantStatus(200).decode(&jobs)
			a.get("/v1/queues" + in).wantStatus(200).decode(&queues)
			a.get("/v1/schedules" + in).wantStatus(200).decode(&schedules)
			if len(jobs.Jobs) != 1 || len(queues.Queues) != 1 || len(schedules.Schedules) != 1 {
				t.Errorf("%q: got %d jobs, %d queues and %d schedules, want one of each", in, len(jobs.Jobs), len(queues.Queues), len(schedules.Schedules))
			}
		}
		// The URLs in the Location and Link headers include the request's namespace.
		r := a.sendRequest("POST", "/v1/jobs", `{"type":"echo"}`, job.NamespaceHeader, "team-a").wantStatus(201)
		a.get(r.header.Get("Location")).wantStatus(200)
		r = a.sendRequest("GET", "/v1/jobs?limit=1", "", job.NamespaceHeader, "team-a").wantStatus(200)
		next, _, _ := strings.Cut(strings.TrimPrefix(r.header.Get("Link"), "<"), ">")
		var page api.JobList
		if a.get(next).wantStatus(200).decode(&page); len(page.Jobs) != 1 || page.Jobs[0].Namespace != "team-a" {
			t.Errorf("%s: got %+v, want one job in team-a", next, page)
		}
		a.sendRequest("GET", "/v1/jobs"+otherNS, "", job.NamespaceHeader, "default").wantProblem(400, "invalid_header")
		a.sendRequest("DELETE", "/v1/schedules/nightly", "").wantStatus(204)
		a.get("/v1/schedules/nightly" + otherNS).wantStatus(200)

		// Each namespace has its own request IDs. It makes no difference whether the namespace is
		// selected by a header or by a query parameter.
		first := a.sendRequest("POST", "/v1/jobs", `{"type":"echo"}`, "Orrery-Request-Id", "r").wantStatus(201).job().ID
		second := a.sendRequest("POST", "/v1/jobs", `{"type":"echo"}`, "Orrery-Request-Id", "r", job.NamespaceHeader, "team-a").wantStatus(201).job().ID
		if r := a.sendRequest("POST", "/v1/jobs"+otherNS, `{"type":"echo"}`, "Orrery-Request-Id", "r").wantStatus(201); first == second || r.job().ID != second {
			t.Errorf("got jobs %d and %d, then the replay %s; want distinct jobs and the second replayed", first, second, r.body)
		}
		if r := a.sendRequest("POST", "/v1/jobs?namespace=default", `{"type":"echo"}`, "Orrery-Request-Id", "r").wantStatus(201); r.job().ID != first {
			t.Errorf("want a replay of job %d, got %s", first, r.body)
		}
		p := a.sendRequest("POST", "/v1/jobs"+otherNS, `{"type":"sleep"}`, "Orrery-Request-Id", "r").wantProblem(422, "request_id_reused")
		if p.Detail != `request ID "r" was already used for a different request` {
			t.Errorf("%+v", p)
		}
	})
}
