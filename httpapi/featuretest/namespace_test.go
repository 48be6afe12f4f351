package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestEveryRouteIsNamespaced(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, rt := range a.Internals().Routes {
			target := strings.NewReplacer("{id}", "1", "{name}", "x").Replace(rt.Path)
			kind, _, _ := strings.Cut(strings.TrimPrefix(rt.Path, "/v1/"), "/")
			if !rt.Namespaced {
				if slices.Contains([]string{"jobs", "queues", "schedules", "dead-letters", "agents"}, kind) {
					t.Errorf("%s is not namespaced", rt.Pattern)
				}
				continue
			}
			a.sendRequest(rt.Method, target+"?namespace=elsewhere", "").wantProblem(404, "namespace_not_found")
			a.sendRequest(rt.Method, target, "", job.NamespaceHeader, "elsewhere").wantProblem(404, "namespace_not_found")
			a.sendRequest(rt.Method, target+"?namespace=No", "").wantProblem(400, "invalid_name")
		}
	})
}

func TestNamespacesDefault(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.post("/v1/jobs?namespace=default", `{"type":"echo"}`).wantStatus(201)
		a.sendRequest("POST", "/v1/jobs", `{"type":"echo"}`, job.NamespaceHeader, "default").wantStatus(201)
		var list api.JobList
		if a.get("/v1/jobs").wantStatus(200).decode(&list); len(list.Jobs) != 2 {
			t.Errorf("%+v", list)
		}
		if r := a.get("/v1/jobs/1"); strings.Contains(string(r.body), "namespace") {
			t.Errorf("a job in the default namespace has a namespace field: %s", r.body)
		}
	})
}

func TestWriteWithRepeatedNamespaceHasNoEffect(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/types/t?namespace=a&namespace=b", `{}`).wantProblem(400, "duplicate_parameter")
		a.get("/v1/types/t").wantStatus(404)
	})
}
