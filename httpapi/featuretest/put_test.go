package featuretest

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// putCase describes a PUT route for TestEveryPut.
type putCase struct {
	target, body string
	// edit is a merge patch for the fetched resource. changes lists the other fields that it affects.
	edit, changes string
	// state is a request that gives the resource state that PUT must preserve.
	state string
	// part is set if the target belongs to another resource. If it has no GET route either, field
	// locates it in that resource.
	part  bool
	field []string
}

var putCases = map[string]putCase{
	"putAlert":    {target: "/v1/alerts/x", body: `{"channel":"c","events":["job.failed"]}`, edit: `{"group_wait":"7s"}`, state: `POST /v1/alerts/x/mute {"for":"1h"}`},
	"putChannel":  {target: "/v1/channels/x", body: `{"type":"webhook","url":"http://127.0.0.1:1","signing_secret":"S"}`, edit: `{"url":"http://127.0.0.1:2"}`},
	"putIdentity": {target: "/v1/identities/x", body: `{"roles":[{"role":"submitter","namespace":"default","queues":["q"]}]}`, edit: `{"description":"new"}`},
	"putLimit":    {target: "/v1/limits/x", body: `{"rate":{"n":1,"per":"1s"}}`, edit: `{"weight":2}`, state: `POST /v1/limits/x/pause`},
	"putSecret":   {target: "/v1/secrets/x", body: `{"value":"hunter2"}`, edit: `{"value":"hunter3"}`, changes: "value"},
	"putType": {
		target: "/v1/types/x", edit: `{"description":"new"}`, state: `POST /v1/types/x/pause`,
		body: `{"schema":true,"retention":"1h","defaults":{"retry":{"initial":"3s"},"concurrency":[{"key_from":"payload.a","limit":1}]},"error_rules":[{"match":"a","action":"fail"}]}`,
	},
	"putSchedule": {
		target: "/v1/schedules/x", edit: `{"description":"new"}`, changes: "run_as", state: `POST /v1/schedules/x/pause`,
		body: `{"expressions":"@daily","template":{"type":"echo","payload":{"a":"<b>","c":null},"unique":true,"fairness_key_from":"payload.a","concurrency":[{"key_from":"payload.a","limit":1}]}}`,
	},
	"putWorkflow":  {target: "/v1/workflows/x", body: `{"workflow":"x","steps":[{"job":"echo"}]}`, edit: `{"source":"{workflow: x, steps: [{log: a}]}"}`, changes: "steps version"},
	"setNamespace": {target: "/v1/namespaces/x", body: `{"description":"old"}`, edit: `{"description":null}`, state: `PUT /v1/namespaces/x/retention "1h"`},

	"setNamespaceQuotas":    {target: "/v1/namespaces/n/quotas", body: `{"agents":3}`, edit: `{"streams":4}`, part: true},
	"setNamespaceRetention": {target: "/v1/namespaces/n/retention", body: `"1h"`, edit: `{"failed":"2h"}`, part: true, field: []string{"retention"}},
	"setQueueRetention":     {target: "/v1/queues/x/retention", body: `"1h"`, edit: `{"failed":"2h"}`, part: true, field: []string{"retention"}},
	"putDesired":            {target: "/v1/agents/x/twin/desired", body: `{"a":1}`, edit: `{"b":2}`, part: true, field: []string{"desired", "state"}},
	"putReported":           {target: "/v1/agents/x/twin/reported", body: `{"a":1}`, edit: `{"b":2}`, part: true, field: []string{"reported", "state"}},
}

func TestEveryPut(t *testing.T) {
	t.Parallel()
	for _, rt := range httpapi.New(httpapi.Config{}).Internals().Routes {
		c, ok := putCases[rt.OperationID]
		switch {
		case rt.Method != http.MethodPut:
		case rt.OperationID == "uploadArtifact":
			t.Run(rt.OperationID, func(t *testing.T) { withAPI(t, testImmutablePut) })
		case ok:
			t.Run(rt.OperationID, func(t *testing.T) { withAPI(t, c.run) })
		default:
			t.Errorf("%s has no putCase", rt.Pattern)
		}
	}
}

func testImmutablePut(t *testing.T, a *testAPI) {
	created := a.put(emptyArtifactPath, "").wantStatus(201)
	wantSameJSON(t, a.get(created.header.Get("Location")).body, created.body)
	a.put(emptyArtifactPath, "").wantStatus(200)
	a.put(emptyArtifactPath, "", "If-None-Match", "*").wantStatus(400)
}

