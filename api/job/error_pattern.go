package job

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// MaxErrorPatterns is the maximum number of patterns in one list, such as Retry.On.
const MaxErrorPatterns = 32

var (
	// startsLikeCode matches patterns that look like an exit code or an HTTP status, such as
	// "exit:75". It does not match "exit: status 3" or "http:*", which are patterns for an error
	// message.
	startsLikeCode      = regexp.MustCompile(`^(exit|http):([^ *]|$)`)
	numericErrorPattern = regexp.MustCompile(`^(exit:[1-9]\d{0,9}|http:[1-5](\d\d|xx))$`)
)

// ValidateErrorPattern returns a description of the problem with an error pattern, or "" if the
// pattern is valid. See [Failure.Matches] for the syntax.
func ValidateErrorPattern(pattern string) string {
	if pattern == "" || len(pattern) > MaxKeyBytes {
		return "must have 1 to " + strconv.Itoa(MaxKeyBytes) + " bytes"
	}

	isMalformedCode := startsLikeCode.MatchString(pattern) && !numericErrorPattern.MatchString(pattern)
	isBareNumber := strings.Trim(pattern, "0123456789") == ""
	if isMalformedCode || isBareNumber {
		return "must be an error kind such as timeout, an exit code such as exit:75, or an HTTP status such as http:429 or http:5xx"
	}
	return ""
}

// Matches reports whether f matches any of the patterns. Retry filters, the error rules of job types
// and the catch handlers of workflows all use these patterns. A pattern is one of:
//
//   - an error kind, such as "timeout"
//   - a kind and a message, such as "smtp: 4*"
//   - an exit code, such as "exit:75"
//   - an HTTP status or class of statuses, such as "http:429" or "http:5xx"
//
// The first two forms must match the whole kind or the whole string "kind: message". In them, *
// matches zero or more characters. A kind without * also matches any of f.BaseKinds.
func (f *Failure) Matches(patterns ...string) bool {
	if len(patterns) == 0 {
		return false
	}

	var codes []string
	if code := f.ExitCodeOrZero(); code != 0 {
		codes = append(codes, "exit:"+strconv.Itoa(code))
	}
	if f.HTTPStatus != 0 {
		codes = append(codes, "http:"+strconv.Itoa(f.HTTPStatus), "http:"+strconv.Itoa(f.HTTPStatus/100)+"xx")
	}

	text := f.Kind + ": " + f.Message
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		kind, message, hasMessage := strings.Cut(pattern, ": ")
		if slices.Contains(f.BaseKinds, kind) {
			return !hasMessage || matchWildcard(message, f.Message)
		}
		return slices.Contains(codes, pattern) || matchWildcard(pattern, f.Kind) || matchWildcard(pattern, text)
	})
}

// matchWildcard reports whether text matches pattern, in which * matches zero or more characters.
func matchWildcard(pattern, text string) bool {
	first, rest, hasStar := strings.Cut(pattern, "*")
	text, ok := strings.CutPrefix(text, first)
	if !ok || !hasStar {
		return ok && text == ""
	}

	for {
		part, more, hasStar := strings.Cut(rest, "*")
		if !hasStar {
			return strings.HasSuffix(text, part)
		}
		// Use the first occurrence of this part. It leaves the most text for the rest of the
		// pattern, so there is never a need to backtrack.
		i := strings.Index(text, part)
		if i < 0 {
			return false
		}
		text, rest = text[i+len(part):], more
	}
}

// Allows reports whether r.On and r.Except permit a retry after the failure.
func (r *Retry) Allows(f *Failure) bool {
	isIncluded := len(r.On) == 0 || f.Matches(r.On...)
	return isIncluded && !f.Matches(r.Except...)
}

// ExitCodeOrZero returns the failure's exit code, or zero if it has none.
func (f *Failure) ExitCodeOrZero() int {
	if f.ExitCode == nil {
		return 0
	}
	return *f.ExitCode
}
