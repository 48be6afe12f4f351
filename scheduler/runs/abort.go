package runs

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const (
	codeDefinitionUnreadable = "definition_unreadable"
	codeIncompatibleRun      = "incompatible_run"
)

var (
	errTransitionPanicked = job.Errorf(job.Invalid, "internal_error", "internal error while computing the run's next step; the leader's log has the details")
	errTransitionTooLarge = job.Errorf(job.TooLarge, "transition_too_large",
		"the run would record more than %d MiB in a single update; store large values elsewhere and pass references", maxTransitionBytes>>20)
)

// isPermanentTransitionError reports whether computing a transition again would return the same error.
func isPermanentTransitionError(err error) bool { return abortKind(err) != "" }

// abortKind returns the error kind with which err aborts a run, or "" if err is nil or transient.
func abortKind(err error) string {
	jobErr, ok := errors.AsType[*job.Error](err)
	switch {
	case ok && (jobErr.Kind == job.NotFound || jobErr.Code == codeDefinitionUnreadable): // the run's parent may also be missing
		return "definition"
	case ok && jobErr.Code == codeIncompatibleRun:
		return codeIncompatibleRun
	case !leader.IsPermanent(err):
		return ""
	case job.KindOf(err) == job.TooLarge:
		return "too_large"
	}
	return "internal"
}

// recoverPanic must be deferred. It turns a panic into a permanent error, so that it affects only one run.
func (t *leaderTerm) recoverPanic(ctx context.Context, run job.ID, err *error) {
	if p := recover(); p != nil {
		t.log.ErrorContext(ctx, "the workflow engine panicked", obs.RunID(run), obs.Err(fmt.Errorf("%v\n%s", p, debug.Stack())))
		*err = errTransitionPanicked
	}
}
