package cron

import (
	"fmt"
	"strconv"
	"strings"
)

// fieldSpec describes the values that one field of a cron expression accepts.
type fieldSpec struct {
	displayName        string
	minValue, maxValue int
	// maxLiteral is the highest number accepted in the input. It exceeds maxValue only for the day
	// of the week, where 7 also means Sunday.
	maxLiteral int
	// maxHashedValue is the highest value that a bare "H" in this field can resolve to. "H" stands
	// for a value that is derived from a hash.
	maxHashedValue int
	valueNames     []string
	// hashSalt is mixed into the hash for "H" (a value derived from Config.HashKey), so that each
	// field gets an independent value. Never change a salt, because that would change when existing
	// schedules fire.
	hashSalt byte
}

var (
	monthNames   = []string{"JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"}
	weekdayNames = []string{"SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"}

	secondFieldSpec = fieldSpec{
		displayName:    "second",
		maxValue:       59,
		maxLiteral:     59,
		maxHashedValue: 59,
		hashSalt:       's',
	}
	minuteFieldSpec = fieldSpec{
		displayName:    "minute",
		maxValue:       59,
		maxLiteral:     59,
		maxHashedValue: 59,
		hashSalt:       'm',
	}
	hourFieldSpec = fieldSpec{
		displayName:    "hour",
		maxValue:       23,
		maxLiteral:     23,
		maxHashedValue: 23,
		hashSalt:       'h',
	}
	dayOfMonthFieldSpec = fieldSpec{
		displayName:    "day of the month",
		minValue:       1,
		maxValue:       31,
		maxLiteral:     31,
		maxHashedValue: 28, // the last day that every month has
		hashSalt:       'd',
	}
	monthFieldSpec = fieldSpec{
		displayName:    "month",
		minValue:       1,
		maxValue:       12,
		maxLiteral:     12,
		maxHashedValue: 12,
		valueNames:     monthNames,
		hashSalt:       'M',
	}
	weekdayFieldSpec = fieldSpec{
		displayName:    "day of the week",
		maxValue:       6,
		maxLiteral:     7,
		maxHashedValue: 6,
		valueNames:     weekdayNames,
		hashSalt:       'w',
	}
)

// forEachListItem calls the given function for every comma-separated item of t. It records an error
// for an empty item.
func (p *parser) forEachListItem(t token, each func(token)) {
	for more := true; more; {
		var item token
		item, t, more = t.cut(",")
		if item.text == "" {
			p.addError(item.offset, "the list has an empty item; remove the extra comma")
			continue
		}
		each(item)
	}
}

// parseFieldBits parses a field that has no L, W or # syntax and returns its values as a bit set.
func (p *parser) parseFieldBits(spec *fieldSpec, t token) (set uint64) {
	p.forEachListItem(t, func(item token) { set |= p.parseItem(spec, item) })
	return set
}

// parseDayOfMonth parses the day-of-month field, including L and W items.
func (p *parser) parseDayOfMonth(t token) (field dayOfMonthField) {
	if t.text == "*" || t.text == "?" {
		field.wildcard = true
		return field
	}

	p.forEachListItem(t, func(item token) {
		upper := strings.ToUpper(item.text)
		switch {
		case upper == "L":
			field.offsetsFromLastDay |= 1
		case upper == "LW":
			field.nearestWorkdaysFromLast |= 1
		case strings.HasPrefix(upper, "L-"):
			offsetText := item.text[len("L-"):]
			set := &field.offsetsFromLastDay
			if strings.HasSuffix(upper, "W") {
				offsetText = offsetText[:len(offsetText)-1]
				set = &field.nearestWorkdaysFromLast
			}
			if n, ok := p.parseNumber(item.offset+len("L-"), offsetText, 1, 30, "offset from the last day"); ok {
				*set |= 1 << n
			}
		case strings.HasSuffix(upper, "W"):
			if n, ok := p.parseNumber(item.offset, item.text[:len(item.text)-1], 1, 31, "day of the month"); ok {
				field.nearestWorkdays |= 1 << n
			}
		default:
			set := uint32(p.parseItem(&dayOfMonthFieldSpec, item))
			field.dayBits |= set
			if isSingleDay := set&(set-1) == 0; isSingleDay {
				field.singleDayBits |= set
			}
		}
	})
	return field
}

