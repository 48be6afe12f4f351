package agent

import (
	"context"
	"reflect"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// StepOption is an option for [Invoke], [Map] and [MapSettled].
type StepOption struct {
	timeoutMillis int64
	effect        stepEffect
	err           error
}

// StepTimeout limits the whole step to d, including the time that its children spend in queues and
// retries. The cluster then cancels the children, and the step returns a [*ChildError]. The deadline
// is recorded when the handler first reaches the step. By default, there is no limit. For [Step], use [Timeout].
func StepTimeout(d time.Duration) StepOption { return StepOption{timeoutMillis: max(1, ceilMillis(d))} }

// Workflow returns a child that runs the latest version of the named workflow. Its result is the run's output.
func Workflow[Out any](name string, input any) task.Child[Out] {
	return task.Child[Out]{Name: name, Input: input}
}

// WorkflowVersion is like [Workflow], but runs the given version. If that is not the latest, and the latest
// does not set allow_old_versions, the parent job fails.
func WorkflowVersion[Out any](name string, version int, input any) task.Child[Out] {
	return task.Child[Out]{Name: name, Input: input, WorkflowVersion: version}
}

// Invoke runs a child job or workflow as a durable step, and returns its result or a [*ChildError].
// The child is created exactly once, however often the handler runs:
//
//	parts, err := agent.Invoke(ctx, "split", split.With(video))
//
// The rules of [Step] for names and nesting apply. Like [Sleep], Invoke can suspend the job and return
// [ErrSuspended]. Up to 1,000 goroutines may wait for children at once.
//
// If the handler cancels ctx, the cluster cancels the child. Use [StepTimeout] to limit the child's time.
//
// Every replay must pass the same type and payload, or the job fails permanently with the error kind
// "diverged". Fields with zero values and the child's options are not compared. If the payload comes from
// a database or a clock, compute it in a [Step].
//
// The agent's identity needs permission to submit the child. If the cluster rejects the child, or its
// result cannot be decoded into Out, the job fails permanently even if the handler ignores the error.
// In the handler of a call, Invoke returns a permanent error.
func Invoke[Out any](ctx context.Context, name string, child task.Child[Out], options ...StepOption) (Out, error) {
	return runSingleResult[Out](ctx, name, job.StepInvoke, []task.Child[Out]{child}, options)
}

// Detach is like [Invoke], but starts an independent job or run and returns its ID without waiting for
// it. Only a detached job may set Unique, Debounce, Collect, IdempotencyKey, DependsOn or Batch.
func Detach[Out any](ctx context.Context, name string, child task.Child[Out]) (job.ID, error) {
	return runSingleResult[job.ID](ctx, name, job.StepDetach, []task.Child[Out]{child}, nil)
}

// Map is like [Invoke], but runs up to 100,000 children concurrently as one step. When all have
// finished, it returns their results in input order, or the first failure:
//
//	files, err := agent.Map(ctx, "encode", encode.Each(parts))
//
// Every replay must pass the same children in the same order, so sort those that come from a Go map.
func Map[Out any](ctx context.Context, name string, children []task.Child[Out], options ...StepOption) ([]Out, error) {
	return runMap(ctx, name, false, children, options, func(child Settled[Out]) Out { return child.Value })
}

// Settled is the outcome of one child of [MapSettled].
type Settled[Out any] struct {
	// Value is the child's result, if Err is nil.
	Value Out
	// Err is a [*ChildError] if the child failed.
	Err error
}

// MapSettled is like [Map], but returns the outcome of every child, including those that failed. It
// returns a [*ChildError] itself only if the step times out.
func MapSettled[Out any](ctx context.Context, name string, children []task.Child[Out], options ...StepOption) ([]Settled[Out], error) {
	return runMap(ctx, name, true, children, options, func(child Settled[Out]) Settled[Out] { return child })
}

func runSingleResult[R, Out any](
	ctx context.Context, name string, kind job.StepKind, children []task.Child[Out], options []StepOption,
) (R, error) {
	var zero R
	step, err := beginChildStep(ctx, name, kind, children, options)
	if err != nil {
		return zero, err
	}
	defer step.finish()
	if err := step.checkOptions(reflect.TypeFor[R]()); err != nil {
		return zero, err
	}

	outcome, err := step.run()
	if err != nil {
		return zero, err
	}
	var result R
	if err := step.decodeResult(outcome, &result); err != nil {
		return zero, err
	}
	if !step.storeCompensation(result) {
		return zero, step.steps.awaitEnd()
	}
	return result, nil
}

// runMap implements Map and MapSettled. Unless settled is true, the first failure of a child is an error.
func runMap[Out, R any](
	ctx context.Context, name string, settled bool, children []task.Child[Out], options []StepOption, convert func(Settled[Out]) R,
) ([]R, error) {
	step, err := beginChildStep(ctx, name, job.StepMap, children, options)
	if err != nil {
		return nil, err
	}
	defer step.finish()
	if err := step.checkOptions(reflect.TypeFor[[]R]()); err != nil {
		return nil, err
	}

	step.settled = settled
	outcome, err := step.run()
	// An error of a child is part of a settled step's results. Any other error, such as a timeout, is not.
	hasFailedChild := outcome != nil && outcome.Child != 0
	isErrorInResults := settled && hasFailedChild
	if err != nil && !isErrorInResults {
		return nil, err
	}

	// Like any recorded outcome, the results are returned even if ctx has ended.
	outcomes, err := step.steps.readOutcomes(name, nil, outcome.Count)
	if err != nil {
		return nil, err
	}

	results := make([]R, len(outcomes))
	for i := range results {
		var result Settled[Out]
		if child := &outcomes[i]; child.Error != nil {
			result.Err = newChildError(name, child)
		} else if err := step.decodeResult(child, &result.Value); err != nil {
			return nil, err
		}
		results[i] = convert(result)
	}
	if !step.storeCompensation(results) {
		return nil, step.steps.awaitEnd()
	}
	return results, nil
}
