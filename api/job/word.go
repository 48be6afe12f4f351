package job

import (
	"fmt"
	"slices"
	"strings"
)

// WordError says that a word is none of those that there are for something, such as a
// state. Whoever tells a person of it looks for the word that was meant: this package
// knows nothing of spelling.
type WordError struct {
	// Word is what was given.
	Word string
	// What is what it should be, with its article, such as "a state".
	What string
	// Known are the words that there are, in their order.
	Known []string
}

// Error says which words there are.
func (e *WordError) Error() string { return e.Text("") }

// Text names only the word that was probably meant; all when near is empty.
func (e *WordError) Text(near string) string {
	text := fmt.Sprintf("%q is not %s; ", clip([]byte(e.Word)), e.What)
	if near != "" {
		return text + fmt.Sprintf("did you mean %q?", near)
	}
	last := len(e.Known) - 1
	if last < 1 {
		return text + "it must be " + strings.Join(e.Known, "")
	}
	return text + "it must be " + strings.Join(e.Known[:last], ", ") + " or " + e.Known[last]
}

// parseName finds a word among names, of which an empty one is no word.
func parseName[T ~uint8](names []string, what string, b []byte, to *T) error {
	for i, n := range names {
		if n != "" && n == string(b) {
			*to = T(i)
			return nil
		}
	}
	known := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == "" })
	return &WordError{Word: string(b), What: what, Known: known}
}
