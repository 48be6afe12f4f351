package httpapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler"
)

func TestLimits(t *testing.T) {
	t.Parallel()
	b := setup(t)
	limit := func(r *reply) (l Limit) {
		t.Helper()
		r.into(&l)
		return l
	}
	b.get("/v1/limits/k").problem(http.StatusNotFound, "limit_not_found")
	l := limit(b.put("/v1/limits/k", `{"concurrency":2,"weight":3}`).want(http.StatusCreated))
	if !l.Declared || l.Concurrency != 2 || l.Weight != 3 {
		t.Errorf("%+v", l)
	}
	if l = limit(b.patch("/v1/limits/k", `{"concurrency":null,"rate":{"n":5,"per":"1s"}}`).want(http.StatusOK)); l.Concurrency != 0 || l.Rate.N != 5 || l.Weight != 3 {
		t.Errorf("%+v", l)
	}
	b.keys.uses = []scheduler.KeyUse{{Key: "k", Running: 1}, {Key: "named", Waiting: 2}}
	var list LimitList
	b.get("/v1/limits").want(http.StatusOK).into(&list)
	if len(list.Limits) != 2 || list.Limits[0].Use.Running != 1 || list.Limits[1].Key != "named" || list.Limits[1].Declared {
		t.Errorf("%+v", list)
	}
	b.send("DELETE", "/v1/limits/k", "", "If-Match", `"1"`).problem(http.StatusPreconditionFailed, "revision_conflict")
	b.send("DELETE", "/v1/limits/k", "").want(http.StatusNoContent)
	b.send("DELETE", "/v1/limits/k", "").problem(http.StatusNotFound, "limit_not_found")
	b.put("/v1/limits/system", `{"weight":1}`).problem(http.StatusBadRequest, "invalid_name")
}

func TestPauseLimit(t *testing.T) {
	t.Parallel()
	b := setup(t)
	limit := func(target, body string) (l Limit) {
		t.Helper()
		b.post(target, body).want(http.StatusOK).into(&l)
		return l
	}
	if l := limit("/v1/limits/tenant:*/pause", `{"reason":"moving","for":"1h"}`); l.Declared || l.Paused.Reason != "moving" || l.Paused.Until == 0 {
		t.Errorf("%+v", l)
	}
	b.get("/v1/limits/tenant:*").want(http.StatusOK)
	id := b.submit(func(s *job.Spec) { s.FairnessKey = "tenant:a" })
	b.waits[id] = []scheduler.Reason{{Kind: scheduler.KeyPaused, Key: "tenant:*", Text: "limit tenant:* is paused"}}
	var x Explanation
	b.get("/v1/jobs/" + id.String() + "/explain").want(http.StatusOK).into(&x)
	if !x.Stuck || len(x.Next) != 1 || !strings.HasPrefix(x.Next[0], "POST /v1/limits/tenant:%2A/resume") && !strings.HasPrefix(x.Next[0], "POST /v1/limits/tenant:*/resume") {
		t.Errorf("%+v", x)
	}
	// What is declared, and taken back, leaves the pause alone.
	b.put("/v1/limits/tenant:*", `{"concurrency":1}`).want(http.StatusCreated)
	b.send("DELETE", "/v1/limits/tenant:*", "").want(http.StatusNoContent)
	var l Limit
	if b.get("/v1/limits/tenant:*").want(http.StatusOK).into(&l); l.Paused == nil || l.Declared {
		t.Errorf("%+v", l)
	}
	if l := limit("/v1/limits/tenant:*/resume", ""); l.Paused != nil {
		t.Errorf("%+v", l)
	}
	b.get("/v1/limits/tenant:*").problem(http.StatusNotFound, "limit_not_found")
}
