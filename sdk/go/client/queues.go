package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Queue is a queue and how many jobs it holds.
type Queue struct {
	job.Queue
	// Counts has the number of jobs by state.
	Counts map[job.State]int64 `json:"counts"`
	Flow
	// Types are the busiest hundred, and MoreTypes is how many others there are. Only Queue has
	// them.
	Types     []TypeStats `json:"types,omitempty"`
	MoreTypes int         `json:"more_types,omitempty"`
	// Turns are the tenants, in the order in which they have their turns; MoreTurns is how
	// many of them are left out. Only Queue has them, of a queue whose jobs have fairness keys.
	Turns     []Turn `json:"turns,omitempty"`
	MoreTurns int    `json:"more_turns,omitempty"`
}

// Turn is how a tenant of a queue stands among the others.
type Turn struct {
	// Tenant is a fairness key; "" stands for all jobs without one.
	Tenant string `json:"tenant"`
	Weight int    `json:"weight"`
	// Running is how many of its jobs agents have.
	Running int `json:"running"`
	// Waiting is how many others are ready; More means that there are more than that.
	Waiting int  `json:"waiting"`
	More    bool `json:"more,omitempty"`
}

// Queues returns all queues, by name.
func (c *Client) Queues(ctx context.Context) ([]Queue, error) {
	var page struct {
		Queues []Queue `json:"queues"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: "/v1/queues"}, &page)
	return page.Queues, err
}

// Queue returns one queue. Linearizable counts everything that was acknowledged
// before the call, at a cost; otherwise the counts may be a fraction of a second old.
func (c *Client) Queue(ctx context.Context, name string, linearizable bool) (*Queue, error) {
	r := request{method: http.MethodGet, path: "/v1/queues/" + url.PathEscape(name)}
	if linearizable {
		r.query = url.Values{"consistency": {"linearizable"}}
	}
	q := new(Queue)
	if err := c.call(ctx, r, q); err != nil {
		return nil, err
	}
	return q, nil
}

// PauseQueue stops dispatching jobs of a queue until it is resumed; what runs goes on. The
// reason is kept and may be empty. The queue need not exist yet.
func (c *Client) PauseQueue(ctx context.Context, name, reason string) error {
	return c.PauseQueueUntil(ctx, name, reason, time.Time{})
}

// PauseQueueUntil is PauseQueue with an end: the queue goes on by itself then.
func (c *Client) PauseQueueUntil(ctx context.Context, name, reason string, until time.Time) error {
	return c.queueAction(ctx, name, "pause", pauseBody{reason, until})
}

// SetQueueRetention says how long jobs of a queue are kept after they ended, also those that
// have ended already; the zero value says nothing any more.
func (c *Client) SetQueueRetention(ctx context.Context, name string, keep Retention) (*Queue, error) {
	q := new(Queue)
	r := request{method: http.MethodPut, path: "/v1/queues/" + url.PathEscape(name) + "/retention", body: keep, idempotent: true}
	if err := c.call(ctx, r, q); err != nil {
		return nil, err
	}
	return q, nil
}

// DeleteQueue removes a queue whose jobs have all ended and none is a dead letter, with
// its pause. The next job makes it anew. The error is job.ErrQueueNotFound when there is
// none.
func (c *Client) DeleteQueue(ctx context.Context, name string) error {
	return c.call(ctx, request{method: http.MethodDelete, path: "/v1/queues/" + url.PathEscape(name), idempotent: true}, nil)
}

// ResumeQueue undoes PauseQueue.
func (c *Client) ResumeQueue(ctx context.Context, name string) error {
	return c.queueAction(ctx, name, "resume", nil)
}

func (c *Client) queueAction(ctx context.Context, name, verb string, body any) error {
	path := "/v1/queues/" + url.PathEscape(name) + "/" + verb
	return c.call(ctx, request{method: http.MethodPost, path: path, body: body, idempotent: true}, nil)
}

// DeadGroup is the dead letters of one type that failed alike: with one kind of error, and
// messages that differ in numbers, ids and quoted texts only.
type DeadGroup struct {
	// ErrorGroup names the group: Filter.ErrorGroup selects its jobs.
	ErrorGroup string `json:"error_group,omitempty"`
	Type       string `json:"type"`
	ErrorKind  string `json:"error_kind"`
	// Message is that of the newest.
	Message string `json:"message"`
	Count   int64  `json:"count"`
	// Oldest and Newest are when the first and the last of them ended, those included that
	// were redriven or removed since.
	Oldest job.Time `json:"oldest,omitzero"`
	Newest job.Time `json:"newest,omitzero"`
}

// DeadLetters are jobs that failed or timed out for good.
type DeadLetters struct {
	// Total is how many the filter selects; with AtLeast there are more than could be
	// counted in time.
	Total   int64 `json:"total"`
	AtLeast bool  `json:"at_least,omitempty"`
	// Groups are the largest first; MoreGroups is how many small ones are left out.
	Groups     []DeadGroup `json:"groups"`
	MoreGroups int         `json:"more_groups,omitempty"`
	// Jobs are the newest of them; List, with their states, yields all.
	Jobs []*job.Job `json:"jobs"`
	// NextCursor is empty when Jobs are all.
	NextCursor string `json:"next_cursor,omitempty"`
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
func (c *Client) DeadLetters(ctx context.Context, opts DeadLetterOptions) (*DeadLetters, error) {
	q := opts.query()
	if opts.Limit > 0 {
		q.Set("limit", strconv.Itoa(opts.Limit))
	}
	if opts.Linearizable {
		q.Set("consistency", "linearizable")
	}
	d := new(DeadLetters)
	if err := c.call(ctx, request{method: http.MethodGet, path: "/v1/dead-letters", query: q}, d); err != nil {
		return nil, err
	}
	return d, nil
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

// Affected says how many dead letters were selected, and how many changed.
type Affected struct {
	Matched int64 `json:"matched"`
	Changed int64 `json:"changed"`
	// Operation does it in the background when a filter selects very many; Changed is 0
	// then. It is nil otherwise.
	Operation *Operation `json:"operation,omitempty"`
}

// Redrive takes jobs out of the dead letters and runs them again, with a full set
// of attempts.
func (c *Client) Redrive(ctx context.Context, s DeadLetterSelection) (Affected, error) {
	return c.deadLetterAction(ctx, "redrive", s)
}

// Purge removes jobs from the dead letters for good.
func (c *Client) Purge(ctx context.Context, s DeadLetterSelection) (Affected, error) {
	return c.deadLetterAction(ctx, "purge", s)
}

func (c *Client) deadLetterAction(ctx context.Context, verb string, s DeadLetterSelection) (Affected, error) {
	body := struct {
		IDs     []job.ID `json:"ids,omitempty"`
		Filter  any      `json:"filter,omitempty"`
		Payload any      `json:"payload,omitempty"`
		Queue   string   `json:"queue,omitempty"`
	}{IDs: s.IDs, Payload: s.Payload, Queue: s.Queue}
	if s.Filter != nil {
		body.Filter = s.Filter.body()
	}
	r := request{method: http.MethodPost, path: "/v1/dead-letters/" + verb, body: body, idempotent: s.DryRun}
	if s.DryRun {
		r.query = url.Values{"dry_run": {"true"}}
	}
	var a Affected
	err := c.call(ctx, r, &a)
	return a, err
}
