package expression

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // fallback for machines that have no zone data

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// layoutsByDirective maps the directives of a time format to layouts of package time.
var layoutsByDirective = map[byte]string{
	'Y': "2006", 'y': "06", 'm': "01", 'd': "02", 'j': "002", 'H': "15", 'I': "03", 'M': "04", 'S': "05", 'p': "PM",
	'b': "Jan", 'B': "January", 'a': "Mon", 'A': "Monday", 'z': "-0700", 'F': "2006-01-02", 'T': "15:04:05",
}

// isMachineZone reports whether a zone name refers to the machine's own configuration, which can
// differ between nodes.
func isMachineZone(name string) bool { return name == "Local" || name == "localtime" }

func unknownZoneError(name ref.Val) ref.Val {
	return types.NewErr(`%q is not a known time zone; use an IANA name such as "Europe/Berlin", or an offset such as "+01:00"`,
		valueExcerpt(name))
}

func toTimestamp(t time.Time) ref.Val {
	t = t.UTC()
	if t.Year() < 1 || t.Year() > 9999 {
		return types.NewErr("the year %d is out of range; a timestamp must be in the years 1 to 9999", t.Year())
	}
	return types.Timestamp{Time: t}
}

// celTimePart implements getHours() and similar functions.
func celTimePart(c call) ref.Val {
	if name, ok := c.args[len(c.args)-1].(types.String); ok && isMachineZone(string(name)) {
		return unknownZoneError(name)
	}
	return c.callBuiltin()
}

// expandTimeFormat replaces each directive in a time format, such as %Y, with the string that expand
// returns for the directive's letter. If expand returns "", the directive is unsupported, and
// expandTimeFormat returns a CEL error value.
func (c call) expandTimeFormat(format string, expand func(directive byte) string) (string, ref.Val) {
	var b strings.Builder
	for {
		literal, rest, found := strings.Cut(format, "%")
		b.WriteString(literal)
		if !found {
			return b.String(), nil
		}

		piece := ""
		if strings.HasPrefix(rest, "%") {
			piece = "%"
		} else if rest != "" {
			piece = expand(rest[0])
		}
		if piece == "" {
			return "", types.NewErr("%s() does not support %%%.1s; use directives such as %%Y-%%m-%%d %%H:%%M:%%S",
				c.node.name, rest)
		}
		b.WriteString(piece)
		format = rest[1:]
	}
}

func celFormatTime(c call, zone *time.Location) ref.Val {
	t := c.args[0].(types.Timestamp).In(zone)
	text, err := c.expandTimeFormat(c.stringArg(1), func(directive byte) string {
		year, week := t.ISOWeek()
		switch directive {
		case 'G':
			return strconv.Itoa(year)
		case 'V':
			return fmt.Sprintf("%02d", week)
		case 'L':
			return fmt.Sprintf("%03d", t.Nanosecond()/1e6)
		case 'Z':
			return t.Format("MST")
		}
		return t.Format(layoutsByDirective[directive])
	})
	if err != nil {
		return err
	}
	return types.String(text)
}

func celParseTime(c call, zone *time.Location) ref.Val {
	layout, err := c.expandTimeFormat(c.stringArg(1), func(directive byte) string { return layoutsByDirective[directive] })
	if err != nil {
		return err
	}

	// Reject a format whose literal text looks like part of a Go time layout, such as "Jan" or "1".
	// Package time cannot escape such text.
	//
	// To detect it, format a test time twice: once with the whole layout, and once directive by
	// directive. The results differ if Go interpreted any literal text. The test time differs from
	// Go's reference time in every field.
	probe := time.Date(1987, 11, 28, 9, 48, 37, 123456789, time.UTC)
	want, _ := c.expandTimeFormat(c.stringArg(1), func(d byte) string { return probe.Format(layoutsByDirective[d]) })
	if probe.Format(layout) != want {
		return types.NewErr("parseTime() cannot use the literal text in the format %q; remove the literal text, such as digits or month names, from both the format and the time string",
			valueExcerpt(c.args[1]))
	}

	t, parseErr := time.ParseInLocation(layout, c.stringArg(0), zone)
	if parseErr != nil {
		return types.NewErr("parseTime(): %q is not a valid time in the format %q",
			valueExcerpt(c.args[0]), valueExcerpt(c.args[1]))
	}
	return toTimestamp(t)
}

// celAddDate adds years, months and days to a time in the given zone. Unlike time.Time.AddDate, it does not
// overflow into the following month: January 31 plus one month is the last day of February.
func celAddDate(c call, zone *time.Location) ref.Val {
	const maxAmount = 4_000_000 // more than the number of days in the range of a timestamp
	var amounts [3]int
	for i, arg := range c.args[1:4] {
		n, ok := arg.(types.Int)
		if !ok || n < -maxAmount || n > maxAmount {
			return types.NewErr("addDate() requires integers from -%d to %[1]d, not %s", maxAmount, valueExcerpt(arg))
		}
		amounts[i] = int(n)
	}

	// Do not rebuild an unchanged time from its date and time of day. When daylight saving time ends, an hour
	// occurs twice, and time.Date could pick the other occurrence.
	if amounts == [3]int{} {
		return c.args[0]
	}

	t := c.args[0].(types.Timestamp).In(zone)
	years := amounts[0]
	months := amounts[1]
	days := amounts[2]
	// Day 0 of a month is the last day of the month before it.
	monthEnd := time.Date(t.Year()+years, t.Month()+time.Month(months)+1, 0, 0, 0, 0, 0, time.UTC)
	day := min(t.Day(), monthEnd.Day()) + days
	return toTimestamp(time.Date(monthEnd.Year(), monthEnd.Month(), day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone))
}

func celStartOf(c call, zone *time.Location) ref.Val {
	t := c.args[0].(types.Timestamp).In(zone)
	year, month, day := t.Date()
	switch c.stringArg(1) {
	case "hour":
		sinceHour := time.Duration(t.Minute()*60+t.Second())*time.Second + time.Duration(t.Nanosecond())
		return toTimestamp(t.Add(-sinceHour))
	case "day":
	case "week":
		day -= (int(t.Weekday()) + 6) % 7 // weeks start on Monday
	case "month":
		day = 1
	case "year":
		month, day = time.January, 1
	default:
		return types.NewErr("startOf(%q): the unit must be hour, day, week, month or year", valueExcerpt(c.args[1]))
	}

	start := time.Date(year, month, day, 0, 0, 0, 0, zone)
	if start.Hour() == 23 {
		// A clock change skipped midnight, and time.Date fell back to the previous day. The day really
		// starts at the clock change.
		_, start = start.ZoneBounds()
	}
	return toTimestamp(start)
}

// withTimeZone adapts a function whose argument i is an optional time zone. The default is UTC.
func withTimeZone(i int, f func(call, *time.Location) ref.Val) func(call) ref.Val {
	return func(c call) ref.Val {
		if i >= len(c.args) {
			return f(c, time.UTC)
		}

		name := c.stringArg(i)
		if t, err := time.ParseInLocation("-07:00", name, time.UTC); err == nil {
			return f(c, t.Location())
		}
		zone, err := time.LoadLocation(name)
		if err != nil || isMachineZone(name) {
			return unknownZoneError(c.args[i])
		}
		return f(c, zone)
	}
}
