package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// ChildError reports that a child has failed after its last attempt, or that its step has timed out.
// If the handler returns it, the job fails permanently with the error kind "child_failed". A manual
// retry of the job then runs the failed children again, unless the handler began another step after
// the failure.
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
func (e *ChildError) Unwrap() error { return Permanent(&Error{Kind: "child_failed", Err: &e.Failure}) }

func newChildError(step string, o *wire.CompletedStep) error {
	return &ChildError{Step: step, Child: o.Child, Index: o.Index, Failure: fromWireFailure(o.Error)}
}

// StepOption is an option for [Invoke], [Map], [MapSettled] and [Race].
type StepOption struct{ timeoutMillis int64 }

// StepTimeout limits the whole step to d, including the time that its children spend in queues and
// retries. The cluster then cancels the children, and the step returns a [*ChildError]. The deadline
// is recorded when the handler first reaches the step. By default, there is no limit.
func StepTimeout(d time.Duration) StepOption { return StepOption{max(1, ceilMillis(d))} }

// Invoke runs a child job or workflow as a durable step, and returns its result or a [*ChildError].
// The child is created exactly once, however often the handler runs:
//
//	parts, err := agent.Invoke(ctx, "split", split.With(video))
//
// The rules of [Step] for names and nesting apply. Like [Sleep], Invoke can suspend the job and return
// [ErrSuspended], which the handler must return. Up to 1,000 goroutines may wait for children at once.
//
// If ctx ends, Invoke stops waiting, but the child continues until its parent finishes. To limit the
// child's time, use [StepTimeout].
//
// The agent's identity needs permission to submit the child. If the cluster rejects the child, or its
// result cannot be decoded into Out, the job fails permanently even if the handler ignores the error.
// In the handler of a call and in the job of a local schedule, Invoke returns a permanent error.
func Invoke[Out any](ctx context.Context, name string, child Child[Out], options ...StepOption) (Out, error) {
	return runSingleResult[Out](ctx, name, job.StepInvoke, []Child[Out]{child}, options)
}

// Race is like [Invoke], but runs several children concurrently. It returns the result of the first
// that succeeds, and the cluster cancels the others. If all fail, it returns the first failure. There
// must be at least one child.
func Race[Out any](ctx context.Context, name string, children []Child[Out], options ...StepOption) (Out, error) {
	return runSingleResult[Out](ctx, name, job.StepRace, children, options)
}

// Detach is like [Invoke], but starts an independent job or run and returns its ID without waiting for
// it. Only a detached job may set Unique, Debounce, Collect, IdempotencyKey, DependsOn or Batch.
func Detach[Out any](ctx context.Context, name string, child Child[Out]) (job.ID, error) {
	return runSingleResult[job.ID](ctx, name, job.StepDetach, []Child[Out]{child}, nil)
}

