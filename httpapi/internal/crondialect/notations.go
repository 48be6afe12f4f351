package crondialect

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

var (
	awsRatePattern = lazyregexp.New(`^(\d+) (minute|hour|day)s?$`)
	// pythonArgumentPattern captures an optional keyword, and a string, a list or a number.
	pythonArgumentPattern = lazyregexp.New(`(?:(\w+)=)?('[^']*'|"[^"]*"|\[[^]]*]|\d+)(?:,|$)`)
	longWeekdayPattern    = lazyregexp.New(`(?i)\b(sun|mon|tue|wed|thu|fri|sat)[a-z]*day\b`)
	leadingZeroPattern    = lazyregexp.New(`\b0(\d)\b`)
	// calendarEventPattern matches a systemd calendar event that is followed by a space.
	calendarEventPattern = lazyregexp.New(`^(?:(?P<weekday>(?i:(?:sun|mon|tue|wed|thu|fri|sat)[-.,]*)+) )?` +
		`(?:(?:(?P<year>[*\d.,/]+)-)?(?P<month>[*\d.,/]+)(?:-(?P<day>[*\d.,/]+)|~(?P<last>1)) )?` +
		`(?:(?P<hour>[*\d.,/]+):(?P<minute>[*\d.,/]+)(?::(?P<second>[*\d.,/]+))? )?` +
		`(?:(?P<zone>UTC|[A-Z]\w+/\S+) )?$`)

	systemdShorthands = map[string]string{
		"minutely": "*:*", "hourly": "*:0", "daily": "0:0", "weekly": "Mon", "monthly": "*-1",
		"quarterly": "1,4,7,10-1", "semiannually": "1,7-1", "yearly": "1-1", "annually": "1-1",
	}
)

// cutCall returns the arguments of "function(arguments)". It returns any other text unchanged.
func cutCall(text, function string) (arguments string, ok bool) {
	if !strings.HasPrefix(text, function+"(") || !strings.HasSuffix(text, ")") {
		return text, false
	}
	return strings.TrimSpace(text[len(function)+1 : len(text)-1]), true
}

// readAWS reads rate(), at() and cron(). It recognizes the fields of cron() without the parentheses by
// a question mark where Orrery has the hour or the month, or by a year.
func readAWS(text string) []reading {
	if at, ok := cutCall(text, "at"); ok {
		return []reading{{expressions: []string{"@at " + at}}}
	}

	rate, isRate := cutCall(text, "rate")
	if m := awsRatePattern().FindStringSubmatch(rate); isRate && m != nil {
		count, unitInitial := m[1], m[2][:1]
		return []reading{{expressions: []string{"@every " + count + unitInitial}}}
	}

	text, isCron := cutCall(text, "cron")
	words := strings.Fields(text)
	hasBareFields := len(words) == 6 && (words[2] == "?" || words[4] == "?" || strings.HasPrefix(words[5], "20"))
	hasWrappedFields := isCron && (len(words) == 6 || len(words) == 7)
	if hasBareFields || hasWrappedFields {
		return readWithYear(words)
	}
	return nil
}

// readCelery reads a call of crontab() whose arguments are literals.
func readCelery(text string) []reading {
	arguments, ok := cutCall(strings.ReplaceAll(text, " ", ""), "crontab")
	if !ok || pythonArgumentPattern().ReplaceAllString(arguments, "") != "" {
		return nil
	}

	parameters := []string{"minute", "hour", "day_of_week", "day_of_month", "month_of_year"}
	values := slices.Repeat([]string{"*"}, len(parameters))
	for i, m := range pythonArgumentPattern().FindAllStringSubmatch(arguments, -1) {
		keyword, literal := m[1], m[2]
		if keyword != "" {
			// A keyword argument names its parameter, whereas any other is identified by its position.
			i = slices.Index(parameters, keyword)
		}
		if i < 0 || i >= len(values) {
			return nil
		}
		values[i] = longWeekdayPattern().ReplaceAllString(strings.Trim(literal, `'"[]`), "$1")
	}

	minute := values[0]
	hour := values[1]
	weekday := values[2]
	day := values[3]
	month := values[4]
	return []reading{splitFields([]string{minute, hour, day, month, weekday}).onBothDays()}
}

// readSystemd reads the value of a timer's OnCalendar setting.
func readSystemd(text string) []reading {
	text = strings.TrimPrefix(text, "OnCalendar=")
	first, _, _ := strings.Cut(text, " ")
	text = cmp.Or(systemdShorthands[first], first) + text[len(first):]
	text = longWeekdayPattern().ReplaceAllString(text, "$1")
	text = leadingZeroPattern().ReplaceAllString(text, "$1")

	match := calendarEventPattern().FindStringSubmatch(text + " ")
	if match == nil {
		return nil
	}

	part := func(name, fallback string) string {
		value := strings.TrimSuffix(match[calendarEventPattern().SubexpIndex(name)], ",")
		return cmp.Or(strings.ReplaceAll(value, "..", "-"), fallback)
	}

	f := splitFields([]string{
		part("second", "0"), part("minute", "0"), part("hour", "0"),
		part("day", "*"), part("month", "*"), part("weekday", "*"),
	})
	if part("last", "") != "" {
		f.day = "L"
	}

	r := f.onBothDays()
	r.limitToYears(part("year", "*"))
	if zone := part("zone", ""); zone != "" {
		r.settings = append(r.settings, "timezone to "+zone)
	}
	return []reading{r}
}
