package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Change is what becomes different about a job that waits. A zero field leaves it as it is.
type Change struct {
	// Priority is 0 to 9, higher first. As new(9) it is set in one word.
	Priority *int
	Queue    string
	// RunAt is when the job may run; a moment that has passed means at once. Delay is how
	// long from now. At most one is set.
	RunAt time.Time
	Delay time.Duration
	// Payload is encoded with encoding/json; a json.RawMessage or a job.JSON is sent as it
	// is. PayloadBytes are raw bytes. At most one is set.
	Payload      any
	PayloadBytes []byte
}

// changeJSON is a Change as the API reads it.
type changeJSON struct {
	Priority     *int         `json:"priority,omitempty"`
	Queue        string       `json:"queue,omitempty"`
	RunAt        time.Time    `json:"run_at,omitzero"`
	Delay        job.Duration `json:"delay,omitempty"`
	Payload      any          `json:"payload,omitempty"`
	PayloadBytes []byte       `json:"payload_bytes,omitempty"`
}

func (c *Change) json() changeJSON {
	return changeJSON{c.Priority, c.Queue, c.RunAt, job.DurationOf(c.Delay), c.Payload, c.PayloadBytes}
}

// MarshalJSON writes the body of PATCH /v1/jobs/{id}.
func (c Change) MarshalJSON() ([]byte, error) { return encodeJSON(c.json()) }

// IsZero reports whether nothing changes.
func (c Change) IsZero() bool {
	return c.Priority == nil && c.Queue == "" && c.RunAt.IsZero() && c.Delay == 0 && c.Payload == nil && c.PayloadBytes == nil
}

// Set changes a job that waits, and returns it as it is then. One that an agent has, or that
// has ended, is refused with the code wrong_state.
func (c *Client) Set(ctx context.Context, id job.ID, what Change, opts ...ActionOption) (*job.Job, error) {
	var when Precondition
	for _, o := range opts {
		o(&when)
	}
	j := emptyJob()
	r := request{method: http.MethodPatch, path: jobPath(id), body: what, header: when.header(), idempotent: true}
	if err := c.call(ctx, r, j); err != nil {
		return nil, err
	}
	return j, nil
}

// Delete removes a job that has ended, with its log.
func (c *Client) Delete(ctx context.Context, id job.ID) error {
	return c.call(ctx, request{method: http.MethodDelete, path: jobPath(id), idempotent: true}, nil)
}

// Bulk says what an operation does, and to which jobs.
type Bulk struct {
	Action job.BulkAction
	// Filter selects the jobs; the zero Filter all of them. Without states those are meant
	// with which the action can do something; for job.BulkRetry dead letters only.
	Filter Filter
	// Set is what job.BulkSet changes. For job.BulkRedrive it has Payload and Queue.
	Set Change
	// Reason is kept with jobs that are cancelled.
	Reason string
	// PerSecond is how many jobs are changed in a second at most; zero means as many as
	// leave others their latency.
	PerSecond int
}

type bulkJSON struct {
	Action    job.BulkAction `json:"action"`
	Filter    any            `json:"filter"`
	Set       Change         `json:"set,omitzero"`
	Reason    string         `json:"reason,omitempty"`
	PerSecond int            `json:"per_second,omitempty"`
}

func (b *Bulk) json() bulkJSON {
	return bulkJSON{b.Action, b.Filter.body(), b.Set, b.Reason, b.PerSecond}
}

// Operation is something that is done to many jobs.
type Operation struct {
	job.Operation
	// Progress is how far it is, 0 to 100.
	Progress float64 `json:"progress"`
}

// Preview is how many jobs an operation would be about.
type Preview struct {
	// Filter is as it would be kept: with states, and with times that are moments.
	Filter  string `json:"filter"`
	Matched int64  `json:"matched"`
	// AtLeast means that there are more than could be counted in time.
	AtLeast bool `json:"at_least"`
}

// PreviewOperation counts the jobs that an operation would be about now, and changes
// nothing.
func (c *Client) PreviewOperation(ctx context.Context, b Bulk) (*Preview, error) {
	p := new(Preview)
	r := request{method: http.MethodPost, path: "/v1/operations", query: url.Values{"dry_run": {"true"}}, body: b.json(), idempotent: true}
	if err := c.call(ctx, r, p); err != nil {
		return nil, err
	}
	return p, nil
}

// StartOperation has something done to all jobs that a filter selects, in the background.
func (c *Client) StartOperation(ctx context.Context, b Bulk) (*Operation, error) {
	return c.requestOperation(ctx, request{method: http.MethodPost, path: "/v1/operations", body: b.json(), idempotent: true})
}

// Operations returns all operations, the newest first. Those that ended a week ago are gone.
func (c *Client) Operations(ctx context.Context) ([]Operation, error) {
	var page struct {
		Operations []Operation `json:"operations"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: "/v1/operations"}, &page)
	return page.Operations, err
}

// Operation returns an operation as it is now, or, when wait is not zero, once it has ended
// or that time has passed.
func (c *Client) Operation(ctx context.Context, id job.ID, wait time.Duration) (*Operation, error) {
	r := request{method: http.MethodGet, path: operationPath(id), wait: wait}
	if wait > 0 {
		r.query = url.Values{"wait": {job.DurationOf(wait).String()}}
	}
	return c.requestOperation(ctx, r)
}

// CancelOperation stops an operation. What it has done stays done.
func (c *Client) CancelOperation(ctx context.Context, id job.ID) (*Operation, error) {
	return c.requestOperation(ctx, request{method: http.MethodPost, path: operationPath(id) + "/cancel", idempotent: true})
}

func (c *Client) requestOperation(ctx context.Context, r request) (*Operation, error) {
	o := new(Operation)
	if err := c.call(ctx, r, o); err != nil {
		return nil, err
	}
	return o, nil
}

func operationPath(id job.ID) string { return "/v1/operations/" + strconv.FormatInt(int64(id), 10) }
