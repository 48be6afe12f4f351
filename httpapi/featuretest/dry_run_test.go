package featuretest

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

// TestSubmissionDryRun compares the predicted outcome of each submission with its actual outcome.
func TestSubmissionDryRun(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.explainer[0] = nil // an empty list of reasons makes the fake scheduler report a free agent
		dead, open := a.createDeadLetter(), a.submitJob()
		for _, before := range []string{
			`{"type":"u","payload":1,"unique":true}`, `{"type":"r","payload":1,"unique":{"on_conflict":"reject"}}`,
			`{"type":"d","debounce":{"wait":"1h"}}`, `{"type":"c","payload":1,"collect":{"wait":"1h"}}`, `{"type":"k","idempotency_key":"k"}`,
		} {
			a.post("/v1/jobs", before).wantStatus(http.StatusCreated)
		}
		for _, tt := range []struct {
			name, body, outcome, reason string
			status                      int // the status of the real submission
		}{
			{"free agent", `{"type":"x"}`, "start", "agent a1 has a free slot", 201},
			{"duplicate", `{"type":"u","payload":1,"unique":true}`, "deduplicate", "is a duplicate and would be returned", 200},
			{"duplicate, replaced", `{"type":"u","payload":1,"unique":{"on_conflict":"replace"}}`, "deduplicate", "is a duplicate and would be updated with this submission", 200},
			{"duplicate, rejected", `{"type":"r","payload":1,"unique":{"on_conflict":"reject"}}`, "reject", "has the same unique key and blocks this submission", 409},
			{"debounced", `{"type":"d","debounce":{"wait":"1h"}}`, "deduplicate", "and postponed", 200},
			{"first debounced job", `{"type":"d2","debounce":{"wait":"1h"}}`, "wait", "the job is debounced: it waits until no job of the same type has been submitted for 1h", 201},
			{"collected", `{"type":"c","payload":2,"collect":{"wait":"1h"}}`, "deduplicate", "this payload would be added to it", 200},
			{"repeated", `{"type":"k","idempotency_key":"k"}`, "deduplicate", "the idempotency key was already used with the same body", 200},
			{"idempotency key reused", `{"type":"k","payload":1,"idempotency_key":"k"}`, "reject", "was already used with a different request body", 422},
			{"delayed", `{"type":"x","delay":"1h"}`, "wait", "the job is scheduled for later", 201},
			{"unfinished dependency", fmt.Sprintf(`{"type":"x","depends_on":[%d]}`, open), "wait", fmt.Sprintf("the job is waiting for job %d", open), 201},
			{"failed dependency", fmt.Sprintf(`{"type":"x","depends_on":[%d]}`, dead), "fail", fmt.Sprintf("dependency job %d did not complete (state: failed)", dead), 201},
			{"missing dependency", `{"type":"x","depends_on":[999]}`, "reject", "refers to job 999, which does not exist", 400},
			{"invalid", `{"type":"x","priority":10,"queu":"y"}`, "reject", "priority is 10", 400},
			{"invalid JSON", `{"type":`, "reject", "", 400},
		} {
			t.Log(tt.name)
			proposed := a.node.proposedCount()
			var run api.SubmissionDryRun
			a.post("/v1/explain", tt.body).wantStatus(http.StatusOK).decode(&run)
			if a.node.proposedCount() != proposed {
				t.Error("the dry run proposed a command")
			}
			if run.Outcome != tt.outcome || !strings.Contains(joinSentences(run.Reasons), tt.reason) {
				t.Errorf("%+v", run)
			}
			if run.Problem != nil && run.Problem.Status != tt.status {
				t.Errorf("the dry run predicted the wrong status, %d", run.Problem.Status)
			}
			for _, next := range run.Suggestions {
				if strings.Contains(next.Text, "/jobs/0/") {
					t.Errorf("suggestion %q refers to a job that does not exist", next)
				}
			}
			r := a.post("/v1/jobs", tt.body).wantStatus(tt.status)
			switch {
			case run.Problem != nil:
				if p := r.wantProblem(tt.status, run.Problem.Code); p.Detail != run.Problem.Detail {
					t.Errorf("got detail %q, but the dry run predicted %q", p.Detail, run.Problem.Detail)
				}
			case run.Job != 0:
				if j := r.job(); j.ID != run.Job || r.header.Get(submitapi.DedupOutcomeHeader) != run.DedupOutcome.String() {
					t.Errorf("got job %d with deduplication %q, which differs from the dry run", j.ID, r.header.Get(submitapi.DedupOutcomeHeader))
				}
			case (r.job().State == job.Failed) != (run.Outcome == "fail"):
				t.Errorf("got state %s, which differs from the dry run", r.job().State)
			}
		}
		a.post("/v1/explain", `x`, "Content-Type", "text/plain").wantProblem(http.StatusUnsupportedMediaType, "unsupported_media_type")
	})
}

func TestSubmissionDryRunUsesScheduler(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		dryRun := func(body string) (r api.SubmissionDryRun) {
			t.Helper()
			a.post("/v1/explain", body).wantStatus(http.StatusOK).decode(&r)
			return r
		}
		if r := dryRun(`{"type":"x"}`); r.Outcome != "wait" || r.Reasons[0].Text != "no leader is available, and jobs are not dispatched without one" {
			t.Errorf("%+v", r)
		}
		a.explainer[0] = []scheduler.WaitReason{{Kind: api.ReasonNoAgent, Text: "no agent handles x"}}
		if r := dryRun(`{"type":"x"}`); r.Outcome != "wait" || !r.Stuck || r.Reasons[0].Text != "no agent handles x" || !strings.HasPrefix(r.Suggestions[0].Text, "start an agent") {
			t.Errorf("%+v", r)
		}
		if r := dryRun(`{"type":"x","delay":"1h"}`); len(r.Reasons) != 2 || !strings.HasSuffix(r.Reasons[1].Text, "even if the job were ready now, it could not start: no agent handles x") {
			t.Errorf("%+v", r)
		}
		// The result includes the defaults of the job type.
		a.put("/v1/types/x", `{"defaults":{"queue":"slow","timeout":"1m"}}`).wantStatus(http.StatusCreated)
		if r := dryRun(`{"type":"x","payload":"large"}`); r.Submission.Queue != "slow" || r.Submission.Timeout != job.Minute || r.Submission.Payload != nil {
			t.Errorf("%+v", r.Submission)
		}
	})
}
