package exit

import (
	"context"
	"errors"
	"fmt"
)

// Exit codes. They are the same for every command.
const (
	OK      = 0
	Failure = 1
	// Usage means that the command line is invalid and nothing was done.
	Usage = 2
	// JobFailed means that the command worked, but the job it waited for did not succeed.
	JobFailed = 3
	// Interrupted means that Ctrl-C or SIGTERM stopped the command early.
	Interrupted = 130
)

// ErrInterrupted is the cause with which the context ends at Ctrl-C and SIGTERM.
var ErrInterrupted = errors.New("interrupted")

// Error ends the program with a code. Its message is shown unless it is empty.
type Error struct {
	Code int
	Text string
	Hint string
}

func (e *Error) Error() string { return e.Text }

// Usagef is the error of a wrong command line.
func Usagef(format string, args ...any) *Error {
	return &Error{Code: Usage, Text: fmt.Sprintf(format, args...)}
}

// Failuref is an error with a hint for the person at the keyboard.
func Failuref(hint, format string, args ...any) *Error {
	return &Error{Code: Failure, Text: fmt.Sprintf(format, args...), Hint: hint}
}

// WithHint sets the hint and returns e.
func (e *Error) WithHint(hint string) *Error {
	e.Hint = hint
	return e
}

func IgnoreInterrupt(err error) error {
	if errors.Is(err, ErrInterrupted) {
		return nil
	}
	return err
}

// WaitForInterrupt waits for the end of ctx; Ctrl-C is how one ends a node, so it
// is no error.
func WaitForInterrupt(ctx context.Context) error {
	<-ctx.Done()
	return IgnoreInterrupt(context.Cause(ctx))
}
