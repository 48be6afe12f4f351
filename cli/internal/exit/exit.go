package exit

import (
	"context"
	"errors"
	"fmt"
	"runtime"
)

// Exit codes. They are the same for every command.
const (
	OK      = 0
	Failure = 1
	// Usage means that the command line is invalid and nothing was done.
	Usage = 2
	// JobFailed means that the command worked, but the job it waited for did not succeed.
	JobFailed = 3
	// HealthWarning and HealthCritical give the highest severity that `orrery doctor` found.
	HealthWarning  = 4
	HealthCritical = 5
	// Differences means that "orrery diff --exit-code" found differences.
	Differences = 6
	// Interrupted means that Ctrl-C or SIGTERM stopped the command early.
	Interrupted = 130
)

// ErrInterrupted is the cancellation cause (see context.Cause) of the command's context after
// Ctrl-C or SIGTERM.
var ErrInterrupted = errors.New("interrupted")

// Error is an error that makes the program exit with the status in Code. The program first prints
// Message and Hint. If Message is empty, nothing is printed.
type Error struct {
	Code    int
	Message string
	Hint    string
}

// Error returns Message.
func (e *Error) Error() string { return e.Message }

// Usagef returns an error for an invalid command line.
func Usagef(format string, args ...any) *Error {
	return &Error{Code: Usage, Message: fmt.Sprintf(format, args...)}
}

// Failuref returns an error for a failed command. hint tells the user what to do next and may be
// empty.
func Failuref(hint, format string, args ...any) *Error {
	return &Error{Code: Failure, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// Remote returns an error with the exit code of a failed remote command, which has printed its own message.
// Unix keeps only 8 bits, and would turn a Windows code such as 256 into success.
func Remote(code int) *Error {
	const maxUnixCode = 255
	if uint(code) > maxUnixCode && runtime.GOOS != "windows" {
		return &Error{Code: maxUnixCode, Message: fmt.Sprintf("the command exited with code %d", code)}
	}
	return &Error{Code: code}
}

// WithHint sets the hint and returns e.
func (e *Error) WithHint(hint string) *Error {
	e.Hint = hint
	return e
}

// IgnoreInterrupt returns nil if err is ErrInterrupted, and err otherwise. It is for commands that
// are normally stopped with Ctrl-C.
func IgnoreInterrupt(err error) error {
	if errors.Is(err, ErrInterrupted) {
		return nil
	}
	return err
}

// WaitForInterrupt blocks until ctx is done. It returns nil if the context's cause is
// ErrInterrupted. Otherwise, it returns the cause.
func WaitForInterrupt(ctx context.Context) error {
	<-ctx.Done()
	return IgnoreInterrupt(context.Cause(ctx))
}
