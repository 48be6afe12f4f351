package currentjob

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
)

// Key is the context key for the [job.ID] of the job whose handler received the context.
type Key struct{}

// SimulatedKey is set in the context of a handler that package agenttest runs.
type SimulatedKey struct{}

// ErrDuplicate is exported as client.ErrDuplicateOfCaller. An agent treats it as permanent.
var ErrDuplicate = errors.New("the submission was deduplicated into the job that submitted it, so no new job will run; " +
	"use Job.ContinueAsNew, or a unique policy with on_conflict=replace")

// Is reports whether ctx belongs to a handler of the given job.
func Is(ctx context.Context, id job.ID) bool {
	current, ok := ctx.Value(Key{}).(job.ID)
	return ok && current == id
}
