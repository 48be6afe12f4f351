package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestHooks checks that the hooks fire once for each connection event and each acknowledged or
// dropped result.
func TestHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls []string
		record := func(format string, args ...any) { calls = append(calls, fmt.Sprintf(format, args...)) }
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 2, Hooks: Hooks{
			Connected:    func(string) { record("connected") },
			Disconnected: func(_ string, cause error) { record("disconnected, as expected: %v", errors.Is(cause, io.EOF)) },
			Recorded:     func(j *RawJob, accepted bool) { record("job %d with %q: %v", j.ID, j.Payload, accepted) },
			Dropped:      func(j *RawJob) { record("job %d is dropped", j.ID) },
		}}, func(a *Agent) { Handle(a, "hold", h.run) })
		c, _ := n.nextConn()
		synctest.Wait()
		expectSliceEqual(t, "hook calls before the welcome", calls)
		c.send(wire.Message{Welcome: newWelcome()})
		c.send(dispatchMessage(1, 10, "hold", withPayload(`"a"`)), dispatchMessage(2, 11, "hold"))
		synctest.Wait()
		h.releaseErrCh <- nil
		h.releaseErrCh <- nil
		synctest.Wait()
		c.send(resultAckMessage(1, 10))
		c.send(resultAckMessage(1, 10)) // a duplicate has no effect
		c.send(wire.Message{ResultAck: &wire.ResultAck{Job: 2, Fence: 11, Reason: "too late"}})
		synctest.Wait()
		// Revoke two jobs. Job 3 has already finished, so the agent drops its result and calls a
		// hook. Job 4 is still running, so it has no result to drop, and no hook is called.
		c.send(dispatchMessage(3, 12, "hold"))
		synctest.Wait()
		h.releaseErrCh <- nil
		synctest.Wait()
		c.send(dispatchMessage(4, 13, "hold"))
		synctest.Wait()
		c.send(wire.Message{HeartbeatAck: &wire.HeartbeatAck{RevokedAttempts: []wire.AssignedAttempt{{Job: 3, Fence: 12}, {Job: 4, Fence: 13}}}}, resultAckMessage(3, 12))
		synctest.Wait()
		c.closeNow()
		n.acceptAndWelcome()
		synctest.Wait()
		expectSliceEqual(t, "hook calls", calls, "connected", `job 1 with "\"a\"": true`, `job 2 with "": false`,
			"job 3 is dropped", "disconnected, as expected: true", "connected")
	})
}

func TestFaultyCallbacksDoNotStopAgent(t *testing.T) {
	for name, fault := range map[string]func(ctx context.Context){
		"block":  func(ctx context.Context) { <-ctx.Done() },
		"panic":  func(context.Context) { panic("planned panic") },
		"Goexit": func(context.Context) { runtime.Goexit() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, unblock := context.WithCancel(t.Context())
				var calls atomic.Int32
				hook := func() { calls.Add(1); fault(ctx) }
				n := startAgent(t, Config{Gauges: func() map[string]float64 { fault(ctx); return nil }, Hooks: Hooks{
					Connected:    func(string) { hook() },
					Disconnected: func(string, error) { hook() },
					Recorded:     func(*RawJob, bool) { hook() },
					Dropped:      func(*RawJob) { hook() },
				}}, func(a *Agent) {
					Handle(a, "noop", func(context.Context, *Job[any]) (int, error) { return 0, nil })
				})
				n.acceptAndWelcome().closeNow()
				c := n.acceptAndWelcome()
				c.send(dispatchMessage(1, 10, "noop"), dispatchMessage(2, 11, "noop"))
				synctest.Wait()
				c.send(resultAckMessage(1, 10), wire.Message{Cancel: &wire.Cancel{Job: 2, Fence: 11, Revoked: true}})
				time.Sleep(10 * testHeartbeatInterval)
				expectEqual(t, "heartbeats continued", c.lastHeartbeat().Seq >= 9, true)
				n.requestDrain()
				expectEqual(t, "Run", n.waitForAgentExit(), nil)
				unblock()
				synctest.Wait()
				expectEqual(t, "hook calls", calls.Load(), 6)
			})
		})
	}
}

func TestFullHookQueueDropsOldestCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := callbackQueue{maxBytes: maxHookQueueBytes, log: slog.New(slog.DiscardHandler)}
		q.push(0, func() { time.Sleep(hookFlushTimeout / 2) })
		synctest.Wait()
		var calls []int
		for i := range 5 {
			q.push(maxHookQueueBytes/3, func() { calls = append(calls, i) })
		}
		q.flush()
		expectSliceEqual(t, "calls", calls, 3, 4)
	})
}
