package rest

import (
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/text/jsonsyntax"
)

// CheckJSON returns an error unless text is one JSON value in valid UTF-8. The subject argument is the
// phrase that the error message uses for the input, for example "the body".
func CheckJSON(subject string, text []byte) error {
	if job.JSON(text).Valid() {
		return nil
	}

	if len(jsonscan.Trim(text)) == 0 {
		return BadRequest("invalid_json", "%s is empty; it must be JSON", subject)
	}
	if !utf8.Valid(text) {
		return BadRequest("invalid_utf8", "%s is not valid UTF-8 at byte %d", subject, validUTF8Length(text))
	}

	return BadRequest("invalid_json", "%s is %v", subject, jsonsyntax.Check(text))
}

// validUTF8Length returns the length of the longest prefix of text that is valid UTF-8.
func validUTF8Length(text []byte) (length int) {
	for length < len(text) {
		r, size := utf8.DecodeRune(text[length:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		length += size
	}
	return length
}

// JSONTypeName returns a phrase, such as "a string", that describes the type of a JSON value in
// error messages.
func JSONTypeName(b []byte) string {
	if len(b) == 0 {
		return "nothing"
	}
	switch b[0] {
	case '"':
		return "a string"
	case '{':
		return "an object"
	case '[':
		return "an array"
	case 't', 'f':
		return "a boolean"
	case 'n':
		return "null"
	}
	return "a number"
}

// IsNull reports whether a valid JSON value is null.
func IsNull(b []byte) bool { return len(b) == 4 && b[0] == 'n' }
