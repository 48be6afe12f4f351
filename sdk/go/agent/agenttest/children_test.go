package agenttest_test

import (
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/task"
)

func TestChildFollowsNodeRules(t *testing.T) {
	t.Parallel()
	type labels = map[string]string
	chunk := task.Definition[any, labels]{Type: "chunk", Metadata: labels{"part": "1"}}
	invoke := func(options ...task.Option) (labels, error) {
		return agenttest.Result[labels](agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (labels, error) {
			return agent.Invoke(ctx, "s", chunk.With(nil, options...))
		}, agenttest.Job{Metadata: labels{"tenant": "acme", "part": "0"}, Children: func(a *agent.Agent) {
			agent.Handle(a, chunk, func(_ context.Context, j *agent.Job[any]) (labels, error) { return j.Metadata, nil })
		}}))
	}

	if got, err := invoke(); err != nil || !maps.Equal(got, labels{"tenant": "acme", "part": "1"}) {
		t.Errorf("got the metadata %v and the error %v", got, err)
	}
	if _, err := invoke(task.OrderingKey("k")); err != nil {
		t.Errorf("a child with an ordering key: %v", err)
	}
	if _, err := invoke(task.IdempotencyKey("k")); err == nil || !strings.Contains(err.Error(), "idempotency_key, which only a detached job") {
		t.Errorf("got %v, want a rejection of the idempotency key", err)
	}
}
