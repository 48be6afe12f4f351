package agent

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// AllowCleanup lets the handler clean up if its job is cancelled later. A cancellation then leaves the
// handler's context alone. Running steps finish, and the steps that the handler is waiting for, or begins
// next, return a recorded error that matches [ErrCancelled]. Steps after that run normally:
//
//	if err := agent.Sleep(ctx, "lease", 8*time.Hour); errors.Is(err, agent.ErrCancelled) {
//		_, releaseErr := agent.Step(agent.Shield(ctx), "release", release)
//		return nil, cmp.Or(releaseErr, err)
//	}
//
// The job becomes cancelled when the handler returns that error or nil. If the cleanup takes longer than
// the timeout, or someone forces the cancellation, the handler's context is cancelled as usual. A timeout
// of zero or less means one hour.
//
// Use [Shield] for all cleanup steps, so that they cannot receive the cancellation themselves. If the handler
// never calls it, and the cancellation stops a step that may have been cleaning up, the job fails with the
// error kind "cleanup_skipped". That is a [Step] or an unstarted child after earlier steps, or a child that
// follows a failure.
//
// In the handler of a call, AllowCleanup only logs a warning.
func AllowCleanup(ctx context.Context, timeout time.Duration) error {
	at := attemptFromContext(ctx)
	if at == nil {
		warnUnusedInCall(ctx, "AllowCleanup")
		return nil
	}
	steps := &at.steps
	if findCaller(ctx) == fromStepFunction {
		return steps.failJob(ctx, "", "AllowCleanup %w", errNested)
	}

	millis := cmp.Or(ceilMillis(timeout), time.Hour.Milliseconds())
	steps.mu.Lock()
	needsRequest := steps.cleanupMillis != millis && steps.end.err == nil
	steps.mu.Unlock()
	if needsRequest {
		steps.request(at.ctx, wire.Step{CleanupMillis: millis}, nil)
	}

	steps.mu.Lock()
	steps.cleanupMillis = millis
	steps.endIfStopped()
	isEnding := steps.end.err != nil
	steps.mu.Unlock()
	if isEnding {
		return steps.awaitEnd()
	}
	return nil
}
