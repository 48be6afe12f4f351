package crondialect

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

var (
	weekdayNames = []string{"SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"}

	// numberPattern matches a number together with any / or # before it. A step or an occurrence then
	// fails to parse as a number, which tells it apart from a weekday.
	numberPattern = lazyregexp.New(`[/#]?\d+`)
	hashPattern   = lazyregexp.New(`\bH\b`)
	yearsPattern  = lazyregexp.New(`^(\*|\d{4})[-,/\d]*$`)
)

// fields is a cron expression in upper case. clock holds the optional second, the minute and the hour.
type fields struct{ clock, day, month, weekday string }

// splitFields converts five or six words to fields. The last three are the day, month and weekday.
func splitFields(words []string) fields {
	words = strings.Split(strings.ToUpper(strings.Join(words, " ")), " ")
	n := len(words)
	return fields{clock: strings.Join(words[:n-3], " "), day: words[n-3], month: words[n-2], weekday: words[n-1]}
}

func (f fields) hasSeconds() bool { return strings.Count(f.clock, " ") == 2 }

// String omits what Orrery does not need: question marks, and a second of 0.
func (f fields) String() string {
	if f.hasSeconds() {
		f.clock = strings.TrimPrefix(f.clock, "0 ")
	}
	return strings.ReplaceAll(strings.Join([]string{f.clock, f.day, f.month, f.weekday}, " "), "?", "*")
}

func (f fields) withDays(day, weekday string) fields {
	f.day, f.weekday = day, weekday
	return f
}

func (f fields) reading(condition string) reading {
	return reading{condition: condition, expressions: []string{f.String()}}
}

func isWildcard(field string) bool { return field == "*" || field == "?" }

// readings returns the meanings of f in Orrery and in the schedulers that its syntax points to.
func (f fields) readings() []reading {
	hasQuartzLetters := strings.ContainsAny(f.day, "LW") || strings.ContainsAny(f.weekday, "L#")
	switch {
	case isWildcard(f.weekday): // every ambiguity involves the weekday field
	case !isWildcard(f.day) && f.hasSeconds():
		return f.dayReadings("Spring, NCRONTAB and node-cron")
	case !isWildcard(f.day) && hashPattern().MatchString(f.String()):
		return f.dayReadings("Jenkins")
	case f.day == "?":
		return f.weekdayReadings("Quartz and AWS")
	case !f.hasSeconds() && hasQuartzLetters:
		return f.weekdayReadings("Cloudflare and Quartz")
	}
	return []reading{f.reading("")}
}

// weekdayReadings returns a reading for each way to number the weekdays, or one if they agree.
func (f fields) weekdayReadings(sundayFirstSchedulers string) []reading {
	theirs, ours := f.nameWeekdays(time.Sunday), f.nameWeekdays(time.Monday)
	if canonical(theirs.String()) == canonical(ours.String()) {
		return []reading{f.reading("")}
	}
	return []reading{
		theirs.reading("if weekday 1 is Sunday, as in " + sundayFirstSchedulers),
		ours.reading("if it is Monday, as in cron and Spring"),
	}
}

// nameWeekdays replaces the numbers 1 to 7 by names, counting from dayOne. It changes nothing if the field
// has a 0 or a hashed value, because no scheduler in which 1 is Sunday accepts those.
func (f fields) nameWeekdays(dayOne time.Weekday) fields {
	valid := !isHashed(f.weekday)
	named := numberPattern().ReplaceAllStringFunc(f.weekday, func(number string) string {
		n, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			return number // a step or an occurrence, such as /2 or #3
		}
		valid = valid && n >= 1 && n <= 7
		daysAfterDayOne := int(n) - 1
		return weekdayNames[(int(dayOne)+daysAfterDayOne+7)%7] // adding 7 keeps the index valid if n is 0
	})
	if valid {
		f.weekday = named
	}
	return f
}

func isHashed(field string) bool {
	return hashPattern().MatchString(field) || strings.Contains(field, "~")
}

