package builtin

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/internal/text/errorline"
)

// Lists, alerts and error groups use the start of a message, so the first line must be the cause.

// exitMessage returns the error message of a program that ended by itself. exitText describes the exit.
func exitMessage(exit supervise.Exit, exitText string, output errorline.Report) string {
	isOnlyProgress := output.IsGuess && wasInterrupted(exit)
	if output.Error == "" || isOnlyProgress {
		return killedMessage(exitText, output)
	}
	return joinLines(output.Error, strings.Join(output.Context, "\n"), exitText)
}

// wasInterrupted reports whether the program, or a command that it ran, was probably killed. Its last line
// then shows only how far it got.
func wasInterrupted(exit supervise.Exit) bool {
	const (
		timedOut   = 124 // from timeout(1)
		signalBase = 128 // a shell adds the number of the signal that killed its command
		maxSignal  = 31
	)
	isSignalCode := exit.Code > signalBase && exit.Code <= signalBase+maxSignal
	return exit.Signal != 0 || exit.Code == timedOut || isSignalCode
}

// killedMessage returns the error message of a program that was stopped for the given reason.
func killedMessage(reason string, output errorline.Report) string {
	return joinLines(reason, output.Error, strings.Join(output.Context, "\n"))
}

func joinLines(lines ...string) string {
	return strings.Join(slices.DeleteFunc(lines, func(l string) bool { return l == "" }), "\n")
}
