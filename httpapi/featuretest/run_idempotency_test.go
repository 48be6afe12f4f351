package featuretest

import (
	"net/http"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// requireNewInput stores a version of the workflow "w" that rejects the input of earlier runs.
func requireNewInput(a *testAPI) {
	const source = "{workflow: w, input: {added: {type: string}}, triggers: [{webhook: {name: hook}}], steps: [{job: one}]}"
	a.sendRequest(http.MethodPut, "/v1/workflows/w", source, "Content-Type", "application/yaml").wantStatus(http.StatusOK)
}

func TestRepeatedStartReturnsTheRunAfterTheWorkflowChanged(t *testing.T) {
	t.Parallel()
	deleteWorkflow := func(a *testAPI, runs ...job.ID) {
		for _, id := range runs {
			a.propose(&command.AdvanceRun{Run: id, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunCompleted}, RunEnded: true}})
		}
		a.sendRequest(http.MethodDelete, "/v1/workflows/w", "").wantStatus(http.StatusNoContent)
	}
	addVersion := func(a *testAPI, _ ...job.ID) { requireNewInput(a) }
	for _, tt := range []struct {
		name, fields string
		change       func(*testAPI, ...job.ID)
		// status and code are the error expected for a new request, as opposed to a retry of the
		// original request.
		status int
		code   string
	}{
		{"old version", `"version":1,"input":{"ref":"a"}`, addVersion, http.StatusConflict, "old_version_not_allowed"},
		{"new input schema", `"input":{"ref":"a"}`, addVersion, http.StatusBadRequest, "invalid_input"},
		{"deleted workflow", `"input":{"ref":"a"}`, deleteWorkflow, http.StatusNotFound, "workflow_not_found"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				a := newWebhookAPI(t, "webhook: {name: hook}")
				const path, requestID = "/v1/workflows/w/runs", "0123456789abcdef0123456789abcdef"
				body := "{" + tt.fields + "}"
				var byKey, byRequestID, again api.Run
				a.post(path, body, "Idempotency-Key", "k").wantStatus(http.StatusCreated).decode(&byKey)
				a.post(path, body, "Orrery-Request-Id", requestID).wantStatus(http.StatusCreated).decode(&byRequestID)
				tt.change(a, byKey.ID, byRequestID.ID)

				if a.post(path, body, "Idempotency-Key", "k").wantStatus(http.StatusOK).decode(&again); again.ID != byKey.ID {
					t.Errorf("the same key returned run %d, want %d", again.ID, byKey.ID)
				}
				if a.post(path, body, "Orrery-Request-Id", requestID).wantStatus(http.StatusCreated).decode(&again); again.ID != byRequestID.ID {
					t.Errorf("the same request ID returned run %d, want %d", again.ID, byRequestID.ID)
				}
				a.post(path, body, "Idempotency-Key", "new").wantProblem(tt.status, tt.code)
				a.post(path, `{"input":{"ref":"b"}}`, "Idempotency-Key", "k").wantProblem(http.StatusUnprocessableEntity, "idempotency_key_reused")

				var bulk api.StartRunsResult
				a.post(path+"/batch", `[{"idempotency_key":"new",`+tt.fields+`},{"idempotency_key":"k",`+tt.fields+`}]`).wantStatus(http.StatusOK).decode(&bulk)
				if bulk.Runs[0].Problem == nil || bulk.Runs[1].ID != byKey.ID || !bulk.Runs[1].Existing {
					t.Errorf("got %+v, want a rejection and the existing run %d", bulk.Runs, byKey.ID)
				}
			})
		})
	}
}

func TestRepeatedWebhookDeliveryReturnsTheRunAfterTheWorkflowChanged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newWebhookAPI(t, `webhook: {name: hook}, input: "${{ body }}"`)
		deliver := func(id string) *testResponse { return a.post("/v1/hooks/hook", `{"ref":"a"}`, "webhook-id", id) }
		var first, again api.WebhookResult
		deliver("1").wantStatus(http.StatusAccepted).decode(&first)
		requireNewInput(a)
		if deliver("1").wantStatus(http.StatusAccepted).decode(&again); again.Run != first.Run || !again.Existing {
			t.Errorf("got %+v, want the existing run %d", again, first.Run)
		}
		deliver("2").wantProblem(http.StatusBadRequest, "invalid_webhook")
	})
}

func TestIdempotencyKeysOfTriggersAreReserved(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newWebhookAPI(t, "webhook: {name: hook}")
		for _, key := range []string{"webhook/hook/1", "trigger/w/t/7.0"} {
			a.post("/v1/workflows/w/runs", `{}`, "Idempotency-Key", key).wantProblem(http.StatusBadRequest, "invalid_value")
		}
	})
}
