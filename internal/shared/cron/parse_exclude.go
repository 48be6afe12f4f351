package cron

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// parseExclusions parses and compiles Config.Exclude. It returns at most one error for each entry.
func parseExclusions(texts []string) (exclusions, []FieldError) {
	if len(texts) > MaxExclusions {
		return exclusions{}, []FieldError{{
			Field:   FieldExclude,
			Index:   -1,
			Message: fmt.Sprintf("the schedule has %d exclusions; the limit is %d", len(texts), MaxExclusions),
		}}
	}

	var fieldErrs []FieldError
	entries := make([]exclusion, 0, len(texts))
	for i, text := range texts {
		p := parser{text: text, field: FieldExclude, index: i}
		entry := p.parseExclusion()
		if len(p.errors) > 0 {
			fieldErrs = append(fieldErrs, p.errors[0])
			continue
		}
		entries = append(entries, entry)
	}
	return compileExclusions(entries), fieldErrs
}

const exclusionSyntaxHint = `use a date ("2026-12-24"), a date range ("2026-12-24..2027-01-01"), a yearly date ("12-25"), ` +
	`days of the week ("sat,sun") or a time window ("mon-fri 22:00-06:00")`

func (p *parser) parseExclusion() exclusion {
	entry := exclusion{text: textutil.SingleLine(p.text)}
	if len(p.text) > MaxExpressionBytes {
		p.addError(MaxExpressionBytes, "the exclusion is %d bytes long; the limit is %d", len(p.text), MaxExpressionBytes)
		return entry
	}
	words := tokenize(p.text)
	if len(words) == 0 {
		p.addError(0, "the exclusion is empty; %s", exclusionSyntaxHint)
		return entry
	}

	first := words[0]
	isDate := isDigits(first.text[:1])
	if isDate {
		if len(words) > 1 {
			p.addError(words[1].offset, "unexpected %s after the date; remove it", quoteTruncated(words[1].text))
		}
		p.parseDateRange(&entry, first)
		return entry
	}

	entry.weekdays = p.parseWeekdays(first)
	switch {
	case len(words) == 1:
		entry.endMinute = minutesPerDay
	case len(words) > 2:
		p.addError(words[2].offset, "unexpected %s after the time window; remove it", quoteTruncated(words[2].text))
	default:
		p.parseWindow(&entry, words[1])
	}
	return entry
}

// parseDateRange parses a date or a range of dates. Dates without a year recur every year.
func (p *parser) parseDateRange(entry *exclusion, t token) {
	from, to, ranged := t.cut("..")
	if !ranged {
		to = from
	}

	// A time window such as "12:00-13:00" also has one hyphen. It is left to parseDate, whose error explains it.
	isYearly := strings.Count(from.text, "-") == 1 && !strings.Contains(from.text, ":")
	if isYearly {
		entry.yearlyRange = &[2]monthDay{p.parseMonthDay(from), p.parseMonthDay(to)}
		return
	}
	entry.dates = &span{p.parseDate(from), p.parseDate(to) + 1}
	if entry.dates.end <= entry.dates.start {
		p.addError(to.offset, "the end date %s is before the start date %s; swap them", to.text, from.text)
	}
}

func (p *parser) parseDate(t token) int64 {
	d, err := time.Parse(time.DateOnly, t.text)
	if err != nil {
		p.addError(t.offset, "invalid date %s; %s", quoteTruncated(t.text), describeInvalidDate(t.text))
	}
	return d.Unix() / secondsPerDay
}

// describeInvalidDate returns a hint for a date that could not be parsed.
func describeInvalidDate(text string) string {
	if strings.Contains(text, ":") {
		return `a time window must start with days of the week or "*", as in "* 12:00-13:00"`
	}
	if len(text) == len(time.DateOnly) && strings.Count(text, "-") == 2 {
		return "use a date that exists, in the form YYYY-MM-DD"
	}
	return exclusionSyntaxHint
}

func (p *parser) parseMonthDay(t token) monthDay {
	// Parse the date in a leap year, so that 29 February is valid.
	d, err := time.Parse(time.DateOnly, "2000-"+t.text)
	if err != nil {
		p.addError(t.offset, `invalid yearly date %s; use a month and day in the form MM-DD, such as "12-25"`, quoteTruncated(t.text))
		return monthDay{1, 1}
	}
	return monthDay{int(d.Month()), d.Day()}
}

// parseWeekdays parses "*" or a comma-separated list of weekday names and ranges.
func (p *parser) parseWeekdays(t token) (set weekdaySet) {
	if t.text == "*" {
		return allWeekdays
	}
	p.forEachListItem(t, func(item token) {
		from, to, ranged := item.cut("-")
		lo := p.parseWeekday(from)
		hi := lo
		if ranged {
			hi = p.parseWeekday(to)
		}
		// The range may wrap around the end of the week, as in FRI-MON.
		for d := lo; ; d = (d + 1) % 7 {
			set |= 1 << d
			if d == hi {
				break
			}
		}
	})
	return set
}

func (p *parser) parseWeekday(t token) int {
	for i, name := range weekdayNames {
		if strings.EqualFold(name, t.text) {
			return i
		}
	}

	if t.text == "" {
		p.addError(t.offset, "missing day of the week; use a name from SUN to SAT")
		return 0
	}
	hint := weekdayFieldSpec.suggestName(t.text, `a name from SUN to SAT, or "*" for every day`)
	p.addError(t.offset, "invalid day of the week %s%s", quoteTruncated(t.text), hint)
	return 0
}

// parseWindow parses a time window such as "22:00-06:00". A window whose end precedes its start
// continues into the next day.
func (p *parser) parseWindow(entry *exclusion, t token) {
	from, to, ranged := t.cut("-")
	if !ranged {
		p.addError(t.offset, `invalid time window %s; use a start and an end time, such as "12:00-13:00"`, quoteTruncated(t.text))
		return
	}

	entry.startMinute = p.parseTimeOfDay(from, minutesPerDay-1)
	entry.endMinute = p.parseTimeOfDay(to, minutesPerDay)
	switch {
	case entry.startMinute == entry.endMinute:
		p.addError(to.offset, `the time window starts and ends at the same time; use "00:00-24:00" for the whole day`)
	case entry.endMinute < entry.startMinute:
		entry.endMinute += minutesPerDay
	}
}

var timeOfDayPattern = regexp.MustCompile(`^\d\d:[0-5]\d$`)

// parseTimeOfDay parses HH:MM and returns the minutes since midnight. maxValue is the largest valid
// result.
func (p *parser) parseTimeOfDay(t token, maxValue int) int {
	hourText, minuteText, _ := strings.Cut(t.text, ":")
	hour, _ := strconv.Atoi(hourText)
	minute, _ := strconv.Atoi(minuteText)
	if !timeOfDayPattern.MatchString(t.text) || hour*60+minute > maxValue {
		p.addError(t.offset, "invalid time of day %s; use HH:MM from 00:00 to %s", quoteTruncated(t.text), formatMinutes(maxValue))
	}
	return hour*60 + minute
}
