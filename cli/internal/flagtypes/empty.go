package flagtypes

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// IsEmpty reports whether the user gave the flag a blank value. The flag's command must have been passed
// to [RejectRepeatedFlags].
func IsEmpty(f *pflag.Flag) bool {
	isBlank := func(s string) bool { return strings.TrimSpace(s) == "" }
	switch v := f.Value.(type) {
	case *singleValueFlag:
		return v.firstValue != nil && isBlank(*v.firstValue)
	case pflag.SliceValue:
		return f.Changed && (len(v.GetSlice()) == 0 || slices.ContainsFunc(v.GetSlice(), isBlank))
	}
	return false
}
