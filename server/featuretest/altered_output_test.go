package featuretest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/builtin"
)

func TestChangedOutputNeverPassesForTheOriginal(t *testing.T) {
	ctx, c := t.Context(), startExecAgent(t, builtin.ExecConfig{})
	succeeds(c.Secrets.Put(ctx, "LOGIN", `{"user": "reporting", "password": "plum-Kettle"}`))(t)
	for _, tt := range []struct {
		script, wantResult string
		wantRun            job.RunState
	}{
		{`printf reporting`, `"stdout":"reporting"`, job.RunCompleted},
		{`printf p=plum-Kettle`, `"stdout_altered":"p=***"`, job.RunFailed},
		{`printf 'M\374ller'`, `"stdout_altered":"M`, job.RunFailed},
		{`printf '\374' >&2`, `"stdout":"","stderr_altered":`, job.RunCompleted},
	} {
		payload := fmt.Sprintf(`{"argv":["sh","-c",%q]}`, tt.script)
		j := succeeds(c.SubmitAndWait(ctx, api.Submission{Type: "exec", Secrets: []string{"LOGIN"}, Payload: job.JSON(payload)}))(t)
		if !strings.Contains(string(j.Result), tt.wantResult) {
			t.Errorf("%s: got the result %s, want %s", tt.script, j.Result, tt.wantResult)
		}

		source := `{workflow: w, steps: [{id: a, job: exec, secrets: [LOGIN], with: ` + payload + `}, {set: "${{ steps.a.output.stdout }}"}]}`
		succeeds(c.Workflows.Put(ctx, "w", []byte(source), client.Precondition{}))(t)
		started := succeeds(c.Runs.Start(ctx, "w", nil, client.RunOptions{}))(t)
		run := succeeds(c.Runs.Wait(ctx, started.ID))(t)
		if run.State != tt.wantRun || run.Error != nil && !strings.Contains(run.Error.Message, "stdout_altered") {
			t.Errorf("%s: the run is %s with the error %+v, want %s", tt.script, run.State, run.Error, tt.wantRun)
		}
	}
}
