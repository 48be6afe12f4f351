package featuretest

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func limitAndFairnessKeys(s *job.Spec) (keys []string) {
	for _, c := range s.Concurrency {
		keys = append(keys, c.Key+c.KeyFrom)
	}
	for _, r := range s.Rate {
		keys = append(keys, r.Key+r.KeyFrom)
	}
	return append(keys, s.FairnessKey)
}

func TestKeyFrom(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const tenant = `"\"tenant:\" + payload.tenant"`
		keys := func(r *testResponse) []string { return limitAndFairnessKeys(r.job().Spec) }
		check := func(label string, got, want []string) {
			t.Helper()
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %q, want %q", label, got, want)
			}
		}
		check("keys from the submission", keys(a.post("/v1/jobs", `{"type":"x","payload":{"tenant":"a"},
		"concurrency":[{"key_from":`+tenant+`,"limit":2},{"key":"plain"}],"rate":[{"key_from":"type"}],"fairness_key_from":`+tenant+`}`).wantStatus(201)),
			[]string{"tenant:a", "plain", "x", "tenant:a"})

		// Concurrency and rate limits in the job type's defaults apply even though the submissions do
		// not mention them.
		a.put("/v1/types/mail", `{"defaults":{"concurrency":[{"key_from":`+tenant+`,"limit":2}],"rate":[{"key":"smtp","n":1,"per":"1s"}],"fairness_key_from":"payload.tenant"}}`).wantStatus(201)
		check("keys from the type", keys(a.post("/v1/jobs", `{"type":"mail","payload":{"tenant":"a"}}`).wantStatus(201)), []string{"tenant:a", "smtp", "a"})
		check("keys from the type and the submission", keys(a.post("/v1/jobs", `{"type":"mail","payload":{"tenant":"a"},"concurrency":[],"fairness_key":"own"}`).wantStatus(201)), []string{"smtp", "own"})
		var result api.BatchResult
		a.post("/v1/jobs/batch", `[{"type":"mail","payload":{"tenant":"b"}}]`, "Prefer", "return=representation").wantStatus(200).decode(&result)
		check("bulk submission", limitAndFairnessKeys(result.Items[0].Job.Spec), []string{"tenant:b", "smtp", "b"})
		var created api.CreatedBatch
		a.post("/v1/batches", `{"jobs":[{"type":"mail","payload":{"tenant":"c"}}],"on_complete":{"type":"mail","payload":{"tenant":"d"}}}`).wantStatus(201).decode(&created)
		j, err := a.machine.Job(t.Context(), created.JobIDs[0])
		if err != nil {
			t.Fatal(err)
		}
		check("in a new batch", limitAndFairnessKeys(j.Spec.Public()), []string{"tenant:c", "smtp", "c"})
		a.finishJob(j.ID, a.dispatchJob(j.ID), job.Completed)
		if j, err = a.machine.Job(t.Context(), j.ID+1); err != nil {
			t.Fatal(err)
		}
		check("batch callback", limitAndFairnessKeys(j.Spec.Public()), []string{"tenant:d", "smtp", "d"})
		if x := a.post("/v1/explain", `{"type":"mail","payload":{"tenant":"a"}}`).wantStatus(200); !strings.Contains(string(x.body), `"key":"tenant:a"`) {
			t.Errorf("the dry run lacks the computed key: %s", x.body)
		}
	})
}

func TestKeyFromInSchedules(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		run := func() []string {
			t.Helper()
			return limitAndFairnessKeys(a.post("/v1/schedules/s/run", "").wantStatus(201).job().Spec)
		}
		check := func(label string, want ...string) {
			t.Helper()
			if got := run(); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %q, want %q", label, got, want)
			}
		}
		a.put("/v1/types/x", `{"defaults":{"rate":[{"key_from":"payload.tenant","n":1,"per":"1s"}]}}`).wantStatus(201)
		a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"x","payload":{"tenant":"a"},"concurrency":[{"key_from":"payload.tenant","limit":1}]}}`).wantStatus(201)
		check("initial keys", "a", "a", "")
		a.patch("/v1/schedules/s", `{"template":{"payload":{"tenant":"b"}}}`).wantStatus(200)
		check("after changing the payload", "b", "b", "")
		if s := a.get("/v1/schedules/s").wantStatus(200).schedule(); s.Template.Concurrency[0].KeyFrom != "payload.tenant" || s.Template.Rate[0].Key != "b" {
			t.Errorf("got template %+v, want its own expression and the key computed from the type's", s.Template)
		}
		a.put("/v1/types/x", `{"defaults":{"rate":[{"key":"plain","n":1,"per":"1s"}]}}`).wantStatus(200)
		check("after changing the type's limits", "b", "plain", "")
		a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"x","concurrency":[{"key_from":"payload.tenant"}]}}`).wantProblem(http.StatusBadRequest, "invalid_value")
	})
}

func TestKeyFromRejectsBadExpressions(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, tt := range []struct {
			name, target, body, pointer, detail string
			position                            int
		}{
			{"undeclared variable", "POST /v1/jobs", `{"type":"x","concurrency":[{"key_from":"\"a\" + payloat"}]}`, "/concurrency/0/key_from", "is invalid: line 1, column 7: undeclared reference to 'payloat'", 7},
			{"missing field", "POST /v1/jobs", `{"type":"x","payload":{},"rate":[{"key_from":"payload.tenant"}]}`, "/rate/0/key_from", "cannot be evaluated: line 1, column 8: no such key: tenant", 8},
			{"empty key", "POST /v1/jobs", `{"type":"x","payload":"","fairness_key_from":"payload"}`, "/fairness_key_from", `evaluates to "", which is required`, 0},
			{"duplicate key", "POST /v1/jobs", `{"type":"x","rate":[{"key_from":"type"},{"key":"x"}]}`, "/rate/1/key", "is listed twice", 0},
			{"neither", "POST /v1/jobs", `{"type":"x","rate":[{"n":1,"per":"1s"}]}`, "/rate/0/key", "is required", 0},
			{"wrong result type in a job type", "PUT /v1/types/x", `{"defaults":{"concurrency":[{"key_from":"priority"}]}}`, "/defaults/concurrency/0/key_from", "must return a string, not a value of type int", 0},
		} {
			t.Log(tt.name)
			method, path, _ := strings.Cut(tt.target, " ")
			p := a.sendRequest(method, path, tt.body).wantProblem(http.StatusBadRequest, "invalid_value")
			if e := p.Errors[0]; len(p.Errors) != 1 || e.Pointer != tt.pointer || !strings.HasPrefix(e.Detail, tt.detail) || e.Position != tt.position {
				t.Errorf("%+v", p.Errors)
			}
		}
	})
}
