package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/sys/ctxutil"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/jsonvalue"
)

var (
	// ErrSuspended is returned by [Sleep], [WaitFor] and child steps when the job is suspended. It is
	// also the cancellation cause of the handler's context. The handler must return that error, and
	// may wrap it. A later attempt continues the job.
	ErrSuspended = errors.New("the job is suspended until a sleep, wait or child step ends")
	// ErrNoSignal is returned by [WaitForTimeout] if no signal arrives in time. Both [WaitFor] and
	// WaitForTimeout also return it if someone promotes the suspended job.
	ErrNoSignal = errors.New("no signal was received")
)

// StepError is the recorded failure of a [TryStep] call. It is the same in every attempt, so it does
// not wrap the error that the step's function returned. If the handler returns a StepError, the job
// fails without further retries, because a retry would get the same failure.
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
func (e *StepError) Unwrap() error { return Permanent(&e.Failure) }

func newStepError(name string, f *wire.Failure) error {
	return &StepError{Step: name, Failure: fromWireFailure(f)}
}

func fromWireFailure(f *wire.Failure) Error {
	return Error{Kind: f.Kind, Message: f.Message, ExitCode: f.ExitCode, HTTPStatus: f.HTTPStatus}
}

// attemptContext is a handler's context. It lets Step, Sleep and WaitFor find the attempt.
type attemptContext struct {
	context.Context //nolint:containedctx // this type implements context.Context
	attempt         *attempt
}

type attemptContextKey struct{}

// Value implements context.Context.
func (c *attemptContext) Value(key any) any {
	if key == (attemptContextKey{}) {
		return c.attempt
	}
	return c.Context.Value(key)
}

// attemptFromContext returns the attempt that ctx belongs to. It returns nil for calls, local
// schedules and contexts that did not come from an agent.
func attemptFromContext(ctx context.Context) *attempt {
	at, _ := ctx.Value(attemptContextKey{}).(*attempt)
	return at
}

// Step runs fn as a durable step of a job. It calls fn, waits for the cluster to record the result
// under the given name, and returns the result. In later attempts, on any agent, Step returns the
// recorded result without calling fn.
//
// The name must be 1 to 200 bytes long, and unique among the job's steps, sleeps and waits. In a
// loop, include an index in the name. The result is encoded with encoding/json. Step returns the
// decoded copy even in the first attempt, so that all attempts get the same value. A result can be
// at most 1 MiB. A job can have 10,000 steps, and the results of its steps and children can total 64 MiB.
//
// If fn returns an error, Step returns that error and records nothing, so the next attempt calls fn
// again. To handle the error in the handler instead, use [TryStep]. The next attempt also calls fn
// again if the agent crashes before the result is recorded. Make the side effects of fn idempotent.
// For example, use the job ID and the step name as an idempotency key.
//
// These mistakes fail the job permanently, even if the handler ignores the error:
//   - The name is invalid, or was already used in this attempt.
//   - The context belongs to another step. Steps, sleeps and waits cannot be nested.
//   - The result exceeds a limit, or cannot be encoded or decoded.
//
// The context must be derived from the handler's context. Several goroutines may run steps
// concurrently. If the handler returns while fn is running, the handler's context is cancelled, and the
// attempt ends when fn has returned.
//
// In the handler of a call, Step just calls fn. In the job of a local schedule, Step
// returns a permanent error.
func Step[T any](ctx context.Context, name string, fn func(ctx context.Context) (T, error)) (T, error) {
	return runStep(ctx, name, false, fn)
}

// TryStep is like [Step], but also records a failure. If fn returns an error, TryStep returns a
// [StepError], and later attempts get the same StepError without calling fn. Use TryStep if the
// handler continues after the failure, for example with a fallback:
//
//	receipt, err := agent.TryStep(ctx, "charge card", chargeCard)
//	if _, failed := errors.AsType[*agent.StepError](err); failed {
//		receipt, err = agent.Step(ctx, "send invoice", sendInvoice)
//	}
//
// If ctx reaches a deadline that you set, TryStep records that as a failure too. If ctx is cancelled
// with another step's StepError as the cause, the step returns that error in every attempt. If the
// cause is a [ChildError], the step returns it and records nothing. If ctx
// ends for any other reason, or fn returns [Snooze], the attempt ends, so that no fallback can run. Once
// fn has returned, TryStep waits for the cluster for up to five seconds after ctx has ended. A panic in
// fn is not recorded.
func TryStep[T any](ctx context.Context, name string, fn func(ctx context.Context) (T, error)) (T, error) {
	return runStep(ctx, name, true, fn)
}

