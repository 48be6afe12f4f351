package featuretest

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
)

// wantAudit checks the entries that a query of the audit log returns, oldest first.
func (a *testAPI) wantAudit(query string, headers []string, want ...string) *api.AuditList {
	a.t.Helper()
	var list api.AuditList
	if err := json.Unmarshal(a.get("/v1/audit?"+query, headers...).wantStatus(200).body, &list); err != nil {
		a.t.Fatal(err)
	}
	var got []string
	for _, e := range slices.Backward(list.Entries) {
		got = append(got, strings.Join([]string{e.Action, e.Target, e.Result}, " "))
	}
	if !slices.Equal(got, want) {
		a.t.Fatalf("%s: got entries %q, want %q", query, got, want)
	}
	return &list
}

func TestAuditRecordsChangesButNotSubmissions(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ops := a.signInAs("ops", "operator")
		a.post("/v1/jobs", `{"type":"echo","payload":"canary"}`, ops...).wantStatus(201)
		a.get("/v1/jobs/1", ops...).wantStatus(200)
		a.post("/v1/jobs", `{"type":"exec","payload":{"argv":["canary"]}}`, ops...).wantStatus(201)
		for range 2 { // the second request is replayed
			a.post("/v1/jobs/1/cancel", `{"reason":"canary"}`, slices.Concat(ops, []string{"Orrery-Request-Id", "r1"})...).wantStatus(200)
		}
		a.put("/v1/namespaces/team", `{}`, ops...).wantStatus(403)
		want := []string{"createPrivilegedJob /v1/jobs/2 ok", "cancelJob /v1/jobs/1/cancel ok", "setNamespace /v1/namespaces/team denied"}
		for _, e := range a.wantAudit("identity=ops", nil, want...).Entries {
			if e.TokenID == "" || e.Address == "" || e.Time == 0 {
				t.Errorf("entry %+v lacks a token ID, address or time", e)
			}
		}
		first := a.wantAudit("identity=ops&limit=2", nil, want[1:]...)
		a.wantAudit("identity=ops&limit=2&cursor="+first.NextCursor, nil, want[0])
		a.wantAudit("category=admin", nil, "putIdentity /v1/identities/ops ok", "createToken /v1/tokens ok")
		a.wantAudit("until=1h", nil)
		export := string(a.get("/v1/audit", "Accept", "application/x-ndjson").wantStatus(200).body)
		if strings.Count(export, "\n") != 5 || strings.Contains(export, "canary") || strings.Contains(export, strings.TrimPrefix(ops[1], "Bearer ")) {
			t.Errorf("got export %s, want 5 lines without bodies or tokens", export)
		}
	})
}

func TestNamespaceAdminReadsOnlyOwnAuditEntries(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/namespaces/team", `{}`).wantStatus(201)
		admin := a.signInAs("admin", `{"role":"admin","namespace":"team"}`)
		a.put("/v1/types/other", `{}`)
		a.put("/v1/types/own?namespace=team", `{}`)
		a.wantAudit("namespace=team", admin, "putType /v1/types/own ok")
		a.wantAudit("", slices.Concat(admin, []string{job.NamespaceHeader, "team"}), "putType /v1/types/own ok")
		for _, query := range []string{"", "?namespace=*", "?namespace=default"} {
			a.get("/v1/audit"+query, admin...).wantProblem(403, "permission_denied")
		}
		a.get("/v1/audit?namespace=default", a.signInAs("ops", "operator")...).wantProblem(403, "permission_denied")
	})
}

func TestAuditRecordsMergedSubmissions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, field := range []string{`"debounce":{"key":"k","wait":"1m"}`, `"unique":{"on_conflict":"replace"}`, `"collect":{"key":"k","wait":"1m","max":9}`} {
			a := newTestAPI(t)
			a.put("/v1/types/exec", `{"schema":{}}`).wantStatus(201) // the built-in rules reject collect
			body := `{"type":"exec","payload":{"argv":["true"]},` + field + `}`
			a.post("/v1/jobs", body).wantStatus(201)
			a.post("/v1/jobs", body, a.signInAs("ops", "operator")...).wantStatus(200)
			a.wantAudit("identity=ops", nil, "changePrivilegedJob /v1/jobs/1 ok")
		}
	})
}

func TestAuditRecordsDeniedCallbackAndItsRetry(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/secrets/S", `{"value":"hush-hush"}`).wantStatus(201)
		a.post("/v1/batches", `{"open":true,"on_success":{"type":"echo","secrets":["S"]}}`, a.signInAs("ann", "operator")...).wantStatus(201)
		ann := a.signInAs("ann", "submitter")
		a.post("/v1/batches/1/close", "").wantStatus(200)
		a.post("/v1/jobs/2/retry", "", ann...).wantPermissionDenied()
		a.wantAudit("identity=ann", nil, "useSecrets /v1/jobs/2 denied", "retryJob /v1/jobs/2/retry denied")
		a.post("/v1/jobs/2/retry", "", a.signInAs("ops", "operator")...).wantStatus(200)
		a.wantAudit("identity=ops", nil, "useSecrets /v1/jobs/2 ok", "retryJob /v1/jobs/2/retry ok")
	})
}

