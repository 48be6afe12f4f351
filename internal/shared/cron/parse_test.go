package cron

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestCanonicalExpressions(t *testing.T) {
	for text, want := range map[string]string{
		"* * * * *":              "* * * * *",
		"0 * * * * *":            "* * * * *",
		"30 * * * * *":           "30 * * * * *",
		"*/15 9-17 * * MON-FRI":  "*/15 9-17 * * 1-5",
		"0-59 0-23 ? 1-12 ?":     "* * * * *",
		"0 0 1-31 * 0-6":         "0 0 1-31 * 0-6",
		"1,2,3,5 0 * * *":        "1-3,5 0 * * *",
		"0 0 L,LW,L-3,15w,7 * *": "0 0 7,15W,L,L-3,LW * *",
		"0 0 * * 7,FRI#3,monL":   "0 0 * * 0,FRI#3,MONL",
		"5/15 * * * *":           "5,20,35,50 * * * *",
		"0-59 9-17 * * *":        "0-59 9-17 * * *",
		"* 9-17 * * *":           "* 9-17 * * *",
		"*/30 */1 9-17 * * *":    "*/30 * 9-17 * * *",
		"0 0 L-2w * *":           "0 0 L-2W * *",
		"@yearly":                "0 0 1 1 *",
		"@hourly":                "0 * * * *",
		"@every 90s":             "@every 1m30s",
		"@every 2d":              "@every 48h0m0s",
		"@every 1h from 1970-01-01T00:00:05+00:00": "@every 1h0m0s from 1970-01-01T00:00:05Z",
		"@at 2027-01-01T09:00":                     "@at 2027-01-01T09:00:00Z",
		"0 0 ? * 6-1":                              "0 0 * * 0,1,6",
	} {
		r, err := New(configOf(text))
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got := r.Expressions()[0]; got != want {
			t.Errorf("canonical form of %q = %q, want %q", text, got, want)
		}
	}
}

