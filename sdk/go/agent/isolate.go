package agent

import (
	"fmt"
	"log/slog"
	"reflect"
	"runtime/debug"
)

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
	return &panicError{message: fmt.Sprint(v), stack: debug.Stack()}
}

// isolate calls f in a new goroutine and waits for it. It converts a panic or a call to
// runtime.Goexit to an error.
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
		err = usableError(f())
		returned = true
	}()
	return <-done
}

// runCallback calls f with isolate, and logs a panic. The name identifies the callback in the log.
func runCallback(log *slog.Logger, name string, f func()) {
	if err := isolate(func() error { f(); return nil }); err != nil {
		log.Error("a callback panicked", "callback", name, "error", err, "stack", toWireFailure(err).Stack)
	}
}

// usableError returns err, unless it is a nil pointer, whose methods would probably panic.
func usableError(err error) error {
	if v := reflect.ValueOf(err); v.Kind() == reflect.Pointer && v.IsNil() {
		return fmt.Errorf("the error is a nil %T; to report success, return a plain nil", err)
	}
	return err
}
