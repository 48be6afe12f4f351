package wire

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// reportedOutcomes lists the outcomes that an agent may report. Only the leader declares an attempt lost or revoked.
var reportedOutcomes = [...]job.Outcome{
	job.OutcomeCompleted, job.OutcomeFailed, job.OutcomeTimedOut, job.OutcomeCancelled,
	job.OutcomeSnoozed, job.OutcomeSuspended, job.OutcomeReplay, job.OutcomeNotReady,
}

// ParsedOutcome returns r.Outcome, or zero if an agent may not report it.
func (r *Result) ParsedOutcome() job.Outcome {
	for _, o := range reportedOutcomes {
		if r.Outcome == o.String() {
			return o
		}
	}
	return 0
}

// IsSuspension is like [job.Attempt.IsSuspension].
func (r *Result) IsSuspension() bool { return job.Attempt{Outcome: r.ParsedOutcome()}.IsSuspension() }

// Validate returns an error if r has an invalid outcome, or the data of another outcome.
//
// It allows an error after a success and a return value after a failure, because simple agents always send both
// fields. The node drops the one that does not apply.
func (r *Result) Validate() error {
	outcome := r.ParsedOutcome()
	isUnsuccessful := outcome == job.OutcomeFailed || outcome == job.OutcomeTimedOut || outcome == job.OutcomeCancelled

	var misplaced string
	switch {
	case outcome == 0:
		return fmt.Errorf("the agent reported the invalid outcome %.100q; it must be one of %v", r.Outcome, reportedOutcomes)
	case len(r.Waits) == 0 && outcome == job.OutcomeSuspended:
		return errors.New("the outcome suspended requires at least one step in waits")
	case len(r.Waits) > 0 && outcome != job.OutcomeSuspended:
		misplaced = "waits"
	case r.SnoozeMillis != 0 && outcome != job.OutcomeSnoozed:
		misplaced = "snooze_ms"
	case r.Unhandled != 0 && outcome != job.OutcomeFailed:
		misplaced = "unhandled"
	case r.Unknown != nil && !isUnsuccessful:
		misplaced = "unknown"
	case r.Error != nil && r.IsSuspension():
		misplaced = "error"
	default:
		return nil
	}
	return fmt.Errorf("a result with the outcome %s must not have the field %s", r.Outcome, misplaced)
}

// UnusableResult is the return value of a built-in handler that has done its work but cannot provide the result.
// The string is the reason.
type UnusableResult string

// KindNotStarted is the base kind with which an agent reports a [NotStartedError].
const KindNotStarted = "handler_not_started"

// NotStartedError marks a job that was rejected before its handler ran, so a retry repeats no work.
type NotStartedError struct{ Err error }

// Error returns the text of Err.
func (e *NotStartedError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *NotStartedError) Unwrap() error { return e.Err }

// ThrottledError marks a failure whose retry delay comes from a Retry-After header, and is therefore a minimum.
type ThrottledError struct{ Err error }

// Error returns the text of Err.
func (e *ThrottledError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ThrottledError) Unwrap() error { return e.Err }

// Discard replaces an unusable return value with a warning. The outcome does not change, because the work is done.
func (r *Result) Discard(reason string) {
	r.Result = nil
	r.ResultBytes = nil
	r.ResultDiscarded = true
	r.Warning = reason
}

// Reply converts r to the reply to a call. A caller always reads the result, so a discarded one is a permanent failure.
func (r *Result) Reply() Reply {
	if r.ResultDiscarded {
		return Reply{
			Outcome: job.OutcomeFailed.String(),
			Error:   &Failure{Kind: job.ResultDiscardedCode, Message: r.Warning, Permanent: true},
		}
	}
	if r.ParsedOutcome().Postpones() { // a call has no later attempt, so these outcomes all mean the same
		return Reply{Outcome: job.OutcomeSnoozed.String(), Error: r.Error}
	}
	return Reply{Outcome: r.Outcome, Result: r.Result, ResultBytes: r.ResultBytes, Error: r.Error}
}
