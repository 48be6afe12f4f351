package servertest_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/servertest"
)

func TestStuckHandlerIsExplained(t *testing.T) {
	t.Parallel()
	node, ctx := servertest.Start(t), t.Context()
	must(node.PatchSettings(ctx, client.SettingsChange{Values: map[string]string{"cancel_grace": "1s"}}))
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	node.AgentWith(agent.Config{ID: "a1"}, func(a *agent.Agent) {
		agent.Handle(a, "stuck", func(_ context.Context, j *agent.Job[any]) (int, error) {
			<-released
			return j.Attempt, nil
		})
	})
	id := must(node.Submit(ctx, api.Submission{Type: "stuck", Timeout: time.Second})).ID
	poll(t, func() bool {
		return strings.Contains(strings.Join(must(node.Explain(ctx, id)).Suggestions, " "), "/v1/agents/a1/restart")
	})
	equal(t, must(node.Get(ctx, id)).State, job.Running)
	release()
	equal(t, must(node.Wait(ctx, id)).State, job.Completed)
}
