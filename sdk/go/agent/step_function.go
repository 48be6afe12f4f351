package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// lateAckTimeout is how long a stopped attempt waits for the cluster to record a step that has succeeded.
const lateAckTimeout = 2 * time.Second

// functionStep runs the attempts of a [Step]. The leader decides whether and when a failure is retried.
type functionStep struct {
	*stepCall
	// call runs the user's function, and decode stores a result as the value that Step returns.
	call   func(context.Context) (any, error)
	decode func(job.JSON) error
	// decoded returns that value.
	decoded func() any

	options         RetryOption
	attempts, epoch int
	retryAt         time.Time
	// result is what this attempt has reported. The acknowledgment does not repeat it.
	result job.JSON
	// ignoresResult is set if the return type cannot hold any data.
	ignoresResult bool
}

func newFunctionStep(call *stepCall, options RetryOption) *functionStep {
	dispatch := call.steps.dispatch
	call.saga.effect = options.effect
	f := &functionStep{stepCall: call, options: options, epoch: dispatch.Epoch}
	for _, retry := range dispatch.StepRetries {
		if retry.Name == call.name {
			f.attempts = retry.Attempts
			f.epoch = retry.Epoch
			f.retryAt = call.steps.dispatchedAt.Add(durationFromMillis(retry.RemainingMillis))
		}
	}
	return f
}

// run returns the step's final error, or nil once its result has been decoded.
func (f *functionStep) run() error {
	if f.options.err != nil {
		return f.failJob(invalidOptionFormat, f.name, f.options.err)
	}

	f.startsWork = true
	outcome, err := f.resolve(f.advance)
	if err != nil {
		return err
	}

	// The outcome of a success that this attempt has just reported does not repeat the result.
	result := outcome.Result
	if len(result) == 0 {
		result = f.result
	}
	if reason := discardReason(result); reason != "" && !f.ignoresResult {
		// The function has succeeded, but its result is gone. End the attempt instead of returning an ordinary
		// failure, because the handler might then compensate for work that was done.
		const advice = "return struct{} and retry the job to continue without the result, or retry with --from to run the step again"
		message := fmt.Sprintf("step %q completed, but its result was discarded: %s; %s", f.name, reason, advice)
		f.steps.endAttempt(failedAt(f.name, &Error{Kind: job.ResultDiscardedCode, Message: message}))
		return f.steps.awaitEnd()
	}

	if len(outcome.Result) == 0 && f.result != nil {
		return nil // reportSuccess has decoded it
	}
	if err := f.decode(result); err != nil {
		return f.failJob("the result of step %q %w", f.name, err)
	}
	if isReplayed := f.result == nil; isReplayed && !f.storeCompensation(f.decoded()) {
		return f.steps.awaitEnd()
	}
	return nil
}

// advance waits for the rest of the backoff, or else makes one attempt.
func (f *functionStep) advance() {
	if backoff := time.Until(f.retryAt); backoff > 0 {
		f.setPhase(stepBackingOff, f.retryAt)
		f.wait(time.After(backoff))
		return
	}

	if !f.steps.startFunction(f.stepCall) {
		return
	}
	defer f.steps.releaseHold()
	if !f.beginInSaga(f.attempts + 1) {
		return
	}

	f.attempts++
	start := time.Now()
	value, err := f.callFunction()
	report := wire.Step{Attempt: f.attempts, RunMillis: time.Since(start).Milliseconds()}
	f.acceptInterruption(err)
	switch {
	case err == nil:
		f.reportSuccess(report, value)
	case f.ctx.Err() != nil, f.steps.at.ctx.Err() != nil:
		// The function did not fail by itself. The caller handles the cancellation.
	case errors.Is(err, ErrLeaseLost):
		f.steps.endAttempt(err)
	case errors.Is(err, errNested):
		// Leave the step unrecorded, so that a corrected handler can run it.
	default:
		f.reportFailure(report, err)
	}
}

//go:noinline
func (f *functionStep) callFunction() (out any, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = errorFromPanic(v)
		}
	}()
	out, err = f.call(context.WithValue(f.ctx, runningStepKey{}, runningStep{f.name, f.epoch, f.attempts}))
	return out, usableError(err)
}

func (f *functionStep) reportSuccess(report wire.Step, value any) {
	f.result = f.encode(value)
	report.Result = f.result

	// The compensation is stored first, so that no recorded step lacks it. If that fails, the result is still
	// reported, so that the work is not repeated.
	if discardReason(f.result) == "" {
		value = f.decoded()
	}
	f.storeCompensation(value)

	ack := f.send(report)
	if ack == nil {
		ack = f.sendAfterStop(report)
	}
	f.requireOutcome(ack)
}

// sendAfterStop tries to record a success although the attempt was stopped, so that the work is not repeated.
func (f *functionStep) sendAfterStop(report wire.Step) *wire.StepAck {
	stopped := f.steps.at.ctx
	if cause := context.Cause(stopped); errors.Is(cause, ErrLeaseLost) || errors.Is(cause, ErrDropped) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(stopped), lateAckTimeout)
	defer cancel()
	return f.steps.request(ctx, f.identify(report), nil)
}

func (f *functionStep) reportFailure(report wire.Step, err error) {
	report.Error = toWireFailure(err)
	report.MaxAttempts = f.options.maxAttempts
	report.Retry = f.options.policy
	if snooze, ok := errors.AsType[*snoozeError](err); ok && !report.Error.Permanent {
		report.SnoozeMillis = max(1, ceilMillis(snooze.delay))
	} else {
		f.steps.at.logFailure(report.Error, f.name)
	}

	if ack := f.send(report); ack != nil && ack.Pending {
		f.retryAt = wakeTime(ack)
	} else {
		f.requireOutcome(ack)
	}
}

// encode returns the result to record for out. It also decodes that result, which checks that a replay can
// read it and sets the value that Step returns. If either direction fails, it returns a discard marker.
func (f *functionStep) encode(out any) (result job.JSON) {
	defer func() {
		if v := recover(); v != nil { // from a MarshalJSON or UnmarshalJSON method
			result = discardMarker(fmt.Sprint("it cannot be encoded: panic: ", v))
		}
	}()

	result, err := encodeStepResult(out)
	if err == nil {
		err = f.decode(result)
	}
	if err != nil {
		return discardMarker("it " + err.Error())
	}
	return result
}

// discardKey identifies the object that every SDK records instead of a step's unusable result.
const discardKey = "$orrery.discarded"

func discardMarker(reason string) job.JSON {
	marker, _ := json.Marshal(map[string]string{discardKey: truncateText(reason, job.MaxWarningBytes)}) // strings always encode
	return marker
}

// discardReason returns the reason in a marker, or "" for any other result.
func discardReason(result job.JSON) string {
	var marker map[string]string
	if !bytes.Contains(result, []byte(discardKey)) || json.Unmarshal(result, &marker) != nil {
		return ""
	}
	return marker[discardKey]
}
