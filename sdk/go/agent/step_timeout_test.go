package agent_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

// overrunStep runs a step whose function returns lateErr a second after its context has ended.
func overrunStep(ctx context.Context, timeout time.Duration, lateErr error) error {
	_, err := agent.Step(ctx, "ship", func(ctx context.Context) (int, error) {
		<-ctx.Done()
		time.Sleep(time.Second)
		return 1, lateErr
	}, agent.Timeout(timeout), agent.MaxAttempts(2), slowBackoff)
	return err
}

func TestTimeoutWaitsForTheFunction(t *testing.T) {
	t.Parallel()
	for want, lateErr := range map[string]error{
		`failed [ship] 1m0s timeout at "ship": step "ship" failed: step "ship" exceeded its timeout of 1s`: errors.New("interrupted"),
		`failed [ship] 1m0s timeout at "ship": step "ship" failed: step "ship" returned after its timeout`: nil,

		`failed [ship] 0s error at "ship"`: agent.Permanent(errors.New("no address")),
	} {
		expectRun(t, agenttest.Job{}, want, func(ctx context.Context) error { return overrunStep(ctx, time.Second, lateErr) })
	}
}

func TestTimeoutKeepsAnEarlierError(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, `failed [ship] 0s error at "ship"`, func(ctx context.Context) error {
		return flakyStep(ctx, "ship", 1, once, agent.Timeout(time.Second))
	})
}

func TestTimeoutMustBePositive(t *testing.T) {
	t.Parallel()
	expectRun(t, agenttest.Job{}, `failed [] 0s error at "ship": agent: step "ship" has an invalid option`, func(ctx context.Context) error {
		_ = flakyStep(ctx, "ship", 0, agent.Timeout(0))
		return nil
	})
	if flakyStep(t.Context(), "ship", -1, agent.Timeout(-time.Second)) == nil {
		t.Error("a step outside a job accepted a negative timeout")
	}
}

func TestTimeoutAppliesOutsideAJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, lateErr := range []error{errors.New("interrupted"), nil} {
			err := overrunStep(t.Context(), time.Minute, lateErr)
			if e, ok := errors.AsType[*agent.Error](err); !ok || e.Kind != "timeout" {
				t.Errorf("a function that returned %v: got %v, want a timeout", lateErr, err)
			}
		}
	})
}
