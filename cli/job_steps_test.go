package cli

import (
	"strings"
	"testing"
)

func TestCommandsForDurableJobs(t *testing.T) {
	const (
		suspensions = `"attempts":[{"number":1,"outcome":"suspended"},{"number":2,"outcome":"suspended"},{"number":3,"outcome":"completed"}]`
		later       = `"2099-01-01T00:00:00Z"`
		completed   = `"state":"completed","steps":{"continuations":2},` + suspensions
		failed      = `"state":"failed"`
		inBackoff   = `"state":"scheduled","steps":{"suspended":true,"waits":[{"step":"ship","until":` + later + `,"retry":{"attempts":2,"error":{"message":"no truck"}}}]}`
		recovered   = `"state":"completed","max_attempts":5,"created_at":"2020-01-01T00:00:00Z","finished_at":"2020-01-01T00:00:08.5Z",` +
			`"attempts":[{"number":1,"outcome":"suspended","started_at":"2020-01-01T00:00:01Z"},` +
			`{"number":2,"outcome":"lost"},{"number":3,"outcome":"suspended"},{"number":4,"outcome":"completed"}]`
		cleaningUp = `"state":"running","steps":{"cleanup":{"until":` + later + `}}`
		timedOut   = `"state":"cancelled","error":{"kind":"cleanup_timeout"}`
		undecided  = `"state":"failed","cancel_reason":"too slow","steps":{"sagas":{"rollback":{"state":"cancelled"},` +
			`"steps":[{"name":"charge","compensation":"refund"}],"outcome":{"standing":["charge","label"],"unknown":["ship"]}}}`
	)
	for _, tt := range []struct {
		command, stdin, job string
		code                int
		want                []string // in the output or the requests, or in neither after a "!"
	}{
		{"job show 7", "", completed, 0, []string{"1 total", "2 times", "!OUTCOME"}},
		{"job show 7", "", undecided, 0, []string{"too slow", "not undone       charge\n", "standing         label\n", "unknown outcome  ship\n"}},
		{"dead retry --all --dry-run", "", failed, 0, []string{"skipping 2 cancelled jobs", "1 undecided saga", "runs again"}},
		{"job wait 7", "", completed, 0, []string{"job 7 completed", "!attempt"}},
		{"job logs 7", "", completed, 0, []string{"charged", "shipped", "!attempt"}},
		{"job logs 7", "", failed, 0, []string{"attempt 3"}},
		{"job ls", "", inBackoff, 0, []string{"step ship retries in", "(attempt 3); no truck"}},
		{"job ls", "", inBackoff, 0, []string{"suspended", "!scheduled"}},
		{"job ls", "", recovered, 0, []string{"2/5", "8.5s"}},
		{"job show 7", "", recovered, 0, []string{"2 total", "8.5s", "\n1        lost"}},
		{"job wait 7", "", recovered, 0, []string{"after 8.5s on attempt 2"}},
		{"job show 7", "", recovered, 0, []string{":01.000"}},
		{"job logs 7 --attempt 2", "", recovered, 0, []string{"attempt=3", "attempt=4", "!attempt=2"}},
		{"job logs 7 --attempt 3", "", recovered, 1, []string{"no attempt 3"}},
		{"job logs 7 --attempt 2 --tail 1", "", recovered, 2, []string{"cannot be combined"}},
		{"job watch 7 --attempt 2", "", recovered, 0, []string{"attempt=3"}},
		{"job watch 7", "", inBackoff, 3, []string{"suspended\n"}},
		{"job show 7 --events", "", recovered, 0, []string{"2        last"}},
		{"job cancel 7", "", cleaningUp, 0, []string{"cleaning up", "!force"}},
		{"job cancel 7 --force", "", cleaningUp, 0, []string{`{"force":true}`}},
		{"job wait 7", "", timedOut, 3, []string{"cleanup timed out"}},
		{"job retry 7 --from charge --dry-run", "", failed, 0, []string{"refund", "approved (job 7)", "!POST"}},
		{"job retry 7 --from charge", "n\n", failed, 1, []string{"refund", "!POST"}},
		{"job retry 7 --from charge", "y\n", failed, 0, []string{`{"from":"charge"}`}},
		{"job retry 7 --from charge --yes", "", failed, 0, []string{`{"from":"charge"}`}},
		{"job retry 7 --from= --yes", "", failed, 2, []string{"!POST"}},
		{"job retry --filter type=a --from charge", "", failed, 2, []string{"!POST"}},
		{"job retry 7 --use-recorded", "", failed, 0, []string{`{"use_recorded":true}`}},
		{"dead retry 7", "", failed, 1, []string{"one at a time: 7", "job explain 7"}},
	} {
		t.Run(tt.command, func(t *testing.T) {
			f := newFixture(t)
			f.stdin = strings.NewReader(tt.stdin)
			row := `{"id":7,"type":"order",` + tt.job + `}`
			f.stubResponse("GET /v1/jobs", 200, `{"jobs":[`+row+`]}`)
			f.stubResponse("GET /v1/jobs/7", 200, row)
			f.stubResponse("POST /v1/jobs/7/{action}", 200, row)
			f.stubResponse("GET /v1/jobs/7/stream", 200, "event: state\ndata: {\"state\":\"scheduled\"}\n\nevent: end\ndata: {\"end\":{\"state\":\"completed\"}}\n\n")
			f.stubResponse("GET /v1/jobs/7/events", 200, `{"events":[{"attempt":4,"agent":"last"}]}`)
			f.stubResponse("GET /v1/jobs/7/tree", 200, `{"id":7}`)
			f.stubResponse("GET /v1/jobs/7/logs", 200, `{"lines":[{"attempt":1,"text":"charged"},{"attempt":3,"text":"shipped"}]}`)
			f.stubResponse("GET /v1/jobs/7/retry-plan", 200, `{"jobs":[{"id":7,"steps":[{"name":"refund"}],"dropped_signals":["approved"]}]}`)
			f.stubResponse("POST /v1/dead-letters/retry", 200, `{"matched":1,"need_step":[7],"cancelled_sagas":2,"undecided_sagas":1}`)
			code, out, errs := f.runCLI(strings.Fields(tt.command)...)
			got := out + errs + strings.Join(f.requests(), "\n")
			if code != tt.code {
				t.Errorf("got exit code %d, want %d:\n%s", code, tt.code, got)
			}
			for _, part := range tt.want {
				if text, unwanted := strings.CutPrefix(part, "!"); strings.Contains(got, text) == unwanted {
					t.Errorf("got %s\nwant %s", got, part)
				}
			}
		})
	}
}
