package featuretest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

func TestSubmit(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		before := job.TimeOf(time.Now())
		r := a.post("/v1/jobs", `{
		"type": "email.send", "queue": "mail", "payload": {"b":1, "a":[1.0,"<é>"]}, "priority": 0, "delay": "1h",
		"max_attempts": 3, "retry": {"backoff":"list","delays":["1s","2m"],"no_jitter":true}, "timeout": "30s", "lease": "1m",
		"expires_in": "2h", "tags": ["a","b"], "metadata": {"z":"1","a":"2"}, "correlation_id": "c", "retention": "7d"}`,
			"Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01").wantStatus(201)
		j := r.job()
		if got := r.header.Get("Location"); got != "/v1/jobs/"+j.ID.String() {
			t.Errorf("got Location %q, want the job's URL", got)
		}
		if r.header.Get("Orrery-Index") == "" || r.header.Get("Orrery-Index") == "0" {
			t.Errorf("got Orrery-Index %q, want a positive index", r.header.Get("Orrery-Index"))
		}
		// Payloads are stored byte for byte. In responses, the only change is that white space is
		// removed from the payload.
		stored, err := a.machine.Job(t.Context(), j.ID)
		if err != nil {
			t.Fatal(err)
		}
		if string(stored.Payload) != `{"b":1, "a":[1.0,"<é>"]}` || !bytes.Contains(r.body, []byte(`{"b":1,"a":[1.0,"<é>"]}`)) {
			t.Errorf("the payload was modified: stored %s, response %s", stored.Payload, r.body)
		}
		s := stored.Spec
		switch {
		case s.Type != "email.send", s.Queue != "mail", s.Priority != 0, s.MaxAttempts != 3, s.Timeout != 30*job.Second,
			s.Lease != job.Minute, s.CorrelationID != "c", s.Retention != 7*job.Day, len(s.Tags) != 2,
			s.Retry.Backoff != job.BackoffList, len(s.Retry.Delays) != 2, !s.Retry.NoJitter,
			s.Traceparent != "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01":
			t.Errorf("stored %+v", s)
		case j.State != job.Scheduled, s.RunAt < before.Add(job.Hour), s.ExpiresAt < before.Add(2*job.Hour), s.ExpiresAt < s.RunAt:
			t.Errorf("unexpected state %v, run_at %v or expires_at %v", j.State, s.RunAt, s.ExpiresAt)
		}
		if v, ok := s.Metadata.Get("a"); !ok || v != "2" {
			t.Errorf("got metadata %v, want a=2", s.Metadata)
		}

		j = a.post("/v1/jobs", `{"type":"echo","queue":null,"payload":null,"payload_bytes":"AAEC"}`).wantStatus(201).job()
		switch {
		case j.Queue != "default", j.Priority != job.DefaultPriority, j.MaxAttempts != job.DefaultMaxAttempts, j.State != job.Pending,
			!bytes.Equal(j.PayloadBytes, []byte{0, 1, 2}), len(j.Payload) > 0:
			t.Errorf("defaults %+v", j)
		}
		// A malformed trace context is ignored.
		if j := a.post("/v1/jobs", `{"type":"echo"}`, "Traceparent", "nonsense").wantStatus(201).job(); j.Traceparent != "" {
			t.Errorf("got traceparent %q, want none", j.Traceparent)
		}
	})
}

func TestSubmitIdempotency(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const body = `{"type":"echo","payload":{"a":1,"b":[true,"x"]},"delay":"1h"}`
		first := a.post("/v1/jobs", body, "Idempotency-Key", "k1").wantStatus(201).job()
		same := []struct{ name, body, header string }{
			{"the same", body, "k1"},
			{"white space", "{ \"type\" : \"echo\",\n\"payload\": {\"a\": 1, \"b\": [ true, \"x\" ]}, \"delay\":\"1h\" }", "k1"},
			{"another order", `{"delay":"60m","payload":{"b":[true,"\u0078"],"a":1},"type":"echo"}`, "k1"},
			{"the key as a field", `{"idempotency_key":"k1",` + body[1:], ""},
			{"the key in both places", `{"idempotency_key":"k1",` + body[1:], "k1"},
			{"a quoted key", body, `"k1"`},
			{"a default spelled out", `{"queue":"default","max_attempts":5,` + body[1:], "k1"},
		}
		for _, tt := range same {
			t.Log(tt.name)
			headers := []string{}
			if tt.header != "" {
				headers = []string{"Idempotency-Key", tt.header}
			}
			r := a.post("/v1/jobs", tt.body, headers...)
			if j := r.wantStatus(200).job(); j.ID != first.ID {
				t.Errorf("got job %d, want %d", j.ID, first.ID)
			}
		}
		other := []struct{ name, body string }{
			{"another payload", strings.Replace(body, "1", "2", 1)},
			{"another order in an array", strings.Replace(body, `true,"x"`, `"x",true`, 1)},
			{"another delay", strings.Replace(body, "1h", "2h", 1)},
			{"another type", strings.Replace(body, "echo", "fail", 1)},
			{"one more field", `{"priority":9,` + body[1:]},
		}
		for _, tt := range other {
			t.Log(tt.name)
			r := a.post("/v1/jobs", tt.body, "Idempotency-Key", "k1")
			r.wantProblem(422, "idempotency_key_reused")
		}
		p := a.post("/v1/jobs", `{"idempotency_key":"k2",`+body[1:], "Idempotency-Key", "k1").wantProblem(400, "idempotency_key_mismatch")
		if p.Errors[0].Pointer != "/idempotency_key" {
			t.Errorf("got pointer %q, want /idempotency_key", p.Errors[0].Pointer)
		}
		a.post("/v1/jobs", body, "Idempotency-Key", "a", "Idempotency-Key", "b").wantProblem(400, "invalid_header")
		if n, _, err := a.machine.Query().CountJobsWithin(t.Context(), jobFilter{}, 0); err != nil || n != 1 {
			t.Errorf("got %d jobs, %v; want 1", n, err)
		}
	})
}