func runStep[T any](ctx context.Context, name string, recordsFailure bool, fn func(ctx context.Context) (T, error)) (T, error) {
	var zero T
	at := attemptFromContext(ctx)
	if at == nil {
		if ctx.Value(localAttemptContextKey{}) != nil {
			return zero, Permanent(errors.New("agent: jobs of local schedules do not support steps; use Checkpoint"))
		}
		out, err := fn(ctx)
		if err != nil && recordsFailure {
			err = newStepError(name, toWireFailure(err))
		}
		return out, err
	}
	recorded, err := at.steps.begin(ctx, name, job.StepFunction, "")
	if err != nil {
		return zero, err
	}
	defer at.steps.finish(name)
	if recorded != nil {
		return decodeOutcome[T](&at.steps, name, recorded.Result, recorded.Error)
	}
	out, err := executeStep(ctx, at, name, recordsFailure, fn)
	if err != nil && recordsFailure && !isRecordedFailure(usableError(err)) {
		err = at.steps.endAttempt(fmt.Errorf("agent: step %q ended before its outcome was recorded: %w", name, err))
	}
	return out, err
}

// isRecordedFailure reports whether err is a step's own recorded failure, or the failure of another step
// that cancelled it. Later attempts get the same error in both cases.
func isRecordedFailure(err error) bool {
	return errors.As(err, new(*StepError)) || errors.As(err, new(*ChildError))
}

// executeStep calls fn and records its outcome.
func executeStep[T any](ctx context.Context, at *attempt, name string, recordsFailure bool, fn func(ctx context.Context) (T, error)) (T, error) {
	var zero, out T
	var err error
	start := time.Now()
	if ctx.Err() != nil {
		err = fmt.Errorf("agent: the context has ended: %w", context.Cause(ctx))
	} else {
		err = at.steps.callFunc(func() (err error) {
			out, err = fn(context.WithValue(ctx, enclosingStepKey{}, name))
			return err
		})
	}
	m := wire.Step{Name: name, RunMillis: time.Since(start).Milliseconds()}
	switch err = usableError(err); {
	case err == nil:
		if m.Result, err = encodeStepResult(out); err != nil {
			return zero, at.steps.failJob("the result of step %q %w", name, err)
		}
	case at.cancellingFailure(ctx) != nil:
		cause := at.cancellingFailure(ctx)
		if _, err := at.recordCancellation(ctx, name, cause); err != nil {
			return zero, err
		}
		return zero, cause
	case !recordsFailure:
		at.steps.noteStepError(err)
		return zero, err
	case at.ctx.Err() != nil || errors.Is(ctx.Err(), context.Canceled): // the step did not fail by itself
		return zero, fmt.Errorf("%w (%s)", at.contextError(ctx), err.Error())
	case errors.As(err, new(*snoozeError)):
		return zero, err
	default:
		m.Error = toWireFailure(err)
		m.Error.Stack = ""
	}
	out, outErr := decodeOutcome[T](&at.steps, name, m.Result, m.Error)
	if outErr != nil && m.Error == nil { // don't record a result that no attempt could read
		return zero, outErr
	}
	_, err = at.sendStep(ctx, m)
	interrupted := err != nil && at.ctx.Err() == nil // only the step's own context has ended
	if interrupted && (recordsFailure || at.cancellingFailure(ctx) != nil) {
		_, err = at.sendStepLate(ctx, m)
	}
	if err != nil {
		return zero, err
	}
	return out, outErr
}

// lateAckTimeout is how long sendStepLate waits for the cluster.
const lateAckTimeout = 5 * time.Second

// sendStepLate records an outcome that later attempts depend on, although ctx has ended. If it cannot,
// it ends the attempt.
func (at *attempt) sendStepLate(ctx context.Context, m wire.Step) (*wire.StepAck, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lateAckTimeout)
	defer cancel()
	for {
		switch ack, err := at.sendStep(ctx, m); {
		case err != nil:
			return nil, at.steps.endAttempt(fmt.Errorf("agent: the outcome of step %q was not recorded: %w", m.Name, err))
		case !ack.Pending: // a pending acknowledgment belongs to an earlier message
			return ack, nil
		}
	}
}

// cancellingFailure returns the recorded failure with which the handler cancelled ctx, or nil. Unlike
// other causes, such a failure recurs in every attempt.
func (at *attempt) cancellingFailure(ctx context.Context) *StepError {
	if at.ctx.Err() != nil {
		return nil //nolint:nilerr // the attempt has ended, so the handler did not cancel ctx
	}
	cause, _ := errors.AsType[*StepError](usableError(context.Cause(ctx)))
	return cause
}