// Map is like [Invoke], but runs up to 100,000 children concurrently as one step. When all have
// finished, it returns their results in input order, or the first failure:
//
//	files, err := agent.Map(ctx, "encode", encode.Each(parts))
//
// Every attempt must pass the same types and payloads in the same order, or the job fails permanently.
// If they come from a database or from ranging over a Go map, compute them in a [Step].
func Map[Out any](ctx context.Context, name string, children []Child[Out], options ...StepOption) ([]Out, error) {
	settled, err := runMap(ctx, name, false, children, options)
	if err != nil {
		return nil, err
	}
	results := make([]Out, len(settled))
	for i := range settled {
		results[i] = settled[i].Value
	}
	return results, nil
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
func MapSettled[Out any](ctx context.Context, name string, children []Child[Out], options ...StepOption) ([]Settled[Out], error) {
	return runMap(ctx, name, true, children, options)
}

func runSingleResult[R, Out any](ctx context.Context, name string, kind job.StepKind, children []Child[Out], options []StepOption) (R, error) {
	var zero R
	s, err := beginChildStep(ctx, name, kind, children, options)
	if err != nil {
		return zero, err
	}
	defer s.at.steps.finish(name)
	switch outcome, err := s.outcome(ctx); {
	case err != nil:
		return zero, err
	case outcome.Error != nil:
		return zero, newChildError(name, outcome)
	default:
		return decodeChildResult[R](&s.at.steps, name, outcome)
	}
}

func runMap[Out any](ctx context.Context, name string, settled bool, children []Child[Out], options []StepOption) ([]Settled[Out], error) {
	s, err := beginChildStep(ctx, name, job.StepMap, children, options)
	if err != nil {
		return nil, err
	}
	steps := &s.at.steps
	defer steps.finish(name)
	if s.request.Digest, err = digestInputs(children); err != nil {
		return nil, steps.failJob("step %q: %w", name, err)
	}
	switch outcome, err := s.outcome(ctx); {
	case err != nil:
		return nil, err
	case outcome.Digest != "" && outcome.Digest != s.request.Digest:
		return nil, steps.failJob("the inputs of map %q differ from those of an earlier attempt; compute the inputs in a step", name)
	case outcome.Error != nil && (!settled || outcome.Child == 0):
		return nil, newChildError(name, outcome)
	}
	// Like any recorded outcome, the results are returned even if ctx has ended.
	outcomes, err := s.at.readOutcomes(name, nil, len(children))
	if err != nil {
		return nil, err
	}
	results := make([]Settled[Out], len(children))
	for i := range results {
		if o := &outcomes[i]; o.Error != nil {
			results[i].Err = newChildError(name, o)
		} else if results[i].Value, err = decodeChildResult[Out](steps, name, o); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// decodeChildResult follows the rules of client.Result.
func decodeChildResult[R any](s *stepState, name string, o *wire.CompletedStep) (result R, err error) {
	switch raw, wantsBytes := any(&result).(*[]byte); {
	case wantsBytes == o.Binary:
		return decodeOutcome[R](s, name, o.Result, nil)
	case o.Binary:
		err = s.failJob("step %q: the result of child job %d is raw bytes; declare it as []byte", name, o.Child)
	case string(o.Result) != "null":
		*raw = o.Result
	}
	return result, err
}

// traceparentKey is the context key for the trace context that middleware gave to the handler.
type traceparentKey struct{}

// childStep is an invoke, map, race or detach step in progress.
type childStep struct {
	at       *attempt
	name     string
	recorded *wire.CompletedStep
	request  wire.StepChildren // without a page
	page     func(offset int) (job.JSON, error)
}

// beginChildStep claims the step's name. If it succeeds, the caller must call stepState.finish.
func beginChildStep[Out any](ctx context.Context, name string, kind job.StepKind, children []Child[Out], options []StepOption) (s *childStep, err error) {
	at := attemptFromContext(ctx)
	if at == nil {
		return nil, Permanent(errors.New("agent: child jobs require the context of a job's handler; calls and local schedules cannot have children"))
	}
	if kind == job.StepRace && len(children) == 0 {
		return nil, at.steps.failJob("race %q has no children; pass at least one", name)
	}
	traceparent, _ := ctx.Value(traceparentKey{}).(string)
	s = &childStep{
		at: at, name: name, request: wire.StepChildren{Kind: kind, Count: len(children)},
		page: func(offset int) (job.JSON, error) { return encodePage(children, offset, traceparent) },
	}
	for _, o := range options {
		s.request.TimeoutMillis = o.timeoutMillis
	}
	s.recorded, err = at.steps.begin(ctx, name, kind, "")
	return s, err
}

// outcome creates the children that do not exist yet, and waits until the step or ctx has ended.
func (s *childStep) outcome(ctx context.Context) (*wire.CompletedStep, error) {
	if s.recorded != nil {
		return s.recorded, nil
	}
	steps := &s.at.steps
	for offset := 0; ctx.Err() == nil && s.at.ctx.Err() == nil; {
		ack, err := s.sendPage(ctx, offset)
		if err != nil {
			return nil, err
		}
		isWaiting := ack.Created == offset || ack.Created >= s.request.Count
		offset = max(0, ack.Created)
		outcome := ack.Outcome
		if outcome == nil && isWaiting {
			steps.markWaiting(ctx, s.name, time.Time{})
			if outcome = s.awaitPush(ctx); outcome == nil {
				continue
			}
		}
		steps.markActive(s.name)
		if outcome != nil {
			steps.noteChildOutcome(s.name, outcome)
			return outcome, nil
		}
	}
	return nil, s.at.contextError(ctx)
}

func (s *childStep) sendPage(ctx context.Context, offset int) (*wire.StepAck, error) {
	jobs, err := s.page(offset)
	if err != nil {
		return nil, s.at.steps.failJob("step %q: %w", s.name, err)
	}
	s.at.steps.sentChildren.Store(true)
	request := s.request
	request.Offset, request.Jobs = offset, jobs
	return s.at.sendStep(ctx, wire.Step{Name: s.name, Children: &request})
}

// awaitPush returns the outcome that the leader sends before the next poll is due, or nil.
func (s *childStep) awaitPush(ctx context.Context) *wire.CompletedStep {
	select {
	case ack := <-s.at.steps.ackChannel(s.name):
		return ack.Outcome
	case <-time.After(waitPollInterval):
	case <-ctx.Done():
	case <-s.at.ctx.Done():
	}
	return nil
}
