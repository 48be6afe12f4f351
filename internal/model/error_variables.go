package model

import (
	"regexp"
	"strings"
	"unicode"
)

// This file recognizes the parts of an error message that differ between occurrences of one error.

// maxVariableBytes limits how far variableLength looks ahead.
const maxVariableBytes = 128

var (
	emailPrefix     = regexp.MustCompile(`^[\pL\d_][\pL\d_.+%'-]*@[\pL\d-]+(\.[\pL\d-]+)+`)
	timestampPrefix = regexp.MustCompile(`^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d([.,]\d+)?)?(Z| ?[+-]\d\d:?\d\d)?`)
	dateNamePrefix  = regexp.MustCompile(`^(Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)\b`)
	// colonHexPrefix matches IPv6 and MAC addresses.
	colonHexPrefix = regexp.MustCompile(`^([[:xdigit:]]{0,4}:){2,7}[[:xdigit:]]{1,4}\b`)
)

// variableLength returns the length of the email address, timestamp, day or month name, or IPv6
// address at the start of text, or 0 if there is none. Cheap checks avoid most pattern matches.
func variableLength(text string) (length int) {
	text = text[:min(len(text), maxVariableBytes)]
	token, _, _ := strings.Cut(text, " ")

	if strings.Contains(token, "@") {
		length = len(emailPrefix.FindString(token))
	}
	if len(token) > 4 && token[4] == '-' {
		length = max(length, len(timestampPrefix.FindString(text)))
	}
	if token != "" && 'A' <= token[0] && token[0] <= 'Z' {
		length = max(length, len(dateNamePrefix.FindString(token)))
	}
	if strings.Count(token, ":") >= 2 {
		if address := colonHexPrefix.FindString(token); strings.ContainsFunc(address, unicode.IsDigit) {
			length = max(length, len(address))
		}
	}
	return length
}

// containsID reports whether a word, which may contain hyphens and underscores, looks like an ID:
//   - It switches between letters and digits at least three times, as in "x7k2".
//   - A part is hexadecimal, as in "3fa85f", "0x1f" or "req-00c0ffee".
//   - A part is long and looks random, as in "cus_NffrFeUfNVxHib".
func containsID(word string) bool {
	if countSwitches(word) > 2 {
		return true
	}
	for part := range strings.FieldsFuncSeq(word, func(r rune) bool { return r == '-' || r == '_' }) {
		prefixed := !strings.HasPrefix(word, part)
		if isHexID(part) || isRandomID(part, prefixed) {
			return true
		}
	}
	return false
}

func isHexID(s string) bool {
	s, hasHexPrefix := strings.CutPrefix(s, "0x")
	isHex := strings.Trim(s, "0123456789abcdefABCDEF") == ""
	isLong := len(s) >= 8
	isShortMix := len(s) >= 6 && countSwitches(s) > 0
	return isHex && (hasHexPrefix || isLong || isShortMix)
}

// isRandomID distinguishes random strings from identifiers such as "userProfileById", which have few
// digits and capital letters. A prefix such as "cus_" makes an ID more likely.
func isRandomID(s string, prefixed bool) bool {
	var digits, upper, lower int
	for _, r := range s {
		switch {
		case unicode.IsDigit(r):
			digits++
		case unicode.IsUpper(r):
			upper++
		case unicode.IsLower(r):
			lower++
		}
	}

	mixedCase := lower > 0 && 4*upper >= len(s)
	looksRandom := upper > 0 && (digits > 0 || mixedCase)
	if prefixed && len(s) >= 8 && looksRandom {
		return true
	}
	return len(s) >= 20 && digits > 0 && digits+upper > lower
}

// countSwitches returns how often s switches between letters and digits.
func countSwitches(s string) (n int) {
	var started, wasDigit bool
	for _, r := range s {
		isDigit := unicode.IsDigit(r)
		if !isDigit && !unicode.IsLetter(r) {
			continue
		}
		if started && isDigit != wasDigit {
			n++
		}
		started = true
		wasDigit = isDigit
	}
	return n
}
