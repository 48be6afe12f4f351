package jsonscan

import (
	"bytes"
	"slices"
	"strconv"
)

// Canonical returns a canonical encoding of the valid JSON text raw, for hashing. The result is not
// JSON. The encoding does not depend on white space, string escapes or the order of object members.
//
// Numbers are copied as written, so 1 and 1.0 differ. Values nested more than 100 levels deep are
// also copied as written. Payloads are not allowed to nest that deeply.
func Canonical(raw []byte) []byte {
	return appendCanonicalValue(make([]byte, 0, len(raw)+len(raw)/4+16), raw, 0)
}

// AppendCanonical appends the canonical form of raw to b. See Canonical.
func AppendCanonical(b, raw []byte) []byte { return appendCanonicalValue(b, raw, 0) }

const maxCanonicalDepth = 100

func appendCanonicalValue(to, raw []byte, depth int) []byte {
	raw = Trim(raw)
	if len(raw) == 0 || depth > maxCanonicalDepth {
		return append(to, raw...)
	}
	switch raw[0] {
	case '"':
		return appendCanonicalString(to, raw)
	case '[':
		to = append(to, '[')
		for _, value := range Elements(raw) {
			to = append(appendCanonicalValue(to, value, depth+1), ',')
		}
		return append(to, ']')
	case '{':
		return append(appendCanonicalObject(append(to, '{'), raw, depth), '}')
	}
	return append(to, raw...)
}

// appendCanonicalObject appends the members of an object, sorted by their encoded keys. It encodes
// them in input order first and reorders them only if necessary.
func appendCanonicalObject(to, raw []byte, depth int) []byte {
	type member struct{ from, colon, to int } // offsets in the output buffer
	var buf [16]member
	all, sorted := buf[:0], true
	start := len(to)
	for key, value := range Members(raw) {
		m := member{from: len(to)}
		to = appendCanonicalString(to, key)
		m.colon = len(to)
		to = append(appendCanonicalValue(append(to, ':'), value, depth+1), ',')
		m.to = len(to)
		if n := len(all); n > 0 && bytes.Compare(to[all[n-1].from:all[n-1].colon], to[m.from:m.colon]) > 0 {
			sorted = false
		}
		all = append(all, m)
	}
	if sorted {
		return to
	}
	// Append the members again in sorted order, then move that copy over the unsorted one.
	end := len(to)
	slices.SortStableFunc(all, func(a, b member) int { return bytes.Compare(to[a.from:a.colon], to[b.from:b.colon]) })
	for _, m := range all {
		to = append(to, to[m.from:m.to]...)
	}
	return append(to[:start], to[end:]...)
}

// appendCanonicalString appends a string's decoded content with a length prefix, which makes the
// end of the string unambiguous without escaping.
func appendCanonicalString(to, raw []byte) []byte {
	if n := len(raw); n >= 2 && bytes.IndexByte(raw, '\\') < 0 {
		to = strconv.AppendInt(append(to, '"'), int64(n-2), 10)
		return append(append(to, ':'), raw[1:n-1]...)
	}
	s, err := Unquote(raw)
	if err != nil {
		return append(to, raw...)
	}
	to = strconv.AppendInt(append(to, '"'), int64(len(s)), 10)
	return append(append(to, ':'), s...)
}