// dayReadings returns a reading for each way to combine the two day fields, or one if they agree.
func (f fields) dayReadings(schedulersNeedingBoth string) []reading {
	both := f.onBothDays()
	matchesEveryDay := len(both.settings) == 0 && slices.Contains(both.expressions, f.withDays("*", "*").String())
	if matchesEveryDay {
		return []reading{both}
	}

	both.condition = "if both day fields must match, as in " + schedulersNeedingBoth
	either := reading{
		condition: "if either may match, as in cron",
		expressions: []string{
			f.withDays(f.day, "*").String(),
			f.withDays("*", f.weekday).nameWeekdays(time.Monday).String(),
		},
	}
	return []reading{both, either}
}

// onBothDays returns the reading in which a date must match both day fields.
func (f fields) onBothDays() reading {
	// Normalize the day field by passing it through an otherwise fixed expression.
	daysOnly := canonical("0 0 " + f.day + " * *")
	days := strings.TrimSuffix(strings.TrimPrefix(daysOnly, "0 0 "), " * *")
	if days == "1-31" {
		f.day = "*"
	}

	included, excluded := partitionWeekdays(f.weekday)
	// If the days are the nth week of the month, each weekday becomes its nth occurrence, as in MON#2.
	week := slices.Index([]string{"1-7", "8-14", "15-21", "22-28", "29-31"}, days) + 1
	switch {
	case len(included) == len(weekdayNames):
		return f.withDays(f.day, "*").reading("")
	case isWildcard(f.day):
		return f.nameWeekdays(time.Monday).reading("")
	case len(included) == 0:
		return reading{}
	case week > 0:
		nth := "#" + strconv.Itoa(week)
		return f.withDays("*", strings.Join(included, nth+",")+nth).reading("")
	}

	// No single expression matches both fields, so keep the day field and exclude the other weekdays.
	r := f.withDays(f.day, "*").reading("")
	r.settings = []string{fmt.Sprintf("exclude to %q", strings.ToLower(strings.Join(excluded, ",")))}
	return r
}

// partitionWeekdays returns the names of the days that a field does and does not match. It returns
// nothing unless the field is a plain set of weekdays.
func partitionWeekdays(field string) (included, excluded []string) {
	rule, err := cron.New(cron.Config{Expressions: []string{"0 12 * * " + field}})
	if err != nil || isHashed(field) || strings.ContainsAny(field, "L#") {
		return nil, nil
	}

	// Test each day of an arbitrary week. The rule fires at noon, so it matches a day if its first tick
	// after that day's midnight falls on the same weekday.
	sunday := time.Date(2023, 1, 1, 0, 0, 0, 0, time.UTC)
	for i, name := range weekdayNames {
		if next, _ := rule.Next(sunday.AddDate(0, 0, i)); int(next.Weekday()) == i {
			included = append(included, name)
		} else {
			excluded = append(excluded, name)
		}
	}
	return included, excluded
}

// readWithYear reads five or six fields and a year. Quartz and AWS allow only one of the day fields.
func readWithYear(words []string) []reading {
	f := splitFields(words[:len(words)-1])
	years := words[len(words)-1]
	hasBothDayFields := !isWildcard(f.day) && !isWildcard(f.weekday)
	if !yearsPattern().MatchString(years) || hasBothDayFields {
		return nil
	}

	if f.weekday == "L" {
		f.weekday = "SAT"
	}
	if f.day == "?" { // only Quartz and AWS have both this and a year
		f = f.nameWeekdays(time.Sunday)
	}

	readings := f.weekdayReadings("Quartz and AWS")
	for i := range readings {
		readings[i].limitToYears(years)
	}
	return readings
}

// limitToYears adds the settings that restrict r to a year field. A single year or a range becomes exact
// start and end times. For a list or a step, it only names the settings to use.
func (r *reading) limitToYears(years string) {
	from, through, isRange := strings.Cut(years, "-")
	if !isRange {
		through = from
	}

	last, err := strconv.Atoi(through)
	switch {
	case years == "*":
	case err == nil && len(from) == len("2006"):
		r.settings = append(r.settings, fmt.Sprintf("start to %s-01-01T00:00:00Z and end to %d-01-01T00:00:00Z", from, last+1))
	default:
		r.settings = append(r.settings, "start, end and exclude to select the years "+years)
	}
}
