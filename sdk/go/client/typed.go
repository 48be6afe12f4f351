package client

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
)

// Result decodes the JSON result of a completed job into an R. If R is []byte, Result returns the
// stored result unchanged, whether it is raw bytes or JSON. If R is [job.JSON] or json.RawMessage,
// Result returns the undecoded JSON.
//
// If the job completed without a result, Result returns the zero R. If the job is in any state
// other than completed, or its result was trimmed or discarded, the error is
// a [*NoResultError].
func Result[R any](j *job.Job) (R, error) {
	var result R
	if j.State != job.Completed || j.Trimmed || j.ResultDiscarded {
		return result, &NoResultError{Job: j}
	}

	if raw, ok := any(&result).(*[]byte); ok {
		*raw = j.ResultBytes
		if *raw == nil {
			*raw = j.Result
		}
		return result, nil
	}

	if len(j.Result) == 0 {
		if len(j.ResultBytes) > 0 {
			return result, fmt.Errorf("the result of job %d is raw bytes; decode it into []byte", j.ID)
		}
		return result, nil
	}
	if err := jsonvalue.Decode(j.Result, &result); err != nil {
		return result, fmt.Errorf("decode the result of job %d: %w", j.ID, err)
	}
	return result, nil
}

// NoResultError is returned by [Result] and task.Handle.Result when a job has no result because it has not
// completed successfully, or because it completed and was later trimmed.
type NoResultError struct {
	// Job is the job in question. Its State, Error, Trimmed and ResultDiscarded fields show why there is no result.
	Job *job.Job
}

// Error returns a message with the job's ID and state. The message also includes the job's own
// error message, if there is one.
func (e *NoResultError) Error() string {
	if e.Job.ResultDiscarded {
		return fmt.Sprintf("job %d completed, but its result was discarded: %s", e.Job.ID, e.Job.Warning)
	}
	if e.Job.Trimmed {
		return fmt.Sprintf("job %d completed, but its result was removed because the database reached retention_size", e.Job.ID)
	}

	text := fmt.Sprintf("job %d has no result because its state is %s", e.Job.ID, e.Job.State)
	if failure := e.Job.Error; failure != nil && failure.Message != "" {
		text += ": " + failure.Message
	}
	return text
}
