package cli

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

func TestJobWatchChecksOutput(t *testing.T) {
	t.Parallel()
	const (
		first   = `{"attempt":1,"data":1} `
		second  = `{"attempt":2,"data":2} `
		discard = `{"attempt":1,"discard":2} `
		gap     = `{"attempt":2,"missing":9} `
		backoff = `{"attempt":1,"state":"scheduled"} `
		end     = `{"attempt":2,"end":{"state":"completed"}}`
	)
	for _, tt := range []struct {
		flags, parts, firstOutcome, state string
		wantCode                          int
		wantOut                           string
	}{
		{"--raw", backoff + second + end, "failed", "completed", exit.OK, "2\n"},
		{"--raw", second + end, "failed", "failed", exit.JobFailed, "2\n"},
		{"--raw", end, "failed", "cancelled", exit.JobFailed, ""},
		{"--raw", first + backoff, "failed", "scheduled", exit.JobFailed, "1\n"},
		{"--raw", first + discard + second + end, "lost", "completed", exit.JobFailed, "1\n"},
		{"--raw", first + second + end, "lost", "completed", exit.OK, "1\n2\n"}, // a completed step sent the first part
		{"--raw", gap + second + end, "failed", "completed", exit.Failure, ""},
		{"--raw --drop-if-slow", second + gap + end, "failed", "completed", exit.Failure, "2\n"},
		{"--raw", second + end, "snoozed", "completed", exit.Failure, "2\n"},
		{"--raw --attempt 2", second + end, "snoozed", "completed", exit.OK, "2\n"},
		{"", gap + second + end, "failed", "completed", exit.Failure, "2\n"},
		{"--drop-if-slow", gap + second + end, "failed", "completed", exit.OK, "2\n"},
		{"", first + discard + second + end, "failed", "completed", exit.Failure, "1\n2\n"},
		{"", first + discard + second + end, "snoozed", "completed", exit.OK, "1\n2\n"},
		{"--json", gap + end, "failed", "completed", exit.Failure, ""},
		{"--json", first + discard + second + end, "failed", "completed", exit.OK, ""},
	} {
		f := newFixture(t)
		const prefix = "event: part\ndata: "
		f.stubResponse("GET /v1/jobs/7/stream", 200, prefix+strings.Join(strings.Fields(tt.parts), "\n\n"+prefix)+"\n\n")
		f.stubResponse("GET /v1/jobs/7", 200, `{"id":7,"state":"`+tt.state+`","attempts":[`+
			`{"number":1,"output_size":2,"error":{},"outcome":"`+tt.firstOutcome+`"},{"number":2,"outcome":"completed"}]}`)
		code, out, errs := f.runCLI(strings.Fields("job watch 7 " + tt.flags)...)
		if code != tt.wantCode || tt.flags != "--json" && out != tt.wantOut {
			t.Errorf("%+v: got exit code %d and output %q, %q", tt, code, out, errs)
		}
	}
}

func TestCommandsReportWhatHappened(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		command, response string
		wantCode          int
		wantText          string
	}{
		{"operation show 7 --wait --json", `{"id":7,"action":"retry","state":"cancelled"}`, exit.Failure, "was cancelled"},
		{"job retry --filter type=x --yes --json", `{"id":7,"action":"retry","state":"completed","failed":1,"errors":[{"job":3}]}`, exit.Failure, "job 3"},
		{"dead retry 7 --json", `{"changed":0}`, exit.Failure, "not in the dead-letter queue"},
		{"dead retry 7", `{"id":7,"state":"failed","steps":{"sagas":{"rollback":{"state":"cancelled"}}}}`, exit.Failure, "cancelled during its saga"},
		{"dead purge 7 8 --yes --json", `{"changed":1}`, exit.Failure, "1 of the 2 jobs"},
		{"dead purge 7", `{"id":7,"state":"failed","steps":{"sagas":{"rollback":{"state":"failed"}}}}`, exit.Failure, "job rollback 7"},
		{"job logs 7 --raw", `{"lines":[{"seq":4,"text":"x","dropped_lines":3}]}`, exit.Failure, "incomplete"},
		{"job logs 7 --json", `{"lines":[{"seq":4,"text":"x","dropped_lines":3}]}`, exit.Failure, "incomplete"},
		{"job logs 7 --json", `{"id":7,"state":"completed","trimmed":true}`, exit.Failure, "was removed"},
		{"job submit x --wait -q", `{"id":7,"state":"completed","result_discarded":true}`, exit.Failure, "discarded"},
		{"workflow run w --wait --json", `{"id":7,"state":"completed","output_omitted":true}`, exit.Failure, "discarded"},
		{"exec --all --offline skip -- true", `{"end":{"targets":[{"agent":"a","status":"skipped"}]}}`, exit.Failure, "every agent was skipped"},
		{"workflow run w --wait", `{"id":7,"state":"completed","output_omitted":true}`, exit.Failure, "discarded"},
		{"batch add 7 - --type x", `{"items":[{"status":200,"existing":true},{"status":201}]}`, exit.OK, "1 job added"},
		{"workflow run w --idempotency-key k", `{"id":7,"workflow":"w","idempotency_key":"k","state":"failed"}`, exit.OK, "run 7 of w: failed"},
	} {
		f := newFixture(t)
		f.stdin = strings.NewReader("1\n2\n")
		f.stubResponse("/", 200, tt.response)
		if code, out, errs := f.runCLI(strings.Fields(tt.command)...); code != tt.wantCode || !strings.Contains(out+errs, tt.wantText) {
			t.Errorf("%s: got exit code %d and %q, want %d and %q", tt.command, code, out+errs, tt.wantCode, tt.wantText)
		}
	}
}

func TestFollowedLogReportsOutcome(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]int{"completed": exit.OK, "failed": exit.JobFailed} {
		f := newFixture(t)
		f.stubResponse("GET /v1/jobs/7/logs", 200, "event: end\ndata: {}\n\n")
		f.stubResponse("GET /v1/jobs/7", 200, `{"id":7,"state":"`+state+`"}`)
		if code, _, errs := f.runCLI("job", "logs", "7", "--follow", "--raw"); code != want {
			t.Errorf("%s: got exit code %d and %q, want %d", state, code, errs, want)
		}
	}
}
