package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

func jobPath(id job.ID) string { return "/v1/jobs/" + id.String() }

// Get returns the job with the given ID. The error matches [job.ErrJobNotFound] if the job does not
// exist.
func (s *JobsService) Get(ctx context.Context, id job.ID) (*job.Job, error) {
	return s.client.fetchJob(ctx, get(jobPath(id), nil))
}

// FindOptions narrows [JobsService.Find]. An empty field matches every job.
type FindOptions struct {
	Type  string
	Queue string
}

// Find returns the ID of the newest job that has the given correlation ID, in any state. It skips child
// jobs and failure handlers, which inherit the ID. A narrowed role must name a type or queue that it covers. It
// sees every acknowledged submission. The error matches [job.ErrJobNotFound] if there is no such job.
func (s *JobsService) Find(ctx context.Context, correlationID string, opts FindOptions) (job.ID, error) {
	if correlationID == "" {
		return 0, errors.New("the correlation ID is empty; pass the ID with which the job was submitted")
	}

	q := url.Values{"correlation_id": {correlationID}, "brief": {"true"}, "consistency": {"linearizable"}}
	if opts.Type != "" {
		q.Set("type", opts.Type)
	}
	if opts.Queue != "" {
		q.Set("queue", opts.Queue)
	}

	// The node searches its whole history to fill a page, and the first match is usually the answer. So ask
	// for one job at first, and let the pages grow only as jobs are skipped.
	skipped := 0
	for {
		pageSize := min(max(skipped, 1), defaultPageSize)
		q.Set("limit", strconv.Itoa(pageSize))
		page, err := fetch[api.JobList](ctx, s.client, get("/v1/jobs", q))
		if err != nil {
			return 0, err
		}
		for _, j := range page.Jobs {
			if j.Parent == nil && j.FailureOf == nil {
				return j.ID, nil
			}
		}

		if page.NextCursor == "" {
			break
		}
		skipped += len(page.Jobs)
		q.Set("cursor", page.NextCursor)
	}

	return 0, &Error{
		Status: http.StatusNotFound,
		Code:   job.ErrJobNotFound.Code,
		Detail: fmt.Sprintf("no matching job has the correlation ID %q", correlationID),
	}
}

// Explain reports why a job is not running, based on the leader's current state.
func (s *JobsService) Explain(ctx context.Context, id job.ID) (*api.Explanation, error) {
	return fetch[api.Explanation](ctx, s.client, get(jobPath(id)+"/explain", nil))
}

// newJobToDecodeInto returns an empty Job whose Spec is already allocated, so that callers need no
// nil check. Otherwise, Spec would stay nil after decoding a response that has none of Spec's
// fields.
func newJobToDecodeInto() *job.Job { return &job.Job{Spec: new(job.Spec)} }

// Wait blocks until a job reaches a terminal state and returns the job. The error is nil even if
// the job was unsuccessful, so check the job's State.
//
// Wait retries after transient failures, such as a node restart, for up to a minute. It also works
// through proxies that close idle connections. If Wait returns an error, it also returns the most
// recently received version of the job. The job is nil if no version was received.
func (c *Client) Wait(ctx context.Context, id job.ID) (*job.Job, error) {
	poll := func(wait time.Duration) (*job.Job, error) { return c.fetchJob(ctx, longPoll(jobPath(id), wait)) }
	return pollUntilFinished(ctx, poll, func(j *job.Job) bool { return j.State.Terminal() })
}

// pollUntilFinished long-polls a job, batch or run until it finishes. The poll callback sends one
// request with the given maximum wait. The ended callback reports whether the received value is in a
// final state. On error, pollUntilFinished also returns the last value that it received.
func pollUntilFinished[T any](ctx context.Context, poll func(wait time.Duration) (*T, error), ended func(*T) bool) (*T, error) {
	var last *T
	backoff := newReconnectBackoff()
	wait := maxPollWait
	for {
		start := time.Now()
		current, err := poll(wait)
		if err != nil {
			// A proxy has cut the poll short, so make later polls shorter.
			if time.Since(start) >= minPollWait && isProxyTimeout(err) {
				wait = max(wait/2, minPollWait)
			}
			if !backoff.waitIfRetryable(ctx, err) {
				return last, err
			}
			continue
		}

		last = current
		if ended(current) {
			return current, nil
		}

		backoff = newReconnectBackoff()
		// Avoid a busy loop if the node answers the long poll without waiting.
		if time.Since(start) < time.Second {
			if err := sleep(ctx, 100*time.Millisecond); err != nil {
				return last, err
			}
		}
	}
}

