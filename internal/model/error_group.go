package model

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxErrorPatternBytes is the maximum length of a result of NormalizeErrorMessage.
const maxErrorPatternBytes = 200

// NormalizeErrorMessage normalizes an error message so that similar errors can be grouped. It returns the
// first line, with numbers, IDs, email and IP addresses, dates and quoted strings replaced by #. The
// leader computes the pattern, and the state machine uses it unchanged.
func NormalizeErrorMessage(message string) string {
	message, _, _ = strings.Cut(strings.TrimSpace(message), "\n")
	var b strings.Builder
	for message != "" && b.Len() < maxErrorPatternBytes {
		if n := variableLength(message); n > 0 {
			b.WriteByte('#')
			message = message[n:]
			continue
		}
		n := strings.IndexFunc(message, func(r rune) bool { return !isWordRune(r) })
		if n < 0 {
			n = len(message)
		}
		if n > 0 {
			maskWord(&b, message[:n])
			message = message[n:]
			if strings.HasPrefix(message, "'") { // an apostrophe, as in "can't", does not start a quoted string
				b.WriteByte('\'')
				message = message[1:]
			}
			continue
		}
		message = message[maskNonWord(&b, message):]
	}
	pattern := b.String()
	return strings.ToValidUTF8(pattern[:min(len(pattern), maxErrorPatternBytes)], "")
}

func isWordRune(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '-' || r == '_'
}

// maskWord writes word to b. A word that contains an ID is replaced by #. In any other word, each
// run of digits is, so "port8080" becomes "port#".
func maskWord(b *strings.Builder, word string) {
	if containsID(word) {
		b.WriteByte('#')
		return
	}
	number := false
	for _, r := range word {
		switch {
		case !unicode.IsDigit(r):
			b.WriteRune(r)
		case !number:
			b.WriteByte('#')
		}
		number = unicode.IsDigit(r)
	}
}

// maskNonWord writes the start of message to b and returns the number of bytes that it consumed. If
// message starts with a quoted string such as "abc", maskNonWord consumes that string and writes
// "#". A run of spaces becomes one space. Any other character is copied unchanged.
func maskNonWord(b *strings.Builder, message string) int {
	r, size := utf8.DecodeRuneInString(message)
	if r == '"' || r == '\'' || r == '`' {
		if end := strings.IndexRune(message[size:], r); end > 0 {
			b.WriteString(string(r) + "#" + string(r))
			return size + end + size
		}
	}
	b.WriteString(message[:size])
	if r == ' ' {
		return len(message) - len(strings.TrimLeft(message, " "))
	}
	return size
}

// ErrorGroupOf returns the error group ID for a job type, error kind and message pattern. Dead
// letters that have the same three values belong to the same group.
func ErrorGroupOf(typ, kind, pattern string) string {
	sum := sha256.Sum256([]byte(typ + "\x00" + kind + "\x00" + pattern))
	return hex.EncodeToString(sum[:6])
}