func TestExpressionErrorsHavePositionAndHint(t *testing.T) {
	// The caret marks the expected byte offset of the error.
	for _, tt := range []struct{ text, caret, want string }{
		{"", "^", `the expression is empty; use a cron expression such as "0 9 * * MON-FRI"`},
		{"  ", "^", `the expression is empty; use a cron expression such as "0 9 * * MON-FRI"`},
		{"* * * *", "       ^", "expected 5 fields (minute, hour, day of month, month, day of week) or 6 (seconds first), but found 4"},
		{"*", " ^", "expected 5 fields (minute, hour, day of month, month, day of week) or 6 (seconds first), but found 1"},
		{"0 0 9 * * MON 2027", "              ^", "expected 5 fields (minute, hour, day of month, month, day of week) or 6 (seconds first), but found 7; to restrict the years, set the schedule's start and end"},
		{"TZ=UTC 0 9 * * *", "^", `an expression cannot contain a time zone; remove "TZ=UTC" and set the schedule's time zone instead`},
		{"60 * * * *", "^", "the minute must be from 0 to 59, not 60"},
		{"0 24 * * *", "  ^", "the hour must be from 0 to 23, not 24"},
		{"60 0 0 * * *", "^", "the second must be from 0 to 59, not 60"},
		{"0 0 0 * *", "    ^", "the day of the month must be from 1 to 31, not 0"},
		{"0 0 1,32 * *", "      ^", "the day of the month must be from 1 to 31, not 32"},
		{"0 0 * 13 *", "      ^", "the month must be from 1 to 12, not 13"},
		{"0 0 * * 8", "        ^", "the day of the week must be from 0 to 7, not 8"},
		{"0 0 * * 1-8", "          ^", "the day of the week must be from 0 to 7, not 8"},
		{"99999999999999999999 0 * * *", "^", "the minute must be from 0 to 59, not 99999999999999999999"},
		{"-5 * * * *", "^", "missing minute; use a number from 0 to 59"},
		{"5- * * * *", "  ^", "missing minute; use a number from 0 to 59"},
		{"+5 * * * *", "^", `invalid minute "+5"; use a number from 0 to 59`},
		{"five * * * *", "^", `invalid minute "five"; use a number from 0 to 59`},
		{"0 9am * * *", "  ^", `invalid hour "9am"; use a number from 0 to 23`},
		{"0 0 * OKT *", "      ^", `invalid month "OKT"; did you mean OCT?`},
		{"0 0 * MAI *", "      ^", `invalid month "MAI"; use a name from JAN to DEC or a number from 1 to 12`},
		{"0 0 * XYZ *", "      ^", `invalid month "XYZ"; use a name from JAN to DEC or a number from 1 to 12`},
		{"0 0 * * MONDAY", "        ^", `invalid day of the week "MONDAY"; use MON`},
		{"0 0 * * MON-FRY", "            ^", `invalid day of the week "FRY"; did you mean FRI?`},
		{"0 0 * * TUS", "        ^", `invalid day of the week "TUS"; did you mean TUE?`},
		{"30-10 * * * *", "^", "the range 30-10 starts after it ends; use 30-59,0-10 to wrap around"},
		{"0 22-2 * * *", "  ^", "the range 22-2 starts after it ends; use 22-23,0-2 to wrap around"},
		{"0 0 * NOV-JAN *", "      ^", "the range NOV-JAN starts after it ends; use NOV-DEC,JAN to wrap around"},
		{"0 0 31-1 * *", "    ^", "the range 31-1 starts after it ends; use 31,1 to wrap around"},
		{"1,,2 * * * *", "  ^", "the list has an empty item; remove the extra comma"},
		{",1 * * * *", "^", "the list has an empty item; remove the extra comma"},
		{"1, * * * *", "  ^", "the list has an empty item; remove the extra comma"},
		{"*/0 * * * *", "  ^", "the step cannot be 0; use a number from 1 to 59"},
		{"*/60 * * * *", "  ^", `step 60 is too large for a range of 60 minutes and would match only the first value; use a step of at most 59, or an interval such as "@every 60m"`},
		{"0 0 * * FRI/2", "            ^", `step 2 is too large for a range of 2 days of the week and would match only the first value; use a step of at most 1, or an interval such as "@every 2d"; for the second Friday of the month, use FRI#2`},
		{"*/90 * * * *", "  ^", `step 90 is too large for a range of 60 minutes and would match only the first value; use a step of at most 59, or an interval such as "@every 90m"`},
		{"0 */36 * * *", "    ^", `step 36 is too large for a range of 24 hours and would match only the first value; use a step of at most 23, or an interval such as "@every 36h"`},
		{"10-20/30 * * * *", "      ^", `step 30 is too large for a range of 11 minutes and would match only the first value; use a step of at most 10, or an interval such as "@every 30m"`},
		{"*/ * * * *", "  ^", `invalid step ""; use a number from 1 to 59`},
		{"*/x * * * *", "  ^", `invalid step "x"; use a number from 1 to 59`},
		{"*/5/5 * * * *", "  ^", `invalid step "5/5"; use a number from 1 to 59`},
		{"? * * * *", "^", `"?" is allowed only by itself, in the day-of-month or day-of-week field; use "*" instead`},
		{"0 0 1,? * *", "      ^", `"?" is allowed only by itself, in the day-of-month or day-of-week field; use "*" instead`},
		{"1-5-7 * * * *", "  ^", `invalid minute "5-7"; use a number from 0 to 59`},
		{"** * * * *", "^", `invalid minute "**"; use a number from 0 to 59`},
		{"*x * * * *", "^", `invalid minute "*x"; use a number from 0 to 59`},
		{"5x * * * *", "^", `invalid minute "5x"; use a number from 0 to 59`},
		{"* * * * *\v", "        ^", `invalid day of the week "*\v"; use a name from SUN to SAT or a number from 0 to 7`},
		{"* * * * * garbage", "          ^", `invalid day of the week "garbage"; use a name from SUN to SAT or a number from 0 to 7`},

		{"0 0 L-0 * *", "      ^", "the offset from the last day must be from 1 to 30, not 0"},
		{"0 0 L-31 * *", "      ^", "the offset from the last day must be from 1 to 30, not 31"},
		{"0 0 L-xW * *", "      ^", `invalid offset from the last day "x"; use a number from 1 to 30`},
		{"0 0 32W * *", "    ^", "the day of the month must be from 1 to 31, not 32"},
		{"0 0 W * *", "    ^", `invalid day of the month ""; use a number from 1 to 31`},
		{"0 0 LL * *", "    ^", `invalid day of the month "LL"; use a number from 1 to 31`},
		{"0 0 * * L", "        ^", "L must follow a day of the week; use FRIL for the last Friday of the month, or SAT for every Saturday"},
		{"0 0 * * 8L", "        ^", "the day of the week must be from 0 to 7, not 8"},
		{"0 0 * * 5#0", "          ^", "the occurrence number must be from 1 to 5, not 0"},
		{"0 0 * * 5#6", "          ^", "the occurrence number must be from 1 to 5, not 6"},
		{"0 0 * * FRI#", "            ^", `invalid occurrence number ""; use a number from 1 to 5`},
		{"0 0 * * XX#1", "        ^", `invalid day of the week "XX"; use a name from SUN to SAT or a number from 0 to 7`},
		{"0 0 5#3 * *", "    ^", `invalid day of the month "5#3"; use a number from 1 to 31`},
		{"0 L * * *", "  ^", `invalid hour "L"; use a number from 0 to 23`},

		{"H( * * * *", "^", `invalid minute "H("; use a form such as H, H(0-59) or H/2`},
		{"HH * * * *", "^", `invalid minute "HH"; use a form such as H, H(0-59) or H/2`},
		{"H() * * * *", "  ^", `invalid range "" for H; use a form such as H(0-59)`},
		{"H(5) * * * *", "  ^", `invalid range "5" for H; use a form such as H(0-59)`},
		{"H(-5) * * * *", "  ^", "the range for H needs a start and an end; use a form such as H(0-59)"},
		{"H(0-60) * * * *", "    ^", "the minute must be from 0 to 59, not 60"},
		{"H(30-10) * * * *", "  ^", "the range start 30 is greater than its end 10; swap them"},
		{"H(0-29)/40 * * * *", "        ^", `step 40 is too large for a range of 30 minutes and would match only the first value; use a step of at most 29, or an interval such as "@every 40m"`},
		{"30~10 * * * *", "^", "the range start 30 is greater than its end 10; swap them"},
		{"0~60 * * * *", "  ^", "the minute must be from 0 to 59, not 60"},

		{"0 0 30 2 *", "    ^", "the expression never matches because February has no day 30; use L for the last day of the month"},
		{"0 0 0 30,31 FEB ?", "      ^", "the expression never matches because February has no day 30,31; use L for the last day of the month"},
		{"0 0 31 2,4,6 *", "    ^", "the expression never matches because February, April and June have no day 31; use L for the last day of the month"},
		{"0 0 31W 4 *", "    ^", "the expression never matches because April has no day 31W; use L for the last day of the month"},
		{"0 0 L-29 2 *", "    ^", "the expression never matches because February has no day L-29; use L for the last day of the month"},

		{"@dayly", "^", `unknown shorthand "@dayly"; did you mean @daily?`},
		{"@nonsense", "^", `unknown shorthand "@nonsense"; the supported shorthands are @every, @at, @yearly, @annually, @monthly, @weekly, @daily, @midnight and @hourly`},
		{"@reboot", "^", `"@reboot" is not supported because a cluster has no single boot time; use "@every", "@at" or a cron expression`},
		{"@daily 5", "       ^", `unexpected "5" after @daily; remove it`},
		{"@every", "      ^", `missing duration; use a form such as "@every 90s", "@every 1h30m" or "@every 7d"`},
		{"@every 90", "       ^", `invalid duration "90"; use a value such as "90s", "1h30m" or "7d12h"`},
		{"@every d", "       ^", `invalid duration "d"; use a value such as "90s", "1h30m" or "7d12h"`},
		{"@every 1dx", "       ^", `invalid duration "1dx"; use a value such as "90s", "1h30m" or "7d12h"`},
		{"@every -5s", "       ^", `invalid duration "-5s"; use a value such as "90s", "1h30m" or "7d12h"`},
		{"@every 1d-5s", "       ^", `invalid duration "1d-5s"; use a value such as "90s", "1h30m" or "7d12h"`},
		{"@every 1500ms", "       ^", `duration "1500ms" has fractional seconds; use whole seconds`},
		{"@every 0s", "       ^", `duration "0s" is too short; the minimum is 1s`},
		{"@every 0d", "       ^", `duration "0d" is too short; the minimum is 1s`},
		{"@every 36526d", "       ^", `duration "36526d" is too long; the maximum is 36525d`},
		{"@every 90s since", "           ^", `unexpected "since" after the duration; remove it, or use "from" followed by a start time`},
		{"@every 90s from", "               ^", `missing time after "from"; use a form such as "from 2027-01-01T00:00:00Z"`},
		{"@every 90s from noon", "                ^", `invalid time "noon"; use a form such as 2027-01-01T09:00 for the schedule's time zone, or 2027-01-01T09:00:00Z for UTC`},
		{"@every 90s from 2027-01-01T00:00:00Z x", "                                     ^", `unexpected "x" after the time; remove it`},
		{"@at", "   ^", `missing time; use a form such as "@at 2027-01-01T09:00", or "@at 2027-01-01T09:00:00Z" for UTC`},
		{"@at 2027-02-30T09:00", "    ^", `invalid time "2027-02-30T09:00"; use a form such as 2027-01-01T09:00 for the schedule's time zone, or 2027-01-01T09:00:00Z for UTC`},
		{"@at 2027-01-01T09:00:00.5Z", "    ^", `time "2027-01-01T09:00:00.5Z" has fractional seconds; use whole seconds`},
		{"@at 2027-01-01T09:00 x", "                     ^", `unexpected "x" after the time; remove it`},
		{"@at 0000-01-01T00:00", "    ^", `time "0000-01-01T00:00" is out of range; use a year from 1 to 9999`},
		{strings.Repeat("*", MaxExpressionBytes+1), strings.Repeat(" ", MaxExpressionBytes) + "^", "the expression is 1025 bytes long; the limit is 1024"},
	} {
		_, err := New(Config{Expressions: []string{"* * * * *", tt.text}})
		f := onlyFieldError(t, err)
		want := FieldError{Field: FieldExpressions, Index: 1, Offset: strings.Index(tt.caret, "^"), Message: tt.want}
		if f != want {
			t.Errorf("%q:\n got %+v\nwant %+v", tt.text, f, want)
		}
	}
}