func TestAuditLimitsDenials(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann, bob := a.signInAs("ann", "viewer"), a.signInAs("bob", "viewer")
		for range 30 {
			a.post("/v1/jobs", `{"type":"echo"}`, ann...).wantStatus(403)
		}
		a.post("/v1/jobs", `{"type":"echo"}`, bob...).wantStatus(403)
		a.wantAudit("result=denied", nil, slices.Repeat([]string{"submitJob /v1/jobs denied"}, 11)...)
	})
}

func TestAuditOmitsTokenInURL(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann := a.signInAs("ann", "viewer")
		a.get("/v1/identities/"+strings.TrimPrefix(ann[1], "Bearer "), ann...).wantStatus(403)
		a.wantAudit("identity=ann", nil, "getIdentity /v1/identities/(token) denied")
		if got := rest.URLPathAttr("/v1/tokens/" + strings.TrimPrefix(ann[1], "Bearer ")).Value.String(); got != "/v1/tokens/(token)" {
			t.Errorf("the log shows the path %s", got)
		}
	})
}

func TestAuditRecordsClusterActions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.Cluster = newFakeCluster() })
		a.post("/v1/cluster/snapshot", "").wantStatus(200)
		a.wantAudit("", nil, "takeSnapshot /v1/cluster/snapshot ok")
	})
}

func TestAuditRecordsCalls(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		ops := a.signInAs("ops", "operator")
		for _, path := range []string{"agents/a1/call/echo", "agents/a1/call/echo", "agents/a2/call/exec", "agents/a2/call/exec", "call/exec?target=all"} {
			a.post("/v1/"+path, `{"command":"true"}`, ops...).wantStatus(200)
		}
		a.wantAudit("identity=ops", nil, "call /v1/agents/a1 started", "call /v1/agents/a2 started", "call /v1/agents/a2 ok",
			"call /v1/agents/a2 started", "call /v1/agents/a2 ok", "call /v1/agents started", "call /v1/agents ok")
		e := a.wantAudit("result=started&limit=1", nil, "call /v1/agents started").Entries[0]
		if len(e.Changes) != 1 || !slices.Contains(e.Changes[0].Added, "a2") {
			t.Errorf("got changes %v, want the called agents", e.Changes)
		}

		a.node.failProposals(job.ErrNotLeader)
		a.post("/v1/agents/a1/call/exec", `{"command":"true"}`, ops...).wantStatus(200)
	})
}

func TestAuditRecordsDirectCommands(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const fileSecret = "canary's=file+token"
		a := newCallTestAPI(t, func(c *httpapi.Config) { c.Tokens = tokenset.New(token.Token{Name: "ci", Secret: fileSecret}) })
		admin := []string{"Authorization", "Bearer " + fileSecret}
		secret := "orr_api_" + strings.Repeat("s", 26)
		padding := strings.Repeat("x", 240)
		for _, c := range []struct {
			path, body, want string
			headers, fields  []string
		}{
			{path: "agents/a1/call/exec", body: `{"argv":["rm","a b"],"stdin":"canary","env":{"A":"canary"}}`, want: "rm 'a b'", fields: []string{"env", "stdin"}},
			{path: "call/exec", body: `{"argv":["/usr/bin/bash","-c","uptime"],"raw":true,"keep_background":true}`, want: "uptime"},
			{path: "call/exec", body: `{"argv":["/tmp/x/sh","-c","uptime"]}`, want: "/tmp/x/sh -c uptime"},
			{path: "call/exec", body: `{"argv":["./sh","-c","uptime"]}`, want: "./sh -c uptime"},
			{path: "call/exec", body: `{"argv":["echo","` + fileSecret + `"]}`, want: "echo '(token)'"},
			{path: "call/exec", body: `{"argv":["sh","-c","` + padding + ` -p` + fileSecret + `;id"]}`, want: padding + " -p(token);id"},
			{path: "call/exec?target=all", body: `{"argv":["sh","-c","true #\necho ran\r"]}`, want: `true #\necho ran\r`},
			{path: "call/exec", body: `{"argv":["id"]}`, headers: []string{"Content-Type", "application/octet-stream"}, want: "id"},
			{path: "call/exec", body: `{"argv":["` + padding + `=` + secret + `"]}`, want: "'" + padding + "=(token)'"},
			{path: "call/exec", body: `{"argv":["` + padding + padding + `"]}`, want: padding + padding[:16] + "…"},
		} {
			a.post("/v1/"+c.path, c.body, slices.Concat(admin, c.headers)...).wantStatus(200)

			body := a.get("/v1/audit?result=started&limit=1", admin...).wantStatus(200).body
			var list api.AuditList
			if err := json.Unmarshal(body, &list); err != nil {
				t.Fatal(err)
			}
			e := list.Entries[0]
			hasCommand := len(e.Changes) > 0 && slices.Equal(e.Changes[0].Added, []string{c.want})
			hasSummary := strings.HasPrefix(e.Detail, "type exec; command "+c.want[:min(len(c.want), 200)])
			if !hasCommand || !hasSummary || strings.Contains(string(body), "canary") || strings.Contains(string(body), "orr_") {
				t.Errorf("got %s, want the command %q", body, c.want)
			}

			var fields []string
			for _, change := range e.Changes {
				if change.Field == "request.fields" {
					fields = change.Added
				}
			}
			if !slices.Equal(fields, c.fields) {
				t.Errorf("got %s, want the fields %q", body, c.fields)
			}
		}
	})
}

