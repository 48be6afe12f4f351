package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/cli/internal/output"
)

// coreCommands lists the commands on the first help screen, in the order that a new user needs them.
const coreCommands = "demo dev job queue dead schedule workflow run agent exec doctor server"

// firstScreen is the format of `orrery --help`, which must fit in 80 columns and 24 rows.
const firstScreen = `Orrery runs background jobs, schedules and workflows on your machines.

Get started, in two terminals:
  orrery dev
  orrery job submit echo --payload '{"hello":"world"}' --wait

Common commands:
%s

Run "orrery COMMAND --help" for a command's flags and examples.
Run "orrery help all" for all commands, global flags and exit codes.
`

// commonFlags lists, for each command that has many flags, the flags that its help shows first.
var commonFlags = map[string]string{
	"agent start":     "addr token-file exec queues slots id label config",
	"alert set":       "channel condition schedule no-success-for",
	"call":            "payload on all timeout",
	"channel set":     "type url url-file to",
	"dev":             "exec data http",
	"exec":            "on all timeout",
	"job ls":          "state type queue since limit",
	"job submit":      "payload queue delay priority max-attempts timeout wait follow",
	"rollout start":   "on batch health-command rollback tolerate dry-run",
	"schedule create": "type payload workflow every timezone overlap dry-run",
	"schedule edit":   "type payload every timezone overlap",
	"schedule pause":  "reason for all host dry-run",
	"server":          "config data http token-file tls-cert tls-key cluster cluster-key-file join bootstrap-expect",
}

// registerHelp sets up --help and the help command.
func (a *app) registerHelp(root *cobra.Command) {
	// Keep cobra's own help function, which "orrery help all" uses, before replacing it.
	printFullHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { a.printHelp(cmd) })

	root.InitDefaultHelpCmd()
	help := findCommand(root, "help")
	help.Run = nil // replaced by RunE, so that an unknown topic can be an error
	help.RunE = func(_ *cobra.Command, args []string) error {
		topic, rest, err := root.Find(args)
		switch {
		case err != nil:
			return err
		case slices.Equal(args, []string{"all"}):
			printFullHelp(root, nil)
			return nil
		case len(rest) > 0 && topic.HasSubCommands():
			return unknownCommandError(topic, rest)
		}
		return topic.Help()
	}
}

// printHelp prints the first screen for the root command, and a command's own help otherwise. If the
// command has an entry in commonFlags, those flags and the examples come right after the first paragraph
// of its description. The rest of the description and the other flags follow them.
func (a *app) printHelp(cmd *cobra.Command) {
	if !cmd.HasParent() {
		a.out.Printf(firstScreen, describeCommands(cmd, strings.Fields(coreCommands)))
		return
	}

	common, other := splitFlags(cmd)
	intro := cmp.Or(cmd.Long, cmd.Short)
	details := ""
	otherTitle := "Flags:\n"
	if common.HasFlags() {
		intro, details, _ = strings.Cut(intro, "\n\n")
		otherTitle = "Other flags:\n"
	}

	usage := cmd.UseLine()
	if cmd.HasSubCommands() {
		usage += "\n  " + cmd.CommandPath() + " COMMAND"
	}

	section := func(title, text string) {
		if text != "" {
			a.out.Printf("%s%s\n\n", title, strings.TrimRight(text, "\n"))
		}
	}
	width := output.TerminalWidth(a.out.Stdout)

	section("", intro)
	section("Usage:\n  ", usage)
	section("Aliases: ", strings.Join(cmd.Aliases, ", "))
	section("Commands:\n", describeCommands(cmd, subcommandNames(cmd)))
	section("Common flags:\n", common.FlagUsagesWrapped(width))
	section("Examples:\n", cmd.Example)
	section("", details)
	section(otherTitle, other.FlagUsagesWrapped(width))
	a.out.Printf("Global flags: --addr, --namespace, --json and more; see \"orrery help all\".\n")
}

// splitFlags returns the flags in commonFlags, and the command's other flags except global ones.
func splitFlags(cmd *cobra.Command) (common, other *pflag.FlagSet) {
	common, other = new(pflag.FlagSet), new(pflag.FlagSet) // these keep flags in insertion order
	for name := range strings.FieldsSeq(commonFlags[commandPath(cmd)]) {
		common.AddFlag(cmd.Flag(name))
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" && common.Lookup(f.Name) == nil {
			other.AddFlag(f)
		}
	})
	return common, other
}

// describeCommands returns one line for each named subcommand of parent.
func describeCommands(parent *cobra.Command, names []string) string {
	var lines []string
	for _, name := range names {
		lines = append(lines, fmt.Sprintf("  %-11s %s", name, findCommand(parent, name).Short))
	}
	return strings.Join(lines, "\n")
}
