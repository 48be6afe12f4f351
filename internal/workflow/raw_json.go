package workflow

import (
	"bytes"
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
)

// What steps hand on is read in place: most expressions only want one field of it. The functions of this
// file take JSON that is valid; of anything else they find nothing, and never fail.

// skipValue returns the place behind the value that begins at i, len(b) at most.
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

// skipSeparators returns the place of the next value or name from i on, jumping over white space, commas and colons.
func skipSeparators(b []byte, i int) int {
	for i < len(b) && (b[i] == ' ' || b[i] == ',' || b[i] == ':' || b[i] == '\n' || b[i] == '\t' || b[i] == '\r') {
		i++
	}
	return i
}

// eachField calls f for the fields of an object, the names as they are written between their quotes.
func eachField(raw job.JSON, f func(name []byte, value job.JSON)) {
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

// fieldOf returns a field of an object; the last one counts if it is there twice, as everywhere.
func fieldOf(raw job.JSON, name string) (found job.JSON, ok bool) {
	eachField(raw, func(n []byte, value job.JSON) {
		if string(n) == name || bytes.IndexByte(n, '\\') >= 0 && unescapeJSONString(n) == name {
			found, ok = value, true
		}
	})
	return found, ok
}

// fieldNames returns the names of an object's fields.
func fieldNames(raw job.JSON) (names []string) {
	eachField(raw, func(n []byte, _ job.JSON) { names = append(names, unescapeJSONString(n)) })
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

// jsonArray is a JSON array with the places of its values.
type jsonArray struct {
	raw            job.JSON
	elementOffsets []uint32
}

// parseArray reads an array; ok is false for anything else.
func parseArray(raw job.JSON) (a jsonArray, ok bool) {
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

// elementAt returns the nth value, from 0.
func (a *jsonArray) elementAt(n int) job.JSON {
	i := int(a.elementOffsets[n])
	return a.raw[i:skipValue(a.raw, i)]
}

// jsonKind is the first letter of a value: { [ " t f n or 0 for a number.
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

// jsonTypeName names the type of a value.
func jsonTypeName(raw job.JSON) string {
	switch jsonKind(raw) {
	case '{':
		return "an object"
	case '[':
		return "a list"
	case '"':
		return "text"
	case 't', 'f':
		return "true or false"
	case '0':
		return "a number"
	}
	return "null"
}

// decodeJSONString returns the text of a JSON string.
func decodeJSONString(raw job.JSON) (string, bool) {
	i := skipSeparators(raw, 0)
	if i >= len(raw) || raw[i] != '"' {
		return "", false
	}
	end := skipValue(raw, i)
	return unescapeJSONString(raw[i+1 : max(end-1, i+1)]), true
}

// appendQuoted appends a JSON string.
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
