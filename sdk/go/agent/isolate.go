package agent

import (
	"encoding"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"runtime/debug"
)

// This file protects the agent from the values that handlers produce. Their methods can panic or
// call runtime.Goexit.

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

// runCallback calls f with isolate, and logs a panic. The name identifies the callback in the log.
func runCallback(log *slog.Logger, name string, f func()) {
	if err := isolate(func() error { f(); return nil }); err != nil {
		log.Error("a callback panicked", "callback", name, "error", err, "stack", toWireFailure(err).Stack)
	}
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
	_ = errors.Is(err, errors.ErrUnsupported) // visits the whole chain
	_ = err.Error()
	return err
}

// formatValue is like fmt.Sprint, but prefers MarshalText and does not panic.
func formatValue(v any) (text string) {
	if p := reflect.ValueOf(v); p.Kind() == reflect.Pointer && p.IsNil() {
		return "<nil>"
	}
	defer func() {
		if recover() != nil {
			text = fmt.Sprintf("(a value of type %T that panics when it is formatted)", v)
		}
	}()
	if m, ok := v.(encoding.TextMarshaler); ok {
		b, err := m.MarshalText()
		if err != nil {
			return "!ERROR:" + err.Error()
		}
		return string(b)
	}
	return fmt.Sprint(v)
}