// parseDayOfWeek parses the day-of-week field, including L and # items.
func (p *parser) parseDayOfWeek(t token) (field dayOfWeekField) {
	if t.text == "*" || t.text == "?" {
		field.wildcard = true
		return field
	}

	p.forEachListItem(t, func(item token) {
		before, after, isNth := item.cut("#")
		last := len(item.text) - 1
		switch {
		case isNth:
			day, ok := p.parseValue(&weekdayFieldSpec, before)
			n, valid := p.parseNumber(after.offset, after.text, 1, 5, "occurrence number")
			if ok && valid {
				field.nthWeekdayBits |= 1 << (8*(day%7) + n)
			}
		case strings.EqualFold(item.text, "L"):
			p.addError(item.offset,
				"L must follow a day of the week; use FRIL for the last Friday of the month, or SAT for every Saturday")
		case strings.EqualFold(item.text[last:], "L"):
			if day, ok := p.parseValue(&weekdayFieldSpec, token{item.text[:last], item.offset}); ok {
				field.lastWeekdaysOfMonth |= 1 << (day % 7)
			}
		default:
			field.weekdays |= weekdaySet(p.parseItem(&weekdayFieldSpec, item))
		}
	})
	return field
}

// parseItem parses one list item and returns its values as a bit set. An item is "*", a value, a
// range or a hashed value (H or ~), with an optional step.
func (p *parser) parseItem(spec *fieldSpec, item token) uint64 {
	base, step, stepped := item.cut("/")
	isH := strings.HasPrefix(strings.ToUpper(base.text), "H")
	from, to, hasTilde := base.cut("~")

	var lo, hi int
	var ok bool
	switch {
	case isH:
		lo, hi, ok = p.parseHashRange(spec, base)
	case hasTilde:
		lo, hi, ok = p.parseBounds(spec, from, to)
	default:
		lo, hi, ok = p.parsePlainRange(spec, base, stepped)
	}
	if !ok {
		return 0
	}

	size := hi - lo + 1
	if hi < lo { // the range wraps around the end of the week
		size += 7
	}
	stride := 1
	if stepped {
		stride, ok = p.parseStep(spec, step, size)
		if !ok {
			return 0
		}
	}

	// The hash chooses where within the first stride the values start.
	if isH || hasTilde {
		if !stepped {
			stride = size // a plain H, with no "/step", selects a single value from the range
		}
		lo += int(saltedHash(p.hashKey, spec.hashSalt) % uint64(stride))
		size = hi - lo + 1
	}

	var set uint64
	for n := 0; n < size; n += stride {
		value := lo + n
		// Only weekdays can exceed the maximum: 7 is Sunday, and a range such as FRI-MON continues into the next week.
		if value > spec.maxValue {
			value -= 7
		}
		set |= 1 << value
	}
	return set
}