func (c putCase) run(t *testing.T, a *testAPI) {
	a.sendAll(`PUT /v1/namespaces/n ; PUT /v1/secrets/S {"value":"whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"} ; PUT /v1/channels/c ` + localWebhookJSON)
	const admin = `{"role":"admin","namespace":"*"}`
	ann := a.signInAs("ann", admin)
	bob := a.signInAs("bob", admin)
	save := func(status int, body string, headers ...string) http.Header {
		t.Helper()
		r := a.put(c.target, body, headers...).wantStatus(status)
		wantSameJSON(t, r.body, c.get(a).body)
		return r.header
	}
	if c.part {
		save(200, c.body, ann...)
	} else {
		a.put(c.target, c.body, "If-Match", "*").wantProblem(412, "precondition_failed")
		if got := save(201, c.body, append(ann, "If-None-Match", "*")...).Get("Location"); got != c.target {
			t.Errorf("got Location %q, want %q", got, c.target)
		}
	}
	a.put(c.target, c.body, "If-None-Match", "*").wantProblem(412, "precondition_failed")
	a.sendAll(c.state)

	fetched := c.fetch(a)
	etag := save(200, string(fetched), bob...).Get("ETag")
	wantSameJSON(t, c.fetch(a), fetched)
	if c.field == nil {
		a.get(c.target, "If-None-Match", etag).wantStatus(304)
	}
	if isFreeForm := slices.Contains(c.field, "state"); !isFreeForm {
		a.put(c.target, patched(fetched, `{"revison":1}`)).wantProblem(400, "unknown_field")
	}

	edited := patched(fetched, c.edit)
	save(200, edited, append(bob, "If-Match", etag)...)
	wantSameJSON(t, c.fetch(a), []byte(edited), strings.Fields("revision updated_at updated_by "+c.changes)...)
	a.put(c.target, string(c.fetch(a).MergePatch(job.JSON(c.edit))), "If-Match", etag).wantProblem(412, "precondition_failed")
	if !c.part {
		a.sendRequest(http.MethodDelete, c.target, "", "If-Match", etag).wantProblem(412, "precondition_failed")
	}
}

func (c putCase) get(a *testAPI) *testResponse {
	if c.field != nil {
		return a.get(path.Dir(c.target)).wantStatus(200)
	}
	return a.get(c.target).wantStatus(200)
}

func (c putCase) fetch(a *testAPI) job.JSON { return jsonAt(a.t, c.get(a).body, c.field...) }

func jsonAt(t testing.TB, value []byte, names ...string) job.JSON {
	t.Helper()
	for _, name := range names {
		var object map[string]json.RawMessage
		if err := json.Unmarshal(value, &object); err != nil {
			t.Fatal(err)
		}
		value = object[name]
	}
	return value
}

func patched(object []byte, patch string) string {
	return string(job.JSON(object).MergePatch(job.JSON(patch)))
}

func wantSameJSON(t *testing.T, got, want job.JSON, except ...string) {
	t.Helper()
	for _, name := range except {
		remove := job.JSON(`{"` + name + `":null}`)
		got = got.MergePatch(remove)
		want = want.MergePatch(remove)
	}
	if !rest.SameJSON(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFetchedResourceKeepsItsIdentity(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.sendAll(`PUT /v1/channels/c ` + localWebhookJSON)
		ann := a.signInAs("ann", "operator")
		bob := a.signInAs("bob", "operator")
		root := a.signInAs("root", "admin")
		for _, c := range []putCase{putCases["putAlert"], putCases["putSchedule"], putCases["putWorkflow"]} {
			fetched := a.put(c.target, c.body, ann...).wantStatus(201).body
			a.put(c.target, string(fetched), bob...).wantStatus(200)
			a.put(c.target, patched(fetched, c.edit), bob...).wantStatus(403)
			a.put(c.target, patched(fetched, c.edit), root...).wantStatus(200)
			wantSameJSON(t, jsonAt(t, c.fetch(a), "run_as"), job.JSON(`"ann"`))
			a.put(c.target, patched(fetched, `{"run_as":"bob"}`), bob...).wantStatus(200)
			wantSameJSON(t, jsonAt(t, c.fetch(a), "run_as"), job.JSON(`"bob"`))
		}
	})
}

func TestNarrowedOperatorPutsBackUnchanged(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		ann := a.signInAs("ann", "operator")
		app := a.signInAs("app", `{"role":"operator","namespace":"default","types":["echo"]}`, `{"role":"operator","namespace":"default","workflows":["x"]}`)
		other := a.signInAs("other", mailOperatorRole, "viewer")
		for _, c := range []putCase{putCases["putSchedule"], putCases["putWorkflow"]} {
			for _, author := range [][]string{nil, ann} {
				fetched := a.put(c.target, c.body, author...).wantStatus(201).body
				a.put(c.target, string(fetched), other...).wantPermissionDenied()
				a.put(c.target, string(fetched), app...).wantStatus(200)
				wantSameJSON(t, c.fetch(a), fetched)
				a.sendAll("DELETE " + c.target)
			}
		}
	})
}

func TestFetchedScheduleKeepsFollowingItsType(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const target = "/v1/schedules/s"
		a.sendAll(`PUT /v1/types/x {"defaults":{"queue":"old","timeout":"1s"}}`)
		fetched := a.put(target, `{"expressions":"@daily","template":{"type":"x"}}`).body
		a.put(target, patched(fetched, `{"template":{"timeout":"2s"}}`)).wantStatus(200)
		a.sendAll(`PUT /v1/types/x {"defaults":{"queue":"new","timeout":"3s"}}`)
		want := jsonAt(t, fetched, "template").MergePatch(job.JSON(`{"queue":"new","timeout":"2s"}`))
		wantSameJSON(t, jsonAt(t, a.get(target).body, "template"), want)
	})
}

func TestPutNeverChangesAPause(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		c := putCases["putSchedule"]
		outdated := a.put(c.target, c.body).body
		a.put(c.target, patched(outdated, `{"paused":true}`)).wantProblem(400, "read_only_field")
		a.sendAll(c.state)
		a.put(c.target, patched(c.fetch(a), `{"paused":false}`)).wantProblem(400, "read_only_field")
		a.put(c.target, patched(outdated, c.edit)).wantStatus(200)
		wantSameJSON(t, jsonAt(t, c.fetch(a), "paused"), job.JSON("true"))
	})
}
