package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// attemptEnd is the decision to end an attempt, whatever its handler returns.
type attemptEnd struct {
	// err is nil until the decision is made. From then on, no step starts.
	err error
	// waits names the steps that can wake the job if err is ErrSuspended. Without any, the job is replayed
	// immediately.
	waits []string
	// isShielded is wire.Result.Shielded.
	isShielded bool
	// holds counts the running functions of steps, and a request to continue as new. The handler's context
	// is cancelled only when they have finished and been recorded.
	holds int
	// refusedSteps counts the steps that the handler has tried to begin since the decision.
	refusedSteps int
}

// mistakeAt describes a misuse of a step that no retry can fix.
func mistakeAt(step, format string, args ...any) error {
	return failedAt(step, fmt.Errorf("agent: "+format, args...))
}

// failJob ends the attempt because of a mistake, and returns the error for the handler.
func (s *stepState) failJob(ctx context.Context, step, format string, args ...any) error {
	err := mistakeAt(step, format, args...)
	s.endAttempt(err)
	if findCaller(ctx) == fromStepFunction {
		// awaitEnd blocks until all step functions have returned, so calling it from one would deadlock.
		return err
	}
	return s.awaitEnd()
}

// endAttempt makes err the attempt's outcome, unless it already has one or was stopped.
func (s *stepState) endAttempt(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(err)
}

func (s *stepState) endLocked(err error) {
	s.end.err = cmp.Or(s.end.err, context.Cause(s.at.ctx), err)
	s.interruptUnlessHeld()
}

// endIfStopped keeps a handler that ignores a step's timeout, or a similar stop, from completing the job.
// The caller holds s.mu.
func (s *stepState) endIfStopped() {
	if s.at.ctx.Err() != nil {
		s.endLocked(context.Cause(s.at.ctx))
	}
}

// interruptUnlessHeld cancels the handler's context if the attempt can end now. The caller holds s.mu.
func (s *stepState) interruptUnlessHeld() {
	if s.end.err == nil || s.end.holds > 0 {
		return
	}
	if errors.Is(s.end.err, ErrSuspended) {
		s.logs.mute() // the handler would log the suspension as a failure
	}
	s.at.cancelHandler(s.end.err)
}

// awaitEnd blocks until the handler's context is cancelled, and returns the error for a step that cannot
// finish in this attempt. The cancellation waits for the running step functions. If the step returned its
// error any earlier, an errgroup in the handler would cancel those functions.
func (s *stepState) awaitEnd() error {
	<-s.at.ctx.Done()
	return context.Cause(s.at.ctx)
}

// startFunction reports whether the step's function may run. If so, the caller must call releaseHold.
func (s *stepState) startFunction(c *stepCall) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end.err != nil || c.outcome != nil || c.mustPark() {
		return false
	}

	c.phase = stepActive
	s.end.holds++
	s.logs.reachStep(true)
	s.noteProgress()
	return true
}

func (s *stepState) releaseHold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end.holds--
	s.interruptUnlessHeld()
	s.broadcast()
}

// maxRefusedSteps is how many steps a handler's own goroutine may try to begin after the attempt has ended.
const maxRefusedSteps = 100

// stopEndlessLoop exits the calling goroutine if it keeps ignoring the errors of its steps. Its deferred
// functions still run.
func (s *stepState) stopEndlessLoop(from stepCaller) {
	s.mu.Lock()
	s.end.refusedSteps++
	refused := s.end.refusedSteps
	s.mu.Unlock()
	// The handler may be waiting for a value from another goroutine, so that one exits only if no correct
	// handler could have begun so many steps.
	isEndless := refused > job.MaxSteps || (from == fromHandlerGoroutine && refused > maxRefusedSteps)
	if isEndless {
		runtime.Goexit()
	}
}

// conclude waits for the steps that the handler has left running, and converts the handler's result to that
// of the attempt. If the attempt was suspended or has ended with another error, that outcome replaces
// whatever the handler returned. A nil result is not reported.
func (s *stepState) conclude(result *wire.Result) *wire.Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	if result == nil {
		s.at.cancelHandler(ErrLeaseLost)
	}

	s.isFinishing = true
	s.noteProgress()
	if result != nil && result.Outcome == "completed" {
		s.hasSucceeded = true
		s.checkMustReach()
	}

	s.awaitRetriedSteps()
	s.awaitFunctionSteps()

	switch {
	case errors.Is(s.end.err, ErrSuspended) && errors.Is(context.Cause(s.at.ctx), ErrSuspended):
		if len(s.end.waits) == 0 {
			return &wire.Result{Outcome: "replay", Shielded: s.end.isShielded}
		}
		return &wire.Result{Outcome: "suspended", Waits: s.end.waits, Shielded: s.end.isShielded}
	case s.end.err != nil:
		return buildResult(nil, s.end.err, context.Cause(s.at.ctx))
	case result != nil && result.Outcome == "failed":
		result.Error.Step = s.history.causeOf(result.Error)
	}
	s.reportShield(result)
	s.end.err = context.Canceled // the attempt is over, so no goroutine that the handler left behind may start a step
	return result
}

// awaitFunctionSteps waits until each function step has its outcome or the attempt has ended. The caller
// holds s.mu.
func (s *stepState) awaitFunctionSteps() {
	for s.end.holds > 0 || s.hasFunctionSteps() {
		s.awaitChange(nil)
	}
}

func (s *stepState) hasFunctionSteps() bool {
	for _, c := range s.calls {
		if c.kind == job.StepFunction {
			return true
		}
	}
	return false
}
