package cron

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// parser parses one expression or exclusion and collects its errors.
type parser struct {
	text              string
	field             string // see FieldError
	index             int
	hashKey           string
	zone              zone
	defaultAnchorUnix int64

	exclusions *exclusions
	errors     []FieldError
}

// addError records an error at a byte offset in the expression.
func (p *parser) addError(offset int, format string, args ...any) {
	p.errors = append(p.errors, FieldError{
		Field:   p.field,
		Index:   p.index,
		Offset:  min(offset, len(p.text)),
		Message: fmt.Sprintf(format, args...),
	})
}

// token is a piece of the input and its byte offset.
type token struct {
	text   string
	offset int
}

// cut splits t at the first sep.
func (t token) cut(sep string) (before, after token, found bool) {
	a, b, found := strings.Cut(t.text, sep)
	return token{a, t.offset}, token{b, t.offset + len(a) + len(sep)}, found
}

var wordPattern = regexp.MustCompile(`[^ \t\r\n]+`)

// tokenize splits text at spaces, tabs and line breaks.
func tokenize(text string) (words []token) {
	for _, bounds := range wordPattern.FindAllStringIndex(text, -1) {
		words = append(words, token{text[bounds[0]:bounds[1]], bounds[0]})
	}
	return words
}

// macros lists the shorthands and the five-field expressions that they expand to.
var macros = [...]struct{ name, fields string }{
	{"@yearly", "0 0 1 1 *"},
	{"@annually", "0 0 1 1 *"},
	{"@monthly", "0 0 1 * *"},
	{"@weekly", "0 0 * * 0"},
	{"@daily", "0 0 * * *"},
	{"@midnight", "0 0 * * *"},
	{"@hourly", "0 * * * *"},
}

// parseExpression parses p.text. If the text is invalid, it records errors and returns nil.
func (p *parser) parseExpression() tickSource {
	if len(p.text) > MaxExpressionBytes {
		p.addError(MaxExpressionBytes, "the expression is %d bytes long; the limit is %d", len(p.text), MaxExpressionBytes)
		return nil
	}
	words := tokenize(p.text)
	if len(words) == 0 {
		p.addError(0, `the expression is empty; use a cron expression such as "0 9 * * MON-FRI"`)
		return nil
	}

	first := words[0]
	if !strings.HasPrefix(first.text, "@") {
		return p.parseFields(words)
	}

	switch strings.ToLower(first.text) {
	case "@every":
		return p.parseEvery(words[1:])
	case "@at":
		return p.parseAt(words[1:])
	case "@reboot":
		p.addError(first.offset,
			`"@reboot" is not supported because a cluster has no single boot time; use "@every", "@at" or a cron expression`)
		return nil
	}
	return p.parseMacro(first, words[1:])
}

// parseMacro parses a shorthand such as "@daily".
func (p *parser) parseMacro(name token, rest []token) tickSource {
	for _, macro := range macros {
		if macro.name != strings.ToLower(name.text) {
			continue
		}
		if len(rest) > 0 {
			p.addError(rest[0].offset, "unexpected %s after %s; remove it", quoteTruncated(rest[0].text), macro.name)
			return nil
		}
		fields := parser{text: macro.fields, zone: p.zone, exclusions: p.exclusions}
		return fields.parseFields(tokenize(macro.fields))
	}

	known := []string{"@every", "@at"}
	for _, macro := range macros {
		known = append(known, macro.name)
	}
	hint := didYouMean(name.text, known, "; the supported shorthands are "+joinWithAnd(known))
	p.addError(name.offset, "unknown shorthand %s%s", quoteTruncated(name.text), hint)
	return nil
}

