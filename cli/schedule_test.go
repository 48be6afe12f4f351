package cli

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	nightlyScheduleJSON = `{"id":3,"name":"nightly","description":"for the board","expressions":["0 3 * * *","@every 7d"],"timezone":"Europe/Berlin","overlap":"queue_one","jitter":"5m","exclude":["12-24"],` +
		`"jitter":"1m","catch_up":{"policy":"all","window":"2h","max":5},"template":{"type":"report","queue":"slow","payload":{"a":1},"priority":4,"max_attempts":5,"delay":"10s","tags":["x"]},"revision":17,` +
		`"updated_at":"2027-01-30T08:00:00.000Z","ticks":{"fired":4,"missed":2,"skipped":1,"paused":0},"open":7,"open_jobs":[4,5,6,7,8,9],"last_tick":"2027-01-31T02:00:00.000Z","last_job":9,` +
		`"queued":"2027-02-01T02:00:00.000Z","state":"active","next_at":"2999-02-02T02:00:00.000Z","summary":"at 03:00 every day, Europe/Berlin","warnings":["watch\u001b out"]}`
	pausedScheduleJSON = `{"name":"old","expressions":["@daily"],"timezone":"UTC","template":{"type":"x","queue":"q"},"paused":true,"pause_reason":"too loud","paused_by":"ci","paused_at":"2027-01-30T08:00:00.000Z",` +
		`"ticks":{"fired":0},"open":0,"state":"paused","summary":"at 00:00 every day"}`
	plannedTimesJSON = `{"next":[{"planned_at":"2999-03-28T01:00:00.000Z","fires_at":"2999-03-28T01:01:30.000Z","local":"2999-03-28T03:00:00+02:00","zone":"CEST"}]}`
)

func TestScheduleCreate(t *testing.T) {
	tests := []struct {
		name string
		args []string
		sent string
	}{
		{"command", []string{"s", "@daily", "--", "ls", "-l"}, `PUT /v1/schedules/s {"expressions":["@daily"],"template":{"type":"exec","payload":{"argv":["ls","-l"]}}}`},
		{"command with explicit type", []string{"s", "--every", "90s", "--type", "run", "--", "ls"}, `PUT /v1/schedules/s {"expressions":["@every 90s"],"template":{"type":"run","payload":{"argv":["ls"]}}}`},
		{
			"cron, interval and one-time expressions",
			[]string{"a/b", "0 3 * * *", "0 4 * * *", "--every", "1h", "--at", "2027-01-01T09:00", "--type", "x"},
			`PUT /v1/schedules/a%2Fb {"expressions":["0 3 * * *","0 4 * * *","@every 1h","@at 2027-01-01T09:00"],"template":{"type":"x"}}`,
		},
		{
			"every flag", strings.Fields("s @daily --type x --timezone UTC --start 2027-01-01T00:00:00Z --end 2027-01-02T00:00:00Z --exclude 12-24 --exclude sat,sun --jitter 1m --catch-up all --catch-up-window 2h " +
				"--catch-up-max 5 --overlap skip --description d --payload {\"a\":1.0} --queue q --priority 0 --delay 1s --max-attempts 2 --timeout 3s --expires-in 4s --lease 5s --retention 6s --tag a,b --meta k=v --correlation-id c"),
			`PUT /v1/schedules/s {"description":"d","expressions":["@daily"],"timezone":"UTC","start":"2027-01-01T00:00:00Z","end":"2027-01-02T00:00:00Z","exclude":["12-24","sat,sun"],` +
				`"jitter":"1m","catch_up":{"policy":"all","window":"2h","max":5},"overlap":"skip","template":{"type":"x","queue":"q","payload":{"a":1.0},"priority":0,"delay":"1s","max_attempts":2,` +
				`"timeout":"3s","lease":"5s","expires_in":"4s","tags":["a","b"],"metadata":{"k":"v"},"correlation_id":"c","retention":"6s"}}`,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.stubResponse("PUT /v1/schedules/{name}", 201, nightlyScheduleJSON)
			f.stubResponse("GET /v1/schedules/{name}/next", 200, plannedTimesJSON)
			code, out, errs := f.runCLI(append([]string{"schedule", "create"}, tt.args...)...)
			if code != 0 || errs != "" {
				t.Fatalf("got exit code %d and unexpected output:\n%s", code, errs)
			}
			if f.requestLog[0] != tt.sent {
				t.Errorf("got request:\n%s\nwant:\n%s", f.requestLog[0], tt.sent)
			}
			want := "schedule nightly saved: at 03:00 every day, Europe/Berlin\nwarning: watch· out\n\nnext\nThu 2999-03-28 03:00:00 CEST  in "
			if !strings.HasPrefix(out, want) || !strings.HasSuffix(out, "jitter 1m30s\n") {
				t.Errorf("unexpected output:\n%s", out)
			}
		})
	}
}

