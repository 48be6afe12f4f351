package featuretest

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/auth/access"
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
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, bob, ops := a.signInAs("ann", "submitter"), a.signInAs("bob", "submitter"), a.signInAs("ops", "operator")
		if r := a.post("/v1/jobs", `{"type":"echo"}`, ann...).wantStatus(201); !strings.Contains(string(r.body), `"created_by":"ann"`) {
			t.Errorf("got job %s, want it created by ann", r.body)
		}
		a.get("/v1/jobs/1", bob...).wantStatus(200)
		a.post("/v1/jobs/1/pause", "", bob...).wantProblem(403, "permission_denied")
		a.post("/v1/jobs/1/pause", "", ann...).wantStatus(200)
		a.post("/v1/jobs/1/cancel", "", ops...).wantStatus(200)
	})
}

func identityReplayCases() []replayCase {
	const create = `PUT /v1/identities/ci {"roles":[]}`
	return []replayCase{
		{operation: "revokeWatchToken", request: `DELETE /v1/watch-tokens/00`},
		{operation: "putIdentity", request: create, headers: []string{"If-None-Match", "*"}},
		{operation: "deleteIdentity", before: create, request: `DELETE /v1/identities/ci`},
		{operation: "revokeToken", request: `DELETE /v1/tokens/` + replayTokenID},
	}
}

// replayTokenID is the ID of the token that newReplayAPI creates.
const replayTokenID = "00"

func TestNarrowedRole(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		mail := a.signInAs("mail", `{"role":"operator","namespace":"default","queues":["mail"],"types":["email.*"]}`)
		a.post("/v1/jobs", `{"type":"email.send","queue":"mail"}`, mail...).wantStatus(201)
		a.post("/v1/jobs", `{"type":"email.send","queue":"other"}`).wantStatus(201)
		a.put("/v1/types/email.moved", `{"defaults":{"queue":"other"}}`).wantStatus(201)
		for _, allowed := range []string{"/v1/jobs/1", "/v1/jobs/1/logs", "/v1/jobs?queue=mail&type=email.send"} {
			a.get(allowed, mail...).wantStatus(200)
		}
		for _, denied := range []string{
			"/v1/jobs/2", "/v1/jobs/2/payload", "/v1/jobs", "/v1/jobs?queue=mail", "/v1/jobs?queue=mail,other&type=email.send",
			"/v1/queues/mail", "/v1/dead-letters", "/v1/runs", "/v1/agents",
		} {
			a.get(denied, mail...).wantProblem(403, "permission_denied")
		}
		for _, body := range []string{`{"type":"echo","queue":"mail"}`, `{"type":"email.send"}`, `{"type":"email.moved"}`} {
			a.post("/v1/jobs", body, mail...).wantProblem(403, "permission_denied")
			a.post("/v1/jobs/batch?atomic=true", "["+body+"]", mail...).wantProblem(403, "permission_denied")
			a.post("/v1/batches", `{"jobs":[`+body+`]}`, mail...).wantProblem(403, "permission_denied")
		}
		a.post("/v1/jobs/2/cancel", "", mail...).wantProblem(403, "permission_denied")
	})
}

func TestPrivilegedJobTypesMustBeListed(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for types, status := range map[string]int{``: 403, `,"types":["*"]`: 403, `,"types":["f*"]`: 403, `,"types":["file.*"]`: 201, `,"types":["file.put"]`: 201} {
			a.post("/v1/jobs", `{"type":"file.put","payload":{"path":"a","data":""}}`, a.signInAs("app", `{"role":"submitter","namespace":"default"`+types+`}`)...).wantStatus(status)
		}
	})
}

func TestTokenExpires(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.signInAs("ann", "viewer")
		var created api.CreatedToken
		if err := json.Unmarshal(a.post("/v1/tokens", `{"identity":"ann","expires_in":"1m"}`).body, &created); err != nil {
			t.Fatal(err)
		}
		a.get("/v1/jobs", "Authorization", "Bearer "+created.Secret).wantStatus(200)
		<-time.After(time.Minute)
		a.get("/v1/jobs", "Authorization", "Bearer "+created.Secret).wantProblem(401, "token_expired")
	})
}

func TestRolesDoNotOutliveTheirNamespace(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/namespaces/team", "").wantStatus(201)
		ann := a.signInAs("ann", `{"role":"admin","namespace":"team"}`)
		a.get("/v1/jobs?namespace=team", ann...).wantStatus(200)
		a.get("/v1/jobs?namespace=missing", ann...).wantProblem(403, "permission_denied")
		a.sendRequest("DELETE", "/v1/namespaces/team", "").wantStatus(204)
		a.put("/v1/namespaces/team", "").wantStatus(201)
		a.get("/v1/jobs?namespace=team", ann...).wantProblem(403, "permission_denied")
	})
}

func TestReservedIdentityNames(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/identities/file:ops", `{}`).wantProblem(400, "invalid_name")
		a.put("/v1/identities/group:sre", `{}`).wantStatus(201)
		a.post("/v1/tokens", `{"identity":"group:sre"}`).wantProblem(400, "invalid_value")
	})
}

func TestIdentityWithLongestNameCanWrite(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.post("/v1/jobs", `{"type":"echo"}`, a.signInAs(strings.Repeat("x", access.MaxNameBytes), "submitter")...).wantStatus(201)
	})
}
