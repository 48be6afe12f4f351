package workflow

import (
	"encoding/json/jsontext"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

func jsonObjectKeys(raw job.JSON) (names []string) {
	for name := range jsonscan.Fields(raw) {
		names = append(names, name)
	}
	return names
}

// jsonArray holds the elements of a JSON array. It is much smaller than a slice of them.
type jsonArray struct {
	// data is the concatenation of the elements. Element n ends at ends[n].
	data []byte
	ends []uint32
}

// indexJSONArray returns the elements of raw, or none if it is not an array.
func indexJSONArray(raw job.JSON) *jsonArray {
	a := &jsonArray{data: make([]byte, 0, len(raw))}
	for _, value := range jsonscan.Elements(raw) {
		a.data = append(a.data, value...)
		a.ends = append(a.ends, uint32(len(a.data)))
	}
	return a
}

// elementAt returns the element at the 0-based index n, or nil if there is none.
func (a *jsonArray) elementAt(n int64) job.JSON {
	switch {
	case n >= a.length():
		return nil
	case n == 0:
		return a.data[:a.ends[0]]
	}
	return a.data[a.ends[n-1]:a.ends[n]]
}

// jsonTypeName returns the type of a value as a phrase for error messages.
func jsonTypeName(raw job.JSON) string {
	switch jsonscan.Kind(raw) {
	case '{':
		return "an object"
	case '[':
		return "a list"
	case '"':
		return "a string"
	case 't', 'f':
		return "a boolean"
	case '0':
		return "a number"
	}
	return "null"
}

// decodeJSONString decodes a JSON string. It returns false if raw is not a string.
func decodeJSONString(raw job.JSON) (string, bool) {
	text, err := jsonscan.Unquote(raw)
	return text, err == nil
}

// appendQuoted appends s to b as a JSON string.
func appendQuoted(b []byte, s string) []byte {
	b, _ = jsontext.AppendQuote(b, s) // invalid UTF-8 is replaced
	return b
}

func (a *jsonArray) length() int64 { return int64(len(a.ends)) }
