package agenttest_test

import (
	"context"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task/tasktest"
)

func TestHandlerReachesOnlyTestClients(t *testing.T) {
	t.Parallel()
	c, err := client.New(client.Config{Addr: "127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	rec := tasktest.NewRecorder(t)

	agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (any, error) {
		_, submitErr := c.Submit(ctx, api.Submission{Type: "mail"})
		_, cancelErr := c.Jobs.Cancel(ctx, 1, "")
		for _, err := range []error{submitErr, cancelErr} {
			if err == nil || !strings.Contains(err.Error(), "under agenttest") {
				t.Errorf("got %v, want a rejection", err)
			}
		}
		return rec.Client.Submit(ctx, api.Submission{Type: "mail"})
	}, agenttest.Job{})

	if got := len(rec.Submissions()); got != 1 {
		t.Errorf("recorded %d jobs, want 1", got)
	}
}
