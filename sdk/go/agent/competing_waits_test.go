package agent_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

func TestContinueAsNewRejectsTheLoserOfASelect(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		signalAfter  time.Duration
		cancelsLoser bool
		want         string
	}{
		"open":      {3 * day, false, `error at "stop"`},
		"cancelled": {day + time.Minute, true, "continued"},
		"winner":    {time.Minute, false, "continued"},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[int]) (any, error) {
				round, cancel := context.WithCancel(ctx)
				defer cancel()
				ended := make(chan error, 2)
				go func() {
					_, err := agent.WaitFor(round, "stop", "stop")
					ended <- err
				}()
				time.Sleep(time.Millisecond)
				go func() { ended <- agent.Sleep(round, "month", day) }()
				err := <-ended
				if tc.cancelsLoser {
					cancel()
				}
				return nil, cmp.Or(err, agent.Sleep(ctx, "bill", time.Hour), j.ContinueAsNew(ctx, 1))
			}, agenttest.Job{Signals: map[string][]any{"stop": {agenttest.After(tc.signalAfter, nil)}}})
			if got := summarize(o); !strings.Contains(got, tc.want) {
				t.Errorf("%s: got %s, want %s", name, got, tc.want)
			}
		})
	}
}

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