func onlyFieldError(t *testing.T, err error) FieldError {
	t.Helper()
	e, ok := errors.AsType[*Error](err)
	if !ok || len(e.FieldErrors) == 0 {
		t.Fatalf("got %v, want an *Error with field errors", err)
	}
	if len(e.FieldErrors) > 1 {
		t.Errorf("got several field errors, want one: %v", err)
	}
	return e.FieldErrors[0]
}

func TestExclusionErrors(t *testing.T) {
	for _, tt := range []struct{ text, caret, want string }{
		{" ", "^", "the exclusion is empty; " + exclusionSyntaxHint},
		{"2026-02-29", "^", `invalid date "2026-02-29"; use a date that exists, in the form YYYY-MM-DD`},
		{"2026-1-2", "^", `invalid date "2026-1-2"; ` + exclusionSyntaxHint},
		{"2026", "^", `invalid date "2026"; ` + exclusionSyntaxHint},
		{"2026-12-24..", "            ^", `invalid date ""; ` + exclusionSyntaxHint},
		{"2026-12-24..2026-12-01", "            ^", "the end date 2026-12-01 is before the start date 2026-12-24; swap them"},
		{"2026-12-24..12-31", "            ^", `invalid date "12-31"; ` + exclusionSyntaxHint},
		{"2026-12-24 12:00-13:00", "           ^", `unexpected "12:00-13:00" after the date; remove it`},
		{"02-30", "^", `invalid yearly date "02-30"; use a month and day in the form MM-DD, such as "12-25"`},
		{"13-01", "^", `invalid yearly date "13-01"; use a month and day in the form MM-DD, such as "12-25"`},
		{"12-24..2027-01-01", "       ^", `invalid yearly date "2027-01-01"; use a month and day in the form MM-DD, such as "12-25"`},
		{"22:00-06:00", "^", `invalid date "22:00-06:00"; a time window must start with days of the week or "*", as in "* 12:00-13:00"`},
		{"mo", "^", `invalid day of the week "mo"; did you mean MON?`},
		{"sunday", "^", `invalid day of the week "sunday"; use SUN`},
		{"1-5", "^", `invalid yearly date "1-5"; use a month and day in the form MM-DD, such as "12-25"`},
		{"weekend", "^", `invalid day of the week "weekend"; use a name from SUN to SAT, or "*" for every day`},
		{"sat,", "    ^", "the list has an empty item; remove the extra comma"},
		{"sat- 12:00-13:00", "    ^", "missing day of the week; use a name from SUN to SAT"},
		{"sat 12:00", "    ^", `invalid time window "12:00"; use a start and an end time, such as "12:00-13:00"`},
		{"sat 12-13", "    ^", `invalid time of day "12"; use HH:MM from 00:00 to 23:59`},
		{"sat 9:00-12:00", "    ^", `invalid time of day "9:00"; use HH:MM from 00:00 to 23:59`},
		{"sat 24:00-12:00", "    ^", `invalid time of day "24:00"; use HH:MM from 00:00 to 23:59`},
		{"sat 12:00-24:01", "          ^", `invalid time of day "24:01"; use HH:MM from 00:00 to 24:00`},
		{"sat 12:00-12:60", "          ^", `invalid time of day "12:60"; use HH:MM from 00:00 to 24:00`},
		{"sat 12:00-12:00", "          ^", `the time window starts and ends at the same time; use "00:00-24:00" for the whole day`},
		{"sat 12:00-13:00 x", "                ^", `unexpected "x" after the time window; remove it`},
		{strings.Repeat("*", MaxExpressionBytes+1), strings.Repeat(" ", MaxExpressionBytes) + "^", "the exclusion is 1025 bytes long; the limit is 1024"},
	} {
		_, err := New(configWithExclusions("* * * * *", "sat,sun", tt.text))
		f := onlyFieldError(t, err)
		want := FieldError{Field: FieldExclude, Index: 1, Offset: strings.Index(tt.caret, "^"), Message: tt.want}
		if f != want {
			t.Errorf("%q:\n got %+v\nwant %+v", tt.text, f, want)
		}
	}
}

