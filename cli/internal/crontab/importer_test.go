package crontab

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

var testStart = time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)

func convert(t *testing.T, dialect Dialect, user, content string) *Importer {
	t.Helper()
	im, err := NewImporter(Config{
		Dialect: dialect, Host: "db1", Timezone: "Europe/Berlin", Now: testStart,
		Channels: map[string]string{"root": "ops", "a@example.com": "team", "b@example.com": "team"},
	})
	if err != nil {
		t.Fatal(err)
	}
	im.Add(File{"tab", user}, content)
	return im
}

func convertOne(t *testing.T, dialect Dialect, content string) *Schedule {
	t.Helper()
	im := convert(t, dialect, "alice", content+"\n")
	if len(im.Errors) > 0 || len(im.Schedules) != 1 {
		t.Fatalf("%q: got %d schedules and the errors %v", content, len(im.Schedules), im.Errors)
	}
	return im.Schedules[0]
}

func compile(t *testing.T, s *Schedule) *cron.Rule {
	t.Helper()
	rule, err := cron.New(cron.Config{Expressions: []string{s.Expressions}, Exclude: s.Exclude})
	if err != nil {
		t.Fatalf("%q: %v", s.Expressions, err)
	}
	return rule
}

func TestDayFieldsCombineAsInCron(t *testing.T) {
	for fields, matches := range map[string]func(day, weekday int) bool{
		"13 * fri":      func(d, w int) bool { return d == 13 || w == 5 },
		"*/2 * MON":     func(d, w int) bool { return d%2 == 1 && w == 1 },
		"1-31/2 * 1":    func(d, w int) bool { return d%2 == 1 || w == 1 },
		"1-7 * */7":     func(d, w int) bool { return d <= 7 && w == 0 },
		"*/100,1-7 * 1": func(d, w int) bool { return d <= 7 && w == 1 },
		"*/3 * */2":     func(d, w int) bool { return d%3 == 1 && w%2 == 0 },
		"*,5 * 2":       func(_, w int) bool { return w == 2 },
		"5,* * 2":       func(_, _ int) bool { return true },
		"5 * 0-7":       func(_, _ int) bool { return true },
		"* * 5-7":       func(_, w int) bool { return w >= 5 || w == 0 },
		"9 * fri-mon":   func(d, _ int) bool { return d == 9 },
		"9-1 * 3":       func(_, w int) bool { return w == 3 },
	} {
		rule := compile(t, convertOne(t, Debian, "0 0 "+fields+" true"))
		for day := testStart; day.Year() == testStart.Year(); day = day.AddDate(0, 0, 1) {
			next, _ := rule.Next(day.Add(-time.Second))
			if want := matches(day.Day(), int(day.Weekday())); next.Equal(day) != want {
				t.Fatalf("%q on %v: got %t, want %t", fields, day, !want, want)
			}
		}
	}
}

func TestExpressions(t *testing.T) {
	for fields, want := range map[string]string{
		"09,39\t*  * * *":    "9,39 * * * *",
		"5-55/10 */12 * * *": "5-55/10 */12 * * *",
		"*/90 */24 * * *":    "0 0 * * *",
		"*/60,1,2 0 * * *":   "0-2 0 * * *",
		"0 0 * Jan-MAR 1-5":  "0 0 * 1-3 1-5",
		"0 0 * * fri-sun":    "0 0 * * 0,5,6",
		"0 0 29 2 *":         "0 0 29 2 *",
		"0 0 30 2 1":         "0 0 * 2 1",
		"7~7 23~ ~1 * *":     "7 23 1 * *",
		"-@weekly":           "0 0 * * 0",
	} {
		if got := convertOne(t, Cronie, fields+" true").Expressions; got != want {
			t.Errorf("%q: got %q, want %q", fields, got, want)
		}
	}
}