// Cancel cancels a job. A job that is waiting to run is cancelled immediately. A running job is
// only asked to stop, and may still be running when Cancel returns. Check the State of the returned
// job to see which case applies. The optional reason is stored with the job.
func (s *JobsService) Cancel(ctx context.Context, id job.ID, reason string, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "cancel", api.JobCancelRequest{Reason: reason}, opts)
}

// ForceCancel is like [JobsService.Cancel], but skips or interrupts the cleanup that the job and its
// descendants have asked for.
func (s *JobsService) ForceCancel(ctx context.Context, id job.ID, reason string, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "cancel", api.JobCancelRequest{Reason: reason, Force: true}, opts)
}

// Signal sends a named signal to a job. The payload is encoded as JSON. The signal is delivered to
// the first step that waits for a signal with that name. If no step is waiting yet, the signal is
// buffered.
func (s *JobsService) Signal(ctx context.Context, id job.ID, name string, payload any, opts ...ActionOption) (*job.Job, error) {
	r := enqueue(jobPath(id)+"/signals/"+url.PathEscape(name), payload)
	return s.client.fetchJob(ctx, r.onlyIf(preconditionOf(opts)))
}

// Retry runs a finished job again. If the job is waiting for its next attempt, Retry skips the rest
// of the backoff delay. It never repeats a completed durable step, and fails with the code
// "retry_needs_step" if that is the only way to recover the job.
func (s *JobsService) Retry(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "retry", nil, opts)
}

// RetryWith retries a job from one of its durable steps, or with the recorded input of its steps.
// From starts a child step over with new children, whereas Only keeps completed children and later steps.
// Each option needs the operate permission for every job that the retry changes.
func (s *JobsService) RetryWith(ctx context.Context, id job.ID, how api.JobRetryRequest, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "retry", how, opts)
}

// PlanRetry returns what a retry with how.From or how.Only would run again. It changes nothing.
func (s *JobsService) PlanRetry(ctx context.Context, id job.ID, how api.JobRetryRequest) (*api.RetryPlan, error) {
	r := get(jobPath(id)+"/retry-plan", url.Values{"from": {how.From}, "only": {how.Only}})
	return fetch[api.RetryPlan](ctx, s.client, r)
}

// Promote makes a delayed job ready to run immediately.
func (s *JobsService) Promote(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "promote", nil, opts)
}

// Release ends a job's hold early, or the attempt of its lost agent; see [job.Job.HeldUntil] and [job.Job.AgentLost].
// Call it when you know that the work of the last attempt has stopped. It returns an error with the code
// "agent_not_lost" if any other agent has the job, and "job_not_held" if there is nothing to end.
func (s *JobsService) Release(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "release", nil, opts)
}

// RollBack runs the stored compensations of a finished job whose saga is undecided, or whose rollback has stopped.
// It returns when the rollback has begun. The error has the code "nothing_to_roll_back" for any other job.
func (s *JobsService) RollBack(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "rollback", nil, opts)
}

// Pause prevents a waiting job from starting until it is resumed. If until is nonzero, the job
// resumes automatically at that time. The reason is optional. Pausing a running job returns an
// error.
func (s *JobsService) Pause(ctx context.Context, id job.ID, reason string, until time.Time, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "pause", api.PauseRequest{Reason: reason, Until: until}, opts)
}

// Resume resumes a paused job. The job returns to its original position in the queue.
func (s *JobsService) Resume(ctx context.Context, id job.ID, opts ...ActionOption) (*job.Job, error) {
	return s.act(ctx, id, "resume", nil, opts)
}

// ActionOption sets a precondition for a method that changes a job, such as [JobsService.Cancel] or
// [JobsService.Patch].
type ActionOption func(*Precondition)

// AtRevision makes an action succeed only if the job's Rev field still equals rev. Otherwise the
// action fails with the code [CodePreconditionFailed].
func AtRevision(rev uint64) ActionOption { return func(p *Precondition) { p.Revision = rev } }