func TestConfigErrors(t *testing.T) {
	every := []string{"* * * * *"}
	for _, tt := range []struct {
		name string
		cfg  Config
		want FieldError
	}{
		{"no expression", Config{}, FieldError{FieldExpressions, -1, 0, `at least one expression is required, such as "0 9 * * MON-FRI"`}},
		{"too many expressions", configOf(slices.Repeat(every, 65)...), FieldError{FieldExpressions, -1, 0, "the schedule has 65 expressions; the limit is 64"}},
		{"too many exclusions", configWithExclusions("* * * * *", slices.Repeat([]string{"sat"}, 1001)...), FieldError{FieldExclude, -1, 0, "the schedule has 1001 exclusions; the limit is 1000"}},
		{"lowercase zone", Config{Expressions: every, Zone: "europe/berlin"}, FieldError{FieldZone, -1, 0, `"europe/berlin" is not a known time zone; did you mean Europe/Berlin?`}},
		{"zone without its region", Config{Expressions: every, Zone: "New York"}, FieldError{FieldZone, -1, 0, `"New York" is not a known time zone; did you mean America/New_York?`}},
		{"zone abbreviation", Config{Expressions: every, Zone: "PST"}, FieldError{FieldZone, -1, 0, `"PST" is not a known time zone; did you mean America/Los_Angeles?`}},
		{"unknown zone abbreviation", Config{Expressions: every, Zone: "XST"}, FieldError{FieldZone, -1, 0, `"XST" is not a known time zone; use an IANA name such as "Europe/Berlin"`}},
		{"unknown zone", Config{Expressions: every, Zone: "Middle Earth"}, FieldError{FieldZone, -1, 0, `"Middle Earth" is not a known time zone; use an IANA name such as "Europe/Berlin"`}},
		{"file path as zone", Config{Expressions: every, Zone: "../../etc/localtime"}, FieldError{FieldZone, -1, 0, `"../../etc/localtime" is not a known time zone; use an IANA name such as "Europe/Berlin"`}},
		{"two zones", Config{Expressions: every, Zone: "Asia/Tokyo\nAsia/Seoul"}, FieldError{FieldZone, -1, 0, `"Asia/Tokyo\nAsia/Seoul" is not a known time zone; use an IANA name such as "Europe/Berlin"`}},
		{"local zone", Config{Expressions: every, Zone: "Local"}, FieldError{FieldZone, -1, 0, `"Local" is not allowed because nodes may have different local time zones; use an IANA name such as "Europe/Berlin"`}},
		{"end before start", Config{Expressions: every, Start: mustParseTime("2027-01-01T00:00:00Z"), End: mustParseTime("2026-01-01T00:00:00Z")}, FieldError{FieldEnd, -1, 0, "the end time 2026-01-01T00:00:00Z must be after the start time 2027-01-01T00:00:00Z"}},
		{"anchor out of range", Config{Expressions: every, IntervalAnchor: time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)}, FieldError{FieldAnchor, -1, 0, "the interval anchor is out of range; use a year from 1 to 9999"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := New(tt.cfg); onlyFieldError(t, err) != tt.want {
				t.Errorf("got %+v\nwant %+v", onlyFieldError(t, err), tt.want)
			}
		})
	}
}

