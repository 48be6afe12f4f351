package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
)

// explainFlagError converts a flag parsing error into a usage error, and suggests a similar flag or
// value if there is one.
func explainFlagError(cmd *cobra.Command, err error) error {
	usageErr := &exit.Error{
		Code:    exit.Usage,
		Message: err.Error(),
		Hint:    fmt.Sprintf("run `%s --help` to list the flags", cmd.CommandPath()),
	}

	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return unknownFlagError(cmd, usageErr, unknown)
	}
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		valueName, _ := pflag.UnquoteUsage(missing.GetFlag())
		usageErr.Message = fmt.Sprintf("--%s requires a value: %s", missing.GetFlag().Name, valueName)
		return usageErr
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		usageErr.Message = fmt.Sprintf("--%s: %s", invalid.GetFlag().Name, invalidValueText(invalid))
		typed := fmt.Sprintf("%s --%s %s", commandPath(cmd), invalid.GetFlag().Name, invalid.GetValue())
		usageErr.Hint = cmp.Or(mistakeHint(cmd, typed), usageErr.Hint)
	}
	return usageErr
}

func unknownFlagError(cmd *cobra.Command, usageErr *exit.Error, unknown *pflag.NotExistError) error {
	typed, shorthands := "--"+unknown.GetSpecifiedName(), unknown.GetSpecifiedShortnames()
	if shorthands != "" { // pflag parses "-payload" as a group of short flags
		typed, _, _ = strings.Cut("-"+shorthands, "=")
	}

	usageErr.Message = "unknown flag " + output.CollapseAndTruncate(typed, 40)
	if guess := guessFlag(cmd, typed); guess == "--max-attempts" && strings.Contains(typed, "retr") {
		usageErr.Hint = "use --max-attempts, which also counts the first attempt"
	} else if guess != "" {
		usageErr.Hint = fmt.Sprintf("did you mean %s? %s", guess, usageErr.Hint)
	}
	if shorthands != "" && strings.Contains(cmd.Use, "-- ") { // the flag may belong to the program, as in "orrery exec ls -la"
		usageErr.Hint += "; put the command to run and its flags after --"
	}
	return usageErr.WithHint(cmp.Or(mistakeHint(cmd, commandPath(cmd)+" "+typed), usageErr.Hint))
}

// invalidValueText explains why a flag's value is invalid.
func invalidValueText(invalid *pflag.InvalidValueError) string {
	err, value := invalid.Unwrap(), output.CollapseAndTruncate(invalid.GetValue(), 40)
	if e, ok := errors.AsType[*job.EnumError](err); ok {
		return e.MessageWithSuggestion(guessName(strings.ToLower(e.Value), e.Known))
	}

	// The messages of pflag omit the value, and call a number that is too large no integer.
	expected, isFromLibrary := strings.CutPrefix(err.Error(), "must be ")
	_, parseErr := strconv.ParseInt(invalid.GetValue(), 0, 64)
	switch {
	case expected == "an integer" && errors.Is(parseErr, strconv.ErrRange):
		return fmt.Sprintf("%q is out of range", value)
	case isFromLibrary:
		return fmt.Sprintf("%q is not %s", value, expected)
	}
	return err.Error()
}

// unknownCommandError returns the usage error for args, which start with an unknown subcommand of cmd.
func unknownCommandError(cmd *cobra.Command, args []string) error {
	word := output.CollapseAndTruncate(args[0], 40)
	hint := mistakeHint(cmd, strings.TrimSpace(commandPath(cmd)+" "+word))
	guess := guessCommand(cmd, args)

	// Advice for a known mistake beats a guess, unless the guess is a nested command such as "job ls",
	// which is more precise than the advice.
	prefersGuess := guess != nil && (hint == "" || guess.Parent() != cmd)
	switch {
	case prefersGuess:
		hint = "did you mean " + suggestCommand(cmd, commandPath(guess)) + "?"
	case hint != "": // keep the advice from mistakeHint
	case cmd.HasParent():
		hint = "its commands are " + strings.Join(subcommandNames(cmd), ", ")
	default:
		hint = "run `orrery help all` to list the commands"
	}

	// Users often expect `orrery run NAME` to start something.
	if commandPath(cmd) == "run" {
		hint = "start a workflow with " + suggestCommand(cmd, "workflow run NAME") +
			", or a job with " + suggestCommand(cmd, "job submit TYPE") + "\n" +
			"      `orrery run` manages existing runs; " + hint
	}
	return exit.Usagef("unknown command %q for `%s`", word, cmd.CommandPath()).WithHint(hint)
}

// guessFlag returns the flag that the user probably meant, or "" if there is none. If the user
// seems to have left out a subcommand, it returns the whole command.
func guessFlag(cmd *cobra.Command, typed string) string {
	for _, name := range []string{"ls", "start", "submit"} {
		if sub := findCommand(cmd, name); sub != nil && sub.Flags().Lookup(strings.TrimLeft(typed, "-")) != nil {
			return fmt.Sprintf("`%s %s`", sub.CommandPath(), typed)
		}
	}

	var known []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			known = append(known, "--"+f.Name)
		}
	})
	return guessName(typed, known)
}

// guessCommand returns the command under parent that the user probably meant by args, or nil. At the top
// level, it also considers two words in either order, and a job command without the word "job".
func guessCommand(parent *cobra.Command, args []string) *cobra.Command {
	guess := guessSubcommand(parent, args[0])
	if parent.HasParent() {
		return guess
	}

	jobs := findCommand(parent, "job")
	// An exact job command beats a similar top-level name: "watch" means "job watch", and is not a typo of "batch".
	guess = cmp.Or(findCommand(jobs, args[0]), guess)
	if len(args) > 1 && !strings.HasPrefix(args[1], "-") {
		verb := args[0]
		if verb == "get" && len(args) == 2 { // without an ID, "get jobs" asks for a list
			verb = "ls"
		}
		nounFirst := guessSubcommand(guess, args[1])                         // as in "dlq list"
		verbFirst := guessSubcommand(guessSubcommand(parent, args[1]), verb) // as in "get jobs"
		guess = cmp.Or(nounFirst, verbFirst, guess)
	}
	return cmp.Or(guess, guessSubcommand(jobs, args[0]))
}

// guessSubcommand applies guessName to the subcommands of parent, which may be nil.
func guessSubcommand(parent *cobra.Command, word string) *cobra.Command {
	if parent == nil {
		return nil
	}
	return cmp.Or(findCommand(parent, word), findCommand(parent, guessName(word, subcommandNames(parent))))
}

// warnAboutShellSyntax prints a warning if argv, which must not be empty, seems to contain a pipe or
// a redirection. It is not an error, because a program may take such an argument. The node rejects && and ||.
func (a *app) warnAboutShellSyntax(argv []string) {
	isOperator := func(arg string) bool { return slices.Contains([]string{"|", ">", ">>"}, arg) }
	if strings.ContainsAny(argv[0], "|&;>") || slices.ContainsFunc(argv[:len(argv)-1], isOperator) {
		a.out.StderrPrintf("warning: commands run without a shell; for pipes and redirection, use -- sh -c 'COMMAND'\n")
	}
}