func TestCommands(t *testing.T) {
	for _, c := range []struct{ line, debian, cronie, stdin text }{
		{`date +\%F # x`, "date +%F # x", "date +%F # x", ""},
		{`cat%a%%b\%`, "cat", "cat", "a\n\nb%\n"},
		{`echo '5%'%`, "echo '5", "echo '5", "'\n"},
		{`cat%`, "cat", "cat", ""},
		{`a\\b \\\% \x \\%in\\%x\\y%z\`, `a\b \% \x \`, `a\\b \\% \x \\`, "in\\%x\\\\y\nz\\\n"},
	} {
		for dialect, want := range map[Dialect]text{Debian: c.debian, Cronie: c.cronie} {
			if got := convertOne(t, dialect, "@daily "+string(c.line)).Template.Payload; got.Argv[2] != want || got.Stdin != c.stdin {
				t.Errorf("%s, %q: got %q with input %q, want %q with input %q", dialect, c.line, got.Argv[2], got.Stdin, want, c.stdin)
			}
		}
	}
}

func TestPipelines(t *testing.T) {
	const changed, unchanged = "pipes into a compressor", "only the last program"
	for _, c := range []struct{ shell, command, want, warning string }{
		{"/bin/sh", "dump | gzip >a", "[/bin/bash -o pipefail -c]", changed},
		{"/bin/sh", "cd /a && dump | nice /usr/bin/zstd -3 | upload &>log", "[/bin/bash -o pipefail -c]", changed},
		{"/opt/bash", "dump | xz >a", "[/opt/bash -o pipefail -c]", changed},
		{"/bin/zsh", "dump | gzip >a", "[/bin/zsh -c]", unchanged},
		{"/bin/sh", "ssh db 'dump | gzip' >a", "[/bin/sh -c]", unchanged},
		{"/bin/sh", "gzip -dc a | head", "[/bin/sh -c]", unchanged},
		{"/bin/sh", "bash -o pipefail -c 'dump | gzip >a'", "[/bin/sh -c]", ""},
		{"/bin/sh", "dump '| gzip' || gzip a", "[/bin/sh -c]", ""},
	} {
		im := convert(t, Debian, "alice", "SHELL="+c.shell+"\n@daily "+c.command+"\n")
		p := im.Schedules[0].Template.Payload
		if got := fmt.Sprint(p.Argv[:len(p.Argv)-1]); got != c.want || p.script() != text(c.command) {
			t.Errorf("%q: got %q, want the shell %s", c.command, p.Argv, c.want)
		}
		if len(im.Warnings) != min(len(c.warning), 1) || !strings.Contains(fmt.Sprint(im.Warnings), c.warning) {
			t.Errorf("%q: got the warnings %v, want %q", c.command, im.Warnings, c.warning)
		}
	}
}

func TestJobsWaitUntilTheNextTick(t *testing.T) {
	for fields, want := range map[string]job.Duration{
		"* * * * *": 5 * job.Minute, "*/15 8-18 * * 1-5": 15 * job.Minute, "0 1,23 * * *": 2 * job.Hour, "30 2 * * *": 24 * job.Hour, "@monthly": 24 * job.Hour,
	} {
		if got := convertOne(t, Debian, fields+" true").Template.ExpiresIn; got != want.String() {
			t.Errorf("%q: got %s, want %s", fields, got, want)
		}
	}
}

func TestAssignments(t *testing.T) {
	for _, c := range []struct{ line, debian, cronie text }{
		{` A = $b=c # d  `, "$b=c # d", "$b=c # d"},
		{`'A'=" x "`, " x", " x "},
		{`A="'q'"`, "q", "'q'"},
		{`A=a"b"\%`, `a"b"\%`, `a"b"\%`},
	} {
		for dialect, want := range map[Dialect]text{Debian: c.debian, Cronie: c.cronie} {
			if got := convertOne(t, dialect, string(c.line)+"\n@daily A=1 true\nA=later").Template.Payload.Env["A"]; got != want {
				t.Errorf("%s, %q: got %q, want %q", dialect, c.line, got, want)
			}
		}
	}
}

func TestOnlyCronieAppliesZoneAndDelay(t *testing.T) {
	for dialect, want := range map[Dialect][2]string{Debian: {"Europe/Berlin", ""}, Cronie: {"Asia/Tokyo", "10m"}} {
		s := convertOne(t, dialect, "CRON_TZ=Asia/Tokyo\nTZ=UTC\nRANDOM_DELAY=10\n@daily true")
		if got := [2]string{s.Timezone, s.Jitter}; got != want {
			t.Errorf("%s: got %q, want %q", dialect, got, want)
		}
	}
}

func TestDiagnostics(t *testing.T) {
	for _, c := range []struct{ line, warning, err string }{
		{line: `@daily root a && b 2>&1 'c&' "d&" \& # &`},
		{line: "@daily root a & b & wait"},
		{line: "0 */12 * * * root a"},
		{line: `MAILTO=""`},
		{line: "@reboot root a", warning: "skipped: @reboot"},
		{line: "@daily root a &", warning: "background"},
		{line: `@daily root diff <(a) b; grep -c '>(&' a; bash -c 'a &>b'`},
		{line: "@daily root (a; tee >(b); c) >log 2>&1; wait"},
		{line: `@daily root /bin/bash -lc "a 2> >(b)"`},
		{line: "@daily root sh -c 'a &'", warning: "background"},
		{line: "@daily root coproc a", warning: "coproc starts"},
		{line: "@daily root setsid -f a", warning: "setsid starts"},
		{line: "@daily root screen -dmS s a", warning: "screen starts"},
		{line: "@daily root tmux new -d a", warning: "tmux starts"},
		{line: "@daily root a &>/dev/null", warning: "2>&1"},
		{line: "@daily root date +%F", warning: "standard input"},
		{line: "@daily root test -x /bin/a && a", warning: "the condition before"},
		{line: "0 0 31 2 * root a", warning: "never matches"},
		{line: "0 0 * * fri-sun root a", warning: "reversed"},
		{line: "0 0 * * 5#3 root a", warning: `read as "5"`},
		{line: "0 */2 * * * root a", warning: "daylight"},
		{line: "CRON_TZ=UTC", warning: "--dialect cronie"},
		{line: "60 * * * * root a", err: "invalid minute"},
		{line: "*/0 * * * * root a", err: "invalid minute"},
		{line: "5/10 * * * * root a", err: "invalid minute"},
		{line: "0 0 L * * root a", err: "invalid day of the month"},
		{line: "@daily /bin/a b", err: "--user"},
		{line: "@every 1s root a", err: "unknown shorthand"},
		{line: "@daily root a\r", err: "carriage return"},
		{line: "export A=1", err: "NAME=VALUE"},
		{line: `A="b" # c`, err: "quote"},
		{line: "A=", err: "missing value"},
	} {
		im := convert(t, Debian, "", "# caf\xe9\n"+c.line+"\n")
		check := func(got []Diagnostic, want string) {
			if (len(got) == 0) != (want == "") || want != "" && (got[0].Line != 2 || !strings.Contains(got[0].Message, want)) {
				t.Errorf("%q: got %v, want %q", c.line, got, want)
			}
		}
		check(im.Warnings, c.warning)
		check(im.Errors, c.err)
	}
}

func TestAlertsFollowMailto(t *testing.T) {
	im := convert(t, Cronie, "root", "@daily a\nMAILTO=\n@daily b\nMAILTO=a@example.com,b@example.com\n@daily -n c\n")
	var got []string
	for _, a := range im.Alerts {
		got = append(got, a.Schedule[:len("db1-a")], a.Channel)
	}
	if fmt.Sprint(got) != "[db1-a ops db1-c team]" {
		t.Errorf("got the alerts %v", got)
	}
}

func TestOutputMatchesResourceSchema(t *testing.T) {
	schema := jsonschema.NewCompiler().MustCompile("../../../api/resources.schema.json")
	var encoded bytes.Buffer
	if err := convert(t, Cronie, "root", "RANDOM_DELAY=5\nHOME=/srv\n# note\n0 0 */2 * 1 a%b\n").WriteYAML(&encoded); err != nil {
		t.Fatal(err)
	}
	documents, err := yamldoc.Read(encoded.Bytes(), yamldoc.DefaultLimits())
	if err != nil || len(documents) != 2 {
		t.Fatalf("got %d documents (error: %v), want a schedule and an alert", len(documents), err)
	}
	for _, d := range documents {
		var v any
		if err := json.Unmarshal(yamldoc.AppendJSON(nil, d.Content[0]), &v); err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(v); err != nil {
			t.Error(err)
		}
	}
}

func TestDetectSystem(t *testing.T) {
	root := fstest.MapFS{
		"etc/localtime":      {Mode: fs.ModeSymlink, Data: []byte("../usr/share/zoneinfo/Asia/Tokyo")},
		"etc/timezone":       {Data: []byte("UTC\n")},
		"etc/debian_version": {},
		"etc/environment":    {Data: []byte("# A=1\nhttp_proxy=x\n")},
	}
	if zone, dialect := DetectTimezone(root), DetectDialect(root); zone != "Asia/Tokyo" || dialect != Debian {
		t.Errorf("got %s and %s", zone, dialect)
	}
	if dialect := DetectDialect(fstest.MapFS{"etc/alpine-release": {}, "etc/crontabs/root": {}}); dialect != "" {
		t.Errorf("got the dialect %s for BusyBox, want none", dialect)
	}
	im := convert(t, Debian, "", "")
	if im.CheckPAMEnvironment(root); len(im.Warnings) != 1 || im.Warnings[0].Line != 2 {
		t.Errorf("got the warnings %v", im.Warnings)
	}
}

// FuzzImport checks that every schedule has a unique, valid name, fires, and survives YAML encoding.
func FuzzImport(f *testing.F) {
	f.Add("A = ' b'\nB=010\nC=null\nD=<<\n1=1e999\n*/5 1-3,7 */2 jan mon root cat%%\ta\\%\n", true, false)
	f.Add("CRON_TZ=Asia/Tokyo\nRANDOM_DELAY=5\n-~ 0~5 29 2 */3 -n a &\n@daily b\n@daily b\n", false, true)
	f.Add("<<=a\n@daily b\n", false, false)
	f.Fuzz(func(t *testing.T, content string, system, cronie bool) {
		dialect, user := Debian, "alice"
		if cronie {
			dialect = Cronie
		}
		if system {
			user = ""
		}
		im := convert(t, dialect, user, content)
		var encoded bytes.Buffer
		if err := im.WriteYAML(&encoded); err != nil {
			t.Fatal(err)
		}
		documents, err := yamldoc.Read(encoded.Bytes(), yamldoc.Limits{MaxValues: 1 << 30, MaxBytes: 1 << 30})
		if err != nil {
			t.Fatalf("%v in\n%s", err, &encoded)
		}
		names := map[string]bool{}
		for i, s := range im.Schedules {
			if names[s.Name] || job.ValidateName(s.Name) != "" {
				t.Fatalf("duplicate or invalid name %q", s.Name)
			}
			names[s.Name] = true
			if _, ok := compile(t, s).Next(testStart); !ok {
				t.Fatalf("%q never fires", s.Expressions)
			}
			var decoded Schedule
			if err := json.Unmarshal(yamldoc.AppendJSON(nil, documents[i].Content[0]), &decoded); err != nil || !reflect.DeepEqual(&decoded, s) {
				t.Fatalf("decoded %+v (error: %v) from\n%s", decoded.Template.Payload, err, &encoded)
			}
		}
	})
}
