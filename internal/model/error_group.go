package model

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// maxErrorPatternBytes is the maximum length of a result of NormalizeErrorMessage.
const maxErrorPatternBytes = 200

// NormalizeErrorMessage normalizes an error message so that similar errors can be grouped. It returns the
// first line, with numbers, IDs, email and IP addresses, dates and quoted strings replaced by #. HTTP
// statuses and exit codes are kept. The leader computes the pattern, and the state machine uses it
// unchanged.
func NormalizeErrorMessage(message string) string {
	message = firstLineWithCause(message)

	var masked strings.Builder
	for message != "" && masked.Len() < maxErrorPatternBytes {
		consumed := maskToken(&masked, message)
		message = message[consumed:]
	}

	pattern := masked.String()
	return textutil.ValidUTF8Prefix(pattern, maxErrorPatternBytes)
}

// firstLineWithCause returns the first line of message. If that ends with a colon, the cause is on the next
// line, which is appended.
func firstLineWithCause(message string) string {
	line, rest, _ := strings.Cut(strings.TrimSpace(message), "\n")
	heading := strings.TrimSpace(line)
	if rest == "" || !strings.HasSuffix(heading, ":") {
		return line
	}
	cause, _, _ := strings.Cut(strings.TrimSpace(rest), "\n")
	return heading + " " + cause
}

// maskToken writes the normalized form of message's first token to masked, and returns the number of bytes
// that it consumed. masked must hold the normalized text before the token, because that text tells a
// status code from other numbers.
func maskToken(masked *strings.Builder, message string) int {
	if n := variableLength(message); n > 0 {
		masked.WriteByte('#')
		return n
	}
	if name := temporaryName.FindString(message); name != "" {
		masked.WriteString("/tmp#")
		return len(name)
	}

	rest := strings.TrimLeftFunc(message, isWordRune)
	word := strings.TrimSuffix(message, rest)
	if word == "" {
		return maskNonWord(masked, message)
	}

	if isStatusCode(masked.String(), word, rest) {
		masked.WriteString(word)
	} else {
		maskWord(masked, word)
	}
	if strings.HasPrefix(rest, "'") { // an apostrophe, as in "can't", does not start a quoted string
		masked.WriteByte('\'')
		return len(word) + 1
	}
	return len(word)
}

// temporaryName matches the default file names of Python's tempfile module and of mktemp.
var temporaryName = regexp.MustCompile(`^/tmp([a-z0-9_]{8}|\.[A-Za-z0-9]{10})\b`)

var (
	exitCodePrefix   = regexp.MustCompile(`(?i)\bexit(ed with)?[ _]?(status|code)?[ :=]+$`)
	httpStatusPrefix = regexp.MustCompile(`(?i)\b(http(/[#.]+| ?error)?|(http_)?status([ _]?code)?|(response|error) code)[ :=]+$`)
	httpReasonPhrase = regexp.MustCompile(`^ (Bad |Unauthorized|Forbidden|Not |Conflict|Gone|Unprocessable|Too Many|Internal Server|Service Unavailable|Gateway Time|(Client|Server) Error)`)
)

// isStatusCode reports whether word is an HTTP status or an exit code, given the normalized text before
// it and the original text after it.
func isStatusCode(before, word, after string) bool {
	const maxPrefixBytes = 24
	if len(word) > 3 || strings.Trim(word, "0123456789") != "" {
		return false
	}

	before = before[max(0, len(before)-maxPrefixBytes):]
	if exitCodePrefix.MatchString(before) {
		return true
	}

	inHTTPRange := len(word) == 3 && word >= "100" && word < "600"
	return inHTTPRange && (httpStatusPrefix.MatchString(before) || httpReasonPhrase.MatchString(after))
}

func isWordRune(r rune) bool {
	return unicode.In(r, unicode.Letter, unicode.Digit) || r == '-' || r == '_'
}

// maskWord writes word to masked. A word that contains an ID is replaced by #. In any other word, each
// run of digits is, so "port8080" becomes "port#".
func maskWord(masked *strings.Builder, word string) {
	if containsID(word) {
		masked.WriteByte('#')
		return
	}

	inNumber := false
	for _, r := range word {
		switch {
		case !unicode.IsDigit(r):
			masked.WriteRune(r)
		case !inNumber:
			masked.WriteByte('#')
		}
		inNumber = unicode.IsDigit(r)
	}
}

// maskNonWord writes the start of message to masked and returns the number of bytes that it consumed. If
// message starts with a quoted string such as "abc", maskNonWord consumes that string and writes
// "#". A run of spaces becomes one space. Any other character is copied unchanged.
func maskNonWord(masked *strings.Builder, message string) int {
	r, size := utf8.DecodeRuneInString(message)
	if r == '"' || r == '\'' || r == '`' {
		if end := strings.IndexRune(message[size:], r); end > 0 {
			masked.WriteString(string(r) + "#" + string(r))
			return size + end + size
		}
	}

	masked.WriteString(message[:size])
	if r == ' ' {
		return len(message) - len(strings.TrimLeft(message, " "))
	}
	return size
}

// ErrorGroupOf returns the error group ID for a job type, error kind and message pattern. Dead
// letters that have the same three values belong to the same group.
func ErrorGroupOf(jobType, kind, pattern string) string {
	sum := sha256.Sum256([]byte(jobType + "\x00" + kind + "\x00" + pattern))
	return hex.EncodeToString(sum[:6])
}

// ErrorGroupFor returns the group of an error of j. Jobs with different titles never share a group.
func (j *Job) ErrorGroupFor(kind, pattern string) string {
	work := j.Type
	if title := j.Title(); title != j.Type {
		work += " " + title
	}
	return ErrorGroupOf(work, kind, pattern)
}
