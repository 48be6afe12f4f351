package secret

import (
	"encoding/hex"
	"regexp"
	"strings"
)

// maxEscapeBytes is the longest encoding of one byte. It allows for three levels of backslash escapes.
const maxEscapeBytes = 8

// escaping is a way to escape characters. Encoders disagree on which characters to escape, so a value has
// too many encodings to list as forms. The Masker decodes the text instead.
type escaping struct {
	prefix string
	// decodeFirst returns the first decoded byte of s, and the size of its encoding.
	decodeFirst func(s string) (c byte, size int)
	// incomplete matches the start of an escape at the end of a text.
	incomplete *regexp.Regexp
}

var escapings = []escaping{
	{prefix: "%", decodeFirst: decodePercent, incomplete: regexp.MustCompile(`%[[:xdigit:]]?$`)},
	{prefix: `\`, decodeFirst: decodeBackslashes, incomplete: regexp.MustCompile(`\\+$`)},
}

func (e escaping) decode(s string) string {
	if !strings.Contains(s, e.prefix) {
		return s
	}

	decoded := make([]byte, 0, len(s))
	for s != "" {
		c, size := e.decodeFirst(s)
		decoded = append(decoded, c)
		s = s[size:]
	}
	return string(decoded)
}

func decodePercent(s string) (c byte, size int) {
	if s[0] == '%' && len(s) >= 3 {
		var b [1]byte
		if _, err := hex.Decode(b[:], []byte(s[1:3])); err == nil {
			return b[0], 3
		}
	}
	return s[0], 1
}

// decodeBackslashes skips backslashes. Comparing a text and a form without their backslashes covers the
// quoting of shells, string literals and nested JSON.
func decodeBackslashes(s string) (c byte, size int) {
	for i := range min(len(s), maxEscapeBytes) {
		if s[i] != '\\' {
			return s[i], i + 1
		}
	}
	return s[0], 1
}
