package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

// Step runs fn as a durable step of a job. It calls fn, waits for the cluster to record the outcome
// under the given name, and returns it. When the handler is replayed, on any agent, Step returns the
// recorded outcome without calling fn.
//
// The name must be 1 to 200 bytes long, and unique among the job's steps, sleeps and waits. In a
// loop, include an index in the name. The result is encoded with encoding/json. Step returns the
// decoded copy even in the first attempt, so that all attempts get the same value. A result can be
// at most 1 MiB. A job can have 10,000 steps, and the results of its steps and children can total 64 MiB.
//
// If fn returns an error or panics, the step is retried, by default with the job's maximum number of
// attempts and retry policy. [Permanent], [RetryAfter] and [Snooze] apply to the step. A backoff can
// suspend the job, as in [Sleep]. Only the final failure is recorded and returned, as a [*StepError].
// Fn also runs again if the agent crashes before the outcome is recorded, so use [StepKey] to make its
// side effects idempotent.
//
// These mistakes fail the job permanently, even if the handler ignores the error:
//   - The name is invalid, or was already used in this attempt.
//   - A resumed job reaches a new step before the sleep or wait at which it was suspended, as after a rename.
//     After a change of the executable, the new step must not precede any recorded or unfinished step.
//   - The context belongs to another step. Steps, sleeps and waits cannot be nested.
//   - The result exceeds a limit, or cannot be encoded or decoded. The step is still recorded as completed,
//     so a retry does not call fn again. If you do not need the result, return struct{}.
//
// The context must be derived from the handler's context. If the handler cancels it, or a deadline that the
// handler has set expires, a step of any kind ends with a recorded StepError of the kind "step_cancelled".
// If the cause is another step's error, as in an errgroup, the step returns that error instead. To limit
// each call of fn rather than the whole step, use [Timeout]. If a context's deadline is the only
// time limit of a wait or child step, the job fails permanently instead of being suspended.
//
// Several goroutines may run steps concurrently. A step that has begun runs to its final outcome even if
// the handler returns first. If it then fails, so does the job, without further retries of other steps.
// Once a step or a child has failed, new steps and children wait for the calls
// of Step that were then in progress, so that a compensation never overtakes the work that it rolls back.
//
// In the handler of a call, Step just calls fn once, with its timeout. Retry options cause a warning.
func Step[T any](ctx context.Context, name string, fn func(ctx context.Context) (T, error), options ...RetryOption) (T, error) {
	var zero, out T
	merged := mergeOptions(options)
	at := attemptFromContext(ctx)
	if at == nil {
		return runUnrecordedStep(ctx, name, merged, fn)
	}

	call, err := at.steps.begin(ctx, name, job.StepFunction)
	if err != nil {
		return zero, err
	}
	defer call.finish()

	// functionStep is not generic, so it handles values of type T only through closures. It calls decode
	// with the encoded result, whether new or replayed, and decode leaves the value in out for Step to return.
	merged.err = cmp.Or(merged.err, merged.effect.check(reflect.TypeFor[T](), call.saga.block))
	step := newFunctionStep(call, merged)
	step.decoded = func() any { return out }
	_, step.ignoresResult = any(zero).(struct{})
	step.call = func(ctx context.Context) (any, error) { return callWithTimeout(ctx, name, merged.timeout, fn) }
	step.decode = func(result job.JSON) error {
		out = zero // decoding would otherwise merge into the value from an earlier call
		return decodeStepResult(result, &out)
	}
	if err := step.run(); err != nil {
		return zero, err
	}
	return out, nil
}

// runUnrecordedStep implements Step outside a job, such as in the handler of a call. Nothing is recorded or
// retried there, so only the timeout applies.
func runUnrecordedStep[T any](ctx context.Context, name string, options RetryOption, fn func(context.Context) (T, error)) (T, error) {
	if err := cmp.Or(options.err, options.effect.check(reflect.TypeFor[T](), nil)); err != nil {
		var zero T
		return zero, mistakeAt(name, invalidOptionFormat, name, err)
	}

	if options.maxAttempts > 1 {
		warnUnusedInCall(ctx, "MaxAttempts")
	}
	if options.policy != nil {
		warnUnusedInCall(ctx, "Retry")
	}
	return callWithTimeout(ctx, name, options.timeout, fn)
}

