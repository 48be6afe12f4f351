package client

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api/job"
)

// Foreseen says what would become of a submission.
type Foreseen struct {
	// Outcome is "starts", "waits", "joins" (the answer would be Job, and no new one),
	// "fails" (a job that it depends on has failed) or "refused".
	Outcome string `json:"outcome"`
	// Stuck means that nothing would happen to the job until somebody acts, or an agent
	// comes.
	Stuck bool `json:"stuck"`
	// Reasons and Next are sentences: why that is so, and what can be done over HTTP.
	Reasons []string `json:"reasons"`
	Next    []string `json:"next"`
	// Agent is who would get the job; "" unless it starts.
	Agent string `json:"agent,omitempty"`
	// Job is the job that is there, zero when there is none, and Joined says how the
	// submission would become a part of it.
	Job    job.ID           `json:"job,omitempty"`
	Joined job.DedupOutcome `json:"joined,omitempty"`
	// Problem is what Submit would return; nil unless it is refused.
	Problem *Error `json:"problem,omitempty"`
	// Submission is what would be recorded but for the payload, with what the job's type
	// adds to it; nil when that is nothing.
	Submission *job.Spec `json:"submission,omitempty"`
}

// ExplainSubmission says what would become of a submission, as the leader knows at the
// moment. Nothing is submitted. That it would be refused is no error.
func (c *Client) ExplainSubmission(ctx context.Context, s Submission) (*Foreseen, error) {
	x := new(Foreseen)
	if err := c.call(ctx, request{method: http.MethodPost, path: "/v1/explain", body: s, idempotent: true}, x); err != nil {
		return nil, err
	}
	return x, nil
}
