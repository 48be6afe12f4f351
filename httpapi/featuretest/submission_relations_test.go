package featuretest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
)

func TestUniqueJobs(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		first := b.post("/v1/jobs", `{"type":"echo","payload":{"a":1,"b":[2]},"unique":true}`).wantStatus(http.StatusCreated).job()
		r := b.post("/v1/jobs", `{"payload":{ "b":[2], "a":1 },"unique":{},"type":"echo","priority":9}`).wantStatus(http.StatusOK)
		if j := r.job(); j.ID != first.ID || j.Priority != 4 || r.header.Get(submitapi.DedupOutcomeHeader) != "returned" || r.header.Get("Content-Location") != "/v1/jobs/"+first.ID.String() {
			t.Errorf("got %+v, %v", j, r.header)
		}
		p := b.post("/v1/jobs", `{"type":"echo","payload":{"a":1,"b":[2]},"unique":{"on_conflict":"reject"}}`).wantProblem(http.StatusConflict, "not_unique")
		if p.Job != first.ID || p.Hint == "" {
			t.Errorf("%+v", p)
		}
		r = b.post("/v1/jobs", `{"type":"echo","payload":{"a":1,"b":[2]},"unique":{"on_conflict":"replace"},"tags":["x"]}`).wantStatus(http.StatusOK)
		if j := r.job(); j.ID != first.ID || len(j.Tags) != 1 || r.header.Get(submitapi.DedupOutcomeHeader) != "replaced" {
			t.Errorf("got %+v, %v", j, r.header)
		}
		b.post("/v1/jobs", `{"type":"echo","payload":{"a":1,"b":[3]},"unique":true}`).wantStatus(http.StatusCreated)
		b.post("/v1/jobs", `{"type":"echo","payload":{"a":1,"b":[2]}}`).wantStatus(http.StatusCreated) // not deduplicated, because the "unique" field is not set

		var a api.BatchResult
		b.post("/v1/jobs/batch", `[{"type":"echo","payload":{"a":1,"b":[2]},"unique":true},{"type":"echo","payload":{"a":1,"b":[2]},"unique":{"on_conflict":"reject"}}]`).wantStatus(http.StatusOK).decode(&a)
		if i := a.Items[0]; i.Status != http.StatusOK || i.ID != first.ID || i.DedupOutcome != job.DedupReturned {
			t.Errorf("%+v", i)
		}
		if i := a.Items[1]; i.Status != http.StatusConflict || i.Problem.Job != first.ID {
			t.Errorf("%+v", i)
		}
	})
}