func TestAllErrorsAreListed(t *testing.T) {
	_, err := New(Config{Expressions: []string{"60 24 * * *", "@dayly"}, Zone: "Berlin", Exclude: []string{"mo"}})
	const want = `expressions[0] at byte 0: the minute must be from 0 to 59, not 60; ` +
		`expressions[0] at byte 3: the hour must be from 0 to 23, not 24; ` +
		`expressions[1] at byte 0: unknown shorthand "@dayly"; did you mean @daily? ` +
		`zone: "Berlin" is not a known time zone; did you mean Europe/Berlin? ` +
		`exclude[0] at byte 0: invalid day of the week "mo"; did you mean MON?`
	if err == nil || err.Error() != want {
		t.Errorf("\n got %v\nwant %s", err, want)
	}
}

// TestHashedValuesNeverChange records the results of H and Jitter. Never update the expected values,
// because a change would move the ticks of users' existing schedules.
func TestHashedValuesNeverChange(t *testing.T) {
	for _, tt := range []struct{ key, text, want string }{
		{"backup", "H H H H H", "25 20 22 6 1"},
		{"backup", "H H H H H H", "59 25 20 22 6 1"},
		{"nightly-report", "H H H H H", "39 15 17 11 0"},
		{"", "H H * * *", "11 15 * * *"},
		{"backup", "H(0-29) H(2-4) * * *", "25 4 * * *"},
		{"backup", "H/15 * * * *", "10,25,40,55 * * * *"},
		{"backup", "H(0-29)/10 * * * *", "5,15,25 * * * *"},
		{"backup", "H 0 H/10 * *", "25 0 8,18,28 * *"},
		{"backup", "0~30 ~ * * *", "2 20 * * *"},
		{"backup", "10~ ~6 ~ ~ ~", "15 3 22 6 1"},
		{"backup", "~/20 H(9-17)/2 * * H(1-5)", "5,25,45 9,11,13,15,17 * * 2"},
	} {
		r := mustNew(t, Config{Expressions: []string{tt.text}, HashKey: tt.key})
		if got := r.Expressions()[0]; got != tt.want {
			t.Errorf("%q with hash key %q resolves to %q, want %q", tt.text, tt.key, got, tt.want)
		}
	}
	tick := mustParseTime("2027-01-01T00:00:00Z")
	for _, tt := range []struct {
		key   string
		tick  time.Time
		limit time.Duration
		want  time.Duration
	}{
		{"backup", tick, time.Minute, 5055 * time.Millisecond},
		{"backup", tick.Add(time.Minute), time.Minute, 56859 * time.Millisecond},
		{"report", tick, time.Minute, 23166 * time.Millisecond},
		{"report", tick, 24 * time.Hour, 10*time.Hour + 52*time.Minute + 23166*time.Millisecond},
		{"report", tick, 999 * time.Microsecond, 0},
		{"report", tick, -time.Minute, 0},
	} {
		if got := Jitter(tt.key, tt.tick, tt.limit); got != tt.want {
			t.Errorf("Jitter(%s, %s, %s) = %s, want %s", tt.key, tt.tick, tt.limit, got, tt.want)
		}
	}
}

