package agent

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/wire"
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
		c.send(wire.Message{HeartbeatAck: &wire.HeartbeatAck{RevokedAttempts: []wire.HeldAttempt{{Job: 3, Fence: 12}, {Job: 4, Fence: 13}}}}, resultAckMessage(3, 12))
		synctest.Wait()
		c.closeNow()
		n.acceptAndWelcome()
		synctest.Wait()
		expectSliceEqual(t, "hook calls", calls, "connected", `job 1 with "\"a\"": true`, `job 2 with "": false`,
			"job 3 is dropped", "disconnected, as expected: true", "connected")
	})
}
