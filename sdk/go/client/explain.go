package client

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api"
)

// ExplainSubmission says what would become of a submission, as the leader knows at the
// moment. Nothing is submitted. That it would be refused is no error.
func (c *Client) ExplainSubmission(ctx context.Context, s api.Submission) (*api.SubmissionDryRun, error) {
	return requestAndDecodeNew[api.SubmissionDryRun](ctx, c, request{method: http.MethodPost, path: "/v1/explain", body: s, idempotent: true})
}
