package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/text/textutil"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagSynonyms maps flag names that are common in other tools to the equivalent Orrery flags.
var flagSynonyms = map[string]string{
	"output": "json", "format": "json", "o": "json",
	"server": "addr", "host": "addr", "url": "addr", "address": "addr", "endpoint": "addr",
	"cacert": "ca-file", "cert": "tls-cert", "key": "tls-key", "token": "token-file", "port": "http", "listen": "http",
	"args": "payload", "data": "payload", "label": "meta", "metadata": "meta", "count": "limit", "lines": "tail", "force": "yes",
}

// explainFlagError converts a flag parsing error into a usage error, and suggests a similar flag or
// value if there is one.
func explainFlagError(cmd *cobra.Command, err error) error {
	e := &exit.Error{Code: exit.Usage, Message: err.Error(), Hint: fmt.Sprintf("run `%s --help` to list the flags", cmd.CommandPath())}
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return unknownFlagError(cmd, e, unknown)
	}
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		valueName, _ := pflag.UnquoteUsage(missing.GetFlag())
		e.Message = fmt.Sprintf("--%s requires a value: %s", missing.GetFlag().Name, valueName)
		return e
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		e.Message = fmt.Sprintf("--%s: %s", invalid.GetFlag().Name, invalidValueText(invalid))
	}
	return e
}

func unknownFlagError(cmd *cobra.Command, e *exit.Error, unknown *pflag.NotExistError) error {
	name, dashes := unknown.GetSpecifiedName(), "--"
	if group := unknown.GetSpecifiedShortnames(); group != "" {
		// The user wrote a single dash, so pflag parsed the word as a group of short flags. There
		// are two likely mistakes:
		//   - The user wrote "-payload" instead of "--payload".
		//   - The user forgot "--" before another program's command line, such as "ls -la".
		if dashes = "-"; len(group) > 1 {
			name, _, _ = strings.Cut(group, "=")
		}
	}
	e.Message = fmt.Sprintf("unknown flag %s%s", dashes, output.CollapseAndTruncate(name, 40))
	if suggestion := nearestFlag(cmd, name); suggestion != "" && len(name) > 1 {
		e.Hint = fmt.Sprintf("did you mean --%s? %s", suggestion, e.Hint)
		return e
	}
	if strings.Contains(cmd.Use, "-- ") && dashes == "-" {
		e.Hint = "put the command to run and its flags after --; " + e.Hint
	}
	return e
}

// nearestFlag returns the flag of cmd whose name is most similar to name. If no flag is similar, it
// looks name up in flagSynonyms and tries again with the synonym. It returns "" if that also fails.
func nearestFlag(cmd *cobra.Command, name string) string {
	var known []string
	visit := func(f *pflag.Flag) {
		if !f.Hidden {
			known = append(known, f.Name)
		}
	}
	cmd.Flags().VisitAll(visit)
	cmd.InheritedFlags().VisitAll(visit)
	if suggestion := textutil.ClosestMatch(name, known); suggestion != "" {
		return suggestion
	}
	return textutil.ClosestMatch(flagSynonyms[name], known)
}

// invalidValueText explains why a flag's value is invalid.
func invalidValueText(invalid *pflag.InvalidValueError) string {
	err, value := invalid.Unwrap(), output.CollapseAndTruncate(invalid.GetValue(), 40)
	if e, ok := errors.AsType[*job.EnumError](err); ok {
		return enumErrorText(e)
	}
	// The error messages from package strconv are written for programmers. Replace them with
	// messages for users.
	number, isNumber := errors.AsType[*strconv.NumError](err)
	switch kind := invalid.GetFlag().Value.Type(); {
	case kind == "bool" && isNumber:
		return fmt.Sprintf("%q is neither true nor false", value)
	case isNumber && errors.Is(number, strconv.ErrRange):
		return fmt.Sprintf("%q is out of range", value)
	case isNumber && strings.HasPrefix(kind, "float"):
		return fmt.Sprintf("%q is not a number", value)
	case isNumber:
		return fmt.Sprintf("%q is not an integer", value)
	case kind == "duration" && strings.HasPrefix(err.Error(), "time: "):
		return fmt.Sprintf("%q is not a duration such as 500ms or 1m30s", value)
	}
	return err.Error()
}

// enumErrorText formats e and suggests the closest valid value. If no valid value is close, the
// text lists all valid values instead.
func enumErrorText(e *job.EnumError) string {
	return e.MessageWithSuggestion(textutil.ClosestMatch(e.Value, e.Known))
}

