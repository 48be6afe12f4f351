package simulation

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestStuckHandlerKeepsJobAcrossFailovers injects faults before and after the leader revokes an attempt
// whose handler ignores its timeout. The job must not finish or be retried until the handler returns.
func TestStuckHandlerKeepsJobAcrossFailovers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEpisode(t, 0)
		e.startCluster(1)
		defer e.stop()
		blocked, unblock := context.WithCancel(t.Context())
		defer unblock()
		e.addHandlers = func(a *agent.Agent) {
			agent.Handle(a, "stuck", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				<-blocked.Done()
				return nil, ctx.Err()
			})
		}
		expectJob := func(after, state string, attempt int) {
			t.Helper()
			time.Sleep(time.Minute) // longer than the lease and the grace period
			var got struct {
				State    string `json:"state"`
				Attempts []any  `json:"attempts"`
			}
			e.get("", e.expandPlaceholders("", "/v1/jobs/@job:0"), &got)
			if got.State != state || len(got.Attempts) != attempt {
				t.Fatalf("after %s, the job is %s in attempt %d, want %s in attempt %d", after, got.State, len(got.Attempts), state, attempt)
			}
		}
		e.startAgent(mainAgent)
		e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: `{"type":"stuck","timeout":"1s"}`, MustSucceed: true})
		time.Sleep(3 * time.Second)
		e.startAgent(jsonAgent)
		for _, fault := range []string{doSuspend, doSuspend, doRestart, doDisconnect} {
			e.execute(operation{MethodOrAction: fault, Agent: mainAgent, Duration: time.Second})
			expectJob(fault, "running", 1)
		}
		e.execute(operation{MethodOrAction: doSuspend, Duration: time.Second})
		unblock()
		expectJob("the handler's return", "completed", 2)
	})
}
