package jsonscan

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"iter"

	"github.com/orrery-io/orrery/api/job"
)

// Trim removes leading and trailing JSON white space.
func Trim(b []byte) []byte {
	for len(b) > 0 && isSpace(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return b[skipSpace(b, 0):]
}

func isSpace(c byte) bool {
	switch c {
	case ' ', '\n', '\t', '\r':
		return true
	}
	return false
}

// skipPast returns the index of the token that follows the delimiter at or after i. If another token
// comes first, it returns len(b).
func skipPast(b []byte, i int, delimiter byte) int {
	i = skipSpace(b, i)
	if i < len(b) && b[i] == delimiter {
		return skipSpace(b, i+1)
	}
	return len(b)
}

func skipSpace(b []byte, i int) int {
	for i < len(b) && isSpace(b[i]) {
		i++
	}
	return i
}

// skipValue returns the index after the value that begins at i.
func skipValue(b []byte, i int) int {
	if i >= len(b) {
		return i
	}

	switch b[i] {
	case '"':
		return skipString(b, i)
	case '{', '[':
		depth := 0
		for i < len(b) {
			switch b[i] {
			case '"':
				i = skipString(b, i)
				continue
			case '{', '[':
				depth++
			case '}', ']':
				depth--
			}
			i++
			if depth == 0 {
				return i
			}
		}
		return i
	}

	// A number, true, false or null ends at the next delimiter.
	for ; i < len(b); i++ {
		switch b[i] {
		case ',', '}', ']', ' ', '\n', '\t', '\r':
			return i
		}
	}
	return i
}

func skipString(b []byte, i int) int { return job.JSON(b).StringEnd(i) }

// Members yields the key and value of each member of the JSON object b. Keys keep their quotes.
// It yields nothing if b is not an object.
func Members(b []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		i := skipPast(b, 0, '{')
		for i < len(b) && b[i] == '"' {
			end := skipString(b, i)
			key := b[i:end]
			i = skipPast(b, end, ':')
			end = skipValue(b, i)
			if !yield(key, b[i:end]) {
				return
			}
			i = skipPast(b, end, ',')
		}
	}
}

// Elements yields the index and value of each element of the array b, or nothing if b is not an array.
func Elements(b []byte) iter.Seq2[int, []byte] {
	return func(yield func(n int, value []byte) bool) {
		i := skipPast(b, 0, '[')
		for n := 0; i < len(b) && b[i] != ']'; n++ {
			end := skipValue(b, i)
			if end == i || !yield(n, b[i:end]) {
				return
			}
			i = skipPast(b, end, ',')
		}
	}
}

var errNotString = errors.New("not a string")

// Unquote decodes a JSON string.
func Unquote(b []byte) (string, error) {
	b = Trim(b)
	if len(b) < 2 || b[0] != '"' {
		return "", errNotString
	}

	if bytes.IndexByte(b, '\\') < 0 {
		return string(b[1 : len(b)-1]), nil
	}
	if text, err := jsontext.AppendUnquote(nil, b); err == nil {
		return string(text), nil
	}
	var s string
	err := json.Unmarshal(b, &s) // slower, but tolerates unpaired surrogates
	return s, err
}

// Fields is like [Members], but decodes the keys.
func Fields(b []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for key, value := range Members(b) {
			if name, _ := Unquote(key); !yield(name, value) {
				return
			}
		}
	}
}

// Field returns the value of an object's field. If the name occurs more than once, the last value
// wins, as in encoding/json.
func Field(b []byte, name string) (found job.JSON, ok bool) {
	for key, value := range Fields(b) {
		if key == name {
			found, ok = value, true
		}
	}
	return found, ok
}

// Kind returns the first byte of a value, or '0' for any number. Empty input counts as null.
func Kind(b []byte) byte {
	b = Trim(b)
	if len(b) == 0 {
		return 'n'
	}
	return byte(jsontext.Value(b).Kind())
}
