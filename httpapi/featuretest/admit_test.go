package featuretest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/callapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	argvJobTypeJSON    = `{"schema":{"type":"object","properties":{"argv":{"const":["false"]}}}}`
	validArgvPayload   = `{"argv":["false"]}`
	invalidArgvPayload = `{"argv":["echo"]}`
)

// TestAdmission sends payloads through every route that creates a job, edits a job or calls an
// agent.
func TestAdmission(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		// Create one schedule with an invalid payload and one with a valid payload. Do this before the
		// job type has a schema, which would reject the invalid one.
		payloads := []string{invalidArgvPayload, validArgvPayload}
		for i, payload := range payloads {
			a.sendRequest(http.MethodPut, fmt.Sprint("/v1/schedules/old", i), `{"expressions":"@daily","template":{"type":"echo","payload":`+payload+`}}`).wantStatus(201)
		}
		a.sendRequest(http.MethodPut, "/v1/types/echo", argvJobTypeJSON).wantStatus(201)
		waiting := a.submitJob()

		for _, tt := range []struct {
			// The target and body fields may contain placeholders: $P is the payload, $S is the
			// schedule with that payload, $W is a waiting job and $D is a job in the dead-letter queue.
			method, target, body string
			headers              []string
		}{
			{"POST", "/v1/jobs", `{"type":"echo","payload":$P}`, nil},
			{"POST", "/v1/jobs", `{"type":"echo","payload":$P,"unique":{"by":["type"],"on_conflict":"replace"}}`, nil},
			{"POST", "/v1/jobs", `{"type":"echo","payload":$P,"debounce":{"wait":"1h"}}`, nil},
			{"POST", "/v1/jobs", `{"type":"echo","payload":$P,"collect":{"wait":"1h"}}`, nil},
			{"POST", "/v1/jobs/batch", `[{"type":"echo","payload":$P}]`, nil},
			{"POST", "/v1/jobs/batch?atomic=true", `[{"type":"echo","payload":$P}]`, nil},
			{"POST", "/v1/batches", `{"jobs":[{"type":"echo","payload":$P}]}`, nil},
			{"POST", "/v1/batches", `{"on_complete":{"type":"echo","payload":$P}}`, nil},
			{"PUT", "/v1/schedules/new", `{"expressions":"@daily","template":{"type":"echo","payload":$P}}`, nil},
			{"POST", "/v1/schedules/$S/run", ``, nil},
			{"POST", "/v1/schedules/$S/backfill", `{"from":"2020-01-01T00:00:00Z","to":"2020-01-03T00:00:00Z"}`, nil},
			{"PATCH", "/v1/jobs/$W", `{"payload":$P}`, nil},
			{"POST", "/v1/dead-letters/retry", `{"ids":[$D],"payload":$P}`, nil},
			{"POST", "/v1/dead-letters/retry", `{"filter":{},"payload":$P}`, nil},
			{"POST", "/v1/agents/a2/call/echo", `$P`, nil},
			{"POST", "/v1/call/echo", `$P`, nil},
		} {
			dead := a.createDeadLetter()
			for i, payload := range payloads {
				expand := strings.NewReplacer("$P", payload, "$S", fmt.Sprint("old", i), "$W", waiting.String(), "$D", dead.String()).Replace
				before := a.node.proposedCount()
				r := a.sendRequest(tt.method, expand(tt.target), expand(tt.body), tt.headers...)
				rejected := strings.Contains(string(r.body), "invalid_payload")
				if payload == validArgvPayload && (rejected || r.status >= 300) || payload != validArgvPayload && (!rejected || a.node.proposedCount() != before) {
					t.Errorf("%s %s %s: %d %s", tt.method, expand(tt.target), expand(tt.body), r.status, r.body)
				}
			}
		}

		a.sendRequest(http.MethodPatch, "/v1/jobs/"+waiting.String(), `{"payload_bytes":"AA=="}`).wantProblem(400, "invalid_payload")
		a.post("/v1/agents/a2/call/echo", invalidArgvPayload, "Content-Type", rest.MediaBinary).wantProblem(400, "invalid_payload")
		a.post("/v1/agents/a2/call/echo?input=true", "", callapi.PayloadHeader, invalidArgvPayload).wantProblem(400, "invalid_payload")
	})
}

