package featuretest

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/internal/model"
)

func TestListedRunWithoutStepsHasAnEmptyArray(t *testing.T) {
	t.Parallel()
	if text, err := json.Marshal(runapi.StepsWithoutOutputs(nil)); err != nil || string(text) != "[]" {
		t.Errorf("steps = %s, %v; want []", text, err)
	}
}

func TestDeeplyNestedValuesCannotEnterARun(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		deep := strings.Repeat("[", job.MaxJSONDepth+1) + strings.Repeat("]", job.MaxJSONDepth+1)
		a.post("/v1/runs/1/steps/s/approve", `{"form":`+deep+`}`).wantProblem(400, "too_deep")
		a.post("/v1/runs/1/steps/s/reject", `{"form":`+deep+`}`).wantProblem(400, "too_deep")
		a.post("/v1/runs/1/signals/s", deep).wantProblem(400, "too_deep")
		a.post("/v1/runs/1/signals/s", "1", "Idempotency-Key", "k").wantProblem(400, "invalid_header")
	})
}

func TestResponseToADroppedRetryExplainsWhy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newReplayAPI(t)
		a.sendAll(`PUT /v1/workflows/d {"workflow":"d","concurrency":{"limit":1,"when_full":"drop"},"steps":[{"wait":"go"}]} ; ` +
			`POST /v1/workflows/d/runs ; POST /v1/runs/7/cancel ; POST /v1/workflows/d/runs`)
		var run api.Run
		a.sendLine(`POST /v1/runs/7/retry`).wantStatus(200).decode(&run)
		if run.State != job.RunCancelled || run.Error == nil || !strings.HasPrefix(run.Reason, "dropped because run 8 is active") {
			t.Errorf("status = %+v, want a retry that was dropped because of run 8", run.RunStatus)
		}
	})
}

func TestRunViewShowsUnprocessedRollback(t *testing.T) {
	r := &model.Run{Inbox: []model.RunMessage{{Kind: model.RunCompensate}}}
	r.State, r.FinishedAt = job.RunCompleted, 1
	if view := runapi.RunView(r); view.State != job.RunCompensating || view.FinishedAt != 0 {
		t.Errorf("got a run that is %s and finished at %d, want an unfinished rollback", view.State, view.FinishedAt)
	}
}
