package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/scheduler"
)

// TestSubmissionDryRun compares what is said of submissions with what becomes of them.
func TestSubmissionDryRun(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	b.explainer[0] = nil // an agent is free
	dead, open := b.createDeadLetter(), b.submitJob()
	for _, before := range []string{
		`{"type":"u","payload":1,"unique":true}`, `{"type":"r","payload":1,"unique":{"on_conflict":"reject"}}`,
		`{"type":"d","debounce":{"wait":"1h"}}`, `{"type":"c","payload":1,"collect":{"wait":"1h"}}`, `{"type":"k","idempotency_key":"k"}`,
	} {
		b.post("/v1/jobs", before).wantStatus(http.StatusCreated)
	}
	for _, tt := range []struct {
		name, body, outcome, says string
		status                    int // of the submission
	}{
		{"free agent", `{"type":"x"}`, "starts", "agent a1 is free", 201},
		{"the same", `{"type":"u","payload":1,"unique":true}`, "joins", "is the same, and would be the answer", 200},
		{"the same that is replaced", `{"type":"u","payload":1,"unique":{"on_conflict":"replace"}}`, "joins", "would get what this submission says", 200},
		{"the same that is refused", `{"type":"r","payload":1,"unique":{"on_conflict":"reject"}}`, "refused", "is the same, and in the way", 409},
		{"debounced", `{"type":"d","debounce":{"wait":"1h"}}`, "joins", "and be put off", 200},
		{"the first that is debounced", `{"type":"d2","debounce":{"wait":"1h"}}`, "waits", "it waits until no job of its type was submitted for 1h", 201},
		{"collected", `{"type":"c","payload":2,"collect":{"wait":"1h"}}`, "joins", "would get this payload, too", 200},
		{"repeated", `{"type":"k","idempotency_key":"k"}`, "joins", "the idempotency key was used before", 200},
		{"another with the same key", `{"type":"k","payload":1,"idempotency_key":"k"}`, "refused", "was used before with a different body", 422},
		{"for later", `{"type":"x","delay":"1h"}`, "waits", "its time has not come", 201},
		{"behind another", fmt.Sprintf(`{"type":"x","depends_on":[%d]}`, open), "waits", fmt.Sprintf("it waits for the end of job %d", open), 201},
		{"behind one that has failed", fmt.Sprintf(`{"type":"x","depends_on":[%d]}`, dead), "fails", fmt.Sprintf("job %d, which it depends on, has ended as failed", dead), 201},
		{"behind none", `{"type":"x","depends_on":[999]}`, "refused", "there is no such job", 400},
		{"faulty", `{"type":"x","priority":10,"queu":"y"}`, "refused", "priority is 10", 400},
		{"no JSON", `{"type":`, "refused", "", 400},
	} {
		t.Run(tt.name, func(t *testing.T) {
			proposed := b.node.proposedCount()
			var x api.SubmissionDryRun
			b.post("/v1/explain", tt.body).wantStatus(http.StatusOK).decode(&x)
			if b.node.proposedCount() != proposed {
				t.Error("something was recorded")
			}
			if x.Outcome != tt.outcome || !strings.Contains(strings.Join(x.Reasons, "; "), tt.says) {
				t.Errorf("%+v", x)
			}
			if x.Problem != nil && x.Problem.Status != tt.status {
				t.Errorf("refused with %d", x.Problem.Status)
			}
			for _, next := range x.Next {
				if strings.Contains(next, "/jobs/0/") {
					t.Errorf("%q is about a job that isn't there", next)
				}
			}
			r := b.post("/v1/jobs", tt.body).wantStatus(tt.status)
			switch {
			case x.Problem != nil:
				if p := r.wantProblem(tt.status, x.Problem.Code); p.Detail != x.Problem.Detail {
					t.Errorf("%q, and foreseen was %q", p.Detail, x.Problem.Detail)
				}
			case x.Job != 0:
				if j := r.job(); j.ID != x.Job || r.header.Get(submitapi.DedupOutcomeHeader) != x.DedupOutcome.String() {
					t.Errorf("job %d, %s", j.ID, r.header.Get(submitapi.DedupOutcomeHeader))
				}
			case (r.job().State == job.Failed) != (x.Outcome == "fails"):
				t.Errorf("the job is %s", r.job().State)
			}
		})
	}
	b.post("/v1/explain", `x`, "Content-Type", "text/plain").wantProblem(http.StatusUnsupportedMediaType, "unsupported_media_type")
}

func TestSubmissionDryRunUsesScheduler(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	dryRun := func(body string) (x api.SubmissionDryRun) {
		t.Helper()
		b.post("/v1/explain", body).wantStatus(http.StatusOK).decode(&x)
		return x
	}
	if x := dryRun(`{"type":"x"}`); x.Outcome != "waits" || x.Reasons[0] != "there is no leader to ask, and without one no job is dispatched" {
		t.Errorf("%+v", x)
	}
	b.explainer[0] = []scheduler.Reason{{Kind: scheduler.NoAgent, Text: "no agent handles x"}}
	if x := dryRun(`{"type":"x"}`); x.Outcome != "waits" || !x.Stuck || x.Reasons[0] != "no agent handles x" || !strings.HasPrefix(x.Next[0], "start an agent") {
		t.Errorf("%+v", x)
	}
	if x := dryRun(`{"type":"x","delay":"1h"}`); len(x.Reasons) != 2 || !strings.HasSuffix(x.Reasons[1], "it would not begin then either: no agent handles x") {
		t.Errorf("%+v", x)
	}
	// What the type adds is shown.
	b.put("/v1/types/x", `{"defaults":{"queue":"slow","timeout":"1m"}}`).wantStatus(http.StatusCreated)
	if x := dryRun(`{"type":"x","payload":"large"}`); x.Submission.Queue != "slow" || x.Submission.Timeout != job.Minute || x.Submission.Payload != nil {
		t.Errorf("%+v", x.Submission)
	}
}
