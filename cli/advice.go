package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// adviceText returns a node's sentence with its actions as commands, which keep the user's namespace.
func (a *app) adviceText(advice job.Advice) string {
	if a.namespaceFlag != "" {
		advice = advice.MentionsIn(a.namespaceFlag)
	}
	return advice.Render(func(action job.Action) string {
		if action.Namespace == "" && a.namespaceFlag != "" {
			action = action.In(a.namespaceFlag)
		}
		return action.AsCommand().Text
	})
}

func (a *app) reasonLines(reasons []api.Reason) []string {
	return sliceutil.Map(reasons, func(reason api.Reason) string { return a.adviceText(reason.Advice) })
}

func (a *app) printExplanation(reasons []api.Reason, suggestions []job.Advice) {
	lines := sliceutil.Map(suggestions, a.adviceText)

	a.out.PrintSection("reasons", strings.Join(a.reasonLines(reasons), "\n"))
	a.out.PrintSection("suggestions", strings.Join(lines, "\n"))
}

// command formats a command for one of the CLI's own hints, in backticks and with the user's namespace.
func (a *app) command(format string, args ...any) string {
	return formatCommand(a.namespaceFlag, fmt.Sprintf(format, args...))
}

// suggestCommand is like app.command, for hints about the command line of cmd.
func suggestCommand(cmd *cobra.Command, args string) string {
	namespace, _ := cmd.Root().PersistentFlags().GetString("namespace") // the flag always exists
	return formatCommand(namespace, args)
}

func formatCommand(namespace, args string) string {
	if namespace != "" {
		args += " --namespace " + quoteForShell(namespace)
	}
	return "`orrery " + args + "`"
}
