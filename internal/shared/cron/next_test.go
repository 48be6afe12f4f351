package cron

import (
	"strings"
	"testing"
	"time"
)

// offsetTimeLayout includes the UTC offset to distinguish the two occurrences of a repeated hour.
const offsetTimeLayout = "2006-01-02 15:04:05 -0700"

func TestNext(t *testing.T) {
	for _, tt := range []struct {
		name string
		cfg  Config
		from string // RFC 3339
		want string // comma-separated ticks; "never" means that there is no further tick
	}{
		{"every minute", configOf("* * * * *"), "2027-01-01T00:00:30Z", "2027-01-01 00:01:00, 2027-01-01 00:02:00"},
		{"strictly later than a tick", configOf("* * * * *"), "2027-01-01T00:01:00Z", "2027-01-01 00:02:00"},
		{"just before a tick", configOf("* * * * *"), "2027-01-01T00:00:59.999Z", "2027-01-01 00:01:00"},
		{"seconds field", configOf("*/20 * * * * *"), "2027-01-01T00:00:00Z", "2027-01-01 00:00:20, 2027-01-01 00:00:40, 2027-01-01 00:01:00"},
		{"end of the year", configOf("59 59 23 31 12 *"), "2027-01-01T00:00:00Z", "2027-12-31 23:59:59, 2028-12-31 23:59:59"},
		{"lists, ranges and steps", configOf("5,10-12,50/5 3 * * *"), "2027-01-01T00:00:00Z", "2027-01-01 03:05:00, 2027-01-01 03:10:00, 2027-01-01 03:11:00, 2027-01-01 03:12:00, 2027-01-01 03:50:00, 2027-01-01 03:55:00, 2027-01-02 03:05:00"},
		{"names are case-insensitive", configOf("0 0 * jAn-Feb mon"), "2027-01-20T00:00:00Z", "2027-01-25 00:00:00, 2027-02-01 00:00:00"},
		{"0 is Sunday", configOf("0 0 * * 0"), "2027-01-01T00:00:00Z", "2027-01-03 00:00:00, 2027-01-10 00:00:00"},
		{"7 is Sunday", configOf("0 0 * * 7"), "2027-01-01T00:00:00Z", "2027-01-03 00:00:00, 2027-01-10 00:00:00"},
		{"5-7 is Friday to Sunday", configOf("0 0 * * 5-7"), "2027-01-01T00:00:00Z", "2027-01-02 00:00:00, 2027-01-03 00:00:00, 2027-01-08 00:00:00"},
		{"7-1 is Sunday and Monday", configOf("0 0 * * 7-1"), "2027-01-01T00:00:00Z", "2027-01-03 00:00:00, 2027-01-04 00:00:00, 2027-01-10 00:00:00"},
		{"weekday range wraps around", configOf("0 0 * * FRI-MON"), "2027-01-05T00:00:00Z", "2027-01-08 00:00:00, 2027-01-09 00:00:00, 2027-01-10 00:00:00, 2027-01-11 00:00:00, 2027-01-15 00:00:00"},
		{"wrapping weekday range with a step", configOf("0 0 * * FRI-MON/2"), "2027-01-05T00:00:00Z", "2027-01-08 00:00:00, 2027-01-10 00:00:00, 2027-01-15 00:00:00"},
		{"the last day", configOf("0 0 L * *"), "2027-01-31T00:00:00Z", "2027-02-28 00:00:00, 2027-03-31 00:00:00"},
		{"days before the last", configOf("0 0 L-3 * *"), "2028-01-31T00:00:00Z", "2028-02-26 00:00:00, 2028-03-28 00:00:00"},
		{"L-30 matches only 31-day months", configOf("0 0 L-30 * *"), "2027-01-01T00:00:00Z", "2027-03-01 00:00:00, 2027-05-01 00:00:00"},
		{"last weekday of the month", configOf("0 0 LW * *"), "2027-01-01T00:00:00Z", "2027-01-29 00:00:00, 2027-02-26 00:00:00, 2027-03-31 00:00:00"},
		{"weekday nearest to L-3", configOf("0 0 L-3W * *"), "2027-01-01T00:00:00Z", "2027-01-28 00:00:00, 2027-02-25 00:00:00, 2027-03-29 00:00:00"},
		{"L-29W stays in its month", configOf("0 0 L-29w 5,6 *"), "2027-05-02T00:00:00Z", "2027-05-03 00:00:00, 2027-06-01 00:00:00"},
		{"a Saturday moves to Friday, a Sunday to Monday", configOf("0 0 15W 5,8 *"), "2027-01-01T00:00:00Z", "2027-05-14 00:00:00, 2027-08-16 00:00:00"},
		{"Saturday the 1st stays in its month", configOf("0 0 1W * *"), "2027-04-30T00:00:00Z", "2027-05-03 00:00:00, 2027-06-01 00:00:00"},
		{"Sunday the 31st stays in its month", configOf("0 0 31W * *"), "2027-01-01T00:00:00Z", "2027-01-29 00:00:00, 2027-03-31 00:00:00"},
		{"the third Friday", configOf("0 0 * * 5#3"), "2027-01-01T00:00:00Z", "2027-01-15 00:00:00, 2027-02-19 00:00:00"},
		{"fifth Sunday skips months without one", configOf("0 0 ? * SUN#5"), "2027-01-01T00:00:00Z", "2027-01-31 00:00:00, 2027-05-30 00:00:00"},
		{"the last Friday", configOf("0 0 * * 5L"), "2027-01-01T00:00:00Z", "2027-01-29 00:00:00, 2027-02-26 00:00:00"},
		{"special days in a list", configOf("0 0 1,15W,L * *"), "2027-05-01T00:00:00Z", "2027-05-14 00:00:00, 2027-05-31 00:00:00, 2027-06-01 00:00:00"},
		{"either day field", configOf("0 0 13 * FRI"), "2027-08-01T00:00:00Z", "2027-08-06 00:00:00, 2027-08-13 00:00:00, 2027-08-20 00:00:00"},
		{"step counts as a restricted day field", configOf("0 0 */10 * MON"), "2027-01-01T00:00:00Z", "2027-01-04 00:00:00, 2027-01-11 00:00:00, 2027-01-18 00:00:00, 2027-01-21 00:00:00"},
		{"? does not restrict the day", configOf("0 0 ? * MON"), "2027-01-01T00:00:00Z", "2027-01-04 00:00:00, 2027-01-11 00:00:00"},
		{"leap days", configOf("0 0 29 2 *"), "2096-01-01T00:00:00Z", "2096-02-29 00:00:00, 2104-02-29 00:00:00"},
		{"February's fifth Monday, 40 years apart", configOf("0 0 ? 2 MON#5"), "2044-03-01T00:00:00Z", "2072-02-29 00:00:00, 2112-02-29 00:00:00"},
		{"@hourly", configOf("@hourly"), "2027-01-01T00:00:00Z", "2027-01-01 01:00:00, 2027-01-01 02:00:00"},
		{"@daily", configOf("@Daily"), "2027-01-01T00:00:00Z", "2027-01-02 00:00:00"},
		{"@midnight", configOf("@midnight"), "2027-01-01T00:00:00Z", "2027-01-02 00:00:00"},
		{"@weekly", configOf("@weekly"), "2027-01-01T00:00:00Z", "2027-01-03 00:00:00"},
		{"@monthly", configOf("@monthly"), "2027-01-01T00:00:00Z", "2027-02-01 00:00:00"},
		{"@yearly", configOf("@yearly"), "2027-01-01T00:00:00Z", "2028-01-01 00:00:00"},
		{"@annually", configOf("@annually"), "2027-01-01T00:00:00Z", "2028-01-01 00:00:00"},
		{"extra white space", configOf("  0\t 12 *  * * "), "2027-01-01T00:00:00Z", "2027-01-01 12:00:00"},
		{"line breaks", configOf("0 12\r\n* * *\n"), "2027-01-01T00:00:00Z", "2027-01-01 12:00:00"},
		{"several expressions share a tick", configOf("0 */6 * * *", "0 12 * * *", "30 12 * * *"), "2027-01-01T06:00:00Z", "2027-01-01 12:00:00, 2027-01-01 12:30:00, 2027-01-01 18:00:00"},

		{"@every counts from the epoch", configOf("@every 7d"), "1970-01-01T00:00:00Z", "1970-01-08 00:00:00, 1970-01-15 00:00:00"},
		{"@every with days and hours", configOf("@every 1d12h"), "1970-01-01T00:00:00Z", "1970-01-02 12:00:00, 1970-01-04 00:00:00"},
		{"@every from an anchor", Config{Expressions: []string{"@every 90s"}, IntervalAnchor: mustParseTime("2027-01-01T00:00:10Z")}, "2027-01-01T00:00:10Z", "2027-01-01 00:01:40"},
		{"@every from a future anchor, which is its first tick", Config{Expressions: []string{"@every 90s"}, IntervalAnchor: mustParseTime("2027-01-01T00:00:10.5Z")}, "2020-01-01T00:00:00Z", "2027-01-01 00:00:10, 2027-01-01 00:01:40"},
		{"@every from its own anchor", Config{Expressions: []string{"@every 1h from 2027-01-01T00:20:00+01:00"}, IntervalAnchor: mustParseTime("2027-01-01T00:00:10Z")}, "2027-01-01T00:00:00Z", "2027-01-01 00:20:00, 2027-01-01 01:20:00"},
		{"@every from a time in the zone", Config{Expressions: []string{"@every 1d from 2027-01-01T09:00"}, Zone: "Asia/Tokyo"}, "2027-01-01T00:00:00Z", "2027-01-02 09:00:00"},
		{"@at in UTC", configOf("@at 2027-01-01T09:00:00Z"), "2026-01-01T00:00:00Z", "2027-01-01 09:00:00, never"},
		{"@at in the zone", Config{Expressions: []string{"@at 2027-01-01T09:00"}, Zone: "Asia/Tokyo"}, "2026-01-01T00:00:00Z", "2027-01-01 09:00:00, never"},
		{"@at with seconds", configOf("@AT 2027-01-01T09:00:30"), "2026-01-01T00:00:00Z", "2027-01-01 09:00:30, never"},
		{"@at in the past", configOf("@at 2027-01-01T09:00"), "2027-01-01T09:00:00Z", "never"},

		{"start is inclusive", Config{Expressions: []string{"0 0 * * *"}, Start: mustParseTime("2027-01-03T00:00:00Z")}, "2027-01-01T00:00:00Z", "2027-01-03 00:00:00"},
		{"start just after a tick", Config{Expressions: []string{"0 0 * * *"}, Start: mustParseTime("2027-01-03T00:00:00.1Z")}, "2027-01-01T00:00:00Z", "2027-01-04 00:00:00"},
		{"end is exclusive", Config{Expressions: []string{"0 0 * * *"}, End: mustParseTime("2027-01-03T00:00:00Z")}, "2027-01-01T00:00:00Z", "2027-01-02 00:00:00, never"},
		{"end just after a tick", Config{Expressions: []string{"0 0 * * *"}, End: mustParseTime("2027-01-03T00:00:00.1Z")}, "2027-01-02T00:00:00Z", "2027-01-03 00:00:00, never"},
		{"no year beyond 9999", configOf("0 0 1 1 *"), "9998-06-01T00:00:00Z", "9999-01-01 00:00:00, never"},
		{"year 1", configOf("0 0 1 1 *"), "0001-01-01T00:00:00Z", "0002-01-01 00:00:00"},

		{"excluded date", configWithExclusions("0 0 * * *", "2027-01-02"), "2027-01-01T00:00:00Z", "2027-01-03 00:00:00"},
		{"excluded date ranges", configWithExclusions("0 0 * * *", "2027-01-02..2030-06-07", "2027-01-01..2027-03-04"), "2027-01-01T00:00:00Z", "2030-06-08 00:00:00"},
		{"excluded yearly date", configWithExclusions("0 12 24 12 *", "12-25"), "2027-01-01T00:00:00Z", "2027-12-24 12:00:00"},
		{"excluded yearly range wraps around", configWithExclusions("0 0 * * *", "12-24..01-01"), "2027-12-22T00:00:00Z", "2027-12-23 00:00:00, 2028-01-02 00:00:00"},
		{"excluded 29 February", configWithExclusions("0 0 29 2 *", "02-28..03-01"), "2027-01-01T00:00:00Z", "never"},
		{"excluded weekend", configWithExclusions("0 0 * * *", "sat,sun"), "2027-01-01T00:00:00Z", "2027-01-04 00:00:00, 2027-01-05 00:00:00"},
		{"excluded nights", configWithExclusions("0 */4 * * *", "mon-fri 22:00-06:00"), "2027-01-01T20:00:00Z", "2027-01-02 08:00:00, 2027-01-02 12:00:00"},
		{"overnight window starts on its weekday", configWithExclusions("0 */4 * * *", "fri 22:00-06:00"), "2027-01-02T20:00:00Z", "2027-01-03 00:00:00"},
		{"Saturday night window extends into Sunday", configWithExclusions("0 5 * * *", "sat 22:00-06:00"), "2027-01-01T00:00:00Z", "2027-01-01 05:00:00, 2027-01-02 05:00:00, 2027-01-04 05:00:00"},
		{"window end is exclusive", configWithExclusions("*/30 * * * *", "* 12:00-13:00"), "2027-01-01T11:30:00Z", "2027-01-01 13:00:00"},
		{"window ends at 24:00", configWithExclusions("0 */6 * * *", "* 12:00-24:00"), "2027-01-01T06:00:00Z", "2027-01-02 00:00:00"},
		{"@every with excluded nights", configWithExclusions("@every 5h", "* 20:00-08:00"), "1970-01-01T00:00:00Z", "1970-01-01 10:00:00, 1970-01-01 15:00:00, 1970-01-02 11:00:00"},
		{"@at excluded", configWithExclusions("@at 2027-01-02T09:00", "sat"), "2027-01-01T00:00:00Z", "never"},
		{"everything excluded", configWithExclusions("* * * * * *", "*"), "2027-01-01T00:00:00Z", "never"},
		{"everything excluded by several entries", configWithExclusions("* * * * * *", "mon-thu", "fri 00:00-12:00", "fri 12:00-24:00", "sat 06:00-07:00", "sat,sun 00:00-24:00"), "2027-01-01T00:00:00Z", "never"},
		{"every day of the year excluded", configWithExclusions("* * * * * *", "01-01..06-30", "07-01..12-31"), "2027-01-01T00:00:00Z", "never"},
		{"all dates excluded", configWithExclusions("* * * * * *", "0001-01-01..9999-12-31"), "2027-01-01T00:00:00Z", "never"},
		{"@every always in a window", configWithExclusions("@every 1d", "* 00:00-00:01"), "2027-01-01T00:00:00Z", "never"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := mustNew(t, tt.cfg)
			at := mustParseTime(tt.from)
			for want := range strings.SplitSeq(tt.want, ", ") {
				next, ok := r.Next(at)
				got := "never"
				if ok {
					got = next.In(r.Location()).Format(time.DateTime)
				}
				if got != want {
					t.Fatalf("Next(%s) = %s, want %s", at, got, want)
				}
				if ok && next.Location() != time.UTC {
					t.Fatalf("%s is not in UTC", next)
				}
				at = next
			}
		})
	}
}

