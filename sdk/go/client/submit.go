package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/sdk/go/internal/currentjob"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

// maxPollWait is the initial duration of a long poll. It is short, so that the client soon notices
// a frozen node. If a proxy cuts a poll short, the client halves the duration of later
// polls, down to a minimum of minPollWait.
const (
	maxPollWait = 10 * time.Second
	minPollWait = 500 * time.Millisecond
)

// ErrDuplicateOfCaller is returned if a job's handler submits a job, using its own context, and the
// cluster deduplicates the submission into that same job. If the handler returns the error, the job
// fails permanently. In a batch, the other jobs are still submitted.
var ErrDuplicateOfCaller = currentjob.ErrDuplicate

// Submit enqueues a job and returns it as stored by the cluster. It does not wait for the job to
// run. When Submit returns without an error, the job is durable. The Payload of a new job is the
// one that was submitted, even if the job has been edited since.
//
// Concurrent calls are automatically combined into batch requests, but each job is accepted or
// rejected independently.
func (c *Client) Submit(ctx context.Context, s api.Submission) (*job.Job, error) {
	j, _, err := c.SubmitWithOutcome(ctx, s)
	return j, err
}

// SubmitWithOutcome is like [Client.Submit] but also returns a deduplication outcome. The outcome
// is zero if a new job was created, and [job.DedupReturned] if the idempotency key matched an
// existing job. If a unique, debounce or collect policy merged the submission into an existing job,
// the outcome describes how.
func (c *Client) SubmitWithOutcome(ctx context.Context, submission api.Submission) (j *job.Job, _ job.DedupOutcome, err error) {
	ctx, endSpan := c.traceSubmit(ctx, &submission)
	defer func() { endSpan(j, err) }()

	body, err := encodeSubmission(&submission)
	if err := cmp.Or(err, c.checkNotSimulated(ctx)); err != nil {
		return nil, 0, err
	}
	stored, err := c.batcher.submit(ctx, body)
	if err != nil {
		return nil, 0, err
	}

	if stored.outcome != 0 && currentjob.Is(ctx, stored.job.ID) {
		return nil, 0, ErrDuplicateOfCaller
	}
	return stored.job, stored.outcome, nil
}

// storedJob is the job that a submission created or, if outcome is not zero, was deduplicated into.
type storedJob struct {
	job     *job.Job
	outcome job.DedupOutcome
}

func dedupOutcome(header http.Header) job.DedupOutcome {
	var outcome job.DedupOutcome
	if text := header.Get("Orrery-Deduplication"); text != "" {
		_ = outcome.UnmarshalText([]byte(text)) // if the value is not recognized, outcome stays zero
	}
	if outcome == 0 && header.Get("Content-Location") != "" { // the node sends this header only if the job already existed
		return job.DedupReturned
	}
	return outcome
}

// submitUnbatched submits one job in a separate request.
func (c *Client) submitUnbatched(ctx context.Context, body encodedBody, deadline time.Time) (storedJob, error) {
	var header http.Header
	r := enqueue("/v1/jobs", body)
	r.deadline = deadline
	r.responseHeaderOut = &header
	r.header = http.Header{"Accept": {acceptRows}}
	if len(body) >= minOmittedPayloadBytes {
		r.header.Set("Prefer", preferOmitPayload)
	}

	var stored storedJob
	if err := c.do(ctx, r, &stored); err != nil {
		return storedJob{}, err
	}

	stored.outcome = dedupOutcome(header)
	if stored.outcome == 0 {
		restorePayload(stored.job, body)
	}
	return stored, nil
}

// preferOmitPayload asks the node not to send the payloads of new jobs back. The client sends it
// only if the submissions have an average size of at least minOmittedPayloadBytes.
const (
	preferOmitPayload      = "omit-payload"
	minOmittedPayloadBytes = 1 << 10
)

// restorePayload sets the payload of a new job from its submission, if the node omitted it.
func restorePayload(j *job.Job, submission encodedBody) {
	if j.Spec == nil {
		return
	}
	hasPayload := len(j.Payload)+len(j.PayloadBytes) > 0
	if hasPayload || j.Collect != nil {
		return
	}

	for key, value := range jsonscan.Members(submission) {
		if string(key) == `"payload"` && string(value) != "null" {
			j.Payload = slices.Clip(value)
			return
		}
	}
}

// SubmitAndWait submits a job, waits until the job reaches a terminal state, and returns the job.
// The error is nil even if the job was unsuccessful, so check the job's State.
//
// The wait can fail after the job was submitted, for example because ctx is done. In that case,
// SubmitAndWait returns the last known version of the job along with the error. The job is not
// cancelled.
func (c *Client) SubmitAndWait(ctx context.Context, s api.Submission) (*job.Job, error) {
	// Send one request to submit the job and another to wait for it. The caller then gets the job's
	// ID even if the wait is interrupted.
	j, err := c.Submit(ctx, s)
	if err != nil || j.State.Terminal() {
		return j, err
	}

	ended, err := c.Wait(ctx, j.ID)
	if ended != nil {
		j = ended
	}
	return j, err
}

