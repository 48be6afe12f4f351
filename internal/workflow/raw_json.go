package workflow

import (
	"bytes"
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
)

// The functions in this file read JSON without decoding it, because most expressions need only one
// field of a step's output. They expect valid JSON. On invalid JSON they may find nothing, but they
// never panic.

// skipValue returns the offset just past the value that starts at i. The result is at most len(b).
func skipValue(b []byte, i int) int {
	depth := 0
	for i < len(b) {
		switch b[i] {
		case '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
			i++
			if depth == 0 {
				return min(i, len(b))
			}
			continue
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth < 0 {
				return i
			}
			if depth == 0 {
				return i + 1
			}
		case ',', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return i
			}
		}
		i++
	}
	return len(b)
}

// skipSeparators returns the offset of the first byte at or after i that is not white space, a
// comma or a colon.
func skipSeparators(b []byte, i int) int {
	for i < len(b) && (b[i] == ' ' || b[i] == ',' || b[i] == ':' || b[i] == '\n' || b[i] == '\t' || b[i] == '\r') {
		i++
	}
	return i
}

// eachJSONField calls f for each field of an object. Names are passed without their quotes, but are
// still escaped.
func eachJSONField(raw job.JSON, f func(name []byte, value job.JSON)) {
	i := skipSeparators(raw, 0)
	if i >= len(raw) || raw[i] != '{' {
		return
	}
	for i = skipSeparators(raw, i+1); i < len(raw) && raw[i] == '"'; i = skipSeparators(raw, i) {
		end := skipValue(raw, i)
		name := raw[i+1 : max(end-1, i+1)]
		i = skipSeparators(raw, end)
		end = skipValue(raw, i)
		if end == i {
			return
		}
		f(name, raw[i:end])
		i = end
	}
}

// jsonField returns the value of an object's field. If the name occurs more than once, the last value
// wins, as in encoding/json.
func jsonField(raw job.JSON, name string) (found job.JSON, ok bool) {
	eachJSONField(raw, func(n []byte, value job.JSON) {
		if string(n) == name || bytes.IndexByte(n, '\\') >= 0 && unescapeJSONString(n) == name {
			found, ok = value, true
		}
	})
	return found, ok
}

func jsonObjectKeys(raw job.JSON) (names []string) {
	eachJSONField(raw, func(n []byte, _ job.JSON) { names = append(names, unescapeJSONString(n)) })
	return names
}

func unescapeJSONString(name []byte) string {
	if bytes.IndexByte(name, '\\') < 0 {
		return string(name)
	}
	var s string
	if json.Unmarshal(append(append([]byte{'"'}, name...), '"'), &s) != nil {
		return string(name)
	}
	return s
}

// jsonArray is a JSON array with the byte offsets of its elements.
type jsonArray struct {
	raw            job.JSON
	elementOffsets []uint32
}

// indexJSONArray indexes the elements of a JSON array. It returns false if raw is not an array.
func indexJSONArray(raw job.JSON) (a jsonArray, ok bool) {
	i := skipSeparators(raw, 0)
	if i >= len(raw) || raw[i] != '[' {
		return a, false
	}
	a.raw = raw
	for i = skipSeparators(raw, i+1); i < len(raw) && raw[i] != ']'; i = skipSeparators(raw, i) {
		end := skipValue(raw, i)
		if end == i {
			break
		}
		a.elementOffsets = append(a.elementOffsets, uint32(i))
		i = end
	}
	return a, true
}

// elementAt returns the element at the 0-based index n.
func (a *jsonArray) elementAt(n int) job.JSON {
	i := int(a.elementOffsets[n])
	return a.raw[i:skipValue(a.raw, i)]
}

// jsonKind identifies the type of a JSON value by returning its first byte. For any number, it
// returns '0'. For empty input, it returns 'n', as for null.
func jsonKind(raw job.JSON) byte {
	i := skipSeparators(raw, 0)
	if i >= len(raw) {
		return 'n'
	}
	if c := raw[i]; c == '-' || c >= '0' && c <= '9' {
		return '0'
	}
	return raw[i]
}

// jsonTypeName returns the type of a value as a phrase for error messages.
func jsonTypeName(raw job.JSON) string {
	switch jsonKind(raw) {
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
	i := skipSeparators(raw, 0)
	if i >= len(raw) || raw[i] != '"' {
		return "", false
	}
	end := skipValue(raw, i)
	return unescapeJSONString(raw[i+1 : max(end-1, i+1)]), true
}

// appendQuoted appends s to b as a JSON string.
func appendQuoted(b []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < 0x20 || c == '"' || c == '\\' || c >= 0x80 {
			q, err := json.Marshal(s)
			if err != nil {
				return append(b, `""`...)
			}
			return append(b, q...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}
