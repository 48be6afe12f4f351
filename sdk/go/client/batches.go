package client

import (
	"context"
	"iter"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

// Attempt identifies one attempt of a job by the job's ID and the attempt's fencing token. In a
// handler, take these values from the ID and Fence fields of the job. The zero value means no
// attempt.
type Attempt struct {
	Job   job.ID
	Fence job.Fence
}

func batchPath(id job.ID) string { return "/v1/batches/" + id.String() }

// Create creates a batch with its first jobs. When it returns without an error, the batch and
// its jobs are durable.
//
// In a job handler, pass the handler's attempt as the from argument. Elsewhere, pass the zero
// Attempt. The attempt matters when the new batch has a closed parent batch: only a running job
// that belongs to the parent may add a child to it.
func (s *BatchesService) Create(ctx context.Context, d api.BatchDefinition, from Attempt) (*api.CreatedBatch, error) {
	for _, callback := range []*api.ScheduleTemplate{d.OnSuccess, d.OnFailure, d.OnComplete} {
		if callback != nil {
			unused.CheckRetry(callback.Retry)
		}
	}

	r := enqueue("/v1/batches", d).with(params{"from_job": from.Job, "fence": uint64(from.Fence)})
	return fetch[api.CreatedBatch](ctx, s.client, r)
}

// AddOptions holds the options for [BatchesService.Add].
type AddOptions struct {
	// Atomic makes the request all-or-nothing: if any job is rejected, no jobs are added.
	Atomic bool
	// From identifies the running attempt that is adding the jobs. If a handler sets From, it can
	// add jobs to its own batch even after that batch is closed. This is safe because the batch
	// cannot finish while the handler's job is running.
	From Attempt
}

// Add adds up to [job.MaxBatchJobs] jobs to a batch. It reports rejected jobs like [Client.SubmitBatch].
func (s *BatchesService) Add(ctx context.Context, id job.ID, jobs []api.Submission, opts AddOptions) (*api.BatchResult, error) {
	if len(jobs) == 0 {
		return &api.BatchResult{}, nil
	}

	encoded, err := encodeSubmissions(jobs)
	if err != nil {
		return nil, err
	}

	query := params{"from_job": opts.From.Job, "fence": uint64(opts.From.Fence), "atomic": opts.Atomic}
	r := enqueue(batchPath(id)+"/jobs", jsonArray(encoded)).with(query)
	return s.client.submitCallersBatch(ctx, len(jobs), r)
}

// Close closes an open batch. A closed batch finishes when its last job finishes.
func (s *BatchesService) Close(ctx context.Context, id job.ID) (*api.Batch, error) {
	return fetch[api.Batch](ctx, s.client, post(batchPath(id)+"/close", nil))
}

// Cancel cancels the unfinished jobs in a batch and in its nested batches. Cancellation may
// still be in progress when the call returns, so check the State of the returned batch. The
// optional reason is stored with the batch.
func (s *BatchesService) Cancel(ctx context.Context, id job.ID, reason string) (*api.Batch, error) {
	return fetch[api.Batch](ctx, s.client, post(batchPath(id)+"/cancel", api.ReasonRequest{Reason: reason}))
}

// Delete deletes a finished batch. It does not delete the batch's jobs.
func (s *BatchesService) Delete(ctx context.Context, id job.ID) error {
	return s.client.do(ctx, del(batchPath(id)), nil)
}

// Get returns the batch with the given ID.
func (s *BatchesService) Get(ctx context.Context, id job.ID) (*api.Batch, error) {
	return fetch[api.Batch](ctx, s.client, get(batchPath(id), nil))
}

// Wait blocks until a batch finishes, and then returns the batch. The error is nil even if the
// batch was unsuccessful, so check the batch's State. Wait retries requests and reports errors
// in the same way as [Client.Wait].
func (s *BatchesService) Wait(ctx context.Context, id job.ID) (*api.Batch, error) {
	poll := func(wait time.Duration) (*api.Batch, error) {
		return fetch[api.Batch](ctx, s.client, longPoll(batchPath(id), wait))
	}
	return pollUntilFinished(ctx, poll, func(b *api.Batch) bool { return b.State.Ended() })
}

// Explain reports why a batch has not finished yet.
func (s *BatchesService) Explain(ctx context.Context, id job.ID) (*api.BatchExplanation, error) {
	return fetch[api.BatchExplanation](ctx, s.client, get(batchPath(id)+"/explain", nil))
}

// BatchListOptions holds the filters and paging options for [BatchesService.List]. The zero value lists
// all batches.
type BatchListOptions struct {
	// A batch is listed if it matches all of these filters: it is in one of the States, is a child
	// of Parent, has all of the Tags, and contains Text in its description. Empty filters are
	// ignored.
	States []job.BatchState
	Parent job.ID
	Tags   []string
	Text   string
	// Limit is the maximum number of batches to return. Zero means no limit.
	Limit int
	// PageSize is the number of batches to fetch per request. The default is 100.
	PageSize int
	// Linearizable makes the call fail instead of returning data that may be stale.
	Linearizable bool
}

// List returns an iterator over the matching batches, newest first. It fetches pages as needed
// and stops after yielding an error.
func (s *BatchesService) List(ctx context.Context, opts BatchListOptions) iter.Seq2[*api.Batch, error] {
	q := params{
		"state":       stringsOf(opts.States),
		"tag":         opts.Tags,
		"text":        opts.Text,
		"parent":      opts.Parent,
		"consistency": consistency(opts.Linearizable),
	}.encode()
	return paginate(ctx, s.client, get("/v1/batches", q), opts.Limit, opts.PageSize, func(l *api.BatchList) ([]*api.Batch, string) {
		return l.Batches, l.NextCursor
	})
}