func TestAnonymousDenialsBelongToTheRequestedNamespace(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/namespaces/team", `{}`).wantStatus(201)
		a.get("/v1/schedules/a?namespace=team", "Authorization", "Bearer orr_api_revoked").wantStatus(401)
		a.get("/v1/schedules/b", "Authorization", "Bearer orr_api_revoked", job.NamespaceHeader, "team").wantStatus(401)
		a.get("/v1/schedules/c?namespace=typo", "Authorization", "Bearer orr_api_revoked").wantStatus(401)
		a.enroll(a.createJoinToken("team", `{"grant":{"ids":["web"]}}`).Secret, "db", "k").wantStatus(403)
		a.wantAudit("result=denied&namespace=default", nil)
		a.wantAudit("result=denied&namespace=team", nil, "getSchedule /v1/schedules/a denied", "getSchedule /v1/schedules/b denied", "enrollAgent /v1/enrollments/db denied")
	})
}

func TestAuditEntriesNeedNoOtherRows(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		ops := a.signInAs("ops", "admin")
		a.signInAs("robot", "operator")
		a.createDeadLetter(func(s *model.Spec) { s.Type, s.Payload = "exec", job.JSON(`{"argv":["id"]}`) })
		a.post("/v1/batches", `{"description":"import","open":true}`).wantStatus(201)
		a.saveWorkflowAs(nil, "deploy", `steps: [{job: echo}]`).wantStatus(201)
		a.post("/v1/workflows/deploy/runs", "").wantStatus(201)
		a.put("/v1/namespaces/team", `{}`).wantStatus(201)
		var token api.CreatedToken
		a.post("/v1/tokens", `{"identity":"robot"}`).decode(&token)

		a.post("/v1/jobs/1/retry?namespace=team", "").wantStatus(404)
		if got := string(a.get("/v1/audit?namespace=team").body); strings.Contains(got, "exec") {
			t.Errorf("an entry describes another namespace's job: %s", got)
		}
		for _, tt := range []struct {
			client                          []string
			method, path, body, query, want string
		}{
			{a.signInAs("ann", submitterOfMailQueue), "GET", "jobs/1", "", "getJob", "exec"},
			{a.signInAs("eve", "submitter"), "POST", "jobs", `{"type":"exec","payload":{"argv":["id"]}}`, "submitJob", "exec"},
			{ops, "POST", "dead-letters/retry", `{"ids":[1]}`, "retryPrivilegedJob&identity=ops", "type exec"},
			{ops, "PATCH", "jobs/1", `{"queue":"prod"}`, "changePrivilegedJob&identity=ops", "queue prod"},
			{ops, "POST", "jobs/1/cancel", "", "cancelJob", "type exec"},
			{ops, "DELETE", "jobs/1", "", "deleteJob", "type exec"},
			{ops, "POST", "batches/2/cancel", "", "cancelBatch", "import"},
			{ops, "POST", "runs/3/cancel", "", "cancelRun", "workflow deploy"},
			{ops, "POST", "operations", `{"action":"cancel","filter":{"type":"mail"}}`, "startOperation", "type=mail"},
			{ops, "PUT", "schedules/s", `{"expressions":["@daily"],"run_as":"robot","template":{"type":"exec","payload":{"argv":["id"]}}}`, "putSchedule", "robot"},
			{a.signInAs("bob", "operator"), "POST", "schedules/s/run", "", "createPrivilegedJob&identity=bob", "schedule s"},
			{ops, "POST", "rollouts", `{"match":"env=prod","command":["id"]}`, "startRollout", "env=prod"},
			{ops, "POST", "agents/cordon?selector=env=test", "", "cordonAgents", "agents a3"},
			{ops, "PATCH", "agents/a3", `{"server_labels":{"tier":"3"}}`, "patchAgent", "tier=3"},
			{ops, "POST", "join-tokens", `{"grant":{"labels":{"tier":"3"}}}`, "createJoinToken", "tier=3"},
			{nil, "DELETE", "tokens/" + token.ID, "", "revokeToken", "robot"},
		} {
			response := a.sendRequest(tt.method, "/v1/"+tt.path, tt.body, tt.client...)
			if got := string(a.get("/v1/audit?limit=1&action=" + tt.query).body); !strings.Contains(got, tt.want) {
				t.Errorf("%s: got %s, want %q; the response was %s", tt.path, got, tt.want, response.body)
			}
		}
	})
}