func TestSubmitRepeatedRequest(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		first := a.post("/v1/jobs", `{"type":"echo"}`, "Orrery-Request-Id", "r1").wantStatus(201).job()
		again := a.post("/v1/jobs", `{"type":"echo"}`, "Orrery-Request-Id", "r1").job()
		if again.ID != first.ID {
			t.Errorf("got job %d, want %d", again.ID, first.ID)
		}
	})
}

func TestSubmitReportsClusterErrors(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		tests := []struct {
			err    error
			status int
			code   string
			retry  string
		}{
			{job.ErrNotLeader, 503, "no_leader", "1"},
			{job.ErrClosed, 503, "shutting_down", "1"},
			{job.ErrOutcomeUnknown, 504, "outcome_unknown", ""},
			{job.Errorf(job.Overloaded, "overloaded", "too much"), 429, "overloaded", "1"},
			{fmt.Errorf("submit: %w", job.ErrNotLeader), 503, "no_leader", "1"},
		}
		a := newTestAPI(t)
		for _, tt := range tests {
			a.node.failProposals(tt.err)
			r := a.post("/v1/jobs", `{"type":"echo"}`)
			r.wantProblem(tt.status, tt.code)
			if got := r.header.Get("Retry-After"); got != tt.retry {
				t.Errorf("%s: Retry-After %q, want %q", tt.code, got, tt.retry)
			}
			if r.header.Get("Location") != "" {
				t.Errorf("%s: unexpected Location header", tt.code)
			}
		}
	})
}

func TestSubmitWaits(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, target, header string }{
		{"prefer", "/v1/jobs", "wait=30"},
		{"prefer among others", "/v1/jobs", "respond-async, Wait=30; foo=bar"},
		{"query", "/v1/jobs?wait=30s", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withAPI(t, func(t *testing.T, a *testAPI) {
				got := make(chan *testResponse)
				go func() {
					headers := []string{}
					if tc.header != "" {
						headers = []string{"Prefer", tc.header}
					}
					got <- a.post(tc.target, `{"type":"echo"}`, headers...)
				}()
				// Wait until the submission appears in the event feed.
				sub := a.machine.Feed().Subscribe(a.machine.Feed().OldestCursor())
				var id job.ID
				for id == 0 {
					events, err := sub.Next(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					for _, e := range events {
						if e.Type == job.JobSubmitted {
							id = e.Job
						}
					}
				}
				a.finishJob(id, a.dispatchJob(id), job.Completed)
				r := <-got
				j := r.wantStatus(201).job()
				if j.State != job.Completed || string(j.Result) != `{"ok":true}` {
					t.Errorf("got %s", r.body)
				}
				applied := ""
				if tc.header != "" {
					applied = "wait=30"
				}
				if got := r.header.Get("Preference-Applied"); got != applied {
					t.Errorf("Preference-Applied %q, want %q", got, applied)
				}
			})
		})
	}
}

func TestSubmitWaitTimesOut(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		j := a.post("/v1/jobs?wait=1ms", `{"type":"echo"}`).wantStatus(201).job()
		if j.State != job.Pending {
			t.Errorf("got state %v, want pending", j.State)
		}
	})
}

func TestCanonicalJSON(t *testing.T) {
	t.Parallel()
	same := [][2]string{
		{`{"a":1,"b":2}`, ` { "b" : 2 , "a" : 1 } `},
		{`["\u0041"]`, `["A"]`},
		{`[[],{}]`, `[ [ ] , { } ]`},
	}
	for _, s := range same {
		if !bytes.Equal(jsonscan.Canonical([]byte(s[0])), jsonscan.Canonical([]byte(s[1]))) {
			t.Errorf("%s and %s have different canonical forms", s[0], s[1])
		}
	}
	different := [][2]string{
		{`["a","b"]`, `["a\",\"b"]`}, {`["1:a"]`, `["a"]`}, {`{"a":"b"}`, `["a","b"]`}, {`1`, `"1"`}, {`1`, `1.0`}, {`[[1],2]`, `[[1,2]]`}, {`null`, `"null"`},
	}
	for _, s := range different {
		if bytes.Equal(jsonscan.Canonical([]byte(s[0])), jsonscan.Canonical([]byte(s[1]))) {
			t.Errorf("%s and %s have the same canonical form", s[0], s[1])
		}
	}
}
