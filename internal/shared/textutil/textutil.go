package textutil

import (
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const ellipsis = "…"

// Truncate returns s if it has at most n bytes. Otherwise it returns ValidUTF8Prefix(s, n) followed
// by an ellipsis.
func Truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return ValidUTF8Prefix(s, n) + ellipsis
}

// TruncateRunes returns s if it has at most n runes. Otherwise it returns the first n-1 runes
// followed by an ellipsis. n must be positive.
func TruncateRunes(s string, n int) string {
	if r := []rune(s); len(r) > n {
		return string(r[:n-1]) + ellipsis
	}
	return s
}

// ValidUTF8Prefix returns the first n bytes of s, with invalid UTF-8 and any partial last rune removed.
func ValidUTF8Prefix(s string, n int) string {
	return strings.ToValidUTF8(s[:min(len(s), n)], "")
}

// Excerpt shortens client input so that an error message can quote it. It keeps at most 64 bytes,
// appends an ellipsis if it truncated s, and replaces invalid UTF-8 with "?".
func Excerpt(s string) string {
	const maxBytes = 64
	if len(s) > maxBytes {
		s = s[:maxBytes] + ellipsis
	}
	return strings.ToValidUTF8(s, "?")
}

// FormatCount formats a count with a noun that has a regular plural: "1 job", "2 jobs".
func FormatCount[N ~int | ~int64](n N, noun string) string {
	if n == 1 {
		return fmt.Sprintf("%d %s", n, noun)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// FormatBytes formats a size in decimal units: "512 B", "1.5 kB", "20 MB".
func FormatBytes(n int64) string {
	const units = "kMGTPE"
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}

	size, unit := float64(n), -1
	for size >= 1000 && unit < len(units)-1 {
		size /= 1000
		unit++
	}

	digits := 0
	if size < 10 {
		digits = 1
	}
	return fmt.Sprintf("%.*f %cB", digits, size, units[unit])
}

// StatePhrase returns the state of a job or run as a verb phrase, such as "is running" or "has
// failed".
func StatePhrase(state string) string {
	switch state {
	case "failed":
		return "has failed"
	case "timed_out":
		return "has timed out"
	}
	return "is " + state
}

// FormatChoices formats a list of allowed values: "a", "a or b", or "one of a, b, c".
func FormatChoices(values []string) string {
	if len(values) <= 2 {
		return strings.Join(values, " or ")
	}
	return "one of " + strings.Join(values, ", ")
}

// EscapeNonASCII replaces non-ASCII characters with JSON escapes, as Python's json.dumps does.
func EscapeNonASCII(s string) string {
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

// IsPrintable reports whether s is valid UTF-8 without ASCII control characters.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c == 0x7f })
}

// SingleLine trims s and replaces each run of white space with one space. It keeps quoted text, such as
// a job's error, from forging a line of a report.
func SingleLine(s string) string { return strings.Join(strings.Fields(s), " ") }
