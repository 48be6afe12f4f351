//go:build unix

package main

import (
	"regexp"
	"strings"
)

// These regular expressions match output that differs from one execution to the next.
const (
	clockExpr     = `\d\d:\d\d(?::\d\d(?:\.\d+)?)?`
	timestampExpr = `(?:(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? )?(?:\d{4}-\d\d-\d\d(?:[T ]` + clockExpr + `)?|` + clockExpr + `)(?:Z|[+-]\d\d:\d\d)?`
	durationExpr  = `(?:\d+(?:\.\d+)?(?:ns|µs|us|ms|s|m|h|d))+`
	idExpr        = `(?:[0-9a-f]{8,}(?:-[0-9a-f]{4,})*|n-[a-z2-7]{10}|[A-Z2-7]{26})` // hashes, UUIDs, and node, cluster and session IDs
)

var (
	// variablePattern finds the parts of the expected output that may vary. It has one capturing
	// group for each entry of variableExprs.
	variablePattern = regexp.MustCompile(`( ?\.\.\. ?)|\b(` + timestampExpr + `)\b|\b(` + idExpr + `)\b|\b(` + durationExpr + `)\b`)
	variableExprs   = []string{`.*`, timestampExpr, idExpr, durationExpr}
)

// normalizeWhitespace removes blank lines and collapses the spaces within each line.
func normalizeWhitespace(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 0 {
			b.WriteString(strings.Join(fields, " ") + "\n")
		}
	}
	return b.String()
}

// outputMatches reports whether the actual output (got) matches the expected output (want).
func outputMatches(want, got string) bool {
	var expr strings.Builder
	for line := range strings.Lines(normalizeWhitespace(want)) {
		expr.WriteString(lineToRegexp(line))
	}
	return regexp.MustCompile("^" + expr.String() + "$").MatchString(normalizeWhitespace(got))
}

// lineToRegexp converts a line of expected output, including its newline, to a regular expression.
func lineToRegexp(line string) string {
	if line == "...\n" {
		return `(?:.*\n)*`
	}

	var b strings.Builder
	end := 0
	for _, match := range variablePattern.FindAllStringSubmatchIndex(line, -1) {
		b.WriteString(regexp.QuoteMeta(line[end:match[0]]))
		for i, expr := range variableExprs {
			groupStart := match[2+2*i]
			if groupStart >= 0 {
				b.WriteString(expr)
			}
		}
		end = match[1]
	}
	return b.String() + regexp.QuoteMeta(line[end:])
}

// firstMismatch returns the first line of the expected output that the actual output does not
// match. If the only difference is extra lines at the end of the actual output, it returns "".
func firstMismatch(want, got string) string {
	end := 0
	for line := range strings.Lines(want) {
		end += len(line)
		if !outputMatches(want[:end]+"\n...", got) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}
