package cli

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/spf13/cobra"
)

// requireArgCount returns a validator that accepts between minArgs and maxArgs arguments. If
// maxArgs is negative, there is no upper limit. The usage string describes the expected arguments
// in the error message.
func requireArgCount(minArgs, maxArgs int, usage string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		hasTooMany := maxArgs >= 0 && len(args) > maxArgs
		if len(args) >= minArgs && !hasTooMany {
			return nil
		}

		e := exit.Usagef("`%s` takes %s", cmd.CommandPath(), usage)
		if hasTooMany {
			e.Message += fmt.Sprintf("; unexpected argument %.40q", args[maxArgs])
		}
		e.Hint = fmt.Sprintf("run `%s --help` for usage", cmd.CommandPath())
		return e
	}
}

// noArgsExceptFileFlag rejects all positional arguments. It is for commands that take file names
// only through the -f flag.
func noArgsExceptFileFlag(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	file := output.CollapseAndTruncate(args[0], 200)
	return exit.Usagef("`%s` takes no arguments; unexpected argument %q", cmd.CommandPath(), file).
		WithHint("pass each file with -f: " + suggestCommand(cmd, commandPath(cmd)+" -f "+file))
}

// requireNameArg returns a validator that requires at least one positional argument. Arguments
// after "--" are not counted.
func requireNameArg(usage string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if dash := cmd.ArgsLenAtDash(); dash >= 0 {
			args = args[:dash]
		}
		return requireArgCount(1, -1, usage)(cmd, args)
	}
}

// parseIDs parses args as IDs of the given kind: "job", "batch" or "run". It drops repeated IDs,
// because repeating an action can have a further effect: a second release also ends a job's hold.
func parseIDs(kind string, args []string) ([]job.ID, error) {
	ids := make([]job.ID, 0, len(args))
	seen := make(map[job.ID]bool)
	for _, arg := range args {
		var id job.ID
		if flagtypes.ID(&id).Set(arg) != nil {
			return nil, exit.Usagef("invalid %[2]s ID %[1]q; IDs are positive integers, as listed by `orrery %[2]s ls`",
				output.CollapseAndTruncate(arg, 40), kind)
		}
		if !seen[id] {
			seen[id] = true
			ids = append(ids, id)
		}
	}
	return ids, nil
}

var noArgs = requireArgCount(0, 0, "no arguments")

func oneArg(usage string) cobra.PositionalArgs { return requireArgCount(1, 1, usage) }

func oneOrMore(plural string) cobra.PositionalArgs {
	return requireArgCount(1, -1, "one or more "+plural)
}