// parsePlainRange parses "*", a value or a range. A value that has a step, as in "5/10", starts a range
// that extends to the field's maximum. For weekdays, hi may be less than lo.
func (p *parser) parsePlainRange(spec *fieldSpec, t token, stepped bool) (lo, hi int, ok bool) {
	if t.text == "*" {
		return spec.minValue, spec.maxValue, true
	}
	if t.text == "?" {
		p.addError(t.offset, `"?" is allowed only by itself, in the day-of-month or day-of-week field; use "*" instead`)
		return 0, 0, false
	}

	from, to, ranged := t.cut("-")
	lo, ok = p.parseValue(spec, from)
	if !ok {
		return 0, 0, false
	}
	if !ranged {
		if stepped {
			return lo % (spec.maxValue + 1), spec.maxValue, true // the modulo turns weekday 7 into 0
		}
		return lo, lo, true
	}

	hi, ok = p.parseValue(spec, to)
	if !ok {
		return 0, 0, false
	}
	if spec == &weekdayFieldSpec {
		// Weekday ranges may wrap around, as in FRI-MON, SAT-SUN and 5-7.
		if lo == 7 {
			lo = 0
			hi %= 7
		}
		return lo, hi, true
	}
	if lo > hi {
		p.addError(t.offset, "the range %s starts after it ends; use %s,%s to wrap around",
			t.text, spec.formatRange(lo, spec.maxValue), spec.formatRange(spec.minValue, hi))
		return 0, 0, false
	}
	return lo, hi, true
}

// parseHashRange parses "H" or "H(lo-hi)". An H stands for a value that is derived from a hash.
// parseHashRange returns the range that the value must be in.
func (p *parser) parseHashRange(spec *fieldSpec, t token) (lo, hi int, ok bool) {
	inner := token{t.text[1:], t.offset + 1}
	if inner.text == "" {
		return spec.minValue, spec.maxHashedValue, true
	}
	isParenthesized := strings.HasPrefix(inner.text, "(") && strings.HasSuffix(inner.text, ")")
	if !isParenthesized {
		p.addError(t.offset, "invalid %s %s; use a form such as H, H(%d-%d) or H/%d",
			spec.displayName, quoteTruncated(t.text), spec.minValue, spec.maxHashedValue, spec.minValue+2)
		return 0, 0, false
	}

	from, to, ranged := token{inner.text[1 : len(inner.text)-1], inner.offset + 1}.cut("-")
	if !ranged {
		p.addError(from.offset, "invalid range %s for H; use a form such as H(%d-%d)",
			quoteTruncated(from.text), spec.minValue, spec.maxHashedValue)
		return 0, 0, false
	}
	if from.text == "" || to.text == "" {
		p.addError(from.offset, "the range for H needs a start and an end; use a form such as H(%d-%d)",
			spec.minValue, spec.maxHashedValue)
		return 0, 0, false
	}
	return p.parseBounds(spec, from, to)
}

// parseBounds parses the start and end of a hashed range such as "H(10-20)" or "10~20". The start
// must not be greater than the end.
//
// An omitted start or end defaults to the field's minimum or maximum. If both are omitted, the range is
// that of a bare "H".
func (p *parser) parseBounds(spec *fieldSpec, from, to token) (int, int, bool) {
	if from.text == "" && to.text == "" {
		return spec.minValue, spec.maxHashedValue, true
	}

	lo := spec.minValue
	hi := spec.maxValue
	ok := true
	if from.text != "" {
		lo, ok = p.parseValue(spec, from)
	}

	if to.text != "" && ok {
		hi, ok = p.parseValue(spec, to)
	}
	if ok && lo > hi {
		p.addError(from.offset, "the range start %s is greater than its end %s; swap them", from.text, to.text)
		ok = false
	}
	return lo, hi, ok
}

func (f *fieldSpec) formatRange(lo, hi int) string {
	if lo == hi {
		return f.formatValue(lo)
	}
	return f.formatValue(lo) + "-" + f.formatValue(hi)
}

// formatValue returns the name of v, such as "JAN", if the field has names, and its number
// otherwise.
func (f *fieldSpec) formatValue(v int) string {
	if f.valueNames != nil {
		return f.valueNames[(v-f.minValue)%len(f.valueNames)]
	}
	return strconv.Itoa(v)
}

