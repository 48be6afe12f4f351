package cli

import "testing"

func TestRewriteRequestsAsCommands(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"no request", "try again in 5s", "try again in 5s"},
		{"promote job", "POST /v1/jobs/42/promote runs it now", "`orrery job promote 42` runs it now"},
		{"resume queue", "POST /v1/queues/mail/resume resumes the queue", "`orrery queue resume mail` resumes the queue"},
		{"concurrency limit", `PATCH /v1/limits/tenant%2Fa {"concurrency":N} raises the limit`, "`orrery limit set tenant/a --concurrency N` raises the limit"},
		{"rate limit", `PATCH /v1/limits/api {"rate":{"n":N,"per":"1s"}} raises the limit`, "`orrery limit set api --rate N/1s` raises the limit"},
		{"filtered list", "GET /v1/jobs?batch=7&state=failed,timed_out lists the failed jobs", "`orrery job ls --batch 7 --state failed,timed_out` lists the failed jobs"},
		{"explain run", "GET /v1/runs/7/explain shows why", "`orrery run explain 7` shows why"},
		{"list workflows", "list them with GET /v1/workflows", "list them with `orrery workflow ls`"},
		{"retry from", `POST /v1/jobs/7/retry {"from":"pay \"$1\" %20"} runs it`, "`orrery job retry 7 --from 'pay \"$1\" %20'` runs it"},
		{"use recorded", `POST /v1/jobs/7/retry {"use_recorded":true}`, "`orrery job retry 7 --use-recorded`"},
		{"force", `POST /v1/jobs/7/cancel {"force":true}`, "`orrery job cancel 7 --force`"},
		{"two", "GET /v1/jobs/7 shows it, GET /v1/jobs lists all", "`orrery job show 7` shows it, `orrery job ls` lists all"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := rewriteRequestsAsCommands(tt.text); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
