package httpapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler"
)

func TestLimits(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	limit := func(r *testResponse) (l api.Limit) {
		t.Helper()
		r.decode(&l)
		return l
	}
	b.get("/v1/limits/k").wantProblem(http.StatusNotFound, "limit_not_found")
	l := limit(b.put("/v1/limits/k", `{"concurrency":2,"weight":3}`).wantStatus(http.StatusCreated))
	if !l.Declared || l.Concurrency != 2 || l.Weight != 3 {
		t.Errorf("%+v", l)
	}
	if l = limit(b.patch("/v1/limits/k", `{"concurrency":null,"rate":{"n":5,"per":"1s"}}`).wantStatus(http.StatusOK)); l.Concurrency != 0 || l.Rate.N != 5 || l.Weight != 3 {
		t.Errorf("%+v", l)
	}
	b.keyUsage.keyUsages = []api.KeyUsage{{Key: "k", RunningUnits: 1}, {Key: "named", Waiting: 2}}
	var list api.LimitList
	b.get("/v1/limits").wantStatus(http.StatusOK).decode(&list)
	if len(list.Limits) != 2 || list.Limits[0].Usage.RunningUnits != 1 || list.Limits[1].Key != "named" || list.Limits[1].Declared {
		t.Errorf("%+v", list)
	}
	b.sendRequest("DELETE", "/v1/limits/k", "", "If-Match", `"1"`).wantProblem(http.StatusPreconditionFailed, "revision_conflict")
	b.sendRequest("DELETE", "/v1/limits/k", "").wantStatus(http.StatusNoContent)
	b.sendRequest("DELETE", "/v1/limits/k", "").wantProblem(http.StatusNotFound, "limit_not_found")
	b.put("/v1/limits/system", `{"weight":1}`).wantProblem(http.StatusBadRequest, "invalid_name")
}

func TestPauseLimit(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	limit := func(target, body string) (l api.Limit) {
		t.Helper()
		b.post(target, body).wantStatus(http.StatusOK).decode(&l)
		return l
	}
	if l := limit("/v1/limits/tenant:*/pause", `{"reason":"moving","for":"1h"}`); l.Declared || l.Paused.Reason != "moving" || l.Paused.Until == 0 {
		t.Errorf("%+v", l)
	}
	b.get("/v1/limits/tenant:*").wantStatus(http.StatusOK)
	id := b.submitJob(func(s *job.Spec) { s.FairnessKey = "tenant:a" })
	b.explainer[id] = []scheduler.Reason{{Kind: scheduler.KeyPaused, Key: "tenant:*", Text: "limit tenant:* is paused"}}
	var x api.Explanation
	b.get("/v1/jobs/" + id.String() + "/explain").wantStatus(http.StatusOK).decode(&x)
	if !x.Stuck || len(x.Next) != 1 || !strings.HasPrefix(x.Next[0], "POST /v1/limits/tenant:%2A/resume") && !strings.HasPrefix(x.Next[0], "POST /v1/limits/tenant:*/resume") {
		t.Errorf("%+v", x)
	}
	// What is declared, and taken back, leaves the pause alone.
	b.put("/v1/limits/tenant:*", `{"concurrency":1}`).wantStatus(http.StatusCreated)
	b.sendRequest("DELETE", "/v1/limits/tenant:*", "").wantStatus(http.StatusNoContent)
	var l api.Limit
	if b.get("/v1/limits/tenant:*").wantStatus(http.StatusOK).decode(&l); l.Paused == nil || l.Declared {
		t.Errorf("%+v", l)
	}
	if l := limit("/v1/limits/tenant:*/resume", ""); l.Paused != nil {
		t.Errorf("%+v", l)
	}
	b.get("/v1/limits/tenant:*").wantProblem(http.StatusNotFound, "limit_not_found")
}
