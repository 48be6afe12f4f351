package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Queues returns all queues, sorted by name.
func (c *Client) Queues(ctx context.Context) ([]api.Queue, error) {
	var page api.QueueList
	err := c.do(ctx, get("/v1/queues", nil), &page)
	return page.Queues, err
}

// Queue returns the queue with the given name. If linearizable is true, Queue fails instead of
// returning data that may be stale.
func (c *Client) Queue(ctx context.Context, name string, linearizable bool) (*api.Queue, error) {
	r := get(queuePath(name), params{"consistency": consistency(linearizable)}.encode())
	return fetch[api.Queue](ctx, c, r)
}

// PauseQueue stops dispatching jobs from a queue until the queue is resumed. Running jobs are not
// affected. The reason is optional, and the queue does not need to exist yet.
func (c *Client) PauseQueue(ctx context.Context, name, reason string) error {
	return c.PauseQueueUntil(ctx, name, reason, time.Time{})
}

// PauseQueueUntil is like [Client.PauseQueue], but the queue resumes automatically at the given
// time.
func (c *Client) PauseQueueUntil(ctx context.Context, name, reason string, until time.Time) error {
	return c.do(ctx, post(queuePath(name)+"/pause", api.PauseRequest{Reason: reason, Until: until}), nil)
}

// SetQueueRetention sets how long finished jobs in a queue are retained. The policy also applies to
// jobs that have already finished. Pass the zero policy to remove the queue's own retention policy.
func (c *Client) SetQueueRetention(ctx context.Context, name string, keep api.RetentionPolicy) (*api.Queue, error) {
	r := put(queuePath(name)+"/retention", keep)
	return fetch[api.Queue](ctx, c, r)
}

// DeleteQueue deletes a queue. The queue must have no unfinished jobs and no dead letters.
// Submitting another job to the queue creates it again. The new queue is not paused, even if the
// deleted queue was. The error matches [job.ErrQueueNotFound] if the queue does not exist.
func (c *Client) DeleteQueue(ctx context.Context, name string) error {
	return c.do(ctx, del(queuePath(name)), nil)
}

// ResumeQueue resumes dispatching jobs from a paused queue.
func (c *Client) ResumeQueue(ctx context.Context, name string) error {
	return c.do(ctx, post(queuePath(name)+"/resume", nil), nil)
}

func queuePath(name string) string { return "/v1/queues/" + url.PathEscape(name) }

// DeadLetterOptions holds the filter and options for [Client.DeadLetters].
type DeadLetterOptions struct {
	Filter
	// Limit is the maximum number of individual jobs that the result lists alongside the error
	// groups. The default is 50.
	Limit int
	// Linearizable makes the call fail instead of returning data that may be stale.
	Linearizable bool
}

// DeadLetters summarizes the matching jobs in the dead-letter queue. It returns groups of jobs with
// similar errors, and the most recent jobs.
func (c *Client) DeadLetters(ctx context.Context, opts DeadLetterOptions) (*api.DeadLetters, error) {
	q, err := opts.query()
	if err != nil {
		return nil, err
	}
	params{"limit": opts.Limit, "consistency": consistency(opts.Linearizable)}.addTo(q)
	return fetch[api.DeadLetters](ctx, c, get("/v1/dead-letters", q))
}

// DeadLetterSelection selects jobs in the dead-letter queue, either by ID or by filter. A pointer
// to the zero Filter selects all dead letters.
type DeadLetterSelection struct {
	IDs    []job.ID
	Filter *Filter
	// Payload and Queue, if set, replace the payload and queue of each job that [Client.RetryDeadLetters]
	// runs again.
	Payload any
	Queue   string
	// If DryRun is true, the matching jobs are counted but not changed.
	DryRun bool
}

// RetryDeadLetters moves the selected jobs out of the dead-letter queue and runs them again with a full set
// of attempts.
func (c *Client) RetryDeadLetters(ctx context.Context, s DeadLetterSelection) (api.DeadLetterResult, error) {
	return c.deadLetterAction(ctx, "retry", s)
}

// Purge permanently removes the selected jobs from the dead-letter queue.
func (c *Client) Purge(ctx context.Context, s DeadLetterSelection) (api.DeadLetterResult, error) {
	return c.deadLetterAction(ctx, "purge", s)
}

func (c *Client) deadLetterAction(ctx context.Context, verb string, s DeadLetterSelection) (api.DeadLetterResult, error) {
	if _, ok := s.Payload.([]byte); ok {
		return api.DeadLetterResult{}, errors.New("a new payload cannot be binary; for encoded JSON, use json.RawMessage")
	}
	body := api.DeadLetterRetryRequest{IDs: s.IDs, Payload: s.Payload, Queue: s.Queue}
	if s.Filter != nil {
		var err error
		body.Filter, err = s.Filter.body()
		if err != nil {
			return api.DeadLetterResult{}, err
		}
	}
	r := request{method: http.MethodPost, path: "/v1/dead-letters/" + verb, body: body, idempotent: s.DryRun}.with(params{"dry_run": s.DryRun})
	var a api.DeadLetterResult
	err := c.do(ctx, r, &a)
	return a, err
}
