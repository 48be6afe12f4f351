package client

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
)

// Submit enqueues a job of type typ with args as its payload. Each option function can modify the
// submission before it is sent, and fields that remain unset get the cluster's defaults. See
// [Client.Submit] for details.
func Submit[T any](ctx context.Context, c *Client, typ string, args T, options ...func(*api.Submission)) (*job.Job, error) {
	s := api.Submission{Type: typ, Payload: args}
	for _, o := range options {
		o(&s)
	}
	return c.Submit(ctx, s)
}

// Wait waits for a job to finish, like [Client.Wait], and decodes its result with [Result]. If the
// job finishes in any state other than completed, the error is a [*NoResultError].
func Wait[R any](ctx context.Context, c *Client, id job.ID) (R, error) {
	j, err := c.Wait(ctx, id)
	if err != nil {
		var none R
		return none, err
	}
	return Result[R](j)
}

// Result decodes the JSON result of a completed job into an R. If R is []byte, Result returns the
// stored result unchanged, whether it is raw bytes or JSON. If R is [job.JSON] or json.RawMessage,
// Result returns the undecoded JSON.
//
// If the job completed without a result, Result returns the zero R. If the job is in any state
// other than completed, or its result was removed (see [job.Job.Trimmed]), the error is
// a [*NoResultError].
func Result[R any](j *job.Job) (R, error) {
	var r R
	if j.State != job.Completed || j.Trimmed {
		return r, &NoResultError{Job: j}
	}
	if raw, ok := any(&r).(*[]byte); ok {
		*raw = j.ResultBytes
		if *raw == nil {
			*raw = j.Result
		}
		return r, nil
	}
	if len(j.Result) == 0 {
		if len(j.ResultBytes) > 0 {
			return r, fmt.Errorf("the result of job %d is raw bytes; decode it into []byte", j.ID)
		}
		return r, nil
	}
	if err := jsonvalue.Decode(j.Result, &r); err != nil {
		return r, fmt.Errorf("decode the result of job %d: %w", j.ID, err)
	}
	return r, nil
}

// NoResultError is returned by [Wait] and [Result] when a job has no result because it has not
// completed successfully, or because it completed and was later trimmed.
type NoResultError struct {
	// Job is the job in question. Its State, Error and Trimmed fields show why there is no result.
	Job *job.Job
}

// Error returns a message with the job's ID and state. The message also includes the job's own
// error message, if there is one.
func (e *NoResultError) Error() string {
	if e.Job.Trimmed {
		return fmt.Sprintf("job %d completed, but its result was removed because the database reached retention_size", e.Job.ID)
	}
	text := fmt.Sprintf("job %d has no result because its state is %s", e.Job.ID, e.Job.State)
	if failure := e.Job.Error; failure != nil && failure.Message != "" {
		text += ": " + failure.Message
	}
	return text
}