func (s *JobsService) act(ctx context.Context, id job.ID, verb string, body any, opts []ActionOption) (*job.Job, error) {
	return s.client.fetchJob(ctx, post(jobPath(id)+"/"+verb, body).onlyIf(preconditionOf(opts)))
}

func preconditionOf(opts []ActionOption) (when Precondition) {
	for _, apply := range opts {
		apply(&when)
	}
	return when
}

// fetchJob is like fetch, for a response that is a job.
func (c *Client) fetchJob(ctx context.Context, r request) (*job.Job, error) {
	j := newJobToDecodeInto()
	if err := c.do(ctx, r, j); err != nil {
		return nil, err
	}
	return j, nil
}

// Part identifies a field of a job. [JobsService.ReadPart] can fetch such a field without the rest of
// the job.
type Part string

// The fields that [JobsService.ReadPart] can fetch.
const (
	PayloadPart    Part = "payload"
	ResultPart     Part = "result"
	CheckpointPart Part = "checkpoint"
)

// ReadPart returns a job's payload, result or checkpoint as it was stored, either as JSON text or
// as raw bytes. If the job does not have that part, the error's code is "no_payload", "no_result"
// or "no_checkpoint".
func (s *JobsService) ReadPart(ctx context.Context, id job.ID, part Part) ([]byte, error) {
	if err := s.client.checkNotSimulated(ctx); err != nil {
		return nil, err
	}
	resp, err := s.client.send(ctx, request{
		method: http.MethodGet,
		path:   jobPath(id) + "/" + string(part),
		header: http.Header{"Accept": {"*/*"}},
	})
	if err != nil {
		return nil, err
	}
	return resp.data, nil
}

// Events returns the events of a job, oldest first.
func (s *JobsService) Events(ctx context.Context, id job.ID) ([]job.Event, error) {
	var page api.JobEvents
	err := s.client.do(ctx, get(jobPath(id)+"/events", nil), &page)
	return page.Events, err
}

// ListOptions holds the filter and paging options for [JobsService.List]. The zero value lists all jobs.
type ListOptions struct {
	Filter
	// Limit is the maximum number of jobs to return. Zero means no limit.
	Limit int
	// PageSize is the number of jobs to fetch per request. The default is 100.
	PageSize int
	// Linearizable makes the call fail instead of returning data that may be stale.
	Linearizable bool
	// OnScan is optional. If no index covers the filter, it is called with the number of jobs that were
	// scanned for each page. A page takes about half a second at most, and may have no matches.
	OnScan func(jobs int64)
}

// List returns an iterator over the matching jobs, newest first. It fetches pages as needed and
// stops after yielding an error.
func (s *JobsService) List(ctx context.Context, opts ListOptions) iter.Seq2[*job.Job, error] {
	const accept = jobcodec.PageMediaType + ", application/json;q=0.9"
	return listJobs(ctx, s.client, opts, accept, func(l *api.JobList) ([]*job.Job, *api.JobList) { return l.Jobs, l })
}

// ListJSON is like [JobsService.List], but yields each job as the node encoded it, on one line.
func (s *JobsService) ListJSON(ctx context.Context, opts ListOptions) iter.Seq2[job.JSON, error] {
	type page struct {
		api.JobList
		Jobs []job.JSON `json:"jobs"`
	}
	return listJobs(ctx, s.client, opts, "application/json", func(p *page) ([]job.JSON, *api.JobList) { return p.Jobs, &p.JobList })
}

// listJobs reads pages of the given media types. contents returns the jobs of a page and its other fields.
func listJobs[Page, T any](
	ctx context.Context, c *Client, opts ListOptions, accept string, contents func(*Page) ([]T, *api.JobList),
) iter.Seq2[T, error] {
	q, err := opts.query()
	if err != nil {
		return func(yield func(T, error) bool) { yield(*new(T), err) }
	}
	if opts.Linearizable {
		q.Set("consistency", "linearizable")
	}

	r := get("/v1/jobs", q)
	r.header = http.Header{"Accept": {accept}}
	return paginate(ctx, c, r, opts.Limit, opts.PageSize, func(page *Page) ([]T, string) {
		jobs, l := contents(page)
		if opts.OnScan != nil && l.Scanned > 0 {
			opts.OnScan(l.Scanned)
		}
		return jobs, l.NextCursor
	})
}
