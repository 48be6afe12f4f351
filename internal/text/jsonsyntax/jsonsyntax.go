package jsonsyntax

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// Error is the first syntax error in a text.
type Error struct {
	// Line and Column start at 1. Column counts characters.
	Line, Column int
	Cause        string
}

// Error returns a phrase that completes a sentence such as "the payload is".
func (e *Error) Error() string {
	return fmt.Sprintf("not valid JSON at line %d, column %d: %s", e.Line, e.Column, e.Cause)
}

// Check returns nil if text is one JSON value in UTF-8.
func Check(text []byte) *Error { return CheckFrom(text, 0) }

// CheckFrom is like [Check] for text[start:], but reports the position in the whole text.
func CheckFrom(text []byte, start int) *Error {
	if job.JSON(text[start:]).Valid() {
		return nil
	}

	for offset := start; offset < len(text); {
		r, size := utf8.DecodeRune(text[offset:])
		if r == utf8.RuneError && size == 1 {
			return errorAt(text, offset, "the text is not valid UTF-8")
		}
		offset += size
	}

	syntax, isInvalid := errors.AsType[*json.SyntaxError](json.Unmarshal(text[start:], new(json.RawMessage)))
	if !isInvalid {
		return nil
	}

	offset := start + max(0, int(syntax.Offset)-1) // Offset includes the offending character
	for offset > start && !utf8.RuneStart(text[offset]) {
		offset--
	}
	return errorAt(text, offset, syntax.Error())
}

func errorAt(text []byte, offset int, cause string) *Error {
	before := text[:offset]
	lineStart := bytes.LastIndexByte(before, '\n') + 1
	return &Error{
		Line:   1 + bytes.Count(before, []byte("\n")),
		Column: 1 + utf8.RuneCount(before[lineStart:]),
		Cause:  cause,
	}
}