func TestScheduleCreate_usageErrors(t *testing.T) {
	for name, tt := range map[string]struct {
		args []string
		want string
	}{
		"no name":                   {nil, "takes a schedule name and a cron expression, --every or --at"},
		"command without name":      {[]string{"--", "ls"}, "takes a schedule name and a cron expression, --every or --at"},
		"no time":                   {[]string{"s", "--type", "x"}, "no times specified"},
		"no job":                    {[]string{"s", "@daily"}, "nothing to run"},
		"no command":                {[]string{"s", "@daily", "--"}, "missing command after --"},
		"payload and command":       {[]string{"s", "@daily", "--payload", "1", "--", "ls"}, "not both"},
		"unquoted expression":       {[]string{"s", "0", "3", "1", "1", "1", "--type", "x"}, "hint: quote it"},
		"unknown overlap policy":    {[]string{"s", "@daily", "--overlap", "never"}, `--overlap: "never" is not an overlap policy`},
		"unknown catch-up policy":   {[]string{"s", "@daily", "--catch-up", "never"}, `--catch-up: "never" is not a catch-up policy`},
		"replace and if-not-exists": {[]string{"s", "@daily", "--type", "x", "--replace", "--if-not-exists"}, "not both"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			code, out, errs := f.runCLI(append([]string{"schedule", "create"}, tt.args...)...)
			if code != exit.Usage || out != "" || !strings.Contains(errs, tt.want) || len(f.requestLog) != 0 {
				t.Errorf("got exit code %d and unexpected output:\n%s%s", code, out, errs)
			}
		})
	}
	for _, args := range [][]string{
		{"backfill", "s"}, {"pause"}, {"pause", "s", "--for", "1h", "--until", "2h"}, {"next", "s", "-n", "0"}, {"ticks", "s", "--limit", "-1"}, {"apply"}, {"edit", "s"}, {"show"}, {"rm"}, {"run"},
	} {
		f := newFixture(t)
		if code, _, errs := f.runCLI(append([]string{"schedule"}, args...)...); code != exit.Usage || len(f.requestLog) != 0 {
			t.Errorf("%v: got exit code %d and unexpected output:\n%s", args, code, errs)
		}
	}
}

func TestScheduleCreate_alreadyExists(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("PUT /v1/schedules/s", 412, `{"code":"precondition_failed","detail":"schedule s already exists"}`)
	f.stubResponse("GET /v1/schedules/s", 200, nightlyScheduleJSON)
	code, out, errs := f.runCLI("schedule", "create", "s", "@daily", "--type", "x")
	if code != exit.Failure || out != "" || !strings.HasPrefix(errs, "orrery: schedule s already exists\nhint: use --replace to overwrite it") {
		t.Errorf("got exit code %d and unexpected output:\n%s%s", code, out, errs)
	}
	code, out, errs = f.runCLI("schedule", "create", "s", "@daily", "--type", "x", "--if-not-exists")
	if code != 0 || errs != "" || !strings.Contains(out, "already exists and was not changed") {
		t.Errorf("got exit code %d and unexpected output:\n%s%s", code, out, errs)
	}
}

