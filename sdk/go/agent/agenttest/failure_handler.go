package agenttest

import (
	"cmp"
	"context"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// RunWithFailureHandler is like [Run], and then runs onFailure if the attempt failed or timed out, as a cluster
// does after the last attempt. Outcome.FailureHandler holds its outcome. A saga that is undecided, or whose
// compensation has failed, is not a final failure.
func RunWithFailureHandler[In, Out, HandlerOut any](
	t testing.TB,
	fn func(context.Context, *agent.Job[In]) (Out, error),
	onFailure func(context.Context, *agent.Job[In]) (HandlerOut, error),
	j Job,
) Outcome {
	t.Helper()
	outcome := Run(t, fn, j)

	failed := &job.FailedJob{ID: cmp.Or(j.ID, 1)}
	switch outcome.State {
	case "failed":
		failed.State = job.Failed
	case "timed_out":
		failed.State = job.TimedOut
	default:
		return outcome
	}
	if outcome.Failure != nil {
		if kind := outcome.Failure.Kind; kind == job.SagaUndecidedKind || kind == job.CompensationFailedKind {
			return outcome
		}
		failed.Error = &job.Failure{Kind: outcome.Failure.Kind, Message: outcome.Failure.Message}
	}

	handler := Job{
		ID:            failed.ID + 1,
		Queue:         j.Queue,
		Priority:      j.Priority,
		CorrelationID: j.CorrelationID,
		MaxAttempts:   job.DefaultFailureHandlerAttempts,
		Payload:       j.Payload,
		PayloadBytes:  j.PayloadBytes,
		Metadata:      j.Metadata,
		FailureOf:     failed,
	}
	outcome.FailureHandler = new(Run(t, onFailure, handler))
	return outcome
}
