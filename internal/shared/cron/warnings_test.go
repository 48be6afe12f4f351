package cron

import (
	"slices"
	"strings"
	"testing"
)

func TestWarnings(t *testing.T) {
	berlin := func(list ...string) Config { return Config{Expressions: list, Zone: "Europe/Berlin"} }
	for _, tt := range []struct {
		name string
		cfg  Config
		from string
		want []string
	}{
		{"no warnings", berlin("0 9 * * MON-FRI"), "2026-11-28T12:00:00Z", nil},
		{"no warnings for elapsed time", berlin("*/30 * * * *", "@every 2h"), "2026-11-28T12:00:00Z", nil},

		{"end in the past", Config{Expressions: []string{"@daily"}, End: mustParseTime("2026-01-01T00:00:00Z")}, "2026-11-28T12:00:00Z", []string{
			"the schedule never fires after 2026-11-28T12:00:00Z because it ended at 2026-01-01T00:00:00Z",
		}},
		{"end before the next tick", Config{Expressions: []string{"@yearly"}, End: mustParseTime("2026-12-31T00:00:00Z")}, "2026-11-28T12:00:00Z", []string{
			"the schedule never fires after 2026-11-28T12:00:00Z because it ends before its next planned time, 2027-01-01T00:00:00Z",
		}},
		{"everything excluded", configWithExclusions("* * * * *", "*"), "2026-11-28T12:00:00Z", []string{
			"the schedule never fires after 2026-11-28T12:00:00Z because all of its remaining times are excluded",
		}},
		{"@at in the past", configOf("@at 2026-01-01T00:00:00Z"), "2026-11-28T12:00:00Z", []string{
			"the schedule never fires after 2026-11-28T12:00:00Z because its last planned time was 2026-01-01T00:00:00Z",
		}},

		{"months without day 31", configOf("0 0 31 * *"), "2026-11-28T12:00:00Z", []string{
			`"0 0 31 * *" skips 5 of the next 12 months because it fires only on day 31; use L for the last day of the month`,
		}},
		{"months without days 30 and 31", configOf("0 0 30,31 * *"), "2026-11-28T12:00:00Z", []string{
			`"0 0 30,31 * *" skips 1 of the next 12 months because it fires only on days 30 and 31; use L for the last day of the month`,
		}},
		{"one listed day is missing in some months", configOf("0 0 15,31 * *"), "2026-11-28T12:00:00Z", []string{
			`"0 0 15,31 * *" includes day 31, which does not exist in 5 of the next 12 months; use L for the last day of the month`,
		}},
		{"range may include missing days", configOf("0 0 1-31/2 * *"), "2026-11-28T12:00:00Z", nil},
		{"leap days", configOf("0 0 29 2 *"), "2026-11-28T12:00:00Z", []string{
			`"0 0 29 2 *" skips 9 of the next 12 months that its month field allows because it fires only on day 29; use L for the last day of the month`,
		}},
		{"nearest weekday", configOf("0 0 31W * *"), "2026-11-28T12:00:00Z", []string{
			`"0 0 31W * *" skips 5 of the next 12 months because it fires only on the weekday nearest to day 31; use LW for the last weekday of the month`,
		}},
		{"the fifth Friday", configOf("0 0 * * FRI#5"), "2026-11-28T12:00:00Z", []string{
			`"0 0 * * FRI#5" skips 8 of the next 12 months because it fires only on the fifth Friday of the month; use FRIL for the last Friday of the month`,
		}},
		{"both day fields", configOf("0 0 13 * FRI"), "2026-11-28T12:00:00Z", []string{
			`"0 0 13 * FRI" restricts both the day of the month and the day of the week, so it fires when either field matches: on day 13 of the month, and also on Friday`,
		}},

		{"skipped and repeated time", berlin("30 2 * * *"), "2026-11-28T12:00:00Z", []string{
			"02:30 does not exist on 2027-03-28 in Europe/Berlin because the clock moves forward; the schedule fires at 03:00 instead",
			"02:30 occurs twice on 2027-10-31 in Europe/Berlin because the clock moves back; the schedule fires only the first time",
		}},
		{"every n minutes of an hour", berlin("*/15 2 * * *"), "2026-11-28T12:00:00Z", []string{
			"02:00 and 3 other scheduled times do not exist on 2027-03-28 in Europe/Berlin because the clock moves forward; the schedule skips those times",
			"02:00 and 3 other scheduled times occur twice on 2027-10-31 in Europe/Berlin because the clock moves back; the schedule fires both times",
		}},
		{"several times", berlin("0,15,30,45 2 * * *"), "2026-11-28T12:00:00Z", []string{
			"02:00 and 3 other scheduled times do not exist on 2027-03-28 in Europe/Berlin because the clock moves forward; the schedule fires once at 03:00 instead",
			"02:00 and 3 other scheduled times occur twice on 2027-10-31 in Europe/Berlin because the clock moves back; the schedule fires only the first time",
		}},
		{"too many times to count", berlin("0-59 0-59 2 * * *"), "2027-04-01T00:00:00Z", []string{
			"02:00 and many other scheduled times occur twice on 2027-10-31 in Europe/Berlin because the clock moves back; the schedule fires only the first time",
			"02:00 and many other scheduled times do not exist on 2028-03-26 in Europe/Berlin because the clock moves forward; the schedule fires once at 03:00 instead",
		}},
		{"duplicate warnings are merged", berlin("30 2 * * *", "30 2 * * SUN"), "2027-03-01T00:00:00Z", []string{
			"02:30 does not exist on 2027-03-28 in Europe/Berlin because the clock moves forward; the schedule fires at 03:00 instead",
			"02:30 occurs twice on 2027-10-31 in Europe/Berlin because the clock moves back; the schedule fires only the first time",
			"02:30 does not exist on 2028-03-26 in Europe/Berlin because the clock moves forward; the schedule fires at 03:00 instead",
		}},
		{"clock change on a day without ticks", berlin("30 2 * * MON-FRI"), "2026-11-28T12:00:00Z", nil},
		{"clock change after the end", Config{Expressions: []string{"30 2 * * *"}, Zone: "Europe/Berlin", End: mustParseTime("2027-03-01T00:00:00Z")}, "2026-11-28T12:00:00Z", nil},
		{"clock change on an excluded day", Config{Expressions: []string{"30 2 * * *"}, Zone: "Europe/Berlin", Exclude: []string{"sun"}}, "2026-11-28T12:00:00Z", nil},
		{"@at a skipped time", berlin("@at 2027-03-28T02:30"), "2026-11-28T12:00:00Z", []string{
			"02:30 does not exist on 2027-03-28 in Europe/Berlin because the clock moves forward; the schedule fires at 03:00 instead",
		}},
		{"@at in UTC during a repeated hour", berlin("@at 2027-10-31T01:30:00Z"), "2026-11-28T12:00:00Z", nil},
		{"a skipped day", Config{Expressions: []string{"0 9 * * *"}, Zone: "Pacific/Apia"}, "2011-12-01T00:00:00Z", []string{
			"09:00 does not exist on 2011-12-30 in Pacific/Apia because the clock moves forward; the schedule fires at 00:00 on 2011-12-31 instead",
		}},
		{"half an hour", Config{Expressions: []string{"15 2 * * *"}, Zone: "Australia/Lord_Howe"}, "2027-06-01T00:00:00Z", []string{
			"02:15 does not exist on 2027-10-03 in Australia/Lord_Howe because the clock moves forward; the schedule fires at 02:30 instead",
		}},

		{"unused exclusions", configWithExclusions("0 9 * * MON-FRI", "sat,sun", "12-24", "* 08:00-09:00", "2020-01-01..2025-01-01", "2031-01-04", "2031-01-06"), "2026-11-28T12:00:00Z", []string{
			`the exclusion "sat,sun" has no effect because it matches no upcoming scheduled time`,
			`the exclusion "* 08:00-09:00" has no effect because it matches no upcoming scheduled time`,
			`the exclusion "2020-01-01..2025-01-01" has no effect because it matches no upcoming scheduled time`,
			`the exclusion "2031-01-04" has no effect because it matches no upcoming scheduled time`,
		}},
		{"exclusions of a frequent rule", configWithExclusions("* * * * *", "mon 03:00-03:01", "02-01", "2027-06-07"), "2026-11-28T12:00:00Z", nil},
		{"exclusions of an infrequent rule", configWithExclusions("0 0 1 1 *", "tue"), "2026-11-28T12:00:00Z", nil},
		{"exclusion matches one of two expressions", configWithOneExclusion("mon 12:00-13:00", "0 9 * * *", "30 12 * * *"), "2026-11-28T12:00:00Z", nil},
		{"an exclusion after the end", Config{Expressions: []string{"* * * * *"}, End: mustParseTime("2027-01-01T00:00:00Z"), Exclude: []string{"2027-06-07"}}, "2026-11-28T12:00:00Z", []string{
			`the exclusion "2027-06-07" has no effect because it matches no upcoming scheduled time`,
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := mustNew(t, tt.cfg).Warnings(mustParseTime(tt.from))
			if !slices.Equal(got, tt.want) {
				t.Errorf("\n got %s\nwant %s", strings.Join(got, "\n     "), strings.Join(tt.want, "\n     "))
			}
		})
	}
}

func configWithOneExclusion(exclude string, expressions ...string) Config {
	return Config{Expressions: expressions, Exclude: []string{exclude}}
}