// parseStep parses the step after a slash. The size argument is the number of values in the range
// that the step applies to.
func (p *parser) parseStep(spec *fieldSpec, t token, size int) (int, bool) {
	step, err := strconv.Atoi(t.text)
	maxStep := max(1, size-1) // a larger step would match only the first value
	switch {
	case err != nil || !isDigits(t.text):
		p.addError(t.offset, "invalid step %s; use a number from 1 to %d", quoteTruncated(t.text), maxStep)
	case step == 0:
		p.addError(t.offset, "the step cannot be 0; use a number from 1 to %d", maxStep)
	case step > maxStep:
		hint := ""
		if spec == &weekdayFieldSpec && step < len(ordinals) {
			hint = fmt.Sprintf("; for the %s Friday of the month, use FRI#%d", ordinals[step], step)
		}
		p.addError(t.offset, "step %d is too large for a range of %s and would match only the first value; "+
			"use a step of at most %d, or an interval such as \"@every %s\"%s",
			step, pluralize(size, spec.displayName), maxStep, spec.formatAsDuration(step), hint)
	default:
		return step, true
	}
	return 0, false
}

// formatAsDuration formats n units of the field as an "@every" duration. A month counts as 30 days.
func (f *fieldSpec) formatAsDuration(n int) string {
	switch f {
	case &secondFieldSpec:
		return fmt.Sprintf("%ds", n)
	case &minuteFieldSpec:
		return fmt.Sprintf("%dm", n)
	case &hourFieldSpec:
		return fmt.Sprintf("%dh", n)
	case &monthFieldSpec:
		return fmt.Sprintf("%dd", 30*n)
	}
	return fmt.Sprintf("%dd", n)
}

// parseValue parses a number, or the name of a month or weekday.
func (p *parser) parseValue(spec *fieldSpec, t token) (int, bool) {
	if isDigits(t.text) {
		return p.parseNumber(t.offset, t.text, spec.minValue, spec.maxLiteral, spec.displayName)
	}
	for i, name := range spec.valueNames {
		if strings.EqualFold(name, t.text) {
			return spec.minValue + i, true
		}
	}

	if t.text == "" {
		p.addError(t.offset, "missing %s; use %s", spec.displayName, spec.describeAllowed())
		return 0, false
	}
	hint := spec.suggestName(t.text, spec.describeAllowed())
	p.addError(t.offset, "invalid %s %s%s", spec.displayName, quoteTruncated(t.text), hint)
	return 0, false
}

// suggestName returns the hint to append to the error for an unknown month or weekday name. The
// hint suggests a similar name if there is one, such as "; use MON" for "Monday". Otherwise it is
// "; use " followed by the given description of the allowed values.
func (f *fieldSpec) suggestName(word, allowed string) string {
	if len(word) > 3 {
		for _, name := range f.valueNames {
			if strings.HasPrefix(strings.ToUpper(word), name) {
				return "; use " + name
			}
		}
	}
	return didYouMean(word, f.valueNames, "; use "+allowed)
}

// describeAllowed describes the field's valid values for an error message.
func (f *fieldSpec) describeAllowed() string {
	if f.valueNames == nil {
		return fmt.Sprintf("a number from %d to %d", f.minValue, f.maxValue)
	}
	return fmt.Sprintf("a name from %s to %s or a number from %d to %d",
		f.valueNames[0], f.valueNames[len(f.valueNames)-1], f.minValue, f.maxLiteral)
}

// parseNumber parses a number from lo to hi inclusive. noun describes the value in error messages.
func (p *parser) parseNumber(offset int, text string, lo, hi int, noun string) (int, bool) {
	n, err := strconv.Atoi(text)
	switch {
	case !isDigits(text):
		p.addError(offset, "invalid %s %s; use a number from %d to %d", noun, quoteTruncated(text), lo, hi)
	case err != nil || n < lo || n > hi:
		p.addError(offset, "the %s must be from %d to %d, not %s", noun, lo, hi, text)
	default:
		return n, true
	}
	return 0, false
}

// isDigits reports whether text consists of one or more ASCII digits.
func isDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }
