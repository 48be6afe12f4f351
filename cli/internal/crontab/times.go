package crontab

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"
)

var shorthands = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
}

// fieldSpec describes the values that a time field accepts.
type fieldSpec struct {
	name        string
	first, last int
	names       []string
}

var (
	minuteSpec = &fieldSpec{name: "minute", last: 59}
	hourSpec   = &fieldSpec{name: "hour", last: 23}
	daySpec    = &fieldSpec{name: "day of the month", first: 1, last: 31}
	monthSpec  = &fieldSpec{
		name:  "month",
		first: 1,
		last:  12,
		names: strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec"),
	}
	weekdaySpec = &fieldSpec{name: "day of the week", last: 7, names: strings.Fields("sun mon tue wed thu fri sat")}
)

// field is a parsed time field. Package cron cannot parse these fields directly, because it treats
// reversed ranges, large steps and wildcards differently.
type field struct {
	spec *fieldSpec
	// values is sorted and has no duplicates. Sunday is always 0.
	values []int
	// star is set if the field's first character is "*". Cron treats such a field as a wildcard when it
	// combines the day fields and when the clock changes.
	star bool
}

type entryTimes struct{ minute, hour, day, month, weekday field }

// cutTimeFields returns an entry's five time fields, expanding a shorthand if necessary.
func cutTimeFields(line string) (fields []string, rest string, err error) {
	if word, after := cutWord(line); strings.HasPrefix(word, "@") {
		if shorthands[word] == "" {
			return nil, "", fmt.Errorf("unknown shorthand %q; use @hourly, @daily, @weekly, @monthly or @yearly", word)
		}
		return strings.Fields(shorthands[word]), after, nil
	}

	fields = make([]string, 5)
	for i := range fields {
		fields[i], line = cutWord(line)
		if fields[i] == "" {
			return nil, "", errors.New("expected NAME=VALUE, or five time fields and a command")
		}
	}
	return fields, line, nil
}

// parseTimes parses five time fields. The seed determines the values of cronie's random ranges.
func (p *fileParser) parseTimes(words []string, seed string) (*entryTimes, error) {
	var fields [5]field
	for i, spec := range []*fieldSpec{minuteSpec, hourSpec, daySpec, monthSpec, weekdaySpec} {
		word := words[i]
		if end := strings.IndexAny(word, "#~"); end > 0 && p.dialect == Debian {
			word = word[:end]
			p.warnf("as in Debian's cron, the %s %q is read as %q", spec.name, words[i], word)
		}

		var values []int
		for item := range strings.SplitSeq(word, ",") {
			more, ok := spec.parseItem(item, p.dialect, seed)
			if !ok {
				return nil, fmt.Errorf("invalid %s %q; use *, N, N-M, */STEP or N-M/STEP with values from %d to %d",
					spec.name, item, spec.first, spec.last)
			}
			if len(more) == 0 {
				p.warnf("as in cron, the reversed range %q matches nothing", item)
			}
			values = append(values, more...)
			slices.Sort(values)
			values = slices.Compact(values)
		}
		fields[i] = field{spec: spec, values: values, star: word[0] == '*'}
	}
	return &entryTimes{fields[0], fields[1], fields[2], fields[3], fields[4]}, nil
}

// parseItem returns the values of one list item. A reversed range is valid, but has no values.
func (s *fieldSpec) parseItem(item string, dialect Dialect, seed string) (values []int, ok bool) {
	base, stepText, stepped := strings.Cut(item, "/")
	step := 1
	if stepped {
		step = parseNumber(stepText)
	}

	var low, high int // a negative bound makes the item invalid
	from, to, isRange := strings.Cut(base, "-")
	switch {
	case base == "*":
		low, high = s.first, s.last
	case isRange:
		low, high = s.parseValue(from), s.parseValue(to)
		if wrapsToZero := low > 0 && high == 0; wrapsToZero && dialect == Cronie && !stepped {
			high = 7 // as in fri-sun
		}
	case stepped: // a step requires a range
		return nil, false
	case dialect == Cronie && strings.Contains(base, "~"):
		low = s.pickValue(base, seed)
		high = low
	default:
		low = s.parseValue(base)
		high = low
	}
	if low < 0 || high < 0 || step < 1 {
		return nil, false
	}

	for v := low; v <= high; v += step {
		values = append(values, v)
	}
	if i := slices.Index(values, 7); i >= 0 && s == weekdaySpec {
		values[i] = 0 // both mean Sunday
	}
	return values, true
}

// pickValue chooses a value from a random range such as "0~30". It returns -1 for an invalid range.
func (s *fieldSpec) pickValue(item, seed string) int {
	from, to, _ := strings.Cut(item, "~")
	low := s.parseValue(cmp.Or(from, strconv.Itoa(s.first)))
	high := s.parseValue(cmp.Or(to, strconv.Itoa(s.last)))
	if low < 0 || high < low {
		return -1
	}
	return low + int(crc32.ChecksumIEEE([]byte(seed+s.name))%uint32(high-low+1))
}

// parseValue parses a number or name. It returns -1 if the field has no such value.
func (s *fieldSpec) parseValue(word string) int {
	if i := slices.Index(s.names, strings.ToLower(word)); i >= 0 {
		return s.first + i
	}
	if n := parseNumber(word); n >= s.first && n <= s.last {
		return n
	}
	return -1
}

// parseNumber returns -1 unless word is an unsigned decimal number.
func parseNumber(word string) int {
	n, err := strconv.ParseUint(word, 10, 30)
	if err != nil {
		return -1
	}
	return int(n)
}

func (f field) matchesAll() bool {
	// Count the names if the field has any, because the weekdays' range of 0 to 7 includes Sunday twice.
	return len(f.values) == cmp.Or(len(f.spec.names), f.spec.last-f.spec.first+1)
}

// String formats the field in Orrery's syntax. It writes evenly spaced values as ranges, and uses "*"
// only if the original field started with one.
func (f field) String() string {
	if f.star && f.matchesAll() {
		return "*"
	}

	var items []string
	for rest := f.values; len(rest) > 0; {
		runLength, step := leadingRun(rest)

		evenlySpaced := runLength == len(f.values) && runLength > 1
		switch {
		case f.star && evenlySpaced && rest[runLength-1]+step > f.spec.last:
			return fmt.Sprintf("*/%d", step)
		case runLength < 3: // too short for a range, so list the first value and look for a run after it
			items = append(items, strconv.Itoa(rest[0]))
			runLength = 1
		case step == 1:
			items = append(items, fmt.Sprintf("%d-%d", rest[0], rest[runLength-1]))
		default:
			items = append(items, fmt.Sprintf("%d-%d/%d", rest[0], rest[runLength-1], step))
		}
		rest = rest[runLength:]
	}
	return strings.Join(items, ",")
}

// leadingRun returns the length and spacing of the evenly spaced run at the start of values.
func leadingRun(values []int) (n, step int) {
	n = 1
	for n < len(values) && (n == 1 || values[n]-values[n-1] == step) {
		step = values[n] - values[n-1]
		n++
	}
	return n, step
}

// needsBothDays reports whether a date must match both day fields. Otherwise, either is sufficient.
func (t *entryTimes) needsBothDays() bool { return t.day.star || t.weekday.star }

// dayExists reports whether a selected day of the month occurs in a selected month.
func (t *entryTimes) dayExists() bool {
	const leapYear = 2000
	return len(t.day.values) > 0 && slices.ContainsFunc(t.month.values, func(month int) bool {
		// Day 0 of the next month is the last day of this one. The values are sorted, so only the first must fit.
		lastDay := time.Date(leapYear, time.Month(month+1), 0, 0, 0, 0, 0, time.UTC).Day()
		return t.day.values[0] <= lastDay
	})
}

func (t *entryTimes) canFire() bool {
	switch {
	case len(t.minute.values) == 0 || len(t.hour.values) == 0 || len(t.month.values) == 0:
		return false
	case t.needsBothDays():
		return t.dayExists() && len(t.weekday.values) > 0
	}
	return t.dayExists() || len(t.weekday.values) > 0
}

// translate returns the expression and exclusions of an equivalent schedule. Call it only if
// canFire returns true.
func (t *entryTimes) translate() (expression string, exclude []string) {
	day, weekday := t.day.String(), cmp.Or(t.weekday.String(), "*")
	if !t.dayExists() {
		day = "*"
	}

	// If both day fields are restricted, Orrery fires when either matches. Where cron requires both, keep
	// only the day of the month in the expression, and exclude the weekdays that were not selected.
	if t.needsBothDays() && day != "*" {
		weekday = "*"
		for i, name := range weekdaySpec.names {
			if !slices.Contains(t.weekday.values, i) {
				exclude = append(exclude, name)
			}
		}
	}
	return fmt.Sprintf("%s %s %s %s %s", t.minute, t.hour, day, t.month, weekday), exclude
}

// differsAtClockChange reports whether the entry selects an hour that is skipped or repeated within a
// year of now, and cron and Orrery disagree on whether the entry follows elapsed time or fixed hours.
func (t *entryTimes) differsAtClockChange(now time.Time) bool {
	elapsedInCron := t.minute.star || t.hour.star
	elapsedInOrrery := t.hour.matchesAll() || strings.HasPrefix(t.minute.String(), "*")
	if elapsedInCron == elapsedInOrrery {
		return false
	}

	for periodStart, end := now, now.AddDate(1, 0, 0); ; {
		_, change := periodStart.ZoneBounds()
		if !change.After(periodStart) || change.After(end) {
			return false
		}

		_, oldOffset := periodStart.Zone()
		_, newOffset := change.Zone()
		// In the smaller of the two offsets, the change falls at the start of the hour that is skipped or repeated.
		hour := change.In(time.FixedZone("", min(oldOffset, newOffset))).Hour()
		if oldOffset != newOffset && slices.Contains(t.hour.values, hour) {
			return true
		}
		periodStart = change
	}
}
