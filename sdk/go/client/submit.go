package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Submission asks for a job. Only Type is required; a zero field means the
// node's default. Times and durations are kept to the millisecond, durations rounded up.
// As JSON it is the body of POST /v1/jobs.
type Submission struct {
	// Type selects the handler.
	Type string `json:"type"`
	// Queue defaults to "default".
	Queue string `json:"queue,omitempty"`
	// Payload is encoded with encoding/json; a json.RawMessage or a job.JSON is
	// sent as it is. PayloadBytes are raw bytes. At most one is set.
	Payload      any    `json:"payload,omitempty"`
	PayloadBytes []byte `json:"payload_bytes,omitempty"`
	// Priority is 0 to 9, higher first; nil means 4. As new(9) it is set in one word.
	Priority *int `json:"priority,omitempty"`
	// RunAt is when the job may first run, Delay how long from now. At most one is
	// set.
	RunAt time.Time     `json:"run_at,omitzero"`
	Delay time.Duration `json:"delay,omitempty"`
	// MaxAttempts counts executions that failed or timed out; zero means 5.
	MaxAttempts int `json:"max_attempts,omitempty"`
	// Retry is how long to wait between two attempts.
	Retry Retry `json:"retry,omitzero"`
	// Timeout bounds one attempt; zero means no limit.
	Timeout time.Duration `json:"timeout,omitempty"`
	// ExpiresIn ends the job as expired when it was not started by then; zero means
	// never.
	ExpiresIn time.Duration `json:"expires_in,omitempty"`
	// Lease is how long an agent may be silent before its attempt counts as lost,
	// when that shall be longer than the cluster's setting lease.
	Lease         time.Duration     `json:"lease,omitempty"`
	Tags          []string          `json:"tags,omitempty"`
	Metadata      map[string]string `json:"metadata,omitempty"`
	CorrelationID string            `json:"correlation_id,omitempty"`
	Traceparent   string            `json:"traceparent,omitempty"`
	// IdempotencyKey makes a repeated submission return the first job. The same
	// key with a different body is refused.
	IdempotencyKey string `json:"idempotency_key,omitempty"`
	// Retention is how long the job is kept after it ended; zero means the cluster's
	// setting for how it ended.
	Retention time.Duration `json:"retention,omitempty"`
	// Concurrency bounds how much runs at once of what names the same key, Rate how much
	// starts per time.
	Concurrency []job.Concurrency `json:"concurrency,omitempty"`
	Rate        []job.Rate        `json:"rate,omitempty"`
	// FairnessKey is the tenant that the job is for: those of a queue take turns.
	FairnessKey string `json:"fairness_key,omitempty"`
	// FairnessKeyFrom is an expression that the node computes it from.
	FairnessKeyFrom string `json:"fairness_key_from,omitempty"`
	// Requires selects the agents that may have the job, as in "env=prod,gpu_utilization<50".
	Requires string `json:"requires,omitempty"`
	// Placement says which of them gets it: "round_robin", "pack", "lowest gpu_utilization",
	// "spread zone", "sticky KEY"; "" is the least loaded.
	Placement string `json:"placement,omitempty"`
	// Unique keeps the job from being there twice: Submit returns the one that is there.
	// &Unique{} is enough for one with the same payload that has not ended.
	Unique *Unique `json:"unique,omitempty"`
	// Debounce delays the job until nothing was submitted with its key for a while, and
	// Collect makes one job of many submissions. Submit returns the job that they share.
	Debounce *Debounce `json:"debounce,omitempty"`
	Collect  *Collect  `json:"collect,omitempty"`
	// DependsOn has the job wait for the end of others.
	DependsOn *job.DependsOn `json:"depends_on,omitempty"`
	// Batch is the batch that counts the job, which must be open; zero is none.
	Batch job.ID `json:"batch,omitempty"`
}

// maxPollWait is how long a node is asked to wait in one request, which stays under the
// idle limits of common proxies. When something on the way cuts sooner, it is halved,
// down to minPollWait.
const (
	maxPollWait = 30 * time.Second
	minPollWait = 500 * time.Millisecond
)

// Submit submits a job and returns it as recorded. When it returns without an
// error, the job is durable. Calls that are made at the same time share requests to the
// node, and each gets its own answer.
func (c *Client) Submit(ctx context.Context, s Submission) (*job.Job, error) {
	body, err := s.appendJSON(nil)
	if err != nil {
		return nil, err
	}
	return c.batcher.submit(ctx, body)
}