// TestHashedValuesSpread checks that H and Jitter are evenly distributed over many keys. It also
// checks that H selects the minute and the hour independently.
func TestHashedValuesSpread(t *testing.T) {
	minutes, hours, same := map[string]int{}, map[string]int{}, 0
	var delays [10]int
	const keys = 6000
	for i := range keys {
		key := "schedule-" + strings.Repeat("x", i%3) + string(rune('a'+i%26)) + time.Duration(i).String()
		r := mustNew(t, Config{Expressions: []string{"H H * * *"}, HashKey: key})
		f := strings.Fields(r.Expressions()[0])
		minutes[f[0]]++
		hours[f[1]]++
		if f[0] == f[1] {
			same++
		}
		d := Jitter(key, time.Unix(int64(i)*60, 0), 10*time.Second)
		delays[d/time.Second]++
	}
	for name, counts := range map[string]map[string]int{"minutes": minutes, "hours": hours} {
		n := map[string]int{"minutes": 60, "hours": 24}[name]
		if len(counts) != n {
			t.Fatalf("got %d distinct values, want all %d %s", len(counts), n, name)
		}
		for v, c := range counts {
			if even := keys / n; c < even/2 || c > even*2 {
				t.Errorf("%s %s: %d keys, %d would be even", name, v, c, even)
			}
		}
	}
	for s, c := range delays {
		if c < keys/20 || c > keys/5 {
			t.Errorf("jitter bucket %ds has %d delays, want about a tenth of all keys", s, c)
		}
	}
	if same > keys/20 {
		t.Errorf("minute and hour are equal for %d of %d keys, want at most 5%%", same, keys)
	}
}

func TestHashedWeekdaySevenIsSunday(t *testing.T) {
	var p parser
	for _, item := range []string{"H(7-7)", "7~7"} {
		if got := p.parseItem(&weekdayFieldSpec, token{text: item}); got != 1<<time.Sunday {
			t.Errorf("%s selects the weekdays %b, want only Sunday", item, got)
		}
	}
}