func TestAdmissionOfWorkflowCall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		a.sendRequest(http.MethodPut, "/v1/types/echo", argvJobTypeJSON).wantStatus(201)
		_, err := a.ExecuteCallStep(t.Context(), "", &workflow.Call{Type: "echo", Payload: job.JSON(invalidArgvPayload), Timeout: job.Minute})
		if err == nil || err.Kind != "invalid_payload" {
			t.Errorf("got %+v", err)
		}
	})
}

func TestAdmissionOfBulkEdit(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.sendRequest(http.MethodPut, "/v1/types/echo", argvJobTypeJSON).wantStatus(201)
		a.startOperationsService()
		untyped := func(s *model.Spec) { s.Type = "other" }
		for _, tt := range []struct {
			action string
			create func(...func(*model.Spec)) job.ID
		}{{"set", a.submitJob}, {"retry", a.createDeadLetter}} {
			checked, free := tt.create(), tt.create(untyped)
			var o api.Operation
			a.post("/v1/operations", `{"action":"`+tt.action+`","filter":{},"set":{"payload":`+invalidArgvPayload+`}}`).wantStatus(202).decode(&o)
			a.get("/v1/operations/" + o.ID.String() + "?wait=1m").wantStatus(200).decode(&o)
			if o.State != job.OperationCompleted || o.Done != 1 || o.Failed != 1 || o.Errors[0].Job != checked || !strings.Contains(o.Errors[0].Message, "payload/argv") {
				t.Errorf("%s: %+v", tt.action, o)
			}
			for id, want := range map[job.ID]string{checked: "", free: invalidArgvPayload} {
				if got := a.get("/v1/jobs/" + id.String()).job().Payload; string(got) != want {
					t.Errorf("%s: job %d has payload %s, want %s", tt.action, id, got, want)
				}
			}
		}
	})
}

func TestRejectedDeadLetterRetryChangesNothing(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.sendRequest(http.MethodPut, "/v1/types/echo", argvJobTypeJSON).wantStatus(201)
		// The retry processes jobs in chunks. The test needs the invalid job to be in a later chunk,
		// so fill the first chunk with large jobs.
		var ids []string
		for size := 0; size < rest.MaxPageBytes; size += job.MaxPayloadBytes {
			ids = append(ids, a.createDeadLetter(func(s *model.Spec) { s.Type, s.PayloadBytes = "other", make([]byte, job.MaxPayloadBytes) }).String())
		}
		ids = append(ids, a.createDeadLetter().String())
		before := a.node.proposedCount()
		a.post("/v1/dead-letters/retry", `{"ids":[`+strings.Join(ids, ",")+`],"payload":`+invalidArgvPayload+`}`).wantProblem(400, "invalid_payload")
		if a.node.proposedCount() != before {
			t.Error("some jobs were retried")
		}
	})
}

func TestNoEditChangesComputedKey(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.startOperationsService()
		id := a.post("/v1/jobs", `{"type":"keyed","delay":"1h","payload":{"tenant":"a"},"concurrency":[{"key_from":"queue + payload.tenant","limit":1}]}`).job().ID
		path := "/v1/jobs/" + id.String()
		a.sendRequest(http.MethodPatch, path, `{"payload":{"tenant":"b"}}`).wantProblem(400, "key_changed")
		a.sendRequest(http.MethodPatch, path, `{"payload":{"tenant":"a","n":1}}`).wantStatus(200)

		var o api.Operation
		a.post("/v1/operations", `{"action":"set","filter":{},"set":{"queue":"other"}}`).wantStatus(202).decode(&o)
		a.get("/v1/operations/" + o.ID.String() + "?wait=1m").wantStatus(200).decode(&o)
		if o.Done != 0 || o.Failed != 1 {
			t.Errorf("bulk edit: got %+v, want 0 done and 1 failed", o)
		}

		dead := a.createDeadLetter(func(s *model.Spec) { s.KeyExpressions = []string{"queue"} })
		a.post("/v1/dead-letters/retry", `{"ids":[`+dead.String()+`],"queue":"other"}`).wantProblem(400, "key_changed")
	})
}
