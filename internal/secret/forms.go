package secret

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// textForms returns the ways in which programs commonly print a value. Logs are split into lines, so
// each line of the value is a form too.
func textForms(value string) []string {
	quoted, htmlSafe := quoteJSON(value, false), quoteJSON(value, true)
	escaped := string(quoted[1 : len(quoted)-1])
	list := []string{
		value, strings.TrimPrefix(value, "Bearer "), decodeLatin1(value),
		escaped, string(htmlSafe[1 : len(htmlSafe)-1]), escapeNonASCII(escaped),
		url.QueryEscape(value), strings.ReplaceAll(value, " ", "+"), // a query, before and after decodePercent
	}
	for line := range strings.Lines(value) {
		line = strings.TrimSpace(line)
		list = append(list, line, strings.ReplaceAll(line, "'", `'\''`), strings.ReplaceAll(line, "'", `'"'"'`))
	}
	return list
}

// base64Forms returns the base64 encoding of a value, and its encodings at each of the three possible
// alignments in a longer text. Those omit the characters that also depend on the surrounding text.
func base64Forms(value string) []string {
	list := []string{base64.RawStdEncoding.EncodeToString([]byte(value))}
	for offset := range 3 {
		encoded := base64.RawStdEncoding.EncodeToString([]byte(strings.Repeat(" ", offset) + value))
		start, end := (offset*8+5)/6, (offset+len(value))*8/6
		list = append(list, encoded[min(start, end):end])
	}
	return list
}

// decodeLatin1 returns s as many HTTP servers read it from a header, with one character for each byte.
func decodeLatin1(s string) string {
	runes := make([]rune, len(s))
	for i := range runes {
		runes[i] = rune(s[i])
	}
	return string(runes)
}

// decodePercent decodes the %XX escapes in s. URL encoders disagree on which characters to escape, so
// a value has too many URL encodings to list.
func decodePercent(s string) string {
	if !strings.Contains(s, "%") {
		return s
	}
	decoded := make([]byte, 0, len(s))
	for s != "" {
		c, size := decodeFirstByte(s)
		decoded, s = append(decoded, c), s[size:]
	}
	return string(decoded)
}

// decodeFirstByte returns the first byte of decodePercent(s), and the size of its encoding in s.
func decodeFirstByte(s string) (c byte, size int) {
	if s[0] == '%' && len(s) >= 3 {
		var b [1]byte
		if _, err := hex.Decode(b[:], []byte(s[1:3])); err == nil {
			return b[0], 3
		}
	}
	return s[0], 1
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