// parseFields parses a cron expression with five fields, or six if the first is seconds.
func (p *parser) parseFields(words []token) tickSource {
	if name, _, ok := strings.Cut(words[0].text, "="); ok && (name == "TZ" || name == "CRON_TZ") {
		p.addError(words[0].offset, "an expression cannot contain a time zone; remove %s and set the schedule's time zone instead",
			quoteTruncated(words[0].text))
		return nil
	}
	switch n := len(words); {
	case n < 5:
		p.addError(len(p.text),
			"expected 5 fields (minute, hour, day of month, month, day of week) or 6 (seconds first), but found %d", n)
		return nil
	case n > 6:
		p.addError(words[6].offset,
			"expected 5 fields (minute, hour, day of month, month, day of week) or 6 (seconds first), but found %d; "+
				"to restrict the years, set the schedule's start and end", n)
		return nil
	}

	expr := &calendarExpr{secondBits: onlySecondZero, zone: p.zone, exclusions: p.exclusions}
	if len(words) == 6 {
		expr.secondBits = p.parseFieldBits(&secondFieldSpec, words[0])
		expr.secondWildcardStep = wildcardStepOf(words[0].text)
		words = words[1:]
	}

	expr.minuteBits = p.parseFieldBits(&minuteFieldSpec, words[0])
	expr.minuteWildcardStep = wildcardStepOf(words[0].text)
	expr.hourBits = uint32(p.parseFieldBits(&hourFieldSpec, words[1]))
	if expr.coversAllHours() && expr.minuteBits == allSixtyBits {
		expr.minuteWildcardStep = 1 // if every hour matches, treat "0-59" as "*"
	}
	expr.dayOfMonth = p.parseDayOfMonth(words[2])
	expr.monthBits = uint16(p.parseFieldBits(&monthFieldSpec, words[3]))
	expr.dayOfWeek = p.parseDayOfWeek(words[4])

	if len(p.errors) > 0 {
		return nil
	}
	if !expr.matchesAnyDate() {
		p.addError(words[2].offset, "the expression never matches because %s; use L for the last day of the month",
			expr.describeImpossibleDays(words[2].text))
		return nil
	}

	expr.precompute()
	return expr
}

// wildcardStepOf returns n if field is "*/n", 1 if it is "*", and 0 otherwise.
func wildcardStepOf(field string) int {
	if field == "*" {
		return 1
	}
	step, ok := strings.CutPrefix(field, "*/")
	if n, err := strconv.Atoi(step); ok && err == nil {
		return n
	}
	return 0
}

// describeImpossibleDays returns part of an error message, such as "February has no day 30". The
// text lists every month that the expression selects.
func (c *calendarExpr) describeImpossibleDays(days string) string {
	var names []string
	for m := range setBits(c.monthBits) {
		names = append(names, time.Month(m).String())
	}
	if len(names) == 1 {
		return fmt.Sprintf("%s has no day %s", names[0], days)
	}
	return fmt.Sprintf("%s have no day %s", joinWithAnd(names), days)
}

// parseEvery parses the arguments of "@every".
func (p *parser) parseEvery(rest []token) tickSource {
	if len(rest) == 0 {
		p.addError(len(p.text), `missing duration; use a form such as "@every 90s", "@every 1h30m" or "@every 7d"`)
		return nil
	}

	source := &interval{
		anchorUnix:    p.defaultAnchorUnix,
		periodSeconds: p.parseDuration(rest[0]),
		zone:          p.zone,
		exclusions:    p.exclusions,
		searchCache:   new(searchCache),
	}

	rest = rest[1:]
	if len(rest) > 0 {
		if !strings.EqualFold(rest[0].text, "from") {
			p.addError(rest[0].offset, `unexpected %s after the duration; remove it, or use "from" followed by a start time`,
				quoteTruncated(rest[0].text))
			return nil
		}
		if len(rest) == 1 {
			p.addError(len(p.text), `missing time after "from"; use a form such as "from 2027-01-01T00:00:00Z"`)
			return nil
		}
		source.anchorUnix = p.parseTime(rest[1]).tickUnix
		source.explicitAnchor = true
		p.expectEnd(rest[2:])
	}

	if len(p.errors) > 0 {
		return nil
	}
	return source
}

