package fact

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"
)

// A fact is encoded as start, the code's name, a separator before each argument, and end.
const (
	start     = 0xfd
	separator = 0xfe
	end       = 0xff
)

// minNameBytes is the minimum length of the name of a code.
const minNameBytes = 4

// Text returns the encoded fact. Each argument is stored as fmt.Sprint formats it.
func (c *Code) Text(args ...any) string {
	b := append([]byte{start}, c.Name...)
	for _, arg := range args {
		b = fmt.Append(append(b, separator), arg)
	}
	return string(append(b, end))
}

// Fact is a decoded fact.
type Fact struct {
	Name string
	// Args may contain encoded facts. The last arguments of a truncated fact are missing.
	Args []string
}

// In reports whether s may contain a fact.
func In(s string) bool { return strings.IndexByte(s, start) >= 0 }

// InDocument reports whether an encoded row may contain a fact. Binary data often contains the start
// byte, so it also looks for the first letters of a name.
func InDocument(doc []byte) bool {
	for {
		_, rest, found := bytes.Cut(doc, []byte{start})
		if !found || len(rest) < minNameBytes {
			return false
		}
		if len(bytes.TrimLeft(rest[:minNameBytes], "abcdefghijklmnopqrstuvwxyz_")) == 0 {
			return true
		}
		doc = rest
	}
}

// Cut slices s around its first fact. If there is none, before is s.
func Cut(s string) (before string, f Fact, after string, found bool) {
	first := strings.IndexByte(s, start)
	if first < 0 {
		return s, Fact{}, "", false
	}

	var fields []string
	fieldStart := first + 1
	depth := 0 // of nested facts
	for i := fieldStart; i < len(s); i++ {
		switch {
		case s[i] == start:
			depth++
		case s[i] == end && depth > 0:
			depth--
		case s[i] == separator && depth == 0:
			fields = append(fields, s[fieldStart:i])
			fieldStart = i + 1
		case s[i] == end:
			fields = append(fields, s[fieldStart:i])
			return s[:first], Fact{Name: fields[0], Args: fields[1:]}, s[i+1:], true
		}
	}
	return s, Fact{}, "", false
}

// Truncate returns s if it has at most n bytes. Otherwise, it keeps up to n bytes, and adds an ellipsis
// and one byte to end each open fact. It splits neither a character nor the name of a code.
func Truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	// Move back to the start of a character.
	for lowest := max(0, n-utf8.UTFMax); n > lowest && !utf8.RuneStart(s[n]); {
		n--
	}

	openFacts := 0
	nameStart := -1 // the start of the last fact, if the cut is within its name
	for i := range n {
		switch s[i] {
		case start:
			openFacts++
			nameStart = i
		case separator:
			nameStart = -1
		case end:
			openFacts = max(0, openFacts-1)
			nameStart = -1
		}
	}

	if nameStart >= 0 {
		n = nameStart
		openFacts--
	}
	return s[:n] + "…" + string(bytes.Repeat([]byte{end}, openFacts))
}
