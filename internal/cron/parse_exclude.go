package cron

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// parseExclusions reads Config.Exclude.
func parseExclusions(texts []string) (exclusions, []FieldError) {
	if len(texts) > MaxExclusions {
		return exclusions{}, []FieldError{{
			Field: FieldExclude, Index: -1,
			Message: fmt.Sprintf("%d exclusions, but a rule has at most %d", len(texts), MaxExclusions),
		}}
	}
	var fieldErrs []FieldError
	parts := make([]exclusion, 0, len(texts))
	for i, text := range texts {
		p := excludeParser{text: text}
		e := p.parseExclusion()
		if p.errorMessage != "" {
			fieldErrs = append(fieldErrs, FieldError{Field: FieldExclude, Index: i, Offset: min(p.errorOffset, len(text)), Message: p.errorMessage})
			continue
		}
		parts = append(parts, e)
	}
	return compileExclusions(parts), fieldErrs
}

// excludeParser reads one exclusion.
type excludeParser struct {
	text string
	// errorOffset and errorMessage describe the first error. errorMessage is "" if there is none.
	errorOffset  int
	errorMessage string
}

func (p *excludeParser) recordFirstError(offset int, format string, args ...any) {
	if p.errorMessage == "" {
		p.errorOffset, p.errorMessage = offset, fmt.Sprintf(format, args...)
	}
}

const exclusionSyntaxHint = `write a date "2026-12-24", dates "2026-12-24..2027-01-01", a day of every year "12-25", ` +
	`weekdays "sat,sun" or a window "mon-fri 22:00-06:00"`

func (p *excludeParser) parseExclusion() exclusion {
	e := exclusion{text: strings.Join(strings.Fields(p.text), " ")}
	if len(p.text) > MaxExpressionBytes {
		p.recordFirstError(MaxExpressionBytes, "%d bytes, but an exclusion has at most %d", len(p.text), MaxExpressionBytes)
		return e
	}
	words := tokenize(p.text)
	if len(words) == 0 {
		p.recordFirstError(0, "the exclusion is empty: %s", exclusionSyntaxHint)
		return e
	}
	first := words[0]
	if c := first.text[0]; c >= '0' && c <= '9' {
		if len(words) > 1 {
			p.recordFirstError(words[1].offset, "nothing follows a date: remove %s", quoteTruncated(words[1].text))
		}
		p.parseDateRange(&e, first)
		return e
	}
	e.weekdays = p.parseWeekdays(first)
	switch {
	case len(words) == 1:
		e.startMinute, e.endMinute = 0, 24*60
	case len(words) > 2:
		p.recordFirstError(words[2].offset, `nothing follows the window: remove %s`, quoteTruncated(words[2].text))
	default:
		p.parseWindow(&e, words[1])
	}
	return e
}

// parseDateRange reads a date or two, with a year or without.
func (p *excludeParser) parseDateRange(e *exclusion, t token) {
	from, to, ranged := t.cut("..")
	if !ranged {
		to = from
	}
	if strings.Count(from.text, "-") == 1 && !strings.Contains(from.text, ":") {
		e.yearlyRange = &[2]monthDay{p.parseMonthDay(from), p.parseMonthDay(to)}
		return
	}
	e.dates = &dateRange{p.parseDate(from), p.parseDate(to)}
	if e.dates.lastDay < e.dates.firstDay {
		p.recordFirstError(to.offset, "%s is earlier than %s: swap the two", to.text, from.text)
	}
}

func (p *excludeParser) parseDate(t token) int64 {
	d, err := time.Parse(time.DateOnly, t.text)
	if err != nil {
		p.recordFirstError(t.offset, "%s is no date: %s", quoteTruncated(t.text), describeInvalidDate(t.text))
	}
	return d.Unix() / secondsPerDay
}

// describeInvalidDate says what is wrong with a date.
func describeInvalidDate(text string) string {
	if strings.Contains(text, ":") {
		return `a window begins with its weekdays, such as "* 12:00-13:00"`
	}
	if len(text) == len(time.DateOnly) && strings.Count(text, "-") == 2 {
		return "there is no such day, write one of the calendar"
	}
	return exclusionSyntaxHint
}

func (p *excludeParser) parseMonthDay(t token) monthDay {
	// A leap year, so that 29 February is a day.
	d, err := time.Parse(time.DateOnly, "2000-"+t.text)
	if err != nil {
		p.recordFirstError(t.offset, `%s is no day of a year: write month and day, such as "12-25"`, quoteTruncated(t.text))
		return monthDay{1, 1}
	}
	return monthDay{int(d.Month()), d.Day()}
}

// parseWeekdays reads "*", or names and ranges of them.
func (p *excludeParser) parseWeekdays(t token) (set weekdaySet) {
	if t.text == "*" {
		return allWeekdays
	}
	for more := true; more; {
		var item token
		item, t, more = t.cut(",")
		if item.text == "" {
			p.recordFirstError(item.offset, "an item of the list is empty: remove the comma")
			return 0
		}
		from, to, ranged := item.cut("-")
		lo := p.parseWeekday(from)
		hi := lo
		if ranged {
			hi = p.parseWeekday(to)
		}
		for d := lo; ; d = (d + 1) % 7 {
			set |= 1 << d
			if d == hi {
				break
			}
		}
	}
	return set
}

func (p *excludeParser) parseWeekday(t token) int {
	for i, name := range weekdayNames {
		if strings.EqualFold(name, t.text) {
			return i
		}
	}
	if t.text == "" {
		p.recordFirstError(t.offset, "a weekday is missing: write SUN to SAT")
		return 0
	}
	p.recordFirstError(t.offset, "%s is no weekday%s", quoteTruncated(t.text), weekdayFieldSpec.suggestName(t.text, `SUN to SAT, or "*" for every day`))
	return 0
}

// parseWindow reads "22:00-06:00".
func (p *excludeParser) parseWindow(e *exclusion, t token) {
	from, to, ranged := t.cut("-")
	if !ranged {
		p.recordFirstError(t.offset, `%s is no window: write two times, such as "12:00-13:00"`, quoteTruncated(t.text))
		return
	}
	e.startMinute, e.endMinute = p.parseTimeOfDay(from, 24*60-1), p.parseTimeOfDay(to, 24*60)
	switch {
	case e.startMinute == e.endMinute:
		p.recordFirstError(to.offset, `the window is empty: write "00:00-24:00" for the whole day`)
	case e.endMinute < e.startMinute:
		e.endMinute += 24 * 60
	}
}

// parseTimeOfDay parses HH:MM as minutes since midnight, up to maxValue.
func (p *excludeParser) parseTimeOfDay(t token, maxValue int) int {
	h, m, ok := strings.Cut(t.text, ":")
	hour, _ := strconv.Atoi(h)
	minute, _ := strconv.Atoi(m)
	if !ok || len(h) != 2 || len(m) != 2 || !isDigits(h) || !isDigits(m) || minute > 59 || hour*60+minute > maxValue {
		limit := "23:59"
		if maxValue == 24*60 {
			limit = "24:00"
		}
		p.recordFirstError(t.offset, `%s is no time of the day: write hours and minutes from 00:00 to %s`, quoteTruncated(t.text), limit)
	}
	return hour*60 + minute
}