func TestScheduleExpressionErrors(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("PUT /v1/schedules/s", 400, `{"code":"invalid_schedule","detail":"invalid schedule","errors":[{"pointer":"/expressions/1","detail":"at position 4: ü is not an hour","message":"ü is not an hour","position":4},`+
		`{"pointer":"/timezone","detail":"\"x\" is not a time zone"},{"pointer":"/exclude/0","detail":"at position 1: no day","message":"no day","position":1}]}`)
	code, out, errs := f.runCLI("schedule", "create", "s", "@daily", "0 ü\u001b ä * *", "--exclude", "32-24", "--type", "x")
	want := "orrery: invalid schedule:\n  timezone: \"x\" is not a time zone\n  0 ü· ä * *\n     ^ ü is not an hour\n  32-24\n  ^ no day\nhint: nothing was changed"
	if code != exit.Failure || out != "" || !strings.HasPrefix(errs, want) {
		t.Errorf("got exit code %d and unexpected output:\n%s%s", code, out, errs)
	}
	f = newFixture(t)
	f.stubResponse("PUT /v1/schedules/s", 400, `{"code":"invalid_value","detail":"invalid request","errors":[{"pointer":"/jitter","detail":"is 25h"}]}`)
	if _, _, errs := f.runCLI("schedule", "create", "s", "@daily", "--type", "x", "--jitter", "25h"); !strings.HasPrefix(errs, "orrery: invalid request: jitter is 25h\n") {
		t.Errorf("unexpected stderr: %s", errs)
	}
}

func TestScheduleEdit(t *testing.T) {
	for name, tt := range map[string]struct {
		args []string
		want string
	}{
		"times":           {[]string{"0 4 * * *", "--every", "1h"}, ` {"expressions":["0 4 * * *","@every 1h"]}`},
		"overlap policy":  {[]string{"--overlap", "skip"}, ` {"overlap":"skip"}`},
		"default values":  {[]string{"--overlap", "allow", "--catch-up", "last"}, ` {"catch_up":{"policy":null},"overlap":null}`},
		"cleared fields":  {[]string{"--jitter", "0s", "--description", "", "--tag", ""}, ` {"description":null,"jitter":null,"template":{"tags":null}}`},
		"template fields": {[]string{"--priority", "0", "--payload", `{"n":1.0}`, "--queue", "q"}, `?replace=template.payload {"template":{"payload":{"n":1.0},"priority":0,"queue":"q"}}`},
		"replaced objects": {
			[]string{"--meta", "k=v", "--unique"},
			`?replace=template.metadata%2Ctemplate.unique {"template":{"metadata":{"k":"v"},"unique":{"by":["payload"]}}}`,
		},
		"resources":       {[]string{"--resource", "gpu=1"}, ` {"template":{"resources":{"gpu":1}}}`},
		"input":           {[]string{"--workflow", "w", "--input", `{"id":9007199254740993}`}, `?replace=input {"input":{"id":9007199254740993},"template":null,"workflow":"w"}`},
		"new command":     {[]string{"--", "ls", "-l"}, ` {"template":{"payload":{"argv":["ls","-l"]}}}`},
		"catch-up fields": {[]string{"--catch-up-max", "7", "--catch-up-window", "1h"}, ` {"catch_up":{"max":7,"window":"1h"}}`},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.stubResponse("PATCH /v1/schedules/s", 200, nightlyScheduleJSON)
			f.stubResponse("GET /v1/schedules/{name}/next", 200, plannedTimesJSON)
			code, _, errs := f.runCLI(append([]string{"schedule", "edit", "s"}, tt.args...)...)
			if code != 0 || f.requestLog[0] != "PATCH /v1/schedules/s"+tt.want {
				t.Errorf("got exit code %d and stderr:\n%s\ngot request %s, want query and body %s", code, errs, f.requestLog[0], tt.want)
			}
		})
	}
}

// TestScheduleFlags checks that scheduleFieldPathsByFlag lists exactly the registered flags.
func TestScheduleFlags(t *testing.T) {
	cmd, d := &cobra.Command{}, api.ScheduleDefinition{}
	new(scheduleFlags).register(cmd, &d)
	fields := scheduleFieldPathsByFlag()
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if fields[f.Name] == "" {
			t.Errorf("flag --%s is missing from scheduleFieldPathsByFlag", f.Name)
		}
		delete(fields, f.Name)
	})
	for name := range fields {
		t.Errorf("scheduleFieldPathsByFlag lists the unregistered flag --%s", name)
	}
}