// unknownCommandError returns the usage error for an unknown subcommand of cmd, with suggestions.
func unknownCommandError(cmd *cobra.Command, word string) error {
	e := exit.Usagef("unknown command %q for `%s`", output.CollapseAndTruncate(word, 40), cmd.CommandPath())
	e.Hint = fmt.Sprintf("run `%s --help` to list the commands", cmd.CommandPath())
	if suggestion := nearestCommands(cmd, word); len(suggestion) > 0 {
		e.Hint = fmt.Sprintf("did you mean `%s`?", strings.Join(suggestion, "` or `"))
	}
	return e
}

// nearestCommands returns the paths of the commands to suggest for an unknown word. It first looks
// for the subcommand of cmd with the most similar name.
//
// If no subcommand is similar, it searches the whole command tree, and returns every command whose
// name, alias or synonym is exactly the word.
func nearestCommands(cmd *cobra.Command, word string) []string {
	root := newRootCmd(newApp(Env{Getenv: func(string) string { return "" }})) // cmd's own tree may be partial
	for path, names := range commandSynonyms() {
		mustFindCommand(root, path).SuggestFor = names
	}
	if _, path, ok := strings.Cut(cmd.CommandPath(), " "); ok {
		cmd = mustFindCommand(root, path)
	} else {
		cmd = root
	}
	var known []string
	paths := map[string]string{}
	for _, c := range cmd.Commands() {
		for _, name := range commandNames(c) {
			known = append(known, name)
			paths[name] = c.CommandPath()
		}
	}
	if suggestion := textutil.ClosestMatch(word, known); suggestion != "" {
		return []string{paths[suggestion]}
	}
	var found []string
	walkCommands(root, func(c *cobra.Command) {
		if c.HasParent() && slices.Contains(commandNames(c), word) {
			found = append(found, c.CommandPath())
		}
	})
	return found
}

// commandNames returns a command's name, aliases and synonyms. It returns nil for a hidden command.
func commandNames(c *cobra.Command) []string {
	if c.Hidden {
		return nil
	}
	return slices.Concat([]string{c.Name()}, c.Aliases, c.SuggestFor)
}

// commandSynonyms returns a map from the path of an Orrery command to the names that other tools
// use for the same action.
func commandSynonyms() map[string][]string {
	return map[string][]string{
		"server": {"serve", "start", "node"}, "settings": {"config", "set"}, "schedule": {"cron", "crontab"}, "dead": {"dlq"},
		"agent start": {"worker"}, "agent ls": {"workers"},
		"job submit": {"create", "run", "add", "new", "enqueue", "push"}, "job show": {"get", "inspect", "describe", "status", "info"}, "job explain": {"why"},
		"job cancel": {"kill", "stop", "abort"}, "job set": {"update", "edit", "change"}, "job delete": {"remove"}, "operation cancel": {"stop", "abort"}, "job retry": {"rerun", "restart"}, "job logs": {"output"},
		"job ls": {"ps"}, "dead retry": {"replay", "requeue"}, "dead purge": {"delete", "rm", "remove", "clear"},
		"schedule create": {"add", "new", "set"}, "schedule show": {"get", "inspect", "describe", "explain"}, "schedule rm": {"delete", "remove"},
		"schedule edit": {"update", "change"}, "schedule pause": {"disable", "stop"}, "schedule resume": {"enable", "start"},
		"schedule run": {"trigger", "fire"}, "schedule ticks": {"history", "runs"}, "schedule next": {"preview"},
		"queue pause": {"stop"}, "queue resume": {"start", "unpause"}, "cluster members": {"nodes", "ls", "list"}, "cluster remove": {"rm", "delete", "leave"},
		"cluster recover": {"bootstrap"}, "agent show": {"get", "inspect", "describe"}, "bench": {"benchmark"},
	}
}

// registerSuggestions makes the help and completion commands suggest alternatives for unknown
// arguments.
func registerSuggestions(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	asCommandGroup(mustFindCommand(root, "completion"))
	root.InitDefaultHelpCmd()
	help := mustFindCommand(root, "help")
	help.Run = nil
	help.RunE = func(_ *cobra.Command, args []string) error {
		about, rest, err := root.Find(args)
		if err == nil && len(rest) > 0 && about.HasSubCommands() {
			err = unknownCommandError(about, rest[0])
		}
		if err != nil {
			return err
		}
		about.InitDefaultHelpFlag()
		return about.Help()
	}
}

// mustFindCommand returns the command at path under root. It panics if there is none.
func mustFindCommand(root *cobra.Command, path string) *cobra.Command {
	cmd, _, err := root.Find(strings.Fields(path))
	if err != nil || cmd.CommandPath() != root.Name()+" "+path {
		panic("unknown command path " + path) // a programming error, which the tests catch
	}
	return cmd
}
