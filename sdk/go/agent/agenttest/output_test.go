package agenttest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

func streamChat(ctx context.Context, j *agent.Job[int]) (any, error) {
	_ = j.Send("hello")
	if _, err := agent.Step(ctx, "plan", func(context.Context) (any, error) { return nil, j.Send("plan") }); err != nil {
		return nil, err
	}
	_ = j.Send("question")
	if _, err := agent.WaitFor(ctx, "approval", "approved"); err != nil {
		return nil, err
	}

	_, err := agent.Step(ctx, "answer", func(ctx context.Context) (any, error) {
		_ = j.Send(fmt.Sprint("answer ", agent.StepAttempt(ctx)))
		if agent.StepAttempt(ctx) == 1 {
			return nil, errors.New("the connection was reset")
		}
		return nil, nil
	})
	if err != nil {
		return nil, err
	}
	return nil, agent.Sleep(ctx, "pause", time.Minute)
}

func streamExport(ctx context.Context, j *agent.Job[int]) (any, error) {
	if j.LastCheckpoint == nil {
		if err := errors.Join(j.Send("row"), j.Checkpoint(ctx, []byte("1"))); err != nil {
			return nil, err
		}
	}
	_ = j.Send("footer")
	return nil, agent.Sleep(ctx, "pause", time.Minute)
}

func streamRounds(ctx context.Context, j *agent.Job[int]) (any, error) {
	_ = j.Send(j.Args)
	if err := agent.Sleep(ctx, "pause", time.Minute); err != nil || j.Args == 3 {
		return nil, err
	}
	return nil, j.ContinueAsNew(ctx, j.Args+1)
}

func streamBetweenSteps(ctx context.Context, j *agent.Job[int]) (any, error) {
	for _, name := range []string{"a", "b", "c"} {
		if _, err := agent.Step(ctx, name, func(context.Context) (any, error) { return nil, nil }); err != nil {
			return nil, err
		}
		_ = j.Send(name)
	}
	return nil, agent.Sleep(ctx, "pause", time.Minute)
}

func streamBeforeParallelSteps(ctx context.Context, j *agent.Job[int]) (any, error) {
	call := func(name string, d time.Duration) error {
		_ = j.Send(name)
		_, err := agent.Step(ctx, name, func(context.Context) (any, error) {
			time.Sleep(d)
			return nil, nil
		})
		return err
	}

	slow := make(chan error, 1)
	go func() { slow <- call("slow", time.Second) }()
	time.Sleep(time.Millisecond)
	if err := errors.Join(call("fast", 0), <-slow); err != nil {
		return nil, err
	}
	return nil, agent.Sleep(ctx, "pause", time.Minute)
}

func TestPartsAreThoseOfALateReader(t *testing.T) {
	approved := map[string][]any{"approved": {true}}
	for name, test := range map[string]struct {
		handler func(context.Context, *agent.Job[int]) (any, error)
		job     agenttest.Job
		want    string
	}{
		"replays and a retry": {streamChat, agenttest.Job{Signals: approved}, `"hello" "plan" "question" "answer 2"`},
		"between steps":       {streamBetweenSteps, agenttest.Job{}, `"a" "b" "c"`},
		"parallel steps":      {streamBeforeParallelSteps, agenttest.Job{}, `"slow" "fast"`},
		"suspended":           {streamChat, agenttest.Job{}, `"hello" "plan" "question"`},
		"checkpoint":          {streamExport, agenttest.Job{}, `"row" "footer"`},
		"continuations":       {streamRounds, agenttest.Job{Continuations: 2}, "1 2 3"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test.job.Payload = 1
				var got []string
				for _, part := range agenttest.Run(t, test.handler, test.job).Parts {
					got = append(got, string(part.Data))
				}
				if strings.Join(got, " ") != test.want {
					t.Errorf("got %s, want %s", got, test.want)
				}
			})
		})
	}
}

func TestJobCanSendMoreThanItsInitialCredit(t *testing.T) {
	const parts = 10
	synctest.Test(t, func(t *testing.T) {
		outcome := agenttest.Run(t, func(_ context.Context, j *agent.Job[int]) (_ any, err error) {
			for range parts {
				err = errors.Join(err, j.Send(make([]byte, 100<<10)))
			}
			return nil, err
		}, agenttest.Job{Payload: 1, Timeout: time.Minute})
		if len(outcome.Parts) != parts {
			t.Errorf("got %d parts, want %d", len(outcome.Parts), parts)
		}
	})
}