func TestScheduleLs(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/schedules", 200, `{"schedules":[`+nightlyScheduleJSON+`,`+pausedScheduleJSON+`]}`)
	code, out, _ := f.runCLI("schedule", "ls", "--state", "active,paused", "--text", "x")
	rows := strings.Split(out, "\n")
	if code != 0 || !strings.Contains(rows[1], "at 03:00 every day, Europe/Berlin  in ") || !strings.HasSuffix(rows[1], "7           active             report") {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
	if got := strings.Join(strings.Fields(rows[2]), " "); got != "old - at 00:00 every day - - - - - 0 paused (too loud) x" {
		t.Errorf("unexpected row for the paused schedule: %s", got)
	}
	if f.requestLog[0] != "GET /v1/schedules?limit=500&state=active%2Cpaused&text=x" {
		t.Errorf("unexpected request: %s", f.requestLog[0])
	}
}

func TestScheduleShow(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/schedules/nightly", 200, nightlyScheduleJSON)
	f.stubResponse("GET /v1/schedules/old", 200, pausedScheduleJSON)
	f.stubResponse("GET /v1/schedules/nightly/next", 200, plannedTimesJSON)
	f.stubResponse("GET /v1/schedules/old/next", 200, `{"paused":true,`+plannedTimesJSON[1:])
	f.stubResponse("GET /v1/schedules/old/ticks", 200, `{"ticks":[]}`)
	f.stubResponse("GET /v1/schedules/nightly/ticks", 200, `{"ticks":[{"seq":3,"planned_at":"2027-01-31T02:00:00.000Z","count":1,"action":"caught_up","late":"1m30s","job":9},`+
		`{"seq":2,"planned_at":"2027-01-29T02:00:00.000Z","through":"2027-01-30T02:00:00.000Z","count":2,"count_is_lower_bound":true,"action":"missed","reason":"too late"}]}`)
	code, out, _ := f.runCLI("schedule", "show", "nightly")
	for _, want := range []string{
		"fires        at 03:00 every day, Europe/Berlin\n", "expressions  0 3 * * * | @every 7d\n", "catch-up     all, up to 2h late, at most 5 ticks\n",
		"job          report in queue slow, priority 4, up to 5 attempts\n", "ticks        4 fired, 2 missed, 1 skipped\n", "unfinished   7 jobs: 5, 6, 7, 8, 9 and 2 more\n",
		"\npayload\n  {\n    \"a\": 1\n  }\n", "\nwarning: watch· out\n", "\nnext\nThu 2999-03-28 03:00:00 CEST", "\nhistory\nPLANNED ",
		"2027-01-31T02:00:00.000Z  caught_up   1m30s  9    -\n", "2027-01-29T02:00:00.000Z  missed ×2+  -      -    through 2027-01-30T02:00:00.000Z: too late\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("output does not contain %q", want)
		}
	}
	if code != 0 || t.Failed() {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
	code, out, _ = f.runCLI("schedule", "show", "old")
	if code != 0 || !strings.Contains(out, " by ci: too loud\n") || !strings.Contains(out, "\nnext (if resumed)\n") || strings.Contains(out, "history") {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
}

func TestScheduleActionCommands(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("POST /v1/schedules/{name}/pause", 200, pausedScheduleJSON)
	f.stubResponse("POST /v1/schedules/pause", 200, `{"window":"w","schedules":["a","b"],"changed":2}`)
	f.stubResponse("GET /v1/schedules", 200, `{"schedules":[]}`)
	f.stubResponse("POST /v1/schedules/{name}/resume", 200, nightlyScheduleJSON)
	f.stubResponse("DELETE /v1/schedules/{name}", 204, "")
	for _, tt := range []struct {
		args []string
		out  string
		sent string
	}{
		{[]string{"pause", "a", "b", "--reason", "why"}, "schedule a is paused\nschedule b is paused\n", `POST /v1/schedules/pause?name=a%2Cb {"reason":"why"}|GET /v1/schedules?limit=500`},
		{[]string{"pause", "a", "--until", "2027-01-31T08:00:00Z"}, "schedule a is paused\n", `POST /v1/schedules/a/pause {"until":"2027-01-31T08:00:00Z"}`},
		{[]string{"rm", "a", "b"}, "schedule a deleted\nschedule b deleted\n", "DELETE /v1/schedules/a|DELETE /v1/schedules/b"},
		{[]string{"rm", "a", "--json"}, "", "DELETE /v1/schedules/a"},
	} {
		f.resetRequests()
		code, out, errs := f.runCLI(append([]string{"schedule"}, tt.args...)...)
		if code != 0 || out != tt.out || strings.Join(f.requestLog, "|") != tt.sent {
			t.Errorf("%v: got exit code %d and output:\n%s%s\nrequests: %s", tt.args, code, out, errs, strings.Join(f.requestLog, "|"))
		}
	}
	if code, out, _ := f.runCLI("schedule", "resume", "a"); code != 0 || !strings.HasPrefix(out, "schedule a resumed; next tick in ") {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
}

func TestScheduleBackfill(t *testing.T) {
	const from = "2027-01-01T00:00:00Z"
	for name, tt := range map[string]struct {
		args []string
		in   string
		code int
		out  string
		n    int // expected number of requests
	}{
		"prompt confirmed": {nil, "y\n", 0, "2 jobs submitted for the ticks from 2027-01-01T00:00:00.000Z to 2027-01-02T00:00:00.000Z\n", 2},
		"prompt declined":  {nil, "n\n", exit.Failure, "", 1},
		"prompt skipped":   {[]string{"--yes"}, "", 0, "2 jobs submitted for the ticks from 2027-01-01T00:00:00.000Z to 2027-01-02T00:00:00.000Z\n", 1},
		"dry run":          {[]string{"--dry-run"}, "", 0, "2 jobs would be submitted for the ticks from 2027-01-01T00:00:00.000Z to 2027-01-02T00:00:00.000Z\n", 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.stdin = strings.NewReader(tt.in)
			f.stubResponse("POST /v1/schedules/s/backfill", 200, `{"count":2,"first":"2027-01-01T00:00:00.000Z","last":"2027-01-02T00:00:00.000Z","jobs":[7,8]}`)
			code, out, errs := f.runCLI(append([]string{"schedule", "backfill", "s", "--from", from, "--to", "2027-01-03T00:00:00Z"}, tt.args...)...)
			if code != tt.code || out != tt.out || len(f.requestLog) != tt.n {
				t.Errorf("got exit code %d and output:\n%s%s\nrequests: %q", code, out, errs, f.requestLog)
			}
			if isDryRun := strings.Contains(f.requestLog[0], `"dry_run":true`); isDryRun != (name != "prompt skipped") {
				t.Errorf("wrong dry_run value in the first request: %q", f.requestLog)
			}
		})
	}
	f := newFixture(t)
	f.stubResponse("POST /v1/schedules/s/backfill", 200, `{"count":0,"jobs":[]}`)
	if code, out, _ := f.runCLI("schedule", "backfill", "s", "--from", from); code != 0 || out != "0 jobs would be submitted: the range contains no ticks\n" || len(f.requestLog) != 1 {
		t.Errorf("got exit code %d and output:\n%s\nrequests: %q", code, out, f.requestLog)
	}
}

func TestScheduleCompletion(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/schedules", 200, `{"schedules":[`+nightlyScheduleJSON+`]}`)
	for _, args := range []string{"schedule show n", "schedule pause other n", "job ls --schedule n", "schedule edit n"} {
		f.resetRequests()
		code, out, _ := f.runCLI(append([]string{"__complete"}, strings.Fields(args)...)...)
		if code != 0 || !strings.HasPrefix(out, "nightly\tat 03:00 every day") || !strings.HasPrefix(f.requestLog[0], "GET /v1/schedules?limit=200&prefix=n") {
			t.Errorf("%s: got exit code %d and output:\n%s\nrequests: %q", args, code, out, f.requestLog)
		}
	}
	for args, want := range map[string]string{"schedule create n": ":4\n", "schedule show a n": ":4\n", "schedule create s --overlap ": "allow\nskip\nqueue_one\ncancel_running\n:4\n"} {
		parts := strings.Split(args, " ")
		if code, out, _ := f.runCLI(append([]string{"__complete"}, parts...)...); code != 0 || !strings.HasPrefix(out, want) {
			t.Errorf("%s: got exit code %d and unexpected output:\n%s", args, code, out)
		}
	}
}
