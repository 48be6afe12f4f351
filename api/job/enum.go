package job

import (
	"fmt"
	"slices"
	"strings"
)

// EnumError reports that a string is not a valid value of an enum, such as State. Callers that show
// the error to a user can pass the closest valid value to MessageWithSuggestion.
type EnumError struct {
	// Value is the invalid string.
	Value string
	// Description names the enum, with an article, such as "a state".
	Description string
	// Known lists the valid values in order.
	Known []string
}

// Error returns a message that lists the valid values.
func (e *EnumError) Error() string { return e.MessageWithSuggestion("") }

// MessageWithSuggestion returns an error message that asks whether the user meant the suggested
// value. If suggestion is empty, the message lists all known values instead.
func (e *EnumError) MessageWithSuggestion(suggestion string) string {
	text := fmt.Sprintf("%q is not %s; ", truncateForError([]byte(e.Value)), e.Description)
	if suggestion != "" {
		return text + fmt.Sprintf("did you mean %q?", suggestion)
	}

	last := len(e.Known) - 1
	if last < 1 {
		return text + "it must be " + strings.Join(e.Known, "")
	}
	return text + "it must be " + strings.Join(e.Known[:last], ", ") + " or " + e.Known[last]
}

// parseEnum looks up text in names and stores its index in *value. It returns an *EnumError if
// text is not found. Empty names never match.
func parseEnum[T ~uint8](names []string, description string, text []byte, value *T) error {
	for i, name := range names {
		if name != "" && name == string(text) {
			*value = T(i)
			return nil
		}
	}

	known := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" })
	return &EnumError{Value: string(text), Description: description, Known: known}
}
