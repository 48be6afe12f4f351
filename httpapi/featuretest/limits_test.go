package featuretest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler"
)

func TestLimits(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		limit := func(r *testResponse) (l api.Limit) {
			t.Helper()
			r.decode(&l)
			return l
		}
		a.get("/v1/limits/k").wantProblem(http.StatusNotFound, "limit_not_found")
		l := limit(a.put("/v1/limits/k", `{"concurrency":2,"weight":3}`).wantStatus(http.StatusCreated))
		if !l.Declared || l.Concurrency != 2 || l.Weight != 3 {
			t.Errorf("%+v", l)
		}
		if l = limit(a.patch("/v1/limits/k", `{"concurrency":null,"rate":{"n":5,"per":"1s"}}`).wantStatus(http.StatusOK)); l.Concurrency != 0 || l.Rate.N != 5 || l.Weight != 3 {
			t.Errorf("%+v", l)
		}
		a.keyUsage.keyUsages = []api.KeyUsage{{Key: "k", RunningUnits: 1}, {Key: "named", Waiting: 2}}
		var list api.LimitList
		a.get("/v1/limits").wantStatus(http.StatusOK).decode(&list)
		if len(list.Limits) != 2 || list.Limits[0].Usage.RunningUnits != 1 || list.Limits[1].Key != "named" || list.Limits[1].Declared {
			t.Errorf("%+v", list)
		}
		a.sendRequest("DELETE", "/v1/limits/k", "", "If-Match", `"1"`).wantProblem(http.StatusPreconditionFailed, "precondition_failed")
		a.sendRequest("DELETE", "/v1/limits/k", "").wantStatus(http.StatusNoContent)
		a.sendRequest("DELETE", "/v1/limits/k", "").wantProblem(http.StatusNotFound, "limit_not_found")
		a.put("/v1/limits/system", `{"weight":1}`).wantProblem(http.StatusBadRequest, "invalid_name")
	})
}

func TestPauseLimit(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		limit := func(target, body string) (l api.Limit) {
			t.Helper()
			a.post(target, body).wantStatus(http.StatusOK).decode(&l)
			return l
		}
		if l := limit("/v1/limits/tenant:*/pause", `{"reason":"moving","for":"1h"}`); l.Declared || l.Paused.Reason != "moving" || l.Paused.Until == 0 {
			t.Errorf("%+v", l)
		}
		a.get("/v1/limits/tenant:*").wantStatus(http.StatusOK)
		id := a.submitJob(func(s *model.Spec) { s.FairnessKey = "tenant:a" })
		a.explainer[id] = []scheduler.WaitReason{{Kind: api.ReasonKeyPaused, Key: "tenant:*", Text: "limit tenant:* is paused"}}
		var e api.Explanation
		a.get("/v1/jobs/" + id.String() + "/explain").wantStatus(http.StatusOK).decode(&e)
		if !e.Stuck || len(e.Suggestions) != 1 || !strings.HasPrefix(e.Suggestions[0].Text, "POST /v1/limits/tenant:%2A/resume") && !strings.HasPrefix(e.Suggestions[0].Text, "POST /v1/limits/tenant:*/resume") {
			t.Errorf("%+v", e)
		}
		// The key stays paused even if a limit is declared for it and then deleted.
		a.put("/v1/limits/tenant:*", `{"concurrency":1}`).wantStatus(http.StatusCreated)
		a.sendRequest("DELETE", "/v1/limits/tenant:*", "").wantStatus(http.StatusNoContent)
		var l api.Limit
		if a.get("/v1/limits/tenant:*").wantStatus(http.StatusOK).decode(&l); l.Paused == nil || l.Declared {
			t.Errorf("%+v", l)
		}
		if l := limit("/v1/limits/tenant:*/resume", ""); l.Paused != nil {
			t.Errorf("%+v", l)
		}
		a.get("/v1/limits/tenant:*").wantProblem(http.StatusNotFound, "limit_not_found")
	})
}
