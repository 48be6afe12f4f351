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

	options         RetryOption
	attempts, epoch int
	retryAt         time.Time
	// result is what this attempt has reported. The acknowledgment does not repeat it.
	result job.JSON
	// ignoresResult is set if the return type cannot hold any data.
	ignoresResult bool
}

func newFunctionStep(c *stepCall, options RetryOption) *functionStep {
	d := c.steps.dispatch
	f := &functionStep{stepCall: c, options: options, epoch: d.Epoch}
	for _, retry := range d.StepRetries {
		if retry.Name == c.name {
			f.attempts = retry.Attempts
			f.epoch = retry.Epoch
			f.retryAt = c.steps.dispatchedAt.Add(durationFromMillis(retry.RemainingMillis))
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
	result := outcome.Result
	if len(result) == 0 {
		result = f.result
	}
	if reason := discardReason(result); reason != "" && !f.ignoresResult {
		// The work is done, so the handler must not compensate for a failure.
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
	f.attempts++
	start := time.Now()
	out, err := f.callFunction()
	m := wire.Step{Attempt: f.attempts, RunMillis: time.Since(start).Milliseconds()}
	switch {
	case err == nil:
		f.reportSuccess(m, out)
	case f.ctx.Err() != nil, f.steps.at.ctx.Err() != nil:
		// The function did not fail by itself. The caller handles the cancellation.
	case errors.Is(err, ErrLeaseLost):
		f.steps.endAttempt(err)
	case errors.Is(err, errNested):
		// Leave the step unrecorded, so that a corrected handler can run it.
	default:
		f.reportFailure(m, err)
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

func (f *functionStep) reportSuccess(m wire.Step, out any) {
	f.result = f.encode(out)
	m.Result = f.result
	ack := f.send(m)
	if ack == nil {
		ack = f.sendAfterStop(m)
	}
	f.requireOutcome(ack)
}

// sendAfterStop tries to record a success although the attempt was stopped, so that the work is not repeated.
func (f *functionStep) sendAfterStop(m wire.Step) *wire.StepAck {
	stopped := f.steps.at.ctx
	if cause := context.Cause(stopped); errors.Is(cause, ErrLeaseLost) || errors.Is(cause, ErrDropped) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(stopped), lateAckTimeout)
	defer cancel()
	return f.steps.request(ctx, f.identify(m), nil)
}

func (f *functionStep) reportFailure(m wire.Step, err error) {
	m.Error = toWireFailure(err)
	m.MaxAttempts = f.options.maxAttempts
	m.Retry = f.options.policy
	if snooze, ok := errors.AsType[*snoozeError](err); ok && !m.Error.Permanent {
		m.SnoozeMillis = max(1, ceilMillis(snooze.delay))
	} else {
		f.steps.at.logFailure(m.Error, f.name)
	}
	if ack := f.send(m); ack != nil && ack.Pending {
		f.retryAt = wakeTime(ack)
	} else {
		f.requireOutcome(ack)
	}
}

// encode returns the result to record, which is a marker if no replay could read out.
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
