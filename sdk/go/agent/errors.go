package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/currentjob"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

// These errors explain why a handler's context was cancelled. Test for them with
// errors.Is(context.Cause(ctx), err).
var (
	// ErrCancelled means that the job or call was cancelled. After [AllowCleanup], the handler receives
	// it from a step instead.
	ErrCancelled = errors.New("the job was cancelled")
	// ErrTimeout means that the attempt exceeded the job's timeout.
	ErrTimeout = errors.New("the attempt took longer than its timeout")
	// ErrLeaseLost means that the agent could not renew its lease, so another agent may receive the
	// job. The handler must stop immediately, because further work could overlap with another
	// attempt. If the handler then returns an error, the error is not reported to the cluster.
	//
	// A handler may also return ErrLeaseLost itself, to indicate that it stopped because the lease
	// expired.
	ErrLeaseLost = errors.New("the agent lost contact with the cluster for longer than its lease")
	// ErrDropped means that the cluster has revoked the attempt, because the job was reassigned or
	// has finished. The handler must stop immediately, and its result is not reported.
	ErrDropped = errors.New("the job no longer belongs to this agent")
	// ErrStopped means that the agent is shutting down and will not wait any longer for the handler
	// to finish its work. Usually, Config.DrainTimeout has expired or Close was called.
	ErrStopped = errors.New("the agent is stopping")
)

// stopCause wraps a cancellation error, such as ErrCancelled, with an optional reason.
type stopCause struct {
	sentinel error
	reason   string
}

func (s *stopCause) Error() string {
	if s.reason == "" {
		return s.sentinel.Error()
	}
	return s.sentinel.Error() + ": " + s.reason
}

func (s *stopCause) Unwrap() error { return s.sentinel }

// Error is a job error with a kind and other details. A handler may return it directly or wrapped
// in another error.
type Error struct {
	// Kind classifies the error, such as "smtp" or "exit". It defaults to "error" and is truncated
	// to 100 bytes.
	Kind string
	// Message is the human-readable description. It is truncated to 8 KiB.
	Message string
	// ExitCode is the exit code of the process that failed, if any.
	ExitCode *int
	// HTTPStatus is the status code of the HTTP response that caused the error, or zero. Retry
	// filters and catch handlers can match it with a pattern such as "http:429".
	HTTPStatus int
	// Err is the underlying error, if any. If Message is empty, the text of Err is used as the
	// message. Otherwise, Err is not sent to the cluster.
	Err error
}

// Error returns the first of these that is set: Message, the text of Err, or Kind.
func (e *Error) Error() string {
	if e.Message == "" && e.Err != nil {
		return e.Err.Error()
	}
	return cmp.Or(e.Message, e.Kind, "failed")
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

type permanentError struct{ error }

func (p *permanentError) Unwrap() error { return p.error }

// Permanent wraps err so that the job fails without further retries. It returns nil if err is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

type retryAfterError struct {
	error
	delay time.Duration
}

func (r *retryAfterError) Unwrap() error { return r.error }

// RetryAfter wraps err so that the job is retried after the delay d, instead of the delay from the
// job's retry policy. The attempt still counts as a failure, so the job is retried only if it has
// attempts left. A negative d is treated as zero. RetryAfter returns nil if err is nil.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryAfterError{err, max(d, 0)}
}

type mayStillRunError struct {
	error
	until time.Time
}

func (m *mayStillRunError) Unwrap() error { return m.error }

// MayStillRun wraps the error of a handler whose work may continue elsewhere until the given time, such
// as a request that a proxy abandoned. The attempt counts and frees its slot. The job's next attempt, and
// jobs that need its concurrency limits, wait until that time or until an operator releases the job.
//
// This also applies if the handler's context was cancelled. If the time has passed, the job only gets a
// warning that its work may have finished. MayStillRun returns nil if err is nil.
func MayStillRun(err error, until time.Time) error {
	if err == nil {
		return nil
	}
	return &mayStillRunError{err, until}
}

// snoozeError is the error returned by Snooze.
type snoozeError struct{ delay time.Duration }

func (s *snoozeError) Error() string { return "snoozed for " + s.delay.String() }

// Snooze returns an error that postpones the job by the duration d. The minimum delay is one
// second. Return the error from a handler when the job cannot make progress yet. The attempt does
// not count as a failure. Wrap the error to record a reason:
//
//	return nil, fmt.Errorf("the report is not ready: %w", agent.Snooze(time.Minute))
//
// [RawJob.Snoozed] counts a job's snoozes. Once the count reaches the cluster's max_snoozes
// setting, each further snooze counts as a failure.
func Snooze(d time.Duration) error { return &snoozeError{max(d, 0)} }

// RejectedError is returned by [Agent.Run] when a node rejects the agent and reconnecting would not
// help, for example because the token is invalid.
type RejectedError struct {
	// Addr is the address of the node that rejected the agent.
	Addr string
	// Code is a machine-readable error code, such as "invalid_token".
	Code string
	// Message is the node's description of the problem.
	Message string
}

// Error returns the node's address, the message and the code.
func (e *RejectedError) Error() string {
	return fmt.Sprintf("agent: %s rejected the agent: %s (%s)", e.Addr, e.Message, e.Code)
}

// Size limits for the fields of a reported error.
const (
	maxErrorKindBytes    = 100
	maxErrorMessageBytes = 8 << 10
	maxStackBytes        = 32 << 10
)

