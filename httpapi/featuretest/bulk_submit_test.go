package featuretest

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

func TestBulkSubmit(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		const three = `[{"type":"echo"},{"type":"echo","priority":99},{"type":"echo","idempotency_key":"k"}]`
		var a api.BatchResult
		b.post("/v1/jobs/batch", three).wantStatus(200).decode(&a)
		if a.Accepted != 2 || a.Rejected != 1 || len(a.Items) != 3 {
			t.Fatalf("%+v", a)
		}
		for i, it := range a.Items {
			if it.Index != i {
				t.Errorf("item %d has index %d", i, it.Index)
			}
		}
		if a.Items[0].Status != 201 || a.Items[0].ID == 0 || a.Items[2].Status != 201 || a.Items[2].ID <= a.Items[0].ID {
			t.Errorf("%+v", a.Items)
		}
		if p := a.Items[1].Problem; a.Items[1].Status != 400 || p == nil || p.Code != "out_of_range" || p.Errors[0].Pointer != "/priority" {
			t.Errorf("%+v", a.Items[1])
		}
		b.post("/v1/jobs/batch", `[{"type":"echo","idempotency_key":"k"}]`).wantStatus(200).decode(&a)
		if a.Items[0].Status != 200 || !a.Items[0].Existing || a.Accepted != 1 {
			t.Errorf("%+v", a.Items)
		}
		b.post("/v1/jobs/batch", `[{"type":"other","idempotency_key":"k"}]`).wantStatus(200).decode(&a)
		if a.Items[0].Status != 422 || a.Rejected != 1 {
			t.Errorf("%+v", a.Items)
		}
	})
}

func TestBulkSubmitReturnsJobs(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		large := `{"type":"large","payload":"` + strings.Repeat("x", rest.MaxPageBytes-2) + `"}`
		for _, target := range []string{"/v1/jobs/batch", "/v1/jobs/batch?atomic=true"} {
			var a api.BatchResult
			r := b.post(target, `[{"type":"a"},`+large+`,{"type":"c"}]`, "Prefer", "return=representation").wantStatus(200)
			r.decode(&a)
			if j := a.Items[0].Job; j == nil || j.ID != a.Items[0].ID || j.Type != "a" {
				t.Errorf("%s: got job %+v, want the first submitted job", target, j)
			}
			if a.Items[1].Job != nil || a.Items[1].ID == 0 || a.Items[2].ID == 0 {
				t.Errorf("%s: job %+v exceeds the response size limit, so want only its ID", target, a.Items[1].ID)
			}
		}
		for preference, want := range map[string]string{"return=representation": "return=representation", "return=minimal": "", "wait=1": ""} {
			var a api.BatchResult
			r := b.post("/v1/jobs/batch", `[{"type":"a"},{"type":"b","priority":99}]`, "Prefer", preference).wantStatus(200)
			r.decode(&a)
			if got := r.header.Get("Preference-Applied"); got != want || (a.Items[0].Job != nil) != (want != "") || a.Items[1].Job != nil {
				t.Errorf("%s: got Preference-Applied %q and items %+v", preference, got, a.Items)
			}
		}
	})
}

func TestBulkSubmitReturnsRows(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		headers := []string{"Prefer", "return=representation", "Accept", jobcodec.MediaType + ", application/json"}
		r := b.post("/v1/jobs/batch", `[{"type":"a","idempotency_key":"k"},{"type":"b","payload":2}]`, headers...).wantStatus(200)
		jobs, err := jobcodec.DecodeList(r.body)
		if err != nil || r.header.Get("Content-Type") != jobcodec.MediaType || len(jobs) != 2 || jobs[0].Type != "a" || string(jobs[1].Payload) != "2" {
			t.Fatalf("got %+v, %v; want both jobs as rows", jobs, err)
		}
		for second, want := range map[string]int{`{"type":"a","idempotency_key":"k"}`: 200, `{"type":"a","priority":99}`: 400} {
			var a api.BatchResult
			b.post("/v1/jobs/batch", `[{"type":"a"},`+second+`]`, headers...).wantStatus(200).decode(&a)
			if a.Items[0].Job == nil || a.Items[1].Status != want {
				t.Errorf("with %s: got %+v, want JSON items with individual statuses", second, a.Items)
			}
		}
	})
}

