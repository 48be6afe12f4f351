package model

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxErrorPatternBytes bounds what ErrorPattern returns, in bytes.
const maxErrorPatternBytes = 200

// ErrorPattern returns what a message has in common with others that say the same of other
// things: its first line, with # for numbers, for ids, and for what stands in quotes. The
// leader folds; the state machine takes the pattern as it is.
func ErrorPattern(message string) string {
	message, _, _ = strings.Cut(strings.TrimSpace(message), "\n")
	var b strings.Builder
	for message != "" && b.Len() < maxErrorPatternBytes {
		n := strings.IndexFunc(message, func(r rune) bool { return !isWordRune(r) })
		if n < 0 {
			n = len(message)
		}
		if n > 0 {
			maskWord(&b, message[:n])
			message = message[n:]
			if strings.HasPrefix(message, "'") { // can't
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

// maskWord writes a word without its numbers, and # for what looks like an id: where
// letters and digits take turns, or all are those of hexadecimal numbers.
func maskWord(b *strings.Builder, word string) {
	alternations, digits, letters, hexadecimal := 0, false, false, len(word) >= 6
	last := ' '
	for _, r := range word {
		class := ' '
		switch {
		case unicode.IsDigit(r):
			class, digits = '0', true
		case unicode.IsLetter(r):
			class, letters = 'a', true
			hexadecimal = hexadecimal && strings.ContainsRune("abcdefABCDEF", r)
		}
		if class != ' ' && last != ' ' && class != last {
			alternations++
		}
		if class != ' ' {
			last = class
		}
	}
	if digits && (alternations > 2 || letters && hexadecimal) {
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

// maskNonWord writes what does not belong to a word, and returns how many bytes of the
// message that takes: a quoted text, or one character.
func maskNonWord(b *strings.Builder, message string) int {
	r, size := utf8.DecodeRuneInString(message)
	if r == '"' || r == '\'' || r == '`' {
		if end := strings.IndexRune(message[size:], r); end > 0 {
			b.WriteString(string(r) + "#" + string(r))
			return size + end + size
		}
	}
	b.WriteString(message[:size])
	return size
}

// ErrorGroupOf names the group of dead letters of one type that failed with one kind of
// error, and with messages of one pattern.
func ErrorGroupOf(typ, kind, pattern string) string {
	sum := sha256.Sum256([]byte(typ + "\x00" + kind + "\x00" + pattern))
	return hex.EncodeToString(sum[:6])
}
