package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Patch updates a job that is waiting to run and returns the updated job. If the job has been
// dispatched to an agent or has finished, the error's code is "wrong_state".
func (s *JobsService) Patch(ctx context.Context, id job.ID, patch api.JobPatch, opts ...ActionOption) (*job.Job, error) {
	return s.client.fetchJob(ctx, write(http.MethodPatch, jobPath(id), patch).onlyIf(preconditionOf(opts)))
}

// Delete deletes a finished job and its log.
func (s *JobsService) Delete(ctx context.Context, id job.ID) error {
	return s.client.do(ctx, del(jobPath(id)), nil)
}

// ForceDelete is like Delete, but also deletes a job that owes a rollback. Its compensations then never run.
func (s *JobsService) ForceDelete(ctx context.Context, id job.ID) error {
	return s.client.do(ctx, del(jobPath(id)).with(params{"force": true}), nil)
}

// Bulk describes a bulk operation, which applies one action to all jobs that match a filter.
type Bulk struct {
	Action job.BulkAction
	// Filter selects the jobs. The zero Filter selects all jobs. If Filter.States is empty, the
	// operation matches jobs in every state that the action applies to. The exception is
	// [job.BulkRetry], which then matches only jobs in the dead-letter queue.
	Filter Filter
	// Set holds the changes that [job.BulkSet] applies. [job.BulkRetry] uses only Set.Payload and
	// Set.Queue.
	Set api.JobPatch
	// Reason is stored with each job that the operation cancels.
	Reason string
	// Force makes [job.BulkCancel] act like [JobsService.ForceCancel].
	Force bool
	// PerSecond is the maximum number of jobs to change per second. If it is zero, the cluster
	// chooses a rate that does not slow down other requests.
	PerSecond int
}

func (b *Bulk) body() (api.OperationRequest, error) {
	filter, err := b.Filter.body()
	return api.OperationRequest{
		Action:    b.Action,
		Filter:    filter,
		Set:       b.Set,
		Reason:    b.Reason,
		Force:     b.Force,
		PerSecond: b.PerSecond,
	}, err
}

// Preview counts the jobs that a bulk operation would match if it started now. It does not
// change any jobs.
func (s *OperationsService) Preview(ctx context.Context, b Bulk) (*api.OperationPreview, error) {
	body, err := b.body()
	if err != nil {
		return nil, err
	}
	return fetch[api.OperationPreview](ctx, s.client, post("/v1/operations/preview", body))
}

// Start starts a bulk operation, which runs in the background. Use [OperationsService.Get] to
// check its progress or wait for it.
func (s *OperationsService) Start(ctx context.Context, b Bulk) (*api.Operation, error) {
	body, err := b.body()
	if err != nil {
		return nil, err
	}
	return fetch[api.Operation](ctx, s.client, post("/v1/operations", body))
}

// List returns all bulk operations, newest first. Finished operations are retained for a
// week.
func (s *OperationsService) List(ctx context.Context) ([]api.Operation, error) {
	var page api.OperationList
	err := s.client.do(ctx, get("/v1/operations", nil), &page)
	return page.Operations, err
}

// Get returns the bulk operation with the given ID. If the wait argument is positive, the
// call first waits for the operation to finish, for at most that duration. It then retries transient
// failures like [Client.Wait].
func (s *OperationsService) Get(ctx context.Context, id job.ID, wait time.Duration) (*api.Operation, error) {
	r := request{method: http.MethodGet, path: operationPath(id), longPollWait: wait}.keptAlive()
	if wait <= 0 {
		return fetch[api.Operation](ctx, s.client, r)
	}

	// pollUntilFinished is used only for its retries. Every poll has the caller's wait, and any response ends
	// the call, even if the operation is still running.
	r.query = url.Values{"wait": {job.DurationOf(wait).String()}}
	poll := func(time.Duration) (*api.Operation, error) { return fetch[api.Operation](ctx, s.client, r) }
	return pollUntilFinished(ctx, poll, func(*api.Operation) bool { return true })
}

// Cancel stops a bulk operation. Changes that it has already made are not rolled back.
func (s *OperationsService) Cancel(ctx context.Context, id job.ID) (*api.Operation, error) {
	return fetch[api.Operation](ctx, s.client, post(operationPath(id)+"/cancel", nil))
}

func operationPath(id job.ID) string { return "/v1/operations/" + id.String() }