// RetryOption is an option for [Step]. [MaxAttempts] and [Retry] control how the step is retried, and
// [Timeout] limits each of its attempts. [Compensate], [Always] and [NoEffect] describe its part in a [Saga].
type RetryOption struct {
	// Each option sets one of these fields, and mergeOptions combines them. A zero value means "not set".
	maxAttempts int
	policy      job.JSON
	timeout     time.Duration
	effect      stepEffect

	// err describes an invalid argument. The option's constructor cannot return an error, so Step reports it.
	err error
}

const invalidOptionFormat = "step %q has an invalid option: %w"

// mergeOptions lets later options override earlier ones.
func mergeOptions(options []RetryOption) (merged RetryOption) {
	for _, o := range options {
		merged.maxAttempts = cmp.Or(o.maxAttempts, merged.maxAttempts)
		merged.timeout = cmp.Or(o.timeout, merged.timeout)
		merged.effect = merged.effect.merge(o.effect)
		merged.err = cmp.Or(o.err, merged.err)
		if o.policy != nil {
			merged.policy = o.policy
		}
	}
	return merged
}

// MaxAttempts limits a step to n attempts, from 1 to 100, instead of the job's maximum.
func MaxAttempts(n int) RetryOption {
	if n < 1 || n > job.MaxAttempts {
		return RetryOption{err: fmt.Errorf("MaxAttempts is %d; pass 1 to %d, or omit the option", n, job.MaxAttempts)}
	}
	return RetryOption{maxAttempts: n}
}

// Retry replaces the job's retry policy for a step.
func Retry(policy api.RetryPolicy) RetryOption {
	unused.CheckRetry(policy)

	// Only a submission's encoder writes durations in the API's format, so encode the policy as part of a
	// submission and extract it again. If the encoder omits an empty policy, the result stays "{}".
	text, err := api.Submission{Retry: policy}.MarshalJSON()
	encoded := struct{ Retry job.JSON }{job.JSON("{}")}
	if err == nil {
		err = json.Unmarshal(text, &encoded)
	}
	return RetryOption{policy: encoded.Retry, err: err}
}

// runningStep is the context value that identifies one call of a step's function.
type runningStep struct {
	name           string
	epoch, attempt int
}

type runningStepKey struct{}

// StepKey returns the idempotency key of the step whose function received ctx, or "" outside a durable
// step. The key has 32 hexadecimal digits. It is the same in every attempt of the step, and changes when
// the job continues as new or an operator retries the job from this or an earlier step.
func StepKey(ctx context.Context) string {
	step, ok := ctx.Value(runningStepKey{}).(runningStep)
	if !ok {
		return ""
	}
	d := attemptFromContext(ctx).steps.dispatch
	sum := sha256.Sum256(fmt.Appendf(nil, "%d/%d/%d/%s", d.Job, d.CreatedUnixMillis, step.epoch, step.name))
	return hex.EncodeToString(sum[:16])
}

// StepAttempt returns the attempt number of the step whose function received ctx, starting at 1. It returns
// zero outside a durable step.
func StepAttempt(ctx context.Context) int {
	step, _ := ctx.Value(runningStepKey{}).(runningStep)
	return step.attempt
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

// decodeStepResult is the inverse of encodeStepResult, and phrases its error in the same way.
func decodeStepResult(result job.JSON, into any) error {
	if err := jsonvalue.Decode(orJSONNull(result), into); err != nil {
		return fmt.Errorf("cannot be decoded into the step's return type: %w", err)
	}
	return nil
}

// orJSONNull restores a null, which a JSON connection delivers as an empty value.
func orJSONNull(v job.JSON) job.JSON {
	if len(v) == 0 {
		return job.JSON("null")
	}
	return v
}