// BatchOptions holds the options for [Client.SubmitBatch].
type BatchOptions struct {
	// Atomic makes the request all-or-nothing: if any job is rejected, no jobs are submitted.
	Atomic bool
}

// acceptRows asks the node to return new jobs in the binary row format.
const acceptRows = jobcodec.MediaType + ", application/json"

// decodeSubmittedJob decodes the response to one submission.
func decodeSubmittedJob(mediaType string, data []byte) (*job.Job, error) {
	if mediaType != jobcodec.MediaType {
		j := newJobToDecodeInto()
		return j, json.Unmarshal(data, j)
	}

	jobs, err := jobcodec.DecodeList(data)
	if len(jobs) != 1 {
		return nil, cmp.Or(err, fmt.Errorf("it has %d jobs instead of one", len(jobs)))
	}
	return jobs[0], nil
}

// decodeBatchResultRows decodes a batch response in the binary row format. A node uses this format
// only if every submission created a new job, so every item gets the status 201 Created.
func decodeBatchResultRows(result *api.BatchResult, data []byte) error {
	jobs, err := jobcodec.DecodeList(data)
	result.Items = make([]api.BatchItem, len(jobs))
	result.Accepted = len(jobs)
	for i, j := range jobs {
		result.Items[i] = api.BatchItem{Status: http.StatusCreated, ID: j.ID, Job: j}
	}
	return err
}

// SubmitBatch submits up to [job.MaxBatchJobs] jobs in one request. The result has one item per
// submission, in the same order.
//
// If only some jobs are rejected, the others are stored, and SubmitBatch returns the result together with
// a [*ItemsRejectedError].
func (c *Client) SubmitBatch(ctx context.Context, jobs []api.Submission, opts BatchOptions) (*api.BatchResult, error) {
	encoded, err := encodeSubmissions(jobs)
	if err != nil {
		return nil, err
	}
	return c.SubmitBatchJSON(ctx, encoded, opts)
}

// SubmitBatchJSON is like [Client.SubmitBatch] for jobs that are already encoded. Each element must
// be one JSON object in the format of POST /v1/jobs. The elements are sent unchanged, so malformed
// JSON in one of them fails the whole request.
func (c *Client) SubmitBatchJSON(ctx context.Context, jobs [][]byte, opts BatchOptions) (*api.BatchResult, error) {
	if len(jobs) == 0 {
		return &api.BatchResult{}, nil
	}
	r := enqueue("/v1/jobs/batch", jsonArray(jobs)).with(params{"atomic": opts.Atomic})
	return c.submitCallersBatch(ctx, len(jobs), r)
}

// submitCallersBatch is like submitBatch, for jobs that all come from the caller that owns ctx.
func (c *Client) submitCallersBatch(ctx context.Context, jobCount int, r request) (*api.BatchResult, error) {
	res, err := c.submitBatch(ctx, jobCount, r)
	if err != nil {
		return nil, err
	}

	for i, item := range res.Items {
		if item.Existing && currentjob.Is(ctx, item.ID) {
			return res, fmt.Errorf("job %d of the batch: %w", i, ErrDuplicateOfCaller)
		}
	}
	return res, checkAccepted(res.Items, func(item api.BatchItem) *api.Problem { return item.Problem })
}

// submitBatch sends a request that submits jobCount jobs, and checks that the response has jobCount items.
func (c *Client) submitBatch(ctx context.Context, jobCount int, r request) (*api.BatchResult, error) {
	res := new(api.BatchResult)
	if err := c.do(ctx, r, res); err != nil {
		return nil, err
	}
	if len(res.Items) != jobCount {
		return nil, &Error{
			Code:   CodeBadResponse,
			Detail: fmt.Sprintf("the node returned %d results for a batch of %d jobs", len(res.Items), jobCount),
		}
	}

	for i := range res.Items {
		item := &res.Items[i]
		if item.ID == 0 && item.Job != nil {
			item.ID = item.Job.ID
		}
	}
	return res, nil
}

func encodeSubmission(s *api.Submission) (encodedBody, error) {
	unused.CheckRetry(s.Retry)
	body, err := jsonvalue.EncodeSubmission(s)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	return body, nil
}

func encodeSubmissions(jobs []api.Submission) ([][]byte, error) {
	encoded := make([][]byte, len(jobs))
	for i := range jobs {
		var err error
		encoded[i], err = encodeSubmission(&jobs[i])
		if err != nil {
			return nil, err
		}
	}
	return encoded, nil
}

// jsonArray joins encoded JSON values into an array.
func jsonArray(values [][]byte) encodedBody {
	size := len("[]")
	for _, value := range values {
		size += len(value) + len(",")
	}

	body := append(make(encodedBody, 0, size), '[')
	for i, value := range values {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, value...)
	}
	return append(body, ']')
}
