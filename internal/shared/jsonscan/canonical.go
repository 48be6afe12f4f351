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

func appendCanonicalValue(dst, raw []byte, depth int) []byte {
	raw = Trim(raw)
	if len(raw) == 0 || depth > maxCanonicalDepth {
		return append(dst, raw...)
	}

	switch raw[0] {
	case '"':
		return appendCanonicalString(dst, raw)
	case '[':
		dst = append(dst, '[')
		for _, value := range Elements(raw) {
			dst = append(appendCanonicalValue(dst, value, depth+1), ',')
		}
		return append(dst, ']')
	case '{':
		dst = appendCanonicalObject(append(dst, '{'), raw, depth)
		return append(dst, '}')
	}
	return append(dst, raw...)
}

// appendCanonicalObject appends the members of an object, sorted by their encoded keys. It encodes
// them in input order first and reorders them only if necessary.
func appendCanonicalObject(dst, raw []byte, depth int) []byte {
	type member struct{ start, colon, end int } // offsets in dst
	compareKeys := func(a, b member) int { return bytes.Compare(dst[a.start:a.colon], dst[b.start:b.colon]) }

	var buf [16]member
	members := buf[:0]
	start := len(dst)
	for key, value := range Members(raw) {
		m := member{start: len(dst)}
		dst = appendCanonicalString(dst, key)
		m.colon = len(dst)
		dst = appendCanonicalValue(append(dst, ':'), value, depth+1)
		dst = append(dst, ',')
		m.end = len(dst)
		members = append(members, m)
	}

	if slices.IsSortedFunc(members, compareKeys) {
		return dst
	}

	// Append the members again in sorted order, then move that copy over the unsorted one.
	end := len(dst)
	slices.SortStableFunc(members, compareKeys)
	for _, m := range members {
		dst = append(dst, dst[m.start:m.end]...)
	}
	return append(dst[:start], dst[end:]...)
}

// appendCanonicalString appends a string's decoded content with a length prefix, which makes the
// end of the string unambiguous without escaping.
func appendCanonicalString(dst, raw []byte) []byte {
	if n := len(raw); n >= 2 && bytes.IndexByte(raw, '\\') < 0 {
		dst = strconv.AppendInt(append(dst, '"'), int64(n-2), 10)
		return append(append(dst, ':'), raw[1:n-1]...)
	}

	text, err := Unquote(raw)
	if err != nil {
		return append(dst, raw...)
	}
	dst = strconv.AppendInt(append(dst, '"'), int64(len(text)), 10)
	return append(append(dst, ':'), text...)
}
