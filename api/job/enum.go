package job

import (
	"fmt"
	"slices"
	"strings"
)

// EnumError says that a word is none of those that there are for something, such as a
// state. Whoever tells a person of it looks for the word that was meant: this package
// knows nothing of spelling.
type EnumError struct {
	// Value is what was given.
	Value string
	// Description is what it should be, with its article, such as "a state".
	Description string
	// Known are the words that there are, in their order.
	Known []string
}

// Error says which words there are.
func (e *EnumError) Error() string { return e.MessageWithSuggestion("") }

// MessageWithSuggestion returns the error message with the value that was probably meant. If
// suggestion is empty, it lists all known values.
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

// parseEnum finds a word among names, of which an empty one is no word.
func parseEnum[T ~uint8](names []string, description string, b []byte, to *T) error {
	for i, n := range names {
		if n != "" && n == string(b) {
			*to = T(i)
			return nil
		}
	}
	known := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == "" })
	return &EnumError{Value: string(b), Description: description, Known: known}
}
