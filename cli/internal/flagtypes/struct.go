package flagtypes

import (
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// StructFlag is a flag value that sets the fields of a struct from comma-separated name=value
// pairs, as in key=search,wait=10s. The names are the struct's JSON field names. A value without a
// name is assigned to the first field. If a field is a slice, its name may be repeated, and each
// value is appended.
type StructFlag struct {
	// target is a pointer to a struct pointer. The struct is allocated when the flag is first set.
	target reflect.Value
	// valuesByField records the value given for each field, so that the user cannot set a field
	// twice with different values. Slice fields may be repeated and are not recorded.
	valuesByField map[string]string
}

// NewStructFlag returns a StructFlag that stores into *target, which must be a pointer to a struct.
func NewStructFlag(target any) StructFlag {
	return StructFlag{reflect.ValueOf(target), map[string]string{}}
}

// String implements pflag.Value.
func (st StructFlag) String() string { return "" }

// Type implements pflag.Value.
func (st StructFlag) Type() string { return "parts" }

// Set implements pflag.Value.
func (st StructFlag) Set(s string) error {
	pointer := st.target.Elem()
	if pointer.IsNil() {
		pointer.Set(reflect.New(pointer.Type().Elem()))
	}

	structValue, names := pointer.Elem(), st.fieldNames()
	for text := range strings.SplitSeq(s, ",") {
		text = strings.TrimSpace(text)
		if text == "" {
			continue
		}

		name, value, named := strings.Cut(text, "=")
		if !named {
			name, value = names[0], text
		}
		i := slices.Index(names, name)
		if i < 0 {
			return &job.EnumError{Value: name, Description: "a field of this flag", Known: names}
		}

		if first, ok := st.valuesByField[name]; ok && first != value {
			return fmt.Errorf("%s: %w", name, conflictingValuesError(first, value))
		}
		if err := parseField(structValue.Field(i), value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if structValue.Field(i).Kind() != reflect.Slice {
			st.valuesByField[name] = value
		}
	}
	return nil
}

// fieldNames returns the JSON names of the struct's fields, in order.
func (st StructFlag) fieldNames() (names []string) {
	for field := range st.target.Type().Elem().Elem().Fields() {
		name := jsonscan.TagName(field)
		names = append(names, name)
	}
	return names
}

// Complete provides shell completion for the struct's field names. It is a cobra.CompletionFunc.
func (st StructFlag) Complete(_ *cobra.Command, _ []string, prefix string) (completions []cobra.Completion, _ cobra.ShellCompDirective) {
	// A completion replaces the whole word, so repeat the pairs that the user has already typed.
	before := prefix[:strings.LastIndexByte(prefix, ',')+1]
	for _, name := range st.fieldNames() {
		completions = append(completions, before+name+"=")
	}
	return completions, cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
}

// parseField parses text into a field. If the field is a slice, it appends the value.
func parseField(target reflect.Value, text string) error {
	switch field := target.Addr().Interface().(type) {
	case *string:
		*field = text
		return nil
	case *time.Duration:
		return durationFlag{field}.Set(text)
	case encoding.TextUnmarshaler:
		return field.UnmarshalText([]byte(text))
	}

	switch target.Kind() {
	case reflect.Slice:
		element := reflect.New(target.Type().Elem()).Elem()
		if err := parseField(element, text); err != nil {
			return err
		}
		target.Set(reflect.Append(target, element))
		return nil
	case reflect.Int, reflect.Int64:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return fmt.Errorf("%.40q is not an integer", text)
		}
		target.SetInt(n)
		return nil
	default:
		// This is a programming error, caught by a test that parses every flag.
		panic(fmt.Sprintf("parseField: unsupported field type %s", target.Type()))
	}
}
