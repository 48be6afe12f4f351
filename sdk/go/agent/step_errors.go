package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

var (
	// ErrSuspended is returned by a step of any kind when the attempt ends so that a later one can continue
	// the job. It is also the cancellation cause of the handler's context. Treat it like any other error:
	// from then on no step starts, and the handler's return values are ignored.
	ErrSuspended = errors.New("the job is suspended, and continues in a later attempt")
	// ErrNoSignal matches the error of [WaitForTimeout] if no signal arrives in time, and that of
	// [WaitFor] if someone promotes the suspended job. If the handler returns that error, the job fails
	// permanently.
	ErrNoSignal = errors.New("no signal was received")
)

// StepError is the recorded failure of a [Step] after its last attempt, or of any step whose context the
// handler has cancelled. It is the same in every replay, so it does not wrap the error that the step's
// function returned. If the handler returns a StepError, the job fails permanently.
type StepError struct {
	// Step is the name of the step.
	Step string
	// Failure holds the original error's message. If the original error was an [Error], Failure
	// also holds its kind, exit code and HTTP status.
	Failure Error
}

// Error returns the step's name and the original error's message.
func (e *StepError) Error() string {
	return fmt.Sprintf("step %q failed: %s", e.Step, e.Failure.Error())
}

// Unwrap returns Failure as a permanent error.
func (e *StepError) Unwrap() error { return failedAt(e.Step, &e.Failure) }

// ChildError reports that a child has failed after its last attempt, or that its step has timed out.
// If the handler returns it, the job fails permanently with the error kind "child_failed".
type ChildError struct {
	// Step is the name of the step.
	Step string
	// Child is the ID of the job or run, and Index is its position in the step. Child is zero if the
	// step timed out.
	Child job.ID
	Index int
	// Failure is the child's error. If the step timed out, its kind is "timeout".
	Failure Error
}

// Error returns the step's name, the child's ID and the child's message.
func (e *ChildError) Error() string {
	if e.Child == 0 {
		return fmt.Sprintf("step %q: %s", e.Step, e.Failure.Error())
	}
	return fmt.Sprintf("step %q: child job %d failed: %s", e.Step, e.Child, e.Failure.Error())
}

// Unwrap returns a permanent [Error] of the kind "child_failed".
func (e *ChildError) Unwrap() error {
	return failedAt(e.Step, &Error{Kind: "child_failed", Err: &e.Failure})
}

func newChildError(step string, o *wire.CompletedStep) error {
	return &ChildError{Step: step, Child: o.Child, Index: o.Index, Failure: fromWireFailure(o.Error)}
}

func fromWireFailure(f *wire.Failure) Error {
	return Error{Kind: f.Kind, Message: f.Message, ExitCode: f.ExitCode, HTTPStatus: f.HTTPStatus}
}

// attributedError names the step that caused an error. A manual retry of the job starts from that step.
type attributedError struct {
	error
	step string
}

func (e *attributedError) Unwrap() error { return e.error }

// failedAt attributes err to a step. The result is permanent, because a replay would get the same error.
func failedAt(step string, err error) error { return &attributedError{Permanent(err), step} }

// divergedAt reports that the handler no longer matches the record of a step. The message follows its name.
func divergedAt(step, format string, args ...any) error {
	return divergence(step, "step %q %s", step, fmt.Sprintf(format, args...))
}

// divergence is like divergedAt, but takes the whole message.
func divergence(step, format string, args ...any) error {
	return failedAt(step, &Error{Kind: job.DivergedKind, Message: fmt.Sprintf(format, args...)})
}

// recordedError converts a failed outcome to the error that the handler receives.
func recordedError(outcome *wire.CompletedStep) error {
	failure := fromWireFailure(outcome.Error)
	switch {
	case endedWith(outcome, job.JobCancelledKind):
		failure.Err = ErrCancelled
		return failedAt(outcome.Name, &failure)
	case endedWith(outcome, job.StepCancelledKind):
		failure.Err = context.Canceled
		if missedDeadline(outcome) {
			failure.Err = context.DeadlineExceeded
		}
		return &StepError{Step: outcome.Name, Failure: failure}
	case outcome.Kind == job.StepFunction:
		return &StepError{Step: outcome.Name, Failure: failure}
	case outcome.Kind == job.StepSignal:
		return failedAt(outcome.Name, &Error{Kind: "no_signal", Err: fmt.Errorf("step %q: %w", outcome.Name, ErrNoSignal)})
	}
	return newChildError(outcome.Name, outcome)
}

// endedWith reports whether the step itself, rather than one of its children, has the given kind of error.
func endedWith(o *wire.CompletedStep, errorKind string) bool {
	return o.Error != nil && o.Error.Kind == errorKind && o.Child == 0
}

// missedDeadline reports whether a cancelled step's context had reached its deadline.
func missedDeadline(o *wire.CompletedStep) bool {
	return o.Error.Message == context.DeadlineExceeded.Error()
}
