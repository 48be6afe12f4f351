package cli

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestCommandsTurnOffTaskOptions runs each command in a new cluster, whose task declares three removable options.
func TestCommandsTurnOffTaskOptions(t *testing.T) {
	t.Parallel()
	const (
		listed   = `{"id":900,"type":"mail","queue":"default","state":"pending","priority":2,"max_attempts":5,"created_at":"1999-01-01T00:00:00Z"`
		schedule = "schedule create s @yearly --type mail "
	)
	for _, tc := range []struct{ commands, stdin, want string }{
		{commands: "job submit mail", want: "unique ordering_key delay"},
		{commands: "job submit mail --without unique", want: "ordering_key delay"},
		{commands: "job submit mail --without unique,ordering_key,delay"},
		{commands: "job submit mail --delay 0s", want: "unique ordering_key"},
		{commands: schedule + "--without unique;schedule run s", want: "ordering_key delay"},
		{commands: schedule + "--delay 0s;schedule run s", want: "unique ordering_key"},
		{commands: "job import", stdin: listed + "}"},
		{commands: "job import --ignore order", stdin: listed + `,"ordering_key":"line"}`, want: "ordering_key"},
	} {
		t.Run(tc.commands, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				node := sim.StartStandalone()
				sendRequest(t, sim, node, "POST /v1/types/mail/pause {}")
				mail := task.Definition[any, any]{Type: "mail", Unique: new(api.UniquePolicy), OrderingKey: "line", Delay: time.Hour}
				sim.StartAgent(agent.Config{ID: "worker"}, func(a *agent.Agent) {
					agent.Handle(a, mail, func(context.Context, *agent.Job[any]) (any, error) { return 0, nil })
				})
				for line := range strings.SplitSeq(tc.commands, ";") {
					runCommandLine(t, sim, node, line, tc.stdin)
				}

				var jobs []*job.Job
				for j, err := range node.Client.Jobs.List(t.Context(), client.ListOptions{}) {
					failOnError(t, err)
					jobs = append(jobs, j)
				}
				if len(jobs) != 1 {
					t.Fatalf("got %d jobs, want 1", len(jobs))
				}

				j := jobs[0]
				for option, has := range map[string]bool{"unique": j.Unique != nil, "ordering_key": j.OrderingKey != "", "delay": j.RunAt > j.CreatedAt} {
					if has != strings.Contains(tc.want, option) {
						text, _ := json.Marshal(j)
						t.Errorf("has %s = %t: %s", option, has, text)
					}
				}
			})
		})
	}
}