func TestJobRelationsRejectBadInput(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, tt := range []struct{ body, pointer, detail string }{
			{`"unique":1`, "/unique", "must be an object"},
			{`"unique":{"by":["body"]}`, "/unique/by/0", `is "body"; it must be correlation_id`},
			{`"unique":{"by":["/id"]},"payload":{"ID":1}`, "/unique/by/0", "the payload has no value at that path"},
			{`"unique":{"states":["running"]}`, "/unique/states", "must include scheduled and pending"},
			{`"unique":{"states":["scheduled","pending","running"]}`, "/unique/states", "both dispatched and running"},
			{`"unique":{"states":["scheduled","pending"],"period":"1h"}`, "/unique/period", "cannot be combined with states"},
			{`"unique":{"on_conflict":"ignore"}`, "/unique/on_conflict", "it must be return, reject or replace"},
			{`"unique":{"while":"1h"}`, "/unique/while", "is not a known field"},
			{`"unique":{"on_conflict":"replace"},"depends_on":[1]`, "/unique/on_conflict", "cannot be set to replace when depends_on is set"},
			{`"unique":true,"debounce":{"wait":"1s"}`, "/debounce", "cannot be combined with unique"},
			{`"debounce":{}`, "/debounce/wait", "is required"},
			{`"debounce":{"wait":"10s","max_wait":"1s"}`, "/debounce/max_wait", "shorter than wait"},
			{`"debounce":{"wait":"10s"},"delay":"1s"`, "/debounce", "cannot be combined with delay"},
			{`"debounce":{"wait":"10s"},"idempotency_key":"k"`, "/idempotency_key", "Orrery-Request-Id"},
			{`"collect":{"wait":"10s","max":1}`, "/collect/max", "it must be 2 to 1000"},
			{`"collect":{"wait":"10s"},"payload_bytes":"AA=="`, "/payload_bytes", "cannot be combined with collect"},
			{`"collect":{"wait":"10s"},"payload":` + strings.Repeat("[", job.MaxJSONDepth) + strings.Repeat("]", job.MaxJSONDepth), "/payload", "the limit for a collected payload"},
			{`"depends_on":[]`, "/depends_on/jobs", "is required"},
			{`"depends_on":[7]`, "/depends_on/jobs/0", "refers to job 7, which does not exist"},
			{`"depends_on":{"jobs":[0]}`, "/depends_on/jobs/0", "it must be 1 to"},
			{`"depends_on":{"items":[0]}`, "/depends_on/items", "is allowed only in an atomic bulk request"},
		} {
			r := a.post("/v1/jobs", `{"type":"echo",`+tt.body+`}`).wantStatus(http.StatusBadRequest)
			if !strings.Contains(string(r.body), `"pointer":"`+tt.pointer+`"`) || !strings.Contains(strings.ReplaceAll(string(r.body), `\"`, `"`), tt.detail) {
				t.Errorf("%s: %s", tt.body, r.body)
			}
		}
		for _, x := range []string{`"debounce":{"wait":"1s"}`, `"collect":{"wait":"1s"}`, `"depends_on":[1]`} {
			a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"echo",`+x+`}}`).wantStatus(http.StatusBadRequest)
		}
		if n := a.node.proposedCount(); n != 0 {
			t.Errorf("%d commands were proposed, want none", n)
		}
	})
}

// TestCollectPolicy submits three payloads that the "collect" policy merges into one job. Each of
// the three requests waits for a result, and each must receive that job.
func TestCollectPolicy(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		responses := make(chan *testResponse, 3)
		for i := range cap(responses) {
			go func() {
				responses <- a.post("/v1/jobs?wait=30s", fmt.Sprintf(`{"type":"echo","payload":%d,"collect":{"key":"k","max":3,"wait":"1h"}}`, i))
			}()
		}
		a.wantLongRequests(cap(responses))
		id := job.ID(1)
		a.finishJob(id, a.dispatchJob(id), job.Completed)
		var codes []int
		for range cap(responses) {
			r := <-responses
			codes = append(codes, r.status)
			if j := r.job(); j.ID != id || j.State != job.Completed || j.Payload.Depth() != 1 || strings.Count(string(j.Payload), ",") != 2 {
				t.Errorf("got %+v", j)
			}
		}
		slices.Sort(codes)
		if !slices.Equal(codes, []int{200, 200, 201}) {
			t.Errorf("got statuses %v, want [200 200 201]", codes)
		}
	})
}

func TestDependsOn(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		first := b.submitJob()
		second := b.post("/v1/jobs", fmt.Sprintf(`{"type":"echo","depends_on":[%d]}`, first)).wantStatus(http.StatusCreated).job()
		if second.State != job.Scheduled || !slices.Equal(second.WaitingFor, []job.ID{first}) || second.ReadyAt != 0 {
			t.Errorf("got %+v", second)
		}
		var a api.BatchResult
		b.post("/v1/jobs/batch?atomic=true", `[{"type":"a"},{"type":"b","depends_on":{"items":[0],"on_failure":"continue"}}]`, "Prefer", "return=representation").wantStatus(http.StatusOK).decode(&a)
		if j := a.Items[1].Job; !slices.Equal(j.WaitingFor, []job.ID{a.Items[0].ID}) || !slices.Equal(j.DependsOn.Jobs, j.WaitingFor) || j.DependsOn.Items != nil {
			t.Errorf("got %+v", j)
		}
		b.post("/v1/jobs/batch", `[{"type":"a"},{"type":"b","depends_on":{"items":[0]}}]`).wantStatus(http.StatusOK).decode(&a)
		if a.Rejected != 1 || a.Items[1].Problem == nil {
			t.Errorf("got %+v, want depends_on.items rejected in a non-atomic batch", a.Items)
		}
		many := make([]string, job.MaxBatchJobs/job.MaxDependencies+1)
		ids := make([]string, job.MaxDependencies)
		for i := range ids {
			ids[i] = b.submitJob().String()
		}
		for i := range many {
			many[i] = `{"type":"a","depends_on":[` + strings.Join(ids, ",") + `]}`
		}
		b.post("/v1/jobs/batch", "["+strings.Join(many, ",")+"]").wantProblem(http.StatusRequestEntityTooLarge, "too_large")
	})
}

func TestExplainJobRelations(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		explain := func(body string) (e api.Explanation) {
			t.Helper()
			j := a.post("/v1/jobs", body).job()
			a.get("/v1/jobs/" + j.ID.String() + "/explain").wantStatus(http.StatusOK).decode(&e)
			return e
		}
		check := func(e api.Explanation, stuck bool, reason, next string) {
			t.Helper()
			if e.Stuck != stuck || !strings.Contains(joinSentences(e.Reasons), reason) || !strings.Contains(joinSentences(e.Suggestions), next) {
				t.Errorf("got %+v, want %q and %q", e, reason, next)
			}
		}
		first, dead := a.submitJob(), a.createDeadLetter()
		check(explain(fmt.Sprintf(`{"type":"echo","depends_on":[%d]}`, first)), false, "the job is waiting for job 1, which is pending", "/v1/jobs/1/explain")
		e := explain(fmt.Sprintf(`{"type":"echo","depends_on":{"jobs":[%d],"on_failure":"wait"}}`, dead))
		check(e, true, "the job is waiting for job 2, which finished with state failed; that job must be retried and complete successfully", "POST /v1/jobs/2/retry")
		// Retry the failed dependency, as the explanation suggests. Completing it unblocks the waiting
		// job.
		a.post("/v1/jobs/2/retry", "").wantStatus(http.StatusOK)
		a.finishJob(dead, a.dispatchJob(dead), job.Completed)
		if j := a.get("/v1/jobs/" + e.Job.String()).job(); j.State != job.Pending {
			t.Errorf("got state %s after the retry, want pending", j.State)
		}
		e = explain(`{"type":"echo","debounce":{"key":"k","wait":"1h","max_wait":"2h"}}`)
		check(e, false, `no job with the key "k" has been submitted for 1h`, fmt.Sprintf("POST /v1/jobs/%d/promote", e.Job))
		a.post(fmt.Sprintf("/v1/jobs/%d/promote", e.Job), "").wantStatus(http.StatusOK)
		explain(`{"type":"echo","collect":{"wait":"1h"}}`)
		check(explain(`{"type":"echo","collect":{"wait":"1h"}}`), false, "has 2 of 100", "runs the job now")
	})
}
