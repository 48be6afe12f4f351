package flagtypes

import "github.com/spf13/pflag"

// Pairs returns a flag value that parses a key=value pair each time the flag is given, and appends the result
// to list. As with KeyValues, a configuration file can hold the pairs as a list or as a mapping.
func Pairs[T any](list *[]T, parse func(string) (T, error)) pflag.Value {
	return repeatable{parser{"key=value", func(s string) error {
		item, err := parse(s)
		if err != nil {
			return err
		}
		*list = append(*list, item)
		return nil
	}}}
}
