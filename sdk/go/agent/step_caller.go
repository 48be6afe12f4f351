package agent

import (
	"context"
	"errors"
	"reflect"
	"runtime"
)

// stepCaller is the part of a handler that has begun a step.
type stepCaller uint8

const (
	fromHandlerGoroutine stepCaller = iota
	fromOtherGoroutine
	fromStepFunction
)

var errNested = errors.New("is nested in another step; steps, sleeps and waits cannot be nested, so move it out of that step's function")

// findCaller also inspects the stack, because Go has no goroutine IDs, and because a step's function can
// use the handler's context instead of its own.
func findCaller(ctx context.Context) stepCaller {
	if ctx.Value(runningStepKey{}) != nil {
		return fromStepFunction
	}

	handler := reflect.ValueOf((*attempt).execute).Pointer()
	stepFunction := reflect.ValueOf((*functionStep).callFunction).Pointer()
	var pcs [64]uintptr // a deeper stack counts as another goroutine, which only delays a suspension
	depth := runtime.Callers(3, pcs[:])
	for _, pc := range pcs[:depth] {
		f := runtime.FuncForPC(pc - 1)
		switch {
		case f == nil:
		case f.Entry() == stepFunction:
			return fromStepFunction
		case f.Entry() == handler:
			return fromHandlerGoroutine
		}
	}
	return fromOtherGoroutine
}
