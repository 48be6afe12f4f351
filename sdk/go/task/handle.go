package task

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// Handle refers to a job whose result is an Out. It is safe for concurrent use.
type Handle[Out any] struct {
	// ID identifies the job. Pass it to [Definition.HandleFor] in another process, or to the methods of
	// [client.JobsService] to inspect, signal or cancel the job.
	ID job.ID
	// Deduplicated is true if the enqueue matched an existing job instead of creating one.
	Deduplicated bool

	client  *client.Client
	jobType string
}

// HandleFor returns a handle for an existing job of this task. It sends no request.
func (d Definition[In, Out]) HandleFor(c *client.Client, id job.ID) Handle[Out] {
	return Handle[Out]{ID: id, client: c, jobType: d.Type}
}

// Find returns a handle for this task's newest job with the given correlation ID, like
// [client.JobsService.Find]. It searches every queue, unless you pass [InQueue]. The error matches
// [job.ErrJobNotFound] if there is no such job.
func (d Definition[In, Out]) Find(ctx context.Context, c *client.Client, correlationID string, options ...FindOption) (Handle[Out], error) {
	opts := client.FindOptions{Type: d.Type}
	for _, apply := range options {
		apply(&opts)
	}

	id, err := c.Jobs.Find(ctx, correlationID, opts)
	if err != nil {
		return Handle[Out]{}, fmt.Errorf("find %s: %w", d.Type, err)
	}
	return d.HandleFor(c, id), nil
}

// Result waits for the job to finish and decodes its result like [client.Result]. If the job was
// unsuccessful, the error is a [*client.NoResultError]. A job of another type is also an error.
// If ctx ends first, the job continues.
func (h Handle[Out]) Result(ctx context.Context) (Out, error) {
	var zero Out
	j, err := h.client.Wait(ctx, h.ID)
	if err != nil {
		return zero, fmt.Errorf("wait for job %d: %w", h.ID, err)
	}
	if j.Type != h.jobType {
		return zero, fmt.Errorf("job %d has the type %q, not %q; use the task that enqueued it", h.ID, j.Type, h.jobType)
	}
	return client.Result[Out](j)
}