// SubmitWithOutcome is Submit in a request of its own, which also tells how the submission became a
// part of a job that was there, by unique, debounce or collect. It is zero for a new job, and
// for one that its idempotency key found.
func (c *Client) SubmitWithOutcome(ctx context.Context, s Submission) (*job.Job, job.DedupOutcome, error) {
	var heads http.Header
	var how job.DedupOutcome
	j := emptyJob()
	err := c.call(ctx, request{method: http.MethodPost, path: "/v1/jobs", body: s, idempotent: true, responseHeader: &heads}, j)
	if err != nil {
		return nil, 0, err
	}
	if text := heads.Get("Orrery-Joined"); text != "" {
		_ = how.UnmarshalText([]byte(text)) // a way that this version doesn't know is left out
	}
	return j, how, nil
}

// submitAlone submits one job in a request of its own.
func (c *Client) submitAlone(ctx context.Context, body rawBody) (*job.Job, error) {
	j := emptyJob()
	if err := c.call(ctx, request{method: http.MethodPost, path: "/v1/jobs", body: body, idempotent: true}, j); err != nil {
		return nil, err
	}
	return j, nil
}

// SubmitAndWait submits a job and waits until it has ended, well or badly; look
// at its State. When ctx ends first, the returned job is as it was last seen and
// the error says why.
func (c *Client) SubmitAndWait(ctx context.Context, s Submission) (*job.Job, error) {
	// Not in one request: its answer comes with the end of the job, and without it
	// nobody knows which job it is.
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

// BatchOptions says how a batch is submitted.
type BatchOptions struct {
	// Atomic submits all jobs or, when one is refused, none.
	Atomic bool
}

// BatchResult says what became of each job of a batch, in order.
type BatchResult struct {
	Items    []BatchItem `json:"items"`
	Accepted int         `json:"accepted"`
	Refused  int         `json:"refused"`
}

// decodeRows reads the answer of a batch of which each submission has made a new job.
func (r *BatchResult) decodeRows(data []byte) error {
	jobs, err := job.DecodeRows(data)
	r.Items, r.Accepted = make([]BatchItem, len(jobs)), len(jobs)
	for i, j := range jobs {
		r.Items[i] = BatchItem{Status: http.StatusCreated, ID: j.ID, Job: j}
	}
	return err
}

// BatchItem says what became of one job of a batch.
type BatchItem struct {
	// Status is the HTTP status that the job alone would have had: 201 for a new
	// job, 200 for one that its idempotency key found.
	Status int `json:"status"`
	// Joined says how the submission became a part of a job that was there; zero when it did
	// not, or its idempotency key found the job.
	Joined job.DedupOutcome `json:"joined,omitempty"`
	// ID is that of the job; zero when it was refused.
	ID job.ID `json:"id,omitempty"`
	// Job is the job, when the node sends it along.
	Job *job.Job `json:"job,omitempty"`
	// Problem says why the job was refused; nil when it was not.
	Problem *Error `json:"problem,omitempty"`
}

// SubmitBatch submits up to job.MaxBatch jobs at once. The error is about the
// batch as a whole; a job that was refused on its own has a Problem in its item.
func (c *Client) SubmitBatch(ctx context.Context, jobs []Submission, opts BatchOptions) (*BatchResult, error) {
	if len(jobs) == 0 {
		return &BatchResult{}, nil
	}
	body, err := encodeSubmissions(jobs)
	if err != nil {
		return nil, err
	}
	r := request{method: http.MethodPost, path: "/v1/jobs/batch", body: body, idempotent: true}
	if opts.Atomic {
		r.query = url.Values{"atomic": {"true"}}
	}
	return c.submitBatch(ctx, len(jobs), r)
}

// submitBatch sends a batch of n jobs.
func (c *Client) submitBatch(ctx context.Context, n int, r request) (*BatchResult, error) {
	res := new(BatchResult)
	if err := c.call(ctx, r, res); err != nil {
		return nil, err
	}
	if len(res.Items) != n {
		return nil, &Error{
			Code:   CodeBadResponse,
			Detail: fmt.Sprintf("the node answered for %d jobs of a batch of %d", len(res.Items), n),
		}
	}
	for i := range res.Items {
		it := &res.Items[i]
		if it.ID == 0 && it.Job != nil {
			it.ID = it.Job.ID
		}
	}
	return res, nil
}
