package httpapi

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
)

// signInAs creates or replaces an identity, and returns the header that authenticates it. Each role
// is a role binding in JSON, or the name of a role to grant in the default namespace.
func (a *testAPI) signInAs(name string, roles ...string) []string {
	a.t.Helper()
	for i, role := range roles {
		if !strings.HasPrefix(role, "{") {
			roles[i] = `{"role":"` + role + `","namespace":"default"}`
		}
	}
	if r := a.put("/v1/identities/"+name, `{"roles":[`+strings.Join(roles, ",")+`]}`); !strings.Contains(string(r.body), `"revision"`) {
		a.t.Fatalf("create identity %s: %s", name, r.body)
	}
	var created api.CreatedToken
	if err := json.Unmarshal(a.post("/v1/tokens", `{"identity":"`+name+`"}`).wantStatus(201).body, &created); err != nil {
		a.t.Fatal(err)
	}
	return []string{"Authorization", "Bearer " + created.Secret}
}

func TestSubmitterActsOnlyOnOwnJobs(t *testing.T) {
	t.Parallel()
	a := newTestAPI(t)
	ann, bob, ops := a.signInAs("ann", "submitter"), a.signInAs("bob", "submitter"), a.signInAs("ops", "operator")
	if r := a.post("/v1/jobs", `{"type":"echo"}`, ann...).wantStatus(201); !strings.Contains(string(r.body), `"created_by":"ann"`) {
		t.Errorf("got job %s, want it created by ann", r.body)
	}
	a.get("/v1/jobs/1", bob...).wantStatus(200)
	a.post("/v1/jobs/1/pause", "", bob...).wantProblem(403, "permission_denied")
	a.post("/v1/jobs/1/pause", "", ann...).wantStatus(200)
	a.post("/v1/jobs/1/cancel", "", ops...).wantStatus(200)
}
