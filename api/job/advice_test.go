package job

import (
	"testing"
)

func TestAdvisefKeepsActions(t *testing.T) {
	t.Parallel()
	retry := ActionRetryJob.On(7)
	for _, tt := range []struct {
		advice         Advice
		text, rendered string
	}{
		{Advisef("wait %ds", 5), "wait 5s", "wait 5s"},
		{Advisef("%[2]s, %[1]s, %[2]s", retry, ActionListJobs.Action()), "GET /v1/jobs, POST /v1/jobs/7/retry, GET /v1/jobs", "list_jobs, retry_job, list_jobs"},
		{Advisef("or %s.", Advisef("run %s", retry.AsCommand())), "or run `orrery job retry 7`.", "or run retry_job."},
		// Text from users never becomes an action, and never displaces one.
		{Advisef("%s", "POST /v1/jobs/7/retry"), "POST /v1/jobs/7/retry", "POST /v1/jobs/7/retry"},
		{Advisef("%s%s%s", "\x00\x01", retry, "\x01"), "\x00\x01POST /v1/jobs/7/retry\x01", "\x00\x01retry_job\x01"},
	} {
		rendered := tt.advice.Render(func(a Action) string { return string(a.Kind) })
		if tt.advice.Text != tt.text || rendered != tt.rendered {
			t.Errorf("got %q and %q, want %q and %q", tt.advice.Text, rendered, tt.text, tt.rendered)
		}
	}
}

func TestActionEscapesItsArguments(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		action           Action
		request, command string
	}{
		{ActionSetRate.On("tenant/*"), `PATCH /v1/limits/tenant%2F%2A {"rate":{"n":N,"per":"1s"}}`, "orrery limit set 'tenant/*' --rate N/1s"},
		{ActionRetryJobFrom.On(7).With("step", `it's "$1" %20`), `POST /v1/jobs/7/retry {"from":"it's \"$1\" %20"}`, `orrery job retry 7 --from 'it'\''s "$1" %20'`},
		{ActionResumeQueue.On("-q").In("team"), "POST /v1/queues/-q/resume?namespace=team", "orrery queue resume --namespace team -- -q"},
		{ActionListJobs.Action().With("state", "failed,expired").With("batch", 7), "GET /v1/jobs?batch=7&state=failed,expired", "orrery job ls --batch 7 --state failed,expired"},
		{ActionResumeCluster.Action().In("team"), "POST /v1/cluster/resume", "orrery cluster resume"},
	} {
		if tt.action.String() != tt.request || tt.action.CommandLine() != tt.command {
			t.Errorf("got %q and %q, want %q and %q", tt.action, tt.action.CommandLine(), tt.request, tt.command)
		}
	}
}