func configOf(list ...string) Config { return Config{Expressions: list} }

func configWithExclusions(expression string, exclude ...string) Config {
	return Config{Expressions: []string{expression}, Exclude: exclude}
}

func mustParseTime(text string) time.Time {
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		panic(err)
	}
	return t
}

// TestNextAcrossClockChanges uses real past and future clock changes, including those of unusual
// zones.
func TestNextAcrossClockChanges(t *testing.T) {
	for _, tt := range []struct {
		name, zone, expression string
		from                   string
		want                   string // comma-separated ticks in local time, with the UTC offset
	}{
		{"Berlin, skipped time", "Europe/Berlin", "30 2 * * *", "2027-03-27T12:00:00Z", "2027-03-28 03:00:00 +0200, 2027-03-29 02:30:00 +0200"},
		{"Berlin, repeated time", "Europe/Berlin", "30 2 * * *", "2027-10-30T12:00:00Z", "2027-10-31 02:30:00 +0200, 2027-11-01 02:30:00 +0100"},
		{"Berlin, several skipped times fire once", "Europe/Berlin", "0,10,20,30,40,50 2 * * *", "2027-03-27T12:00:00Z", "2027-03-28 03:00:00 +0200, 2027-03-29 02:00:00 +0200"},
		{"Berlin, every 20 minutes of a skipped hour", "Europe/Berlin", "*/20 2 * * *", "2027-03-27T12:00:00Z", "2027-03-29 02:00:00 +0200"},
		{"Berlin, every 30 minutes of a repeated hour", "Europe/Berlin", "*/30 2 * * *", "2027-10-30T12:00:00Z", "2027-10-31 02:00:00 +0200, 2027-10-31 02:30:00 +0200, 2027-10-31 02:00:00 +0100, 2027-10-31 02:30:00 +0100, 2027-11-01 02:00:00 +0100"},
		{"Berlin, every 30 seconds of a repeated minute", "Europe/Berlin", "*/30 59 2 * * *", "2027-10-30T12:00:00Z", "2027-10-31 02:59:00 +0200, 2027-10-31 02:59:30 +0200, 2027-10-31 02:59:00 +0100, 2027-10-31 02:59:30 +0100, 2027-11-01 02:59:00 +0100"},
		{"Berlin, listed minutes of a repeated hour fire once", "Europe/Berlin", "0,30 2 * * *", "2027-10-30T12:00:00Z", "2027-10-31 02:00:00 +0200, 2027-10-31 02:30:00 +0200, 2027-11-01 02:00:00 +0100"},
		{"Berlin, skipped times merge with an existing tick", "Europe/Berlin", "0,30 2-3 * * *", "2027-03-27T12:00:00Z", "2027-03-28 03:00:00 +0200, 2027-03-28 03:30:00 +0200, 2027-03-29 02:00:00 +0200"},
		{"Berlin, every half hour skips the gap", "Europe/Berlin", "*/30 * * * *", "2027-03-28T00:30:00Z", "2027-03-28 03:00:00 +0200, 2027-03-28 03:30:00 +0200"},
		{"Berlin, every half hour fires in both occurrences of an hour", "Europe/Berlin", "*/30 * * * *", "2027-10-31T00:00:00Z", "2027-10-31 02:30:00 +0200, 2027-10-31 02:00:00 +0100, 2027-10-31 02:30:00 +0100, 2027-10-31 03:00:00 +0100"},
		{"Berlin, search starts in the second occurrence of an hour", "Europe/Berlin", "30 2 * * *", "2027-10-31T01:10:00Z", "2027-11-01 02:30:00 +0100"},
		{"Berlin, seconds of a fixed hour", "Europe/Berlin", "59 59 2 * * *", "2027-10-31T00:00:00Z", "2027-10-31 02:59:59 +0200, 2027-11-01 02:59:59 +0100"},
		{"Berlin, @every ignores clock changes", "Europe/Berlin", "@every 12h", "2027-03-27T12:00:00Z", "2027-03-28 01:00:00 +0100, 2027-03-28 14:00:00 +0200"},
		{"Berlin, @at a skipped time", "Europe/Berlin", "@at 2027-03-28T02:30", "2027-01-01T00:00:00Z", "2027-03-28 03:00:00 +0200"},
		{"Berlin, @at a repeated time", "Europe/Berlin", "@at 2027-10-31T02:30", "2027-01-01T00:00:00Z", "2027-10-31 02:30:00 +0200"},
		{"Berlin, @at in UTC is unambiguous", "Europe/Berlin", "@at 2027-10-31T01:30:00Z", "2027-01-01T00:00:00Z", "2027-10-31 02:30:00 +0100"},
		{"Lord Howe, a gap of half an hour", "Australia/Lord_Howe", "15 2 * * *", "2027-10-02T00:00:00Z", "2027-10-03 02:30:00 +1100, 2027-10-04 02:15:00 +1100"},
		{"Lord Howe, repeated half hour", "Australia/Lord_Howe", "45 1 * * *", "2027-04-03T00:00:00Z", "2027-04-04 01:45:00 +1100, 2027-04-05 01:45:00 +1030"},
		{"Lord Howe, elapsed time in the repeated half hour", "Australia/Lord_Howe", "*/15 * * * *", "2027-04-03T14:45:00Z", "2027-04-04 01:30:00 +1030, 2027-04-04 01:45:00 +1030, 2027-04-04 02:00:00 +1030"},
		{"Apia skips 30 December 2011", "Pacific/Apia", "0 9 * * *", "2011-12-29T12:00:00Z", "2011-12-29 09:00:00 -1000, 2011-12-31 00:00:00 +1400, 2011-12-31 09:00:00 +1400"},
		{"Apia, midnight of a skipped day", "Pacific/Apia", "0 0 * * *", "2011-12-29T00:00:00Z", "2011-12-29 00:00:00 -1000, 2011-12-31 00:00:00 +1400, 2012-01-01 00:00:00 +1400"},
		{"Apia, only Fridays", "Pacific/Apia", "0 9 * * FRI", "2011-12-28T12:00:00Z", "2011-12-31 00:00:00 +1400, 2012-01-06 09:00:00 +1400"},
		{"Apia, hourly rule does not fire for a skipped day", "Pacific/Apia", "0 * * * FRI", "2011-12-28T12:00:00Z", "2012-01-06 00:00:00 +1400"},
		{"Kwajalein skips 21 August 1993", "Pacific/Kwajalein", "0 9 * * *", "1993-08-20T12:00:00Z", "1993-08-20 09:00:00 -1200, 1993-08-22 00:00:00 +1200, 1993-08-22 09:00:00 +1200"},
		{"São Paulo, skipped midnight", "America/Sao_Paulo", "0 0 * * *", "2018-11-03T12:00:00Z", "2018-11-04 01:00:00 -0200, 2018-11-05 00:00:00 -0200"},
		{"São Paulo, repeated 23:30", "America/Sao_Paulo", "30 23 * * *", "2018-02-17T12:00:00Z", "2018-02-17 23:30:00 -0200, 2018-02-18 23:30:00 -0300"},
		{"Beirut, skipped midnight", "Asia/Beirut", "0 0 * * *", "2027-03-27T12:00:00Z", "2027-03-28 01:00:00 +0300, 2027-03-29 00:00:00 +0300"},
		{"Beirut, repeated hour before midnight", "Asia/Beirut", "0 0 * * *", "2027-10-30T12:00:00Z", "2027-10-31 00:00:00 +0200, 2027-11-01 00:00:00 +0200"},
		{"Cairo, skipped midnight", "Africa/Cairo", "0 0 * * FRI", "2027-04-28T12:00:00Z", "2027-04-30 01:00:00 +0300, 2027-05-07 00:00:00 +0300"},
		{"Monrovia, gap of 44m30s", "Africa/Monrovia", "30 0 * * *", "1972-01-06T12:00:00Z", "1972-01-07 00:44:30 +0000, 1972-01-08 00:30:00 +0000"},
		{"Monrovia, offsets with seconds", "Africa/Monrovia", "0 12 * * *", "1971-06-01T00:00:00Z", "1971-06-01 12:00:00 -0044"},
		{"Troll, two skipped hours", "Antarctica/Troll", "30 1 * * *", "2027-03-27T12:00:00Z", "2027-03-28 03:00:00 +0200, 2027-03-29 01:30:00 +0200"},
		{"Troll, two repeated hours", "Antarctica/Troll", "30 1,2 * * *", "2027-10-30T12:00:00Z", "2027-10-31 01:30:00 +0200, 2027-10-31 02:30:00 +0200, 2027-11-01 01:30:00 +0000"},
		{"Caracas, half an hour forward", "America/Caracas", "45 2 * * *", "2016-04-30T12:00:00Z", "2016-05-01 03:00:00 -0400, 2016-05-02 02:45:00 -0400"},
		{"Caracas, half an hour back", "America/Caracas", "45 2 * * *", "2007-12-08T12:00:00Z", "2007-12-09 02:45:00 -0400, 2007-12-10 02:45:00 -0430"},
		{"Dublin, negative DST, clock moves forward", "Europe/Dublin", "30 1 * * *", "2027-03-27T12:00:00Z", "2027-03-28 02:00:00 +0100, 2027-03-29 01:30:00 +0100"},
		{"Dublin, negative DST, clock moves back", "Europe/Dublin", "30 1 * * *", "2027-10-30T12:00:00Z", "2027-10-31 01:30:00 +0100, 2027-11-01 01:30:00 +0000"},
		{"Casablanca, clock moves back for Ramadan", "Africa/Casablanca", "30 2 * * *", "2027-02-06T12:00:00Z", "2027-02-07 02:30:00 +0100, 2027-02-08 02:30:00 +0000"},
		{"Casablanca, clock moves forward after Ramadan", "Africa/Casablanca", "30 2 * * *", "2027-03-13T12:00:00Z", "2027-03-14 03:00:00 +0100, 2027-03-15 02:30:00 +0100"},
		{"Manila skips 31 December 1844", "Asia/Manila", "0 9 * * *", "1844-12-31T12:00:00Z", "1845-01-01 00:00:00 +0803, 1845-01-01 09:00:00 +0803"},
		{"New York, the end of a leap year", "America/New_York", "0 12 * * *", "2040-12-30T17:00:00Z", "2040-12-31 12:00:00 -0500, 2041-01-01 12:00:00 -0500"},
		{"New York, from the end of a leap year to summer", "America/New_York", "0 12 1 6 *", "2040-12-31T12:00:00Z", "2041-06-01 12:00:00 -0400"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := mustNew(t, Config{Expressions: []string{tt.expression}, Zone: tt.zone})
			at := mustParseTime(tt.from)
			for want := range strings.SplitSeq(tt.want, ", ") {
				next, _ := r.Next(at)
				if got := next.In(r.Location()).Format(offsetTimeLayout); got != want {
					t.Fatalf("Next(%s) = %s, want %s", at.In(r.Location()).Format(offsetTimeLayout), got, want)
				}
				at = next
			}
		})
	}
}

