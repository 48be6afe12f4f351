package agent_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

func TestSelectLoopWithoutStepsIsRejected(t *testing.T) {
	t.Parallel()
	j := agenttest.Job{Signals: map[string][]any{"stop": {agenttest.After(30*time.Hour, nil)}}}
	expectRun(t, j, `failed [day 0] 24h0m0s error at "stop `, func(ctx context.Context) error {
		for i := range 3 {
			ended := make(chan error, 2)
			go func() {
				_, err := agent.WaitFor(ctx, fmt.Sprint("stop ", i), "stop")
				ended <- err
			}()
			go func() { ended <- agent.Sleep(ctx, fmt.Sprint("day ", i), day) }()
			if err := <-ended; err != nil {
				return err
			}
		}
		return nil
	})
}

func TestRaceCannotCompeteWithAWait(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, `failed [day] 24h0m0s error at "stop `, func(ctx context.Context) error {
		go func() { _, _ = agent.WaitFor(ctx, "stop 0", "stop") }()
		if err := agent.Sleep(ctx, "day", day); err != nil {
			return err
		}
		_, err := agent.Race(ctx, "stop 1", agent.Branches{"stop": agent.Signal("stop", nil)})
		return err
	})
}
