package cli

import "testing"

func TestRewriteRequestsAsCommands(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"another text", "try again in 5s", "try again in 5s"},
		{"a job", "POST /v1/jobs/42/promote runs it now", "`orrery job promote 42` runs it now"},
		{"a paused queue", "POST /v1/queues/mail/resume lets its jobs go on", "`orrery queue resume mail` lets its jobs go on"},
		{"a limit", `PATCH /v1/limits/tenant%2Fa {"concurrency":N} lets more run at once`, "`orrery limit set tenant/a --concurrency N` lets more run at once"},
		{"a rate", `PATCH /v1/limits/api {"rate":{"n":N,"per":"1s"}} lets more start`, "`orrery limit set api --rate N/1s` lets more start"},
		{"a list", "GET /v1/jobs?batch=7&state=failed,timed_out lists what has failed", "`orrery job ls --batch 7 --state failed,timed_out` lists what has failed"},
		{"two", "GET /v1/jobs/7 shows it, GET /v1/jobs lists all", "`orrery job show 7` shows it, `orrery job ls` lists all"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := rewriteRequestsAsCommands(tt.text); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
