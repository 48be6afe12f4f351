package jsonscan

import (
	"bytes"
	"slices"
	"strconv"
)

// Canonical returns a form of valid JSON that is the same for all texts of one
// value: no white space, the fields of objects in the order of their names,
// strings by their content. Numbers keep their text. It is meant for hashing, not
// for reading back. What is nested deeper than any payload may be is taken as
// it is.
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

// appendCanonicalObject writes the fields of an object one after another, and puts them into
// their order afterwards if they are not in it.
func appendCanonicalObject(to, raw []byte, depth int) []byte {
	type member struct{ from, colon, to int } // in the text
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
	// The sorted fields are put behind the others, and then moved in their place.
	end := len(to)
	slices.SortStableFunc(all, func(a, b member) int { return bytes.Compare(to[a.from:a.colon], to[b.from:b.colon]) })
	for _, m := range all {
		to = append(to, to[m.from:m.to]...)
	}
	return append(to[:start], to[end:]...)
}

// appendCanonicalString writes length and content, so that no content can look like
// the end of the string.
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
