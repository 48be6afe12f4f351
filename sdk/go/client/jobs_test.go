package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestSubmit(t *testing.T) {
	s := newFakeServer(t, respondWith(201, `{"id":7,"type":"echo","queue":"default","state":"pending"}`))
	j, err := s.client.Submit(t.Context(), api.Submission{
		Type: "echo", Payload: json.RawMessage(`{"a":"<&>"}`), Priority: new(0), Delay: 90 * time.Second,
		RunAt: time.Unix(1, 0).UTC(), Tags: []string{"x"},
		Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: time.Second},
	})
	if err != nil {
		t.Fatal(err)
	}
	if j.ID != 7 || j.State != job.Pending {
		t.Errorf("got job %d in state %s, want job 7 in state pending", j.ID, j.State)
	}
	c := s.requests()[0]
	want := `{"type":"echo","payload":{"a":"<&>"},"priority":0,"run_at":"1970-01-01T00:00:01Z",` +
		`"delay":"1m30s","retry":{"backoff":"fixed","initial":"1s"},"tags":["x"]}`
	if c.body != want {
		t.Errorf("got body\n%s\nwant\n%s", c.body, want)
	}
	if c.method != "POST" || c.path != "/v1/jobs" || c.header.Get("Authorization") != "Bearer secret" ||
		c.header.Get("Orrery-Request-Id") == "" || c.header.Get("Prefer") != "" {
		t.Errorf("got %s %s with header %v, want POST /v1/jobs with a token, a request ID and no Prefer header", c.method, c.path, c.header)
	}
}

func TestSubmit_bareTypeSendsNothingElse(t *testing.T) {
	s := newFakeServer(t, respondWith(201, `{"id":1}`))
	if _, err := s.client.Submit(t.Context(), api.Submission{Type: "echo"}); err != nil {
		t.Fatal(err)
	}
	if got := s.requests()[0].body; got != `{"type":"echo"}` {
		t.Errorf("got body %s, want only the type", got)
	}
}

func TestSubmit_unencodablePayload(t *testing.T) {
	s := newFakeServer(t, respondWith(201, `{}`))
	_, err := s.client.Submit(t.Context(), api.Submission{Type: "echo", Payload: func() {}})
	if err == nil || !strings.Contains(err.Error(), "encode") || len(s.requests()) != 0 {
		t.Errorf("got error %v after %d requests, want an encoding error and no requests", err, len(s.requests()))
	}
}

func TestSubmitAndWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeServer(t,
			respondWith(201, `{"id":7,"state":"running"}`),
			respondWith(200, `{"id":7,"state":"running"}`),
			dropConnection, dropConnection, // drop the connection twice: during a poll, and during the automatic retry of that poll
			respondWith(200, `{"id":7,"state":"completed","result":{"n":1}}`),
		)
		j, err := s.client.SubmitAndWait(t.Context(), api.Submission{Type: "echo"})
		if err != nil {
			t.Fatal(err)
		}
		if j.State != job.Completed || string(j.Result) != `{"n":1}` {
			t.Errorf("got state %s and result %s, want a completed job with its result", j.State, j.Result)
		}
		calls := s.requests()
		if got := calls[0].header.Get("Prefer"); got != "" {
			t.Errorf("got Prefer %q, want none so that the job ID is returned before the wait starts", got)
		}
		if got := calls[1].query["wait"]; len(got) != 1 || got[0] != "10s" {
			t.Errorf("got wait=%q, want 10s", got)
		}
	})
}

func TestSubmitAndWait_endsWithContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := newFakeServer(t, respondWith(201, `{"id":7,"state":"running"}`), func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	j, err := s.client.SubmitAndWait(ctx, api.Submission{Type: "echo"})
	if !errors.Is(err, context.Canceled) || j == nil || j.ID != 7 {
		t.Errorf("SubmitAndWait() = %v, %v; want job 7 and context.Canceled", j, err)
	}
}

func TestWait_unknownJob(t *testing.T) {
	s := newFakeServer(t, respondWith(404, `{"code":"job_not_found"}`))
	if _, err := s.client.Wait(t.Context(), 7); !errors.Is(err, job.ErrJobNotFound) || len(s.requests()) != 1 {
		t.Errorf("got error %v after %d requests, want ErrJobNotFound after 1 request", err, len(s.requests()))
	}
}