// TestExclusionsApplyToPlannedTimes checks exclusions on a day when the clock skips an hour. For
// example, a tick that is planned for 02:30 fires at 03:00. Exclusions must be checked against
// 02:30, not 03:00.
func TestExclusionsApplyToPlannedTimes(t *testing.T) {
	for _, tt := range []struct{ name, expression, exclude, want string }{
		{"planned outside the window and moved into it", "30 2 * * *", "* 03:00-04:00", "2027-03-28 03:00:00 +0200"},
		{"planned inside the window", "30 2 * * *", "* 02:00-03:00", "never"},
		{"some times planned inside the window", "0,15,30,45 2 * * *", "* 02:00-02:30", "2027-03-28 03:00:00 +0200"},
		{"elapsed-time expression is excluded by wall clock", "0 * * * *", "* 02:00-24:00", "2027-03-29 00:00:00 +0200"},
		{"@every with a window that ends in the gap", "@every 10m", "* 01:00-02:30", "2027-03-28 03:00:00 +0200"},
		{"@every is excluded by wall clock", "@every 1h", "* 02:00-04:00", "2027-03-28 04:00:00 +0200"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := mustNew(t, Config{Expressions: []string{tt.expression}, Zone: "Europe/Berlin", Exclude: []string{tt.exclude}})
			next, ok := r.Next(mustParseTime("2027-03-28T00:30:00Z"))
			got := "never"
			if ok {
				got = next.In(r.Location()).Format(offsetTimeLayout)
			}
			if got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

// TestNextMatchesOracleBySecond tests historical UTC offsets and transitions that are not whole
// minutes. For these, the oracle advances one second at a time.
func TestNextMatchesOracleBySecond(t *testing.T) {
	for _, tt := range []struct{ zone, around string }{
		{"Africa/Monrovia", "1972-01-07T00:44:30Z"},
		{"Europe/Amsterdam", "1937-06-30T23:40:28Z"},
		{"Pacific/Apia", "1892-07-04T11:26:56Z"},
		{"America/Metlakatla", "1867-10-18T00:00:00Z"},
		{"Asia/Kathmandu", "1985-12-31T18:30:00Z"},
	} {
		t.Run(tt.zone, func(t *testing.T) {
			t.Parallel()
			loc, err := time.LoadLocation(tt.zone)
			if err != nil {
				t.Fatal(err)
			}
			at := mustParseTime(tt.around).Unix()
			tr := traceWallClock(loc, at-secondsPerDay, at+secondsPerDay)
			list, rules := compileOracleRules(t, testZone{name: tt.zone, loc: loc})
			for i := range list {
				compareWithOracle(t, loc, list[i], rules[i], tr)
			}
		})
	}
}
