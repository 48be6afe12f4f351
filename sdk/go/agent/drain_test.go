package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestQueuedAttemptsAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"), dispatchMessage(3, 12, "hold"))
		expectSliceEqual(t, "messages", c.takeMessageKinds(), "ack", "ack", "ack")
		expectEqual(t, "begun", len(h.takeStartedJobIDs()), 2)
		time.Sleep(maxSlotWait - time.Second/2)
		for _, m := range c.takeMessages() {
			if m.Reject != nil {
				t.Fatalf("job %d was handed back before anything took long", m.Reject.Job)
			}
		}
		time.Sleep(time.Second)
		var rejected []job.ID
		for _, m := range c.takeMessages() {
			if m.Reject != nil {
				rejected = append(rejected, m.Reject.Job)
			}
		}
		expectSliceEqual(t, "handed back behind long jobs", rejected, 3)
		h.releaseErrCh <- nil
		expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "completed")
		expectEqual(t, "begun after a slot came free", len(h.takeStartedJobIDs()), 0)
		h.releaseErrCh <- nil
		expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "completed")
	})
}

// TestStartDeadline plays a node that holds back a job whose starts have a rate.
func TestStartDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		within := func(d *wire.Dispatch) { d.StartWithinMillis = 3000 }
		time.Sleep(time.Second) // since the first heartbeat
		c.send(dispatchMessage(1, 10, "hold", within))
		expectSliceEqual(t, "begun in time", h.takeStartedJobIDs(), 1)
		time.Sleep(2100 * time.Millisecond)
		c.send(dispatchMessage(2, 11, "hold", within), dispatchMessage(3, 12, "hold"))
		expectSliceEqual(t, "begun when it is late for one of them", h.takeStartedJobIDs(), 3)
		var rejected []job.ID
		for _, m := range c.takeMessages() {
			if m.Reject != nil {
				rejected = append(rejected, m.Reject.Job)
			}
		}
		expectSliceEqual(t, "handed back", rejected, 2)
		c.send(dispatchMessage(2, 13, "hold"))
		h.releaseErrCh <- nil
		expectSliceEqual(t, "begun the next time", h.takeStartedJobIDs(), 2)
		h.releaseErrCh <- nil
		h.releaseErrCh <- nil
	})
}

func TestStartDeadlineWhileDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold", func(d *wire.Dispatch) { d.StartWithinMillis = 1000 }))
		expectSliceEqual(t, "begun", h.takeStartedJobIDs(), 1)
		c.closeNow()
		time.Sleep(2 * time.Second)
		h.releaseErrCh <- nil
		expectSliceEqual(t, "begun too late", h.takeStartedJobIDs())
		c = n.acceptAndWelcome()
		synctest.Wait()
		rejected := false
		for _, m := range c.takeMessages() {
			rejected = rejected || m.Reject != nil && m.Reject.Job == 2
		}
		expectEqual(t, "handed back over the next connection", rejected, true)
	})
}

func TestDrain(t *testing.T) {
	setup := func(t *testing.T, cfg Config) (*blockingHandler, *fakeNode, *fakeConn) {
		h := newBlockingHandler()
		cfg.Slots = 1
		n := startAgent(t, cfg, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"))
		expectSliceEqual(t, "messages", c.takeMessageKinds(), "ack", "ack")
		expectSliceEqual(t, "begun", h.takeStartedJobIDs(), 1)
		return h, n, c
	}
	t.Run("what waits is handed back, what runs is finished, then goodbye", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			n.requestDrain()
			msgs := c.takeMessages()
			if len(msgs) != 2 || msgs[0].Drain == nil || msgs[1].Reject == nil || msgs[1].Reject.Job != 2 {
				t.Fatalf("got %+v", msgs)
			}
			c.send(dispatchMessage(3, 12, "hold")) // crossed the drain
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "reject")
			h.releaseErrCh <- nil
			expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "completed")
			time.Sleep(time.Second)
			expectEqual(t, "left before the acknowledgement", len(n.agentRunErrCh), 0)
			c.send(resultAckMessage(1, 10))
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
			expectSliceEqual(t, "last words", c.takeMessageKinds(), "bye")
			expectEqual(t, "held at last", len(c.lastHeartbeat().HeldAttempts), 0)
			expectEqual(t, "closed in order", c.closedGracefully, true)
			expectEqual(t, "connections", len(n.dialedConns), 0)
		})
	})
	t.Run("what takes too long is told to stop and not reported", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{DrainTimeout: 7 * time.Second})
			start := time.Now()
			n.requestDrain()
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
			expectEqual(t, "after", time.Since(start), 7*time.Second)
			expectStopCause(t, h, ErrStopped)
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "drain", "reject", "start", "bye")
			expectEqual(t, "held at last", len(c.lastHeartbeat().HeldAttempts), 0)
		})
	})
	t.Run("a handler that doesn't listen is left behind", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{DrainTimeout: -1})
			h.ignoreCancel = true
			// Another one, because the first looks at its context.
			h.releaseErrCh <- nil
			c.takeOnlyResult()
			c.send(resultAckMessage(1, 10))
			expectSliceEqual(t, "begun", h.takeStartedJobIDs(), 2)
			n.requestDrain()
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
			expectEqual(t, "held at last", len(c.lastHeartbeat().HeldAttempts), 1)
			h.releaseErrCh <- nil
		})
	})
	t.Run("draining goes on over a new connection", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			n.requestDrain()
			c.takeMessages()
			c.closeNow()
			l2, hello := n.nextConn()
			expectEqual(t, "draining", hello.Draining, true)
			expectEqual(t, "held", len(hello.HeldAttempts), 1)
			l2.send(wire.Message{Welcome: newWelcome()})
			synctest.Wait()
			h.releaseErrCh <- nil
			l2.takeOnlyResult()
			l2.send(resultAckMessage(1, 10))
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
		})
	})
	t.Run("without a connection and without work it ends at once", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(*Agent) {})
			c := n.acceptAndWelcome()
			n.failDialsWith(errors.New("no route"))
			c.closeNow()
			synctest.Wait()
			n.requestDrain()
			start := time.Now()
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
			expectEqual(t, "after", time.Since(start), 0)
		})
	})
	t.Run("a node can ask for it", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			c.send(wire.Message{Drain: &wire.Drain{Reason: "maintenance"}})
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "drain", "reject")
			h.releaseErrCh <- nil
			c.takeOnlyResult()
			c.send(resultAckMessage(1, 10))
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
		})
	})
	t.Run("a node can have it begin anew", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			c.send(wire.Message{Drain: &wire.Drain{Restart: true}})
			h.releaseErrCh <- nil
			c.takeOnlyResult()
			c.send(resultAckMessage(1, 10))
			expectEqual(t, "Run", n.waitForAgentExit(), ErrRestart)
		})
	})
	t.Run("Close doesn't wait for the work", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			n.requestDrain()
			synctest.Wait()
			if err := n.agent.Close(); err != nil {
				t.Fatal(err)
			}
			expectStopCause(t, h, ErrStopped)
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "drain", "reject", "bye")
		})
	})
	t.Run("Run after Close or a second time is refused", func(t *testing.T) {
		a, err := New(Config{Addrs: []string{"x"}})
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		if a.Run(context.Background()) == nil { //nolint:usetesting // it doesn't run
			t.Error("Run after Close returned nil")
		}
	})
}