func TestSubmitReturnsNewJobAsRow(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		const body, accept = `{"type":"a","payload":2,"idempotency_key":"k"}`, jobcodec.MediaType + ", application/json"
		jobs, err := jobcodec.DecodeList(b.post("/v1/jobs", body, "Accept", accept).wantStatus(201).body)
		var existing job.Job
		b.post("/v1/jobs", body, "Accept", accept).wantStatus(200).decode(&existing)
		if len(jobs) != 1 || !reflect.DeepEqual(jobs[0], &existing) {
			t.Errorf("got %+v, %v; want one row that equals %+v", jobs, err, existing)
		}
	})
}

func TestSubmitOmitsPayloadsOfNewJobs(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		const body = `{"type":"a","payload":1,"idempotency_key":"k"}`
		var created, existing job.Job
		b.post("/v1/jobs", body, "Prefer", "omit-payload").wantStatus(201).decode(&created)
		b.post("/v1/jobs", body, "Prefer", "omit-payload").wantStatus(200).decode(&existing)
		var bulk api.BatchResult
		b.post("/v1/jobs/batch", `[{"type":"a","payload":2},`+body+`]`, "Prefer", "return=representation, omit-payload").wantStatus(200).decode(&bulk)
		for _, pair := range [][2]*job.Job{{&created, &existing}, {bulk.Items[0].Job, bulk.Items[1].Job}} {
			if len(pair[0].Payload) > 0 || string(pair[1].Payload) != "1" {
				t.Errorf("got payloads %q and %q, want none for the new job and 1 for the existing job", pair[0].Payload, pair[1].Payload)
			}
		}
	})
}

func TestBulkSubmitAtomic(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		var a api.BatchResult
		b.post("/v1/jobs/batch?atomic=true", `[{"type":"a"},{"type":"b"}]`).wantStatus(200).decode(&a)
		if a.Accepted != 2 || a.Items[1].ID != a.Items[0].ID+1 {
			t.Errorf("%+v", a)
		}
		before := b.node.proposedCount()
		p := b.post("/v1/jobs/batch?atomic=true", `[{"type":"a"},{"type":"b","priority":-1},{"queue":"x"}]`).wantProblem(400, "out_of_range")
		if len(p.Errors) != 2 || p.Errors[0].Pointer != "/1/priority" || p.Errors[1].Pointer != "/2/type" {
			t.Errorf("%+v", p.Errors)
		}
		if n := b.node.proposedCount() - before; n != 0 {
			t.Errorf("%d commands were proposed, want none", n)
		}
		// An atomic batch also stores nothing when the state machine, rather than the API, rejects one
		// of the jobs.
		b.post("/v1/jobs", `{"type":"a","idempotency_key":"k"}`).wantStatus(201)
		b.post("/v1/jobs/batch?atomic=true", `[{"type":"a"},{"type":"other","idempotency_key":"k"}]`).wantProblem(422, "idempotency_key_reused")
		if n, _, err := b.machine.Query().CountJobsWithin(t.Context(), jobFilter{}, 0); err != nil || n != 3 {
			t.Errorf("got %d jobs, %v; want 3", n, err)
		}
	})
}

func TestBulkSubmitNDJSON(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		body := `{"type":"echo"}` + "\n\n" + `{"type":` + "\r\n" + "{\"type\":\"\xff\"}\n" + ` {"type":"echo"}`
		var a api.BatchResult
		b.post("/v1/jobs/batch", body, "Content-Type", "application/x-ndjson").wantStatus(200).decode(&a)
		var got []string
		for _, it := range a.Items {
			code := ""
			if it.Problem != nil {
				code = it.Problem.Code
			}
			got = append(got, fmt.Sprint(it.Status, code))
		}
		if want := "201 400invalid_json 400invalid_utf8 201"; strings.Join(got, " ") != want && strings.ReplaceAll(strings.Join(got, ","), " ", "") != "201,400invalid_json,400invalid_utf8,201" {
			t.Errorf("got %q", got)
		}
		// The error message must start with "the job", because its line and column numbers count from
		// the start of that job, not from the start of the request body.
		if p := a.Items[1].Problem; p == nil || !strings.HasPrefix(p.Detail, "the job is not valid JSON") {
			t.Errorf("%+v", p)
		}
		b.post("/v1/jobs/batch?atomic=true", body, "Content-Type", "application/x-ndjson").wantProblem(400, "invalid_json")
	})
}

