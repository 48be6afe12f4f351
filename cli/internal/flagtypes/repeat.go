package flagtypes

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// repeatable wraps a flag value that may be given more than once. The list types
// of package pflag may also be repeated. Every other flag accepts only one value.
type repeatable struct{ parser }

// singleValueFlag wraps a flag and returns an error if the user gives the flag twice with different
// values. Without this check, the second value would silently replace the first.
type singleValueFlag struct {
	pflag.Value
	firstValue *string
}

func (f *singleValueFlag) Set(s string) error {
	if f.firstValue != nil && *f.firstValue != s {
		return conflictingValuesError(*f.firstValue, s)
	}
	value := s
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && slices.Contains([]string{"int", "int64", "uint", "uint64"}, f.Type()) {
		value = strconv.FormatInt(n, 10) // pflag would read 010 as an octal number
	}
	if err := f.Value.Set(value); err != nil {
		return err
	}
	f.firstValue = &s
	return nil
}

func conflictingValuesError(first, second string) error {
	return fmt.Errorf("specified twice, as %.40q and %.40q; only one value is allowed", first, second)
}

// RejectRepeatedFlags makes it an error to give a single-valued flag twice with different values.
// It applies to the flags of cmd and of all its subcommands.
func RejectRepeatedFlags(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		switch f.Value.(type) {
		case pflag.SliceValue, repeatable, StructFlag, *singleValueFlag:
			return
		}
		// The help should omit a zero default, but for a wrapped flag, pflag omits only "0", not "0s".
		if f.DefValue == "0s" {
			f.DefValue = "0"
		}
		f.Value = &singleValueFlag{Value: f.Value}
	}

	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		RejectRepeatedFlags(sub)
	}
}
