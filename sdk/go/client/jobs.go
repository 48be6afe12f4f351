package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func jobPath(id job.ID) string { return "/v1/jobs/" + id.String() }

// Get returns a job as it is now.
func (c *Client) Get(ctx context.Context, id job.ID) (*job.Job, error) {
	return c.getJob(ctx, id, 0)
}

// Explain says why a job is not running, as the leader knows at the moment.
func (c *Client) Explain(ctx context.Context, id job.ID) (*api.Explanation, error) {
	return requestAndDecodeNew[api.Explanation](ctx, c, request{method: http.MethodGet, path: jobPath(id) + "/explain"})
}

// newJobToDecodeInto is for an answer to be read into: whatever that leaves out, its fields can be read.
func newJobToDecodeInto() *job.Job { return &job.Job{Spec: new(job.Spec)} }

func (c *Client) getJob(ctx context.Context, id job.ID, wait time.Duration) (*job.Job, error) {
	r := request{method: http.MethodGet, path: jobPath(id), longPollWait: wait}
	if wait > 0 {
		r.query = url.Values{"wait": {wait.String()}}
	}
	j := newJobToDecodeInto()
	if err := c.doAndDecode(ctx, r, j); err != nil {
		return nil, err
	}
	return j, nil
}

// Wait returns the job once it has ended, well or badly; look at its State. It
// goes on through the restart of a node for up to a minute, and for as long as it takes
// behind a proxy that cuts connections on which nothing is said. When it ends with an
// error, the returned job is as it was last seen, nil when it never was.
func (c *Client) Wait(ctx context.Context, id job.ID) (*job.Job, error) {
	return pollUntilFinished(ctx, func(poll time.Duration) (*job.Job, error) { return c.getJob(ctx, id, poll) }, func(j *job.Job) bool { return j.State.Terminal() })
}

// pollUntilFinished asks for something until it has ended. get waits for that for up to so long. With an
// error comes what was seen last.
func pollUntilFinished[T any](ctx context.Context, get func(poll time.Duration) (*T, error), ended func(*T) bool) (*T, error) {
	var last *T
	backoff, poll := newReconnectBackoff(), maxPollWait
	for {
		start := time.Now()
		x, err := get(poll)
		if err != nil {
			if time.Since(start) >= minPollWait && isProxyTimeout(err) {
				poll = max(poll/2, minPollWait)
			}
			if !backoff.waitIfRetryable(ctx, err) {
				return last, err
			}
			continue
		}
		last = x
		if ended(x) {
			return x, nil
		}
		backoff = newReconnectBackoff()
		// A node that answers early must not be asked in a tight loop.
		if time.Since(start) < time.Second {
			if err := sleep(ctx, 100*time.Millisecond); err != nil {
				return last, err
			}
		}
	}
}

// Cancel ends a waiting job, and asks a running one to stop; look at its State.
// The reason is kept with the job and may be empty.
func (c *Client) Cancel(ctx context.Context, id job.ID, reason string, opts ...ActionOption) (*job.Job, error) {
	return c.jobAction(ctx, id, "cancel", api.ReasonRequest{Reason: reason}, opts)
}

// Signal sends a signal to a job: the first step that waits for one of this name gets the payload,
// which is encoded as JSON, also when it begins to wait later.
func (c *Client) Signal(ctx context.Context, id job.ID, name string, payload any, opts ...ActionOption) (*job.Job, error) {
	return c.jobAction(ctx, id, "signals/"+url.PathEscape(name), payload, opts)
}

// Retry makes an ended job run again, or one between two attempts run now.
func (c *Client) Retry(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return c.jobAction(ctx, id, "retry", nil, opts)
}

// Promote makes a delayed job run now.
func (c *Client) Promote(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return c.jobAction(ctx, id, "promote", nil, opts)
}

// PauseJob keeps a waiting job from being started until it is resumed or, unless it is zero,
// until a time. The reason is kept and may be empty. A running job is refused.
func (c *Client) PauseJob(ctx context.Context, id job.ID, reason string, until time.Time, opts ...ActionOption) (*job.Job, error) {
	return c.jobAction(ctx, id, "pause", api.PauseRequest{Reason: reason, Until: until}, opts)
}

// ResumeJob undoes PauseJob. The job gets its place in the queue back.
func (c *Client) ResumeJob(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return c.jobAction(ctx, id, "resume", nil, opts)
}

// ActionOption says when something is done to a job.
type ActionOption func(*Precondition)

// AtRevision has it done only while the job has this revision, as Job.Rev was when it was
// read; otherwise the error has the code CodePreconditionFailed.
func AtRevision(rev uint64) ActionOption { return func(p *Precondition) { p.Revision = rev } }

func (c *Client) jobAction(ctx context.Context, id job.ID, verb string, body any, opts []ActionOption) (*job.Job, error) {
	j := newJobToDecodeInto()
	var when Precondition
	for _, o := range opts {
		o(&when)
	}
	r := request{method: http.MethodPost, path: jobPath(id) + "/" + verb, body: body, header: when.header(), idempotent: true}
	if err := c.doAndDecode(ctx, r, j); err != nil {
		return nil, err
	}
	return j, nil
}

// Part is one of the parts of a job that can be read alone, as the bytes that they are.
type Part string

// The parts of a job.
const (
	PayloadPart    Part = "payload"
	ResultPart     Part = "result"
	CheckpointPart Part = "checkpoint"
)

// ReadPart returns a part of a job: JSON as text, or raw bytes. A job without it is an error
// with the code "no_" and the part.
func (c *Client) ReadPart(ctx context.Context, id job.ID, part Part) ([]byte, error) {
	resp, err := c.doWithRetry(ctx, request{
		method: http.MethodGet, path: jobPath(id) + "/" + string(part), header: http.Header{"Accept": {"*/*"}},
	})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return readBody(ctx, resp)
}

// JobEvents returns what happened to one job, oldest first.
func (c *Client) JobEvents(ctx context.Context, id job.ID) ([]job.Event, error) {
	var page api.JobEvents
	err := c.doAndDecode(ctx, request{method: http.MethodGet, path: jobPath(id) + "/events"}, &page)
	return page.Events, err
}

// ListOptions says which jobs to list.
type ListOptions struct {
	Filter
	// Limit ends the list after so many jobs; zero lists all.
	Limit int
	// PageSize is how many are fetched at once; zero means 100.
	PageSize int
	// Linearizable makes the list contain everything that was acknowledged before
	// the call, at a cost; otherwise it may be a fraction of a second old.
	Linearizable bool
}

// List yields jobs newest first, fetching page after page. It ends after the
// first error.
func (c *Client) List(ctx context.Context, opts ListOptions) iter.Seq2[*job.Job, error] {
	q := opts.query()
	if opts.Linearizable {
		q.Set("consistency", "linearizable")
	}
	return paginate(opts.Limit, opts.PageSize, q, func(q url.Values) ([]*job.Job, string, error) {
		var l api.JobList
		err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/jobs", query: q}, &l)
		return l.Jobs, l.NextCursor, err
	})
}