func TestBulkSubmitRejectsBadInput(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		many := "[" + strings.Repeat(`{"type":"a"},`, job.MaxBatchJobs) + `{"type":"a"}]`
		tests := []struct {
			name, target, body string
			status             int
			code               string
		}{
			{"empty array", "/v1/jobs/batch", `[]`, 400, "empty_batch"},
			{"an object", "/v1/jobs/batch", `{"type":"a"}`, 400, "wrong_type"},
			{"malformed", "/v1/jobs/batch", `[{"type":"a"},]`, 400, "invalid_json"},
			{"too many", "/v1/jobs/batch", many, 413, "too_large"},
			{"too large", "/v1/jobs/batch", `["` + strings.Repeat("x", 17<<20) + `"]`, 413, "too_large"},
			{"too large for atomic", "/v1/jobs/batch?atomic=1", `[` + strings.Repeat(`{"type":"a","payload":"`+strings.Repeat("x", 1000_000)+`"},`, 4) + `{"type":"a","payload":"` + strings.Repeat("x", 1000_000) + `"}]`, 413, "too_large"},
			{"unknown parameter", "/v1/jobs/batch?wait=3s", `[{"type":"a"}]`, 400, "unknown_parameter"},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			r := b.post(tt.target, tt.body)
			r.wantProblem(tt.status, tt.code)
		}
		b.post("/v1/jobs/batch", `[{"type":"a"}]`, "Idempotency-Key", "k").wantProblem(400, "invalid_header")
		b.post("/v1/jobs/batch", `[{"type":"a"}]`, "Content-Type", "text/plain").wantProblem(415, "unsupported_media_type")
		if n := b.node.proposedCount(); n != 0 {
			t.Errorf("%d commands were proposed, want none", n)
		}
		var a api.BatchResult
		b.post("/v1/jobs/batch", `[7,null,"x"]`).wantStatus(200).decode(&a)
		if a.Rejected != 3 || a.Items[0].Problem.Code != "wrong_type" {
			t.Errorf("%+v", a)
		}
	})
}

func TestBulkSubmitReportsExistingJobs(t *testing.T) {
	const jobs = `{"type":"a","unique":{"by":["payload"]}},{"type":"b","idempotency_key":"k"},` +
		`{"type":"c","debounce":{"wait":"1h"}},{"type":"d","collect":{"wait":"1h"}}`
	const created, existing = "201 false ;", "200 true returned;200 true ;200 true debounced;200 true collected;"
	for _, path := range []string{"/v1/jobs/batch", "/v1/jobs/batch?atomic=true"} {
		t.Run(path, func(t *testing.T) {
			withAPI(t, func(t *testing.T, a *testAPI) {
				for _, tt := range []struct{ requestID, want string }{
					{"first", strings.Repeat(created, 4) + existing},
					{"second", existing + existing},
					{"first", strings.Repeat(created, 4) + existing},
				} {
					var result api.BatchResult
					a.post(path, "["+jobs+","+jobs+"]", "Orrery-Request-Id", tt.requestID).wantStatus(200).decode(&result)
					var got strings.Builder
					for _, item := range result.Items {
						fmt.Fprintf(&got, "%d %t %s;", item.Status, item.Existing, item.DedupOutcome)
					}
					if got.String() != tt.want {
						t.Errorf("%s request: got %q, want %q", tt.requestID, &got, tt.want)
					}
				}
			})
		})
	}
}
