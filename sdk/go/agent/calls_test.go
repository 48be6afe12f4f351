package agent

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestCallAfterReconnect checks that the agent drops the reply to a call that arrived on an earlier
// connection. The new connection reuses call IDs, so the node would mistake that reply for the
// reply to a new call.
func TestCallAfterReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan string)
		n := startAgent(t, Config{Slots: 1}, func(a *Agent) {
			Handle(a, "slow", func(_ context.Context, j *Job[job.JSON]) (string, error) {
				reply := <-free // ignore cancellation
				_ = j.Send("part of " + reply)
				j.Logf("log of %s", reply)
				return reply, nil
			})
		})
		call := wire.Message{Call: &wire.Call{CallID: 1, Type: "slow", InitialCreditBytes: 1 << 10}}
		c := n.acceptAndWelcome()
		c.send(call)
		synctest.Wait()
		c.closeNow()
		c = n.acceptAndWelcome()
		c.send(call)
		synctest.Wait()
		free <- "the first" // two handlers are waiting; this releases the older one, from the first connection
		synctest.Wait()
		expectEqual(t, "messages from the abandoned call", len(c.takeMessages()), 0)
		free <- "the second"
		expectSliceEqual(t, "messages from the new call", c.takeMessageKinds(), "chunk", "chunk", "reply")
	})
}

func TestCallWhileDraining(t *testing.T) {
	for name, finishes := range map[string]bool{"the call finishes before the agent disconnects": true, "the call is cancelled at the drain timeout": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newBlockingHandler()
				n := startAgent(t, Config{Slots: 1, DrainTimeout: time.Second}, func(a *Agent) { Handle(a, "hold", h.run) })
				c := n.acceptAndWelcome()
				c.send(wire.Message{Call: &wire.Call{CallID: 1, Type: "hold"}})
				synctest.Wait()
				n.requestDrain()
				expectSliceEqual(t, "messages", c.takeMessageKinds(), "drain")
				if finishes {
					h.releaseErrCh <- nil
				}
				expectEqual(t, "Run", n.waitForAgentExit(), nil)
				last := c.takeMessages()
				if len(last) != 2 || last[0].Reply == nil || (last[0].Reply.Outcome == "completed") != finishes || last[1].Bye == nil {
					t.Errorf("got final messages %+v, want a reply and a bye", last)
				}
			})
		})
	}
}