// toWireFailure converts a handler's error to its protocol form.
func toWireFailure(err error) *wire.Failure {
	err = usableError(err)
	failure := &wire.Failure{Kind: "error", Message: truncateText(err.Error(), maxErrorMessageBytes)}

	if e, ok := errors.AsType[*Error](err); ok {
		failure.Kind = cmp.Or(truncateText(strings.TrimSpace(e.Kind), maxErrorKindBytes), failure.Kind)
		failure.ExitCode = e.ExitCode
		failure.HTTPStatus = e.HTTPStatus
	}
	if p, ok := errors.AsType[*panicError](err); ok {
		failure.Kind = "panic"
		failure.Stack = truncateText(string(p.stack), maxStackBytes)
	}
	if _, ok := errors.AsType[*permanentError](err); ok || errors.Is(err, currentjob.ErrDuplicate) {
		failure.Permanent = true
	}
	if _, ok := errors.AsType[*wire.NotStartedError](err); ok {
		failure.BaseKinds = []string{wire.KindNotStarted}
	}
	if a, ok := errors.AsType[*attributedError](err); ok {
		failure.Step = a.step
	}
	if r, ok := errors.AsType[*retryAfterError](err); ok {
		// Round the delay up to at least 1 ms. The cluster treats zero as "not set" and would use
		// the delay from the job's retry policy.
		failure.RetryAfterMillis = max(1, ceilMillis(r.delay))
		_, failure.RetryAfterIsMinimum = errors.AsType[*wire.ThrottledError](err)
		if failure.Permanent {
			unused.Warn("RetryAfter is ignored, because the error is permanent")
		}
	}
	return failure
}

// setErrorOutcome fills in the result of an attempt whose handler returned err. The cause argument
// is the reason why the handler's context was cancelled, or nil.
//
// setErrorOutcome returns false if the agent should not send a result. This happens in these cases:
//   - The lease expired.
//   - The attempt was revoked.
//   - The agent is stopping, unless the handler postpones the job with wire.KindNotReady.
//   - The handler itself returned ErrLeaseLost. A handler can notice an expired lease before the
//     agent does, for example after this process was suspended.
//
// The next heartbeat then omits the attempt, so the cluster records it as lost. A lost attempt does
// not count toward the job's maximum number of attempts. An error from MayStillRun is always reported.
func setErrorOutcome(result *wire.Result, cause, err error) bool {
	err = usableError(err)
	remote, mayStillRun := errors.AsType[*mayStillRunError](err)
	if mayStillRun {
		result.Unknown = &wire.UnknownOutcome{MayRunMillis: ceilMillis(max(0, time.Until(remote.until)))}
	}

	switch {
	case mayStillRun && !errors.Is(cause, ErrTimeout) && !errors.Is(cause, ErrCancelled):
		result.Outcome = "failed"
		result.Error = toWireFailure(err)
	case errors.Is(err, ErrLeaseLost):
		return false
	case errors.Is(cause, ErrTimeout):
		result.Outcome = "timed_out"
		result.Error = toWireFailure(err)
		result.Error.Kind = "timeout"
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrTimeout) {
			result.Error.Message = ErrTimeout.Error()
		} else {
			result.Error.Message = truncateText(ErrTimeout.Error()+": "+result.Error.Message, maxErrorMessageBytes)
		}
	case errors.Is(cause, ErrCancelled):
		result.Outcome = "cancelled"
		result.Error = toWireFailure(err)
		result.Error.Kind = "cancelled"
		result.Error.Message = truncateText(cause.Error(), maxErrorMessageBytes)
		result.Error.Permanent = false
		result.Error.RetryAfterMillis = 0
	case errors.Is(cause, ErrLeaseLost), errors.Is(cause, ErrDropped):
		return false
	case errors.Is(cause, ErrStopped) && !isOutcomeKnown(err):
		return false
	default:
		setHandlerError(result, err)
	}
	return true
}

// isOutcomeKnown reports whether err describes the attempt's outcome even though a shutdown interrupted the
// handler. Either the work has not started, or it has succeeded and only the upload of its output failed.
func isOutcomeKnown(err error) bool {
	kind := toWireFailure(err).Kind
	return kind == wire.KindNotReady || kind == wire.KindUploadFailed
}

// setHandlerError fills in the result of an attempt that its own handler ended with err.
func setHandlerError(result *wire.Result, err error) {
	result.Error = toWireFailure(err)
	snooze, isSnooze := errors.AsType[*snoozeError](err)
	switch {
	case !isSnooze || result.Error.Permanent:
		result.Outcome = "failed"
	case result.Error.Kind == wire.KindNotReady:
		result.Outcome = "not_ready"
	default:
		result.Outcome = "snoozed"
		result.SnoozeMillis = int64(job.DurationOf(snooze.delay))
		if result.Error.Kind == "error" {
			result.Error.Kind = "snoozed"
		}
	}
}

// truncateText returns text as valid UTF-8 of at most maxBytes bytes. A truncated string ends with a note of
// its original length.
func truncateText(text string, maxBytes int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) <= maxBytes {
		return text
	}

	note := fmt.Sprintf("… (%d bytes total)", len(text))
	keep := max(0, maxBytes-len(note))
	return strings.ToValidUTF8(text[:keep], "") + note
}
