package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// adviceText returns a node's sentence with its actions as commands, which keep the user's namespace.
func (a *app) adviceText(advice job.Advice) string {
	if len(advice.Parts) == 0 {
		return a.qualifyMentions(advice.Text)
	}
	advice.Parts = slices.Clone(advice.Parts)
	for i, part := range advice.Parts {
		advice.Parts[i].Text = a.qualifyMentions(part.Text)
	}
	return advice.Render(func(action job.Action) string {
		if action.Namespace == "" && a.namespaceFlag != "" {
			action = action.In(a.namespaceFlag)
		}
		return action.AsCommand().Text
	})
}

// namespacedCommands are the commands for which --namespace selects the resources to act on.
var namespacedCommands = []string{
	"agent", "alert", "apply", "artifact", "batch", "channel", "dead", "export", "job", "limit",
	"operation", "queue", "rollout", "run", "schedule", "secret", "twin", "type", "workflow",
}

// qualifyMentions adds the user's namespace to the commands that text mentions in backticks. It is for
// commands that have no action, such as those in a stored error, and does not depend on the words around them.
func (a *app) qualifyMentions(text string) string {
	if a.namespaceFlag == "" {
		return text
	}
	const opening = "`orrery "
	pieces := strings.Split(text, opening)
	for i := 1; i < len(pieces); i++ {
		args, _, _ := strings.Cut(pieces[i], "`")
		name, _, _ := strings.Cut(args, " ")
		if slices.Contains(namespacedCommands, name) && !strings.Contains(args, "--namespace") {
			// The flag comes first, because the user may have to complete the command.
			pieces[i] = "--namespace " + quoteForShell(a.namespaceFlag) + " " + pieces[i]
		}
	}
	return strings.Join(pieces, opening)
}

func (a *app) reasonLines(reasons []api.Reason) []string {
	var lines []string
	for _, reason := range reasons {
		lines = append(lines, a.adviceText(reason.Advice))
	}
	return lines
}

func (a *app) printExplanation(reasons []api.Reason, suggestions []job.Advice) {
	var lines []string
	for _, suggestion := range suggestions {
		lines = append(lines, a.adviceText(suggestion))
	}
	a.out.PrintSection("reasons", strings.Join(a.reasonLines(reasons), "\n"))
	a.out.PrintSection("suggestions", strings.Join(lines, "\n"))
}

// command formats a command for one of the CLI's own hints, in backticks and with the user's namespace.
func (a *app) command(format string, args ...any) string {
	return formatCommand(a.namespaceFlag, fmt.Sprintf(format, args...))
}

func formatCommand(namespace, args string) string {
	if namespace != "" {
		args += " --namespace " + quoteForShell(namespace)
	}
	return "`orrery " + args + "`"
}
