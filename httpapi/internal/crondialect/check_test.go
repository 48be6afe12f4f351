package crondialect

import (
	"strings"
	"testing"
)

// rejected maps an expression to the parts of its message, in order.
var rejected = map[string][]string{
	"0 0 9 ? * 2-6":            {"Quartz", `"0 9 * * MON-FRI"`, "Spring", `"0 9 * * TUE-SAT"`},
	"30 15 10 ? * 6l":          {`"30 15 10 * * FRIL"`, `"30 15 10 * * SATL"`},
	"0 9 ? * 2/2":              {`"0 9 * * MON/2"`, `"0 9 * * TUE/2"`},
	"0 9 * * 7#3":              {"Cloudflare", `"0 9 * * SAT#3"`, `"0 9 * * SUN#3"`},
	"0 0 8 1-7 * 6,0":          {"Spring", `"0 8 * * SUN#1,SAT#1"`, `"0 8 1-7 * *" together with "0 8 * * 6,0"`},
	"0 0 8 1/1 * MON":          {`"0 8 * * MON";`},
	"0 0 8 13 * 5L":            {"no equivalent", `"0 8 * * FRIL"`},
	"H 8 13 * 1-5":             {"Jenkins", `"H 8 13 * *" and set exclude to "sun,sat"`},
	"0 15 10 ? * 6L 2027-2029": {"Quartz", `"15 10 * * FRIL" and set start to 2027-01-01T00:00:00Z and end to 2030-01-01T00:00:00Z`},
	"0 0 9 * * 2 *":            {`"0 9 * * MON"`, `"0 9 * * TUE"`},
	"0 12 * * ? *":             {"AWS", `"0 12 * * *"`},
	"cron(0 18 ? * 2-6 *)":     {"AWS", `"0 18 * * MON-FRI"`},
	"rate(5 minutes)":          {`"@every 5m"`},
	"at(2030-01-02T03:04:05)":  {`"@at 2030-01-02T03:04:05"`},
	"weekly":                   {"systemd", `"0 0 * * MON"`},
	"OnCalendar=*:0/15":        {`"0/15 * * * *"`},
	"*-02~01 06,18:00":         {`"0 6,18 L 2 *"`},
	"Sat *-*-1..7 18:00:30":    {`"30 0 18 * * SAT#1"`},
	"Mon..Friday 09:05 UTC":    {`"5 9 * * MON-FRI" and set timezone to UTC`},
	"crontab(hour=[3, 4])":     {"Celery", `"* 3,4 * * *"`},

	`crontab(0, 9, 'monday', day_of_month="8-14")`: {`"0 9 * * MON#2"`},
}

func TestOffersEachReading(t *testing.T) {
	for expression, parts := range rejected {
		rest := Check(expression)
		for _, part := range parts {
			_, after, found := strings.Cut(rest, part)
			if !found {
				t.Errorf("%q: got %q, want %q", expression, Check(expression), parts)
				break
			}
			rest = after
		}
	}
}

func TestIgnoresUnambiguousAndInvalidExpressions(t *testing.T) {
	for _, expression := range []string{
		"0 9 * * 1-5", "0 0 13 * THU", "0 9 * JUL 3", "0 9 * * WED,5", "0 0 9 * * 1-5", "0 0 9 * * 5#3", "0 0 12 * * ?", "0 0 9 ? * MON-FRI",
		"0 9 * * FRI#3", "0 0 9 ? * 0,6", "0 0 9 ? * 1-7", "0 0 9 ? * */2", "0 0 9 */1 * 0-6", "0 0 L * *", "H H * * 1-5", "H H ? * H(1-5)",
		"@weekly", "@every 1h from 2027-01-01T09:00",
		"", "*", "61 9 ? * 2", "0 9 ? * 8", "0 0 9 * * * backup", "rate(soon)", "crontab(hour=x)",
	} {
		if got := Check(expression); got != "" {
			t.Errorf("%q: got %q", expression, got)
		}
	}
}

// FuzzCheck checks that no suggestion is itself rejected.
func FuzzCheck(f *testing.F) {
	for expression := range rejected {
		f.Add(expression)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		if Check(expression) == "" {
			return
		}
		_, readings := read(strings.Join(strings.Fields(expression), " "))
		for _, r := range readings {
			for _, suggestion := range r.expressions {
				if problem := Check(suggestion); problem != "" {
					t.Errorf("%q: the suggestion %q is rejected: %s", expression, suggestion, problem)
				}
			}
		}
	})
}
