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
	if output.Error == "" || output.IsGuess && exit.Signal != 0 {
		return killedMessage(exitText, output)
	}
	return joinLines(output.Error, strings.Join(output.Context, "\n"), exitText)
}

// killedMessage returns the error message of a program that was stopped for the given reason.
func killedMessage(reason string, output errorline.Report) string {
	return joinLines(reason, output.Error, strings.Join(output.Context, "\n"))
}

func joinLines(lines ...string) string {
	return strings.Join(slices.DeleteFunc(lines, func(l string) bool { return l == "" }), "\n")
}
