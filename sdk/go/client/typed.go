package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Submit submits a job of the given type whose payload is args, with the node's defaults
// for everything else; options change the submission. It returns as Client.Submit does.
func Submit[T any](ctx context.Context, c *Client, typ string, args T, options ...func(*api.Submission)) (*job.Job, error) {
	s := api.Submission{Type: typ, Payload: args}
	for _, o := range options {
		o(&s)
	}
	return c.Submit(ctx, s)
}

// Wait waits for a job as Client.Wait does, and decodes its result. A job that ended
// otherwise than completed is an *NoResultError.
func Wait[R any](ctx context.Context, c *Client, id job.ID) (R, error) {
	j, err := c.Wait(ctx, id)
	if err != nil {
		var none R
		return none, err
	}
	return Result[R](j)
}

// Result decodes the result of a job. As R, []byte takes raw bytes (or the JSON as it
// came), job.JSON and json.RawMessage the JSON as it came. No result decodes to the zero
// R. A job that did not complete, or has not ended, is an *NoResultError.
func Result[R any](j *job.Job) (R, error) {
	var r R
	if j.State != job.Completed {
		return r, &NoResultError{Job: j}
	}
	if raw, ok := any(&r).(*[]byte); ok {
		if *raw = j.ResultBytes; *raw == nil {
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
	if err := json.Unmarshal(j.Result, &r); err != nil {
		return r, fmt.Errorf("decode the result of job %d: %w", j.ID, err)
	}
	return r, nil
}

// NoResultError says that a job has no result, because it did not complete.
type NoResultError struct {
	// Job is the job as it was last seen; its State says how it ended.
	Job *job.Job
}

// Error names the job and its state, and says why it failed.
func (e *NoResultError) Error() string {
	text := fmt.Sprintf("job %d is %s, so there is no result", e.Job.ID, e.Job.State)
	if failure := e.Job.Error; failure != nil && failure.Message != "" {
		text += ": " + failure.Message
	}
	return text
}
