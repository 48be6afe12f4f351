package cli

import (
	"slices"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// An empty value is meaningful in these places. The commands use it to clear a field or to override a
// configuration file, and the flags hold free text.
var (
	commandsAllowingEmptyFlags = []string{"orrery server", "orrery schedule edit", "orrery limit set"}
	flagsAllowingEmptyValues   = []string{"description", "reason", "comment"}
)

// rejectEmptyFlags returns an error if a flag has an empty value, which usually comes from an unset shell
// variable. The flag's default would otherwise apply, so --on "$HOST" would choose a random agent, and
// --namespace "$TEAM" would change the default namespace.
func rejectEmptyFlags(cmd *cobra.Command) (err error) {
	allowsEmpty := slices.Contains(commandsAllowingEmptyFlags, cmd.CommandPath())
	cmd.Flags().Visit(func(f *pflag.Flag) {
		allowedByCommand := allowsEmpty && cmd.LocalFlags().Lookup(f.Name) != nil // not for global flags
		allowed := allowedByCommand || slices.Contains(flagsAllowingEmptyValues, f.Name)
		if err == nil && !allowed && flagtypes.IsEmpty(f) {
			err = exit.Usagef("--%s is empty", f.Name).
				WithHint("give it a value or omit it; if you used a shell variable, check that it is set")
		}
	})
	return err
}
