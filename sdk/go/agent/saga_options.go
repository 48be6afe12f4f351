package agent

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// Compensate gives a step of a [Saga] the job that undoes it. The function receives the step's result, so T must be
// the step's result type. It can be called in any attempt, so it must have no side effects. The job cannot be a
// workflow. Outside a saga, the option fails the job permanently. For a child step, pass it to [ForChildren].
func Compensate[T, Out any](fn func(result T) task.Child[Out]) RetryOption {
	if fn == nil {
		return RetryOption{err: errors.New("the function of Compensate is nil")}
	}

	encode := func(result any, traceparent string) (job.JSON, error) {
		typed, _ := result.(T) // nil stands for the zero value
		child := fn(typed)
		if child.Options == nil {
			return nil, errors.New("it must be a job; create it with a task's With method")
		}
		page, err := encodePage([]task.Child[Out]{child}, 0, traceparent)
		if err != nil {
			return nil, err
		}
		return page[1 : len(page)-1], nil
	}
	return RetryOption{effect: stepEffect{compensator: &compensator{reflect.TypeFor[T](), encode}}}
}

// Always makes a [Saga] run the step's compensation even if the step began and did not complete. The function of
// [Compensate] then receives the zero value.
func Always() RetryOption { return RetryOption{effect: stepEffect{always: true}} }

// NoEffect declares that a step changes nothing, so that its [Saga] can be rolled back even if the step has crashed,
// timed out or failed with an error that is not [Permanent].
func NoEffect() RetryOption { return RetryOption{effect: stepEffect{none: true}} }

// ForChildren applies [Compensate], [Always] and [NoEffect] to [Invoke], [Map] or [MapSettled]. Any other option
// fails the job permanently.
func ForChildren(options ...RetryOption) StepOption {
	merged := mergeOptions(options)
	if merged.maxAttempts != 0 || merged.policy != nil || merged.timeout != 0 {
		merged.err = errors.New("ForChildren accepts only Compensate, Always and NoEffect; set the others on the child's task")
	}
	return StepOption{effect: merged.effect, err: merged.err}
}

// stepEffect holds the options of a step that concern its saga.
type stepEffect struct {
	compensator  *compensator
	always, none bool
}

// compensator is the function of [Compensate], without its type parameters.
type compensator struct {
	resultType reflect.Type
	encode     func(result any, traceparent string) (job.JSON, error)
}

func (e stepEffect) merge(later stepEffect) stepEffect {
	return stepEffect{cmp.Or(later.compensator, e.compensator), e.always || later.always, e.none || later.none}
}

// check returns an error unless the options suit a step with this result type in this block, which may be nil.
func (e stepEffect) check(resultType reflect.Type, block *sagaBlock) error {
	switch {
	case e.compensator == nil && e.always:
		return errors.New("it sets Always, but has no compensation; add Compensate")
	case e.compensator == nil:
		return nil
	case e.none:
		return errors.New("it sets NoEffect, but has a compensation; remove one of them")
	case block == nil:
		return errors.New("it has a compensation, so it must use the context of agent.Saga")
	case !acceptsResult(e.compensator.resultType, resultType):
		return fmt.Errorf("its compensation takes %s, but its result is %s", e.compensator.resultType, resultType)
	}
	return nil
}

func acceptsResult(parameter, result reflect.Type) bool {
	return parameter == result || (parameter.Kind() == reflect.Interface && result.Implements(parameter))
}
