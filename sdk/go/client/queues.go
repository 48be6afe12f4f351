package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Queues returns all queues, by name.
func (c *Client) Queues(ctx context.Context) ([]api.Queue, error) {
	var page api.QueueList
	err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/queues"}, &page)
	return page.Queues, err
}

// Queue returns one queue. Linearizable counts everything that was acknowledged
// before the call, at a cost; otherwise the counts may be a fraction of a second old.
func (c *Client) Queue(ctx context.Context, name string, linearizable bool) (*api.Queue, error) {
	r := request{method: http.MethodGet, path: "/v1/queues/" + url.PathEscape(name)}
	if linearizable {
		r.query = url.Values{"consistency": {"linearizable"}}
	}
	return requestAndDecodeNew[api.Queue](ctx, c, r)
}

// PauseQueue stops dispatching jobs of a queue until it is resumed; what runs goes on. The
// reason is kept and may be empty. The queue need not exist yet.
func (c *Client) PauseQueue(ctx context.Context, name, reason string) error {
	return c.PauseQueueUntil(ctx, name, reason, time.Time{})
}

// PauseQueueUntil is PauseQueue with an end: the queue goes on by itself then.
func (c *Client) PauseQueueUntil(ctx context.Context, name, reason string, until time.Time) error {
	return c.queueAction(ctx, name, "pause", api.PauseRequest{Reason: reason, Until: until})
}

// SetQueueRetention says how long jobs of a queue are kept after they ended, also those that
// have ended already; the zero value says nothing any more.
func (c *Client) SetQueueRetention(ctx context.Context, name string, keep api.RetentionPolicy) (*api.Queue, error) {
	r := request{method: http.MethodPut, path: "/v1/queues/" + url.PathEscape(name) + "/retention", body: keep, idempotent: true}
	return requestAndDecodeNew[api.Queue](ctx, c, r)
}

// DeleteQueue removes a queue whose jobs have all ended and none is a dead letter, with
// its pause. The next job makes it anew. The error is job.ErrQueueNotFound when there is
// none.
func (c *Client) DeleteQueue(ctx context.Context, name string) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: "/v1/queues/" + url.PathEscape(name), idempotent: true}, nil)
}

// ResumeQueue undoes PauseQueue.
func (c *Client) ResumeQueue(ctx context.Context, name string) error {
	return c.queueAction(ctx, name, "resume", nil)
}

func (c *Client) queueAction(ctx context.Context, name, verb string, body any) error {
	path := "/v1/queues/" + url.PathEscape(name) + "/" + verb
	return c.doAndDecode(ctx, request{method: http.MethodPost, path: path, body: body, idempotent: true}, nil)
}

// DeadLetterOptions says which dead letters to look at.
type DeadLetterOptions struct {
	Filter
	// Limit is how many jobs come along with the groups; zero means 50.
	Limit int
	// Linearizable includes everything that was acknowledged before the call;
	// otherwise the answer may be a fraction of a second old.
	Linearizable bool
}

// DeadLetters returns the dead letters that a filter selects, grouped, and the
// newest of them.
func (c *Client) DeadLetters(ctx context.Context, opts DeadLetterOptions) (*api.DeadLetters, error) {
	q := opts.query()
	if opts.Limit > 0 {
		q.Set("limit", strconv.Itoa(opts.Limit))
	}
	if opts.Linearizable {
		q.Set("consistency", "linearizable")
	}
	return requestAndDecodeNew[api.DeadLetters](ctx, c, request{method: http.MethodGet, path: "/v1/dead-letters", query: q})
}

// DeadLetterSelection names dead letters: by id, or by filter. An empty Filter selects all
// of them.
type DeadLetterSelection struct {
	IDs    []job.ID
	Filter *Filter
	// Payload and Queue replace those of the jobs that are redriven, unless they are zero.
	Payload any
	Queue   string
	// DryRun counts and changes nothing.
	DryRun bool
}

// Redrive takes jobs out of the dead letters and runs them again, with a full set
// of attempts.
func (c *Client) Redrive(ctx context.Context, s DeadLetterSelection) (api.DeadLetterResult, error) {
	return c.deadLetterAction(ctx, "redrive", s)
}

// Purge removes jobs from the dead letters for good.
func (c *Client) Purge(ctx context.Context, s DeadLetterSelection) (api.DeadLetterResult, error) {
	return c.deadLetterAction(ctx, "purge", s)
}

func (c *Client) deadLetterAction(ctx context.Context, verb string, s DeadLetterSelection) (api.DeadLetterResult, error) {
	body := api.RedriveRequest{IDs: s.IDs, Payload: s.Payload, Queue: s.Queue}
	if s.Filter != nil {
		body.Filter = s.Filter.body()
	}
	r := request{method: http.MethodPost, path: "/v1/dead-letters/" + verb, body: body, idempotent: s.DryRun}
	if s.DryRun {
		r.query = url.Values{"dry_run": {"true"}}
	}
	var a api.DeadLetterResult
	err := c.doAndDecode(ctx, r, &a)
	return a, err
}