// recordCancellation records that cause has cancelled the named step, so that no later attempt runs
// the step. The acknowledgment holds the stored outcome, which differs if a wait has already ended.
func (at *attempt) recordCancellation(ctx context.Context, name string, cause *StepError) (*wire.StepAck, error) {
	failure := &wire.Failure{Kind: cancelledStepKind, Message: fmt.Sprintf(cancelledStepMessage, truncateText(cause.Step, job.MaxNameBytes))}
	return at.sendStepLate(ctx, wire.Step{Name: name, Error: failure})
}

// encodeStepResult encodes a result and checks the limits that a node enforces. The error's text
// continues the phrase "the result of the step".
func encodeStepResult(v any) (result job.JSON, err error) {
	result, err = jsonvalue.Encode(v)
	switch {
	case len(result) > job.MaxStepResultBytes:
		return nil, fmt.Errorf("is too large: the limit is %d bytes; store it elsewhere and return a reference", job.MaxStepResultBytes)
	case err != nil:
		return nil, fmt.Errorf("cannot be encoded as JSON: %w", err)
	case !result.Valid() || result.Depth() > job.MaxJSONDepth:
		return nil, fmt.Errorf("must be valid UTF-8 and nested at most %d levels deep", job.MaxJSONDepth)
	}
	return result, nil
}

// decodeOutcome converts a step's recorded outcome to the values that Step returns.
func decodeOutcome[T any](s *stepState, name string, result job.JSON, failure *wire.Failure) (T, error) {
	var out, zero T
	if failure != nil {
		return zero, newStepError(name, failure)
	}
	if err := jsonvalue.Decode(orJSONNull(result), &out); err != nil {
		return zero, s.failJob("the result of step %q cannot be decoded into the step's return type: %w", name, err)
	}
	return out, nil
}

// orJSONNull restores a null, which a JSON connection delivers as an empty value.
func orJSONNull(v job.JSON) job.JSON {
	if len(v) == 0 {
		return job.JSON("null")
	}
	return v
}

// Sleep waits for the duration d, which can be years. The cluster records the wake-up time under the
// given name when the handler first reaches the sleep. Later attempts ignore d and wait only for the
// remaining time. The rules of [Step] for names and nesting apply.
//
// If more than a second remains and no step is running, the job is suspended, so that it does not
// occupy a slot. Sleep then returns [ErrSuspended], which the handler must return. This ends the
// attempt without counting as a failure. When the time has come, a new attempt runs the handler from
// the beginning, and Sleep returns nil:
//
//	if err := agent.Sleep(ctx, "trial period", 14*24*time.Hour); err != nil {
//		return nil, err
//	}
//
// Several goroutines may sleep, wait and run steps concurrently. Such a handler is suspended once it
// has been sleeping or waiting for two seconds without running a step, or for 200 ms if it waits only
// for children. A suspension interrupts all its goroutines, so they must do slow work inside steps.
//
// In the handler of a call and in the job of a local schedule, Sleep just blocks.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	at := attemptFromContext(ctx)
	if at == nil {
		if ctxutil.Sleep(ctx, d) {
			return nil
		}
		return context.Cause(ctx)
	}
	_, err := at.wait(ctx, name, wire.StepWait{TimeoutMillis: ceilMillis(d)})
	return err
}

// WaitFor waits for a signal, and returns its JSON payload. Clients send signals with
// POST /v1/jobs/{id}/signals/{signal}. WaitFor consumes the oldest stored signal with that name, even
// one that arrived before the call. No other wait receives the same signal. The cluster records the
// payload under the given step name, and later attempts get the recorded payload.
//
// The rules of [Step] for names and nesting apply. Like [Sleep], WaitFor can suspend the job and
// return [ErrSuspended]. A deadline on ctx does not outlast a suspension, so use [WaitForTimeout] to
// limit the wait. If ctx ends while the cluster may be delivering a signal, WaitFor waits up to one
// second for that signal. If the cluster does not answer, the attempt ends, so that the signal is not
// lost. In the handler of a call and in the job of a local schedule, WaitFor returns an
// error.
func WaitFor(ctx context.Context, name, signal string) (job.JSON, error) {
	return waitForSignal(ctx, name, wire.StepWait{Signal: signal})
}

// WaitForTimeout is like [WaitFor], but returns [ErrNoSignal] if no signal arrives within d. The
// deadline is recorded when the handler first reaches the wait. If d is zero or negative,
// WaitForTimeout receives only a signal that has already arrived.
func WaitForTimeout(ctx context.Context, name, signal string, d time.Duration) (job.JSON, error) {
	return waitForSignal(ctx, name, wire.StepWait{Signal: signal, TimeoutMillis: max(1, ceilMillis(d))})
}