func TestActionsAtRevision(t *testing.T) {
	refused := respondWith(412, `{"code":"precondition_failed","detail":"job 7 was changed meanwhile"}`)
	s := newFakeServer(t, respondWith(200, `{"id":7}`), refused, refused)
	if _, err := s.client.Jobs.Cancel(t.Context(), 7, "no"); err != nil {
		t.Fatal(err)
	}
	_, err := s.client.Jobs.Retry(t.Context(), 7, client.AtRevision(3))
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != client.CodePreconditionFailed {
		t.Errorf("got error %v, want code precondition_failed", err)
	}
	_, _ = s.client.Jobs.Promote(t.Context(), 7, client.AtRevision(4))
	for i, want := range []string{"", `"3"`, `"4"`} {
		if got := s.requests()[i].header.Get("If-Match"); got != want {
			t.Errorf("request %d: unexpected If-Match header %q", i, got)
		}
	}
}

func TestSubmitBatch(t *testing.T) {
	s := newFakeServer(t, respondWith(200, `{"items":[{"status":201,"job":{"id":7,"state":"pending"}},{"status":200,"id":3},`+
		`{"status":422,"problem":{"status":422,"code":"invalid","detail":"no"}}],"accepted":2,"rejected":1}`))
	jobs := []api.Submission{{Type: "a"}, {Type: "b"}, {Type: "?"}}
	res, err := s.client.SubmitBatch(t.Context(), jobs, client.BatchOptions{Atomic: true})
	const want = "the cluster rejected 1 of the items, and stored the others; item 2: no"
	if e, ok := errors.AsType[*client.ItemsRejectedError](err); !ok || e.Problems[2] != res.Items[2].Problem || e.Error() != want {
		t.Fatalf("got the error %v, want %q with the result", err, want)
	}
	if res.Items[0].ID != 7 || res.Items[1].ID != 3 || res.Items[2].Problem.Code != "invalid" || res.Accepted != 2 {
		t.Errorf("got %+v", res)
	}
	if q := s.requests()[0].query; q["atomic"][0] != "true" {
		t.Errorf("got query %v, want atomic=true", q)
	}
	if res, err := s.client.SubmitBatch(t.Context(), nil, client.BatchOptions{}); err != nil || len(res.Items) != 0 || len(s.requests()) != 1 {
		t.Errorf("empty batch: got %v, %v and %d requests in total; want an empty result and no new request", res, err, len(s.requests()))
	}
	if _, err := s.client.SubmitBatch(t.Context(), jobs[:1], client.BatchOptions{}); err == nil {
		t.Error("SubmitBatch accepted a response with the wrong number of items")
	}
}

func TestList(t *testing.T) {
	s := newFakeServer(t,
		respondWith(200, `{"jobs":[{"id":9,"state":"failed"},{"id":8,"state":"failed"}],"next_cursor":"c1"}`),
		respondWith(200, `{"jobs":[{"id":7,"state":"failed"}],"next_cursor":"c2"}`),
	)
	opts := client.ListOptions{
		Filter: client.Filter{
			States: []job.State{job.Failed, job.TimedOut}, Queues: []string{"a"}, Metadata: map[string]string{"env": "prod"},
			CreatedAfter: time.UnixMilli(1000),
		},
		Limit: 3, PageSize: 2, Linearizable: true,
	}
	var ids []job.ID
	for j, err := range s.client.Jobs.List(t.Context(), opts) {
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, j.ID)
	}
	if len(ids) != 3 || ids[2] != 7 {
		t.Errorf("got IDs %v, want [9 8 7]", ids)
	}
	first, second := s.requests()[0].query, s.requests()[1].query
	for k, want := range map[string]string{
		"state": "failed,timed_out", "queue": "a", "meta.env": "prod", "created_after": "1970-01-01T00:00:01.000Z",
		"limit": "2", "consistency": "linearizable",
	} {
		if got := first[k]; len(got) != 1 || got[0] != want {
			t.Errorf("%s = %q, want %q", k, got, want)
		}
	}
	if second["cursor"][0] != "c1" || second["limit"][0] != "1" {
		t.Errorf("got second page query %v, want cursor=c1 and limit=1", second)
	}
}

func TestList_endsWithAnError(t *testing.T) {
	s := newFakeServer(t, respondWith(200, `{"jobs":[{"id":9}],"next_cursor":"c1"}`), respondWith(400, `{"code":"bad_cursor"}`))
	n, last := 0, error(nil)
	for _, err := range s.client.Jobs.List(t.Context(), client.ListOptions{}) {
		n, last = n+1, err
	}
	if n != 2 || last == nil {
		t.Errorf("got %d yields ending with error %v, want one job and then an error", n, last)
	}
	for range s.client.Jobs.List(t.Context(), client.ListOptions{}) {
		break // the iterator must stop here; Go panics if it yields again
	}
}
