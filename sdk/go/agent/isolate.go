package agent

import (
	"encoding/json"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
)

// This file protects the agent from the values that handlers produce. Their methods can panic or
// call runtime.Goexit. A value that contains itself can overflow the stack, which Go cannot recover
// from.

// maxValueDepth is the depth at which a logged value or an error chain is assumed to be cyclic.
const maxValueDepth = 1000

// cyclicValueText replaces a value that exceeds maxValueDepth.
const cyclicValueText = "(a value that contains itself or is nested more than 1000 levels deep)"

// panicError describes a panic or a call to runtime.Goexit in the application's code.
type panicError struct {
	message string
	stack   []byte
}

func (p *panicError) Error() string { return p.message }

// errorFromPanic converts the recovered value v to an error. A nil v means that runtime.Goexit was
// called.
func errorFromPanic(v any) error {
	if v == nil {
		return &panicError{message: "the handler called runtime.Goexit", stack: debug.Stack()}
	}
	return &panicError{message: formatValue(v), stack: debug.Stack()}
}

// isolate calls f in a new goroutine and waits for it. It converts a panic or a call to
// runtime.Goexit to an error. The methods of the returned error are safe to call.
func isolate(f func() error) error {
	done := make(chan error, 1)
	go func() {
		var err error
		defer func() { done <- err }()
		returned := false
		defer func() {
			if !returned {
				err = errorFromPanic(recover())
			}
		}()
		err, returned = usableError(f()), true
	}()
	return <-done
}

// usableError returns err if its text and its chain of wrapped errors can be read. Otherwise, it
// returns an error that describes the defect.
func usableError(err error) (usable error) {
	if err == nil {
		return nil
	}
	defer func() {
		v := recover()
		switch rv := reflect.ValueOf(err); {
		case v == nil:
		case rv.Kind() == reflect.Pointer && rv.IsNil():
			usable = fmt.Errorf("the error is a nil %T; to report success, return a plain nil", err)
		default:
			usable = errorFromPanic(fmt.Sprintf("reading the error of type %T: %s", err, formatValue(v)))
		}
	}()
	if wrapsTooDeeply(err, 0) {
		return fmt.Errorf("the error of type %T wraps itself or is wrapped more than %d levels deep", err, maxValueDepth)
	}
	_ = err.Error()
	return err
}

func wrapsTooDeeply(err error, depth int) bool {
	if depth > maxValueDepth {
		return true
	}
	switch e := err.(type) { //nolint:errorlint // this function walks the chain itself
	case interface{ Unwrap() error }:
		return wrapsTooDeeply(e.Unwrap(), depth+1)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), func(inner error) bool { return wrapsTooDeeply(inner, depth+1) })
	}
	return false
}

// formatValue is like fmt.Sprint, but accepts cyclic values and does not panic.
func formatValue(v any) (text string) {
	defer func() {
		if recover() != nil { // fmt recovers from one panic, but not from a second one while it formats the first
			text = fmt.Sprintf("(a value of type %T that panics when it is formatted)", v)
		}
	}()
	if isTooDeepToFormat(v) {
		return cyclicValueText
	}
	return fmt.Sprint(v)
}

// isTooDeepToFormat reports whether the verb %v would descend more than maxValueDepth levels into v.
func isTooDeepToFormat(v any) bool { return exceedsDepth(reflect.ValueOf(v), 0) }

// exceedsDepth visits only the parts of v that package fmt would read. Other parts may be guarded by
// a lock.
func exceedsDepth(v reflect.Value, depth int) bool {
	if depth > maxValueDepth {
		return true
	}
	if v.IsValid() && v.CanInterface() && v.Type().NumMethod() > 0 {
		switch v.Interface().(type) {
		case error, fmt.Stringer, fmt.Formatter:
			return false
		}
	}
	switch v.Kind() { //nolint:exhaustive // other kinds contain no values
	case reflect.Pointer:
		return depth == 0 && exceedsDepth(v.Elem(), 1) // fmt prints a nested pointer as an address
	case reflect.Interface:
		return exceedsDepth(v.Elem(), max(depth, 1))
	case reflect.Struct:
		for _, field := range v.Fields() {
			if exceedsDepth(field, depth+1) {
				return true
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if exceedsDepth(v.Index(i), depth+1) {
				return true
			}
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			if exceedsDepth(entry.Value(), depth+1) {
				return true
			}
		}
	}
	return false
}

// marshalJSON is like json.Marshal, but survives a faulty marshaler.
func marshalJSON(v any) (text []byte, err error) {
	err = isolate(func() (err error) {
		text, err = json.Marshal(v)
		return err
	})
	return text, err
}
