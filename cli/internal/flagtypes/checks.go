package flagtypes

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// RestrictRange makes the named flag reject values outside [minimum, maximum]. The flag's default
// value is not checked. The target argument must point to the variable that stores the flag's value.
// The format callback formats the bounds for the error message.
func RestrictRange[T cmp.Ordered](cmd *cobra.Command, name string, target *T, minimum, maximum T, format func(T) string) {
	f := cmd.Flags().Lookup(name)
	f.Value = validatedFlag{f.Value, func(s string) error {
		if *target >= minimum && *target <= maximum {
			return nil
		}
		return fmt.Errorf("%.40q is out of range; it must be between %s and %s", s, format(minimum), format(maximum))
	}}
}

// validatedFlag wraps a flag value and calls the check function after each value has been parsed.
type validatedFlag struct {
	pflag.Value
	check func(string) error
}

func (f validatedFlag) Set(s string) error {
	if err := f.Value.Set(s); err != nil {
		return err
	}
	return f.check(s)
}

// RejectExplicitZero returns a usage error if the user explicitly set one of the named flags to
// zero. For these flags, zero means "use the default", so the user's value would be silently
// ignored.
func RejectExplicitZero(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if f := cmd.Flags().Lookup(name); f.Changed && f.Value.String() == "" {
			return exit.Usagef("--%s cannot be zero; omit it to use the default", name)
		}
	}
	return nil
}