// parseDuration parses a Go duration with an optional leading number of days, such as "7d12h", and
// returns it in seconds.
func (p *parser) parseDuration(t token) int64 {
	days, rest, ok := splitDays(t.text)
	if !ok {
		p.addError(t.offset, `invalid duration %s; use a value such as "90s", "1h30m" or "7d12h"`, quoteTruncated(t.text))
		return 0
	}

	seconds := days*secondsPerDay + int64(rest/time.Second)
	switch {
	case rest%time.Second != 0:
		p.addError(t.offset, "duration %s has fractional seconds; use whole seconds", quoteTruncated(t.text))
	case seconds < 1:
		p.addError(t.offset, "duration %s is too short; the minimum is 1s", quoteTruncated(t.text))
	case seconds > maxIntervalSeconds:
		p.addError(t.offset, "duration %s is too long; the maximum is %dd", quoteTruncated(t.text), maxIntervalSeconds/secondsPerDay)
	}
	return seconds
}

// splitDays parses an unsigned duration into its leading number of days and the rest. Either part may be omitted.
func splitDays(text string) (days int64, rest time.Duration, ok bool) {
	if daysText, restText, hasDays := strings.Cut(text, "d"); hasDays {
		n, err := strconv.ParseUint(daysText, 10, 32)
		if err != nil {
			return 0, 0, false
		}
		days = int64(n)
		if restText == "" {
			return days, 0, true
		}
		text = restText
	}

	rest, err := time.ParseDuration(text)
	if err != nil || text[0] == '-' || text[0] == '+' {
		return 0, 0, false
	}
	return days, rest, true
}

// parseAt parses the argument of "@at".
func (p *parser) parseAt(rest []token) tickSource {
	if len(rest) == 0 {
		p.addError(len(p.text), `missing time; use a form such as "@at 2027-01-01T09:00", or "@at 2027-01-01T09:00:00Z" for UTC`)
		return nil
	}
	source := p.parseTime(rest[0])
	p.expectEnd(rest[1:])
	if len(p.errors) > 0 {
		return nil
	}
	source.exclusions = p.exclusions
	return source
}

// expectEnd takes the tokens that remain after the time in an expression, and records an error if
// there are any.
func (p *parser) expectEnd(rest []token) {
	if len(rest) > 0 {
		p.addError(rest[0].offset, "unexpected %s after the time; remove it", quoteTruncated(rest[0].text))
	}
}

// parseTime parses an RFC 3339 timestamp, or a time without an offset, which it interprets in the
// rule's zone.
func (p *parser) parseTime(t token) *oneShot {
	if instant, err := time.Parse(time.RFC3339, t.text); err == nil {
		if instant.Nanosecond() != 0 {
			p.addError(t.offset, "time %s has fractional seconds; use whole seconds", quoteTruncated(t.text))
		}
		unix := instant.Unix()
		p.checkTimeRange(t, unix)
		return &oneShot{tickUnix: unix, plannedCivilTime: p.zone.toWallTime(unix)}
	}

	for _, layout := range [...]string{"2006-01-02T15:04", "2006-01-02T15:04:05"} {
		if civil, err := time.Parse(layout, t.text); err == nil && civil.Nanosecond() == 0 {
			unix := p.zone.toInstant(civil.Unix())
			p.checkTimeRange(t, unix)
			return &oneShot{tickUnix: unix, plannedCivilTime: civil.Unix()}
		}
	}

	p.addError(t.offset, "invalid time %s; use a form such as 2027-01-01T09:00 for the schedule's time zone, "+
		"or 2027-01-01T09:00:00Z for UTC", quoteTruncated(t.text))
	return &oneShot{}
}

func (p *parser) checkTimeRange(t token, unix int64) {
	if unix < minUnixTime || unix > maxUnixTime {
		p.addError(t.offset, "time %s is out of range; use a year from 1 to 9999", quoteTruncated(t.text))
	}
}

// pluralize formats a count with a noun, for example "1 minute", "2 minutes" or "2 days of the
// week".
func pluralize(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	head, rest, hasOf := strings.Cut(noun, " of ")
	if hasOf {
		rest = " of " + rest
	}
	return fmt.Sprintf("%d %ss%s", n, head, rest)
}
