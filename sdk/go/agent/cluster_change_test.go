package agent

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// moveToSecondCluster makes the agent switch to another cluster. It expects a hello that names the
// original cluster, and rejects that hello. When the agent reconnects, the fake node welcomes it
// with the cluster ID "second".
func (n *fakeNode) moveToSecondCluster() *fakeConn {
	n.t.Helper()
	c, hello := n.nextConn()
	expectEqual(n.t, "cluster in the first hello", hello.ClusterID, newWelcome().ClusterID)
	c.send(wire.Message{Error: &wire.Error{Code: wire.CodeOtherCluster}})
	c, hello = n.nextConn()
	expectEqual(n.t, "cluster in the second hello", hello.ClusterID, "")
	expectEqual(n.t, "attempts in the second hello", len(hello.AssignedAttempts)+len(hello.UnackedResults), 0)
	w := newWelcome()
	w.ClusterID = "second"
	c.send(wire.Message{Welcome: w})
	for _, m := range c.takeMessages() {
		n.t.Fatalf("the agent sent an unexpected %s message after the welcome", m.Kind())
	}
	return c
}

func TestSlowHandlerOfPreviousClusterReportsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		h.ignoreCancel = true
		n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "hold"))
		expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
		c.closeNow()
		start := time.Now()
		c = n.moveToSecondCluster()
		if waited := time.Since(start); waited < testLeaseMargin {
			t.Errorf("the agent waited %s for its handler, want %s", waited, testLeaseMargin)
		}
		c.send(dispatchMessage(1, 10, "hold"))
		synctest.Wait()
		h.releaseErrCh <- nil
		expectSliceEqual(t, "messages after the first handler returned", c.takeMessageKinds(), "ack")
		expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
		h.releaseErrCh <- nil
		c.takeOnlyResult()
	})
}

func TestSpooledResultsKeepTheirCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir := newBlockingHandler(), t.TempDir()
		start := func() *fakeNode {
			return startAgent(t, Config{Outbox: dir}, func(a *Agent) { Handle(a, "hold", h.run) })
		}
		// This helper runs a job and leaves its result unacknowledged. It then simulates a restart
		// by starting a new agent on a copy of the outbox.
		finishAndRestart := func(c *fakeConn, dispatch wire.Message) *fakeNode {
			c.send(dispatch)
			h.releaseErrCh <- nil
			<-time.After(unackedSpoolDelay + 2*busyTickInterval)
			synctest.Wait()
			next := t.TempDir()
			if err := os.CopyFS(next, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			dir = next
			return start()
		}
		n := finishAndRestart(start().acceptAndWelcome(), dispatchMessage(1, 10, "hold"))
		_, hello := finishAndRestart(n.moveToSecondCluster(), dispatchMessage(2, 10, "hold")).nextConn()
		expectEqual(t, "cluster after the second restart", hello.ClusterID, "second")
		expectSliceEqual(t, "outbox", hello.UnackedResults, wire.AssignedAttempt{Job: 2, Fence: 10})
	})
}
