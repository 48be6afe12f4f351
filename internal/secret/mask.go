package secret

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// Mask replaces a secret's value in text and JSON.
const Mask = "***"

// minFragmentBytes is the shortest part of a value that is masked at the edge of a fragment.
const minFragmentBytes = 4

// Edges specifies where a fragment was cut from a longer stream. A value that crosses a cut is only
// partly in the fragment.
type Edges struct{ Start, End bool }

// Masker replaces the values of secrets. It is immutable, and so safe for concurrent use.
type Masker struct {
	values []string
	// patterns holds all forms of the values, indexed by their first minFragmentBytes bytes.
	patterns map[string][]string
}

// With returns a Masker for m's values and the given ones. m may be nil.
func (m *Masker) With(values map[string]string) *Masker {
	next := &Masker{values: slices.Collect(maps.Values(values)), patterns: make(map[string][]string)}
	if m != nil {
		next.values = append(next.values, m.values...)
	}
	slices.Sort(next.values)
	next.values = slices.Compact(next.values)
	var all []string
	for _, value := range next.values {
		all = append(all, forms(value)...)
	}
	slices.Sort(all)
	for _, pattern := range slices.Compact(all) {
		if len(pattern) >= job.MinSecretBytes {
			start := pattern[:minFragmentBytes]
			next.patterns[start] = append(next.patterns[start], pattern)
		}
	}
	return next
}

// forms returns the ways in which programs commonly print a value. Logs are split into lines, so each
// line of the value is a form too.
func forms(value string) []string {
	quoted, htmlSafe := quoteJSON(value, false), quoteJSON(value, true)
	escaped := string(quoted[1 : len(quoted)-1])
	list := []string{
		value, escaped, string(htmlSafe[1 : len(htmlSafe)-1]), escapeNonASCII(escaped),
		url.QueryEscape(value), base64.RawStdEncoding.EncodeToString([]byte(value)),
	}
	for line := range strings.Lines(value) {
		list = append(list, strings.TrimSpace(line))
	}
	if token, ok := strings.CutPrefix(value, "Bearer "); ok {
		list = append(list, token)
	}
	return list
}

func quoteJSON(s string, escapeHTML bool) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(escapeHTML)
	_ = e.Encode(s) // a string is always encodable
	return bytes.TrimSpace(b.Bytes())
}

// escapeNonASCII escapes characters as Python's json.dumps does.
func escapeNonASCII(s string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		if unit < utf8.RuneSelf {
			b = append(b, byte(unit))
		} else {
			b = fmt.Appendf(b, `\u%04x`, unit)
		}
	}
	return string(b)
}

// span is a range of bytes. It excludes end.
type span struct{ start, end int }

// find returns the ranges of s to mask, in order and without overlaps.
func (m *Masker) find(s string, cut Edges) (spans []span) {
	if cut.Start {
		if n := m.leadingRemainder(s, cut.End); n > 0 {
			spans = append(spans, span{0, n})
		}
	}
	for i := 0; i+minFragmentBytes <= len(s); i++ {
		for _, pattern := range m.patterns[s[i:i+minFragmentBytes]] {
			if rest := s[i:]; !strings.HasPrefix(rest, pattern) && (!cut.End || !strings.HasPrefix(pattern, rest)) {
				continue
			}
			end := min(i+len(pattern), len(s))
			if last := len(spans) - 1; last >= 0 && i <= spans[last].end {
				spans[last].end = max(spans[last].end, end)
			} else {
				spans = append(spans, span{i, end})
			}
		}
	}
	return spans
}

// leadingRemainder returns the length of the longest start of s that is the end of a pattern. With
// cutAtEnd, all of s may also be the middle of a pattern.
func (m *Masker) leadingRemainder(s string, cutAtEnd bool) (n int) {
	if len(s) < minFragmentBytes {
		return 0
	}
	for _, list := range m.patterns {
		for _, pattern := range list {
			if cutAtEnd && strings.Contains(pattern, s) {
				return len(s)
			}
			for size := min(len(pattern), len(s)); size > n && size >= minFragmentBytes; size-- {
				if rest := pattern[len(pattern)-size:]; rest[0] == s[0] && rest == s[:size] {
					n = size
				}
			}
		}
	}
	return n
}

// Contains reports whether b contains a value.
func (m *Masker) Contains(b []byte) bool { return len(m.find(string(b), Edges{})) > 0 }

// Text replaces each value in s with Mask.
func (m *Masker) Text(s string, cut Edges) string {
	spans := m.find(s, cut)
	if len(spans) == 0 {
		return s
	}
	var b strings.Builder
	done := 0
	for _, x := range spans {
		b.WriteString(s[done:x.start])
		b.WriteString(Mask)
		done = x.end
	}
	return b.String() + s[done:]
}

// Overwrite replaces each byte of each value in b with an asterisk, so that offsets remain valid.
func (m *Masker) Overwrite(b []byte, cut Edges) {
	for _, x := range m.find(string(b), cut) {
		for i := x.start; i < x.end; i++ {
			b[i] = '*'
		}
	}
}

// JSON masks the values in a document's strings, keys and numbers, however they are escaped. A masked
// number becomes a string. The result is never longer than doc, and is valid if doc is. JSON may
// modify doc.
func (m *Masker) JSON(doc job.JSON) job.JSON {
	if !doc.Valid() {
		m.Overwrite(doc, Edges{})
		return doc
	}
	const maskedValue = `"` + Mask + `"`
	out := make(job.JSON, 0, len(doc))
	for rest := []byte(doc); len(rest) > 0; {
		token := rest[:tokenLength(rest)]
		rest = rest[len(token):]
		text := string(token)
		if token[0] == '"' {
			_ = json.Unmarshal(token, &text) // the document is valid
		}
		if masked := m.Text(text, Edges{}); masked == text {
			out = append(out, token...)
		} else if quoted := quoteJSON(masked, false); token[0] == '"' && len(quoted) <= len(token) {
			out = append(out, quoted...)
		} else {
			out = append(out, maskedValue...)
		}
	}
	if m.Contains(out) { // a value that is itself JSON can span several tokens
		return job.JSON(maskedValue)
	}
	return out
}

// tokenLength returns the length of the string or number at the start of valid JSON, or else 1.
func tokenLength(b []byte) int {
	if b[0] != '"' {
		return max(1, len(b)-len(bytes.TrimLeft(b, "0123456789+-.eE")))
	}
	i := 1
	for ; b[i] != '"'; i++ {
		if b[i] == '\\' {
			i++
		}
	}
	return i + 1
}
