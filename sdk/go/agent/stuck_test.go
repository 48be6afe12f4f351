package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// startOneJob starts an agent that runs job 1. The returned counter counts the calls of Hooks.Stuck.
func startOneJob(t *testing.T, ignoreCancel bool) (*blockingHandler, *fakeConn, *atomic.Int32) {
	t.Helper()
	h, stuckCalls := newBlockingHandler(), new(atomic.Int32)
	h.ignoreCancel = ignoreCancel
	cfg := Config{Slots: 1, Hooks: Hooks{Stuck: func(*RawJob) { stuckCalls.Add(1) }}}
	c := startAgent(t, cfg, func(a *Agent) { Handle(a, "hold", h.run) }).acceptAndWelcome()
	c.send(dispatchMessage(1, 10, "hold"))
	expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
	return h, c, stuckCalls
}

func TestRevokedAttemptIsAssignedUntilHandlerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c, stuckCalls := startOneJob(t, true)
		c.send(wire.Message{Cancel: &wire.Cancel{Job: 1, Fence: 10, Revoked: true}})
		time.Sleep(10 * testLease)
		expectEqual(t, "assigned attempts while the handler runs", len(c.lastHeartbeat().AssignedAttempts), 1)
		expectEqual(t, "calls of Hooks.Stuck", stuckCalls.Load(), 0)
		h.releaseErrCh <- nil
		time.Sleep(2 * minHeartbeatInterval)
		expectEqual(t, "assigned attempts after it returned", len(c.lastHeartbeat().AssignedAttempts), 0)
	})
}

func TestStuckHookRunsBeforeLeaseExpires(t *testing.T) {
	for ignoreCancel, want := range map[bool]int32{true: 1, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			h, c, stuckCalls := startOneJob(t, ignoreCancel)
			c.setIgnoreHeartbeats(true)
			time.Sleep(testLease - time.Millisecond)
			expectEqual(t, "calls before the lease expires", stuckCalls.Load(), want)
			time.Sleep(testLease)
			expectEqual(t, "calls in total", stuckCalls.Load(), want)
			if ignoreCancel {
				h.releaseErrCh <- nil
			}
		})
	}
}

func TestBlockedGaugesDoNotStopHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		values := make(chan map[string]float64, 1)
		defer close(values)
		values <- map[string]float64{"cpu": 0.5}
		c := startAgent(t, Config{Gauges: func() map[string]float64 { return <-values }}, func(*Agent) {}).acceptAndWelcome()
		time.Sleep(10 * testHeartbeatInterval)
		if hb := c.lastHeartbeat(); hb.Seq < 9 || hb.Gauges["cpu"] != 0.5 {
			t.Errorf("the last heartbeat is %+v, want at least the ninth, with the previous gauges", hb)
		}
	})
}

func TestStuckHookRunsAfterShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, stuckCalls := newBlockingHandler(), new(atomic.Int32)
		h.ignoreCancel = true
		cfg := Config{DrainTimeout: -1, Hooks: Hooks{Stuck: func(*RawJob) { stuckCalls.Add(1) }}}
		n := startAgent(t, cfg, func(a *Agent) { Handle(a, "hold", h.run) })
		n.acceptAndWelcome().send(dispatchMessage(1, 10, "hold"))
		expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
		n.requestDrain()
		expectEqual(t, "Run returned ErrHandlerStuck", errors.Is(n.waitForAgentExit(), ErrHandlerStuck), true)
		time.Sleep(testLease - time.Millisecond)
		calls := stuckCalls.Load()
		h.releaseErrCh <- nil
		expectEqual(t, "calls before the lease expires", calls, 1)
	})
}

func TestAttemptIsAssignedUntilStepsReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked, unblock := context.WithCancel(t.Context())
		defer unblock()
		c := startAgent(t, Config{}, func(a *Agent) {
			Handle(a, "step", func(ctx context.Context, _ *Job[any]) (any, error) {
				go func() {
					_, _ = Step(ctx, "slow", func(context.Context) (int, error) { <-blocked.Done(); return 0, nil })
				}()
				time.Sleep(time.Second)
				return nil, ErrCancelled
			})
		}).acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "step"))
		synctest.Wait()
		c.send(wire.Message{Cancel: &wire.Cancel{Job: 1, Fence: 10}})
		time.Sleep(testLease)
		expectEqual(t, "assigned attempts while the step runs", len(c.lastHeartbeat().AssignedAttempts), 1)
		c.takeMessages()
		unblock()
		c.respond(c.takeLastStep(), wire.StepAck{Outcome: succeeded(1, "slow")})
		expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "cancelled")
	})
}

func TestStuckTwinHandlerDoesNotBlockShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := make(chan struct{})
		n := startAgent(t, Config{}, func(a *Agent) {
			HandleTwin(a, func(_ context.Context, desired any) (any, error) {
				close(started)
				<-t.Context().Done()
				return desired, nil
			})
		})
		n.acceptAndWelcome().send(wire.Message{Twin: &wire.Twin{DesiredVersion: 1, Desired: []byte(`{"a":1}`)}})
		<-started
		n.requestDrain()
		expectEqual(t, "Run", n.waitForAgentExit(), nil)
	})
}