func waitForSignal(ctx context.Context, name string, w wire.StepWait) (job.JSON, error) {
	at := attemptFromContext(ctx)
	if at == nil {
		return nil, errors.New("agent: WaitFor requires the context of a job's handler; calls and local schedules cannot wait for signals")
	}
	if problem := job.ValidateName(w.Signal); problem != "" {
		return nil, at.steps.failJob("the signal name %.100q %s", w.Signal, problem)
	}
	return at.wait(ctx, name, w)
}

// ceilMillis rounds d up to whole milliseconds. A negative duration becomes zero.
func ceilMillis(d time.Duration) int64 {
	if d <= 0 {
		return 0
	}
	return int64((d-1)/time.Millisecond) + 1
}

// wait implements Sleep and WaitFor.
func (at *attempt) wait(ctx context.Context, name string, w wire.StepWait) (job.JSON, error) {
	recorded, err := at.steps.begin(ctx, name, job.StepWait{Signal: w.Signal}.Kind(), w.Signal)
	if err != nil {
		return nil, err
	}
	defer at.steps.finish(name)
	if recorded != nil {
		return waitOutcome(w, recorded.Result, recorded.Error)
	}
	result, err := at.pollWait(ctx, name, w)
	if err == nil || errors.Is(err, ErrNoSignal) {
		return result, err
	}
	cause := at.cancellingFailure(ctx)
	if cause == nil {
		return at.awaitUnansweredPolls(name, w, err)
	}
	switch ack, err := at.recordCancellation(ctx, name, cause); {
	case err != nil:
		return nil, err
	case ack.Error != nil && ack.Error.Kind == cancelledStepKind:
		return nil, cause
	default:
		return waitOutcome(w, ack.Result, ack.Error)
	}
}

// unansweredPollTimeout is how long awaitUnansweredPolls waits for the cluster.
const unansweredPollTimeout = time.Second

// awaitUnansweredPolls finishes a wait whose context has ended with the given cause. The cluster can
// consume a signal for any poll that it has not answered, so the handler must not continue before all
// answers have arrived. If they do not arrive, the attempt ends, and the next one gets the signal.
func (at *attempt) awaitUnansweredPolls(name string, w wire.StepWait, cause error) (job.JSON, error) {
	timeout := time.After(unansweredPollTimeout)
	for acks := at.steps.outstandingAcks(name); acks != nil && w.Signal != ""; acks = at.steps.outstandingAcks(name) {
		select {
		case ack := <-acks:
			if !ack.Pending && ack.RejectionReason == "" {
				return waitOutcome(w, ack.Result, ack.Error)
			}
		case <-at.ctx.Done():
			return nil, cause
		case <-timeout:
			// Do not wrap cause. It may be permanent, and the job needs another attempt.
			return nil, at.steps.endAttempt(fmt.Errorf("agent: wait %q may have received a signal before it was cancelled, but the cluster did not respond", name))
		}
	}
	return nil, cause
}

// pollWait asks the cluster about a wait until the wait or ctx has ended.
func (at *attempt) pollWait(ctx context.Context, name string, w wire.StepWait) (job.JSON, error) {
	if ctx.Err() != nil {
		return nil, at.contextError(ctx)
	}
	for {
		ack, err := at.sendStep(ctx, wire.Step{Name: name, Wait: &w})
		if err != nil {
			return nil, err
		}
		if !ack.Pending {
			return waitOutcome(w, ack.Result, ack.Error)
		}
		next, wakeAt := waitPollInterval, time.Time{}
		if ack.RemainingMillis > 0 {
			remaining := durationFromMillis(ack.RemainingMillis)
			next, wakeAt = min(next, remaining), time.Now().Add(remaining)
		}
		at.steps.markWaiting(ctx, name, wakeAt)
		select {
		case <-time.After(next):
		case <-ctx.Done():
			return nil, at.contextError(ctx)
		case <-at.ctx.Done():
			return nil, at.contextError(ctx)
		}
	}
}

func waitOutcome(w wire.StepWait, result job.JSON, failure *wire.Failure) (job.JSON, error) {
	if failure != nil && w.Signal != "" {
		return nil, ErrNoSignal
	}
	return orJSONNull(result), nil
}

// contextError returns the reason why the attempt's context has ended, or else why ctx has.
func (at *attempt) contextError(ctx context.Context) error {
	if at.ctx.Err() != nil {
		return context.Cause(at.ctx)
	}
	return context.Cause(ctx)
}
