package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestQueuedAttemptsAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"), dispatchMessage(3, 12, "hold"))
		expectSliceEqual(t, "messages", c.takeMessageKinds(), "ack", "ack", "ack")
		expectEqual(t, "started jobs", len(h.takeStartedJobIDs()), 2)
		time.Sleep(maxSlotWait - time.Second/2)
		for _, m := range c.takeMessages() {
			if m.Reject != nil {
				t.Fatalf("job %d was rejected before maxSlotWait had passed", m.Reject.Job)
			}
		}
		time.Sleep(time.Second)
		var rejected []job.ID
		for _, m := range c.takeMessages() {
			if m.Reject != nil {
				rejected = append(rejected, m.Reject.Job)
			}
		}
		expectSliceEqual(t, "jobs rejected while all slots were busy", rejected, 3)
		h.releaseErrCh <- nil
		expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "completed")
		expectEqual(t, "jobs started after a slot was freed", len(h.takeStartedJobIDs()), 0)
		h.releaseErrCh <- nil
		expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "completed")
	})
}

// TestStartDeadline checks that the agent rejects a rate-limited job whose dispatch arrives after
// the job's start deadline.
func TestStartDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		within := func(d *wire.Dispatch) { d.StartWithinMillis = 3000 }
		time.Sleep(time.Second) // the 3s start deadline counts from the last lease renewal, which was the handshake
		c.send(dispatchMessage(1, 10, "hold", within))
		expectSliceEqual(t, "jobs started before the deadline", h.takeStartedJobIDs(), 1)
		time.Sleep(2100 * time.Millisecond)
		c.send(dispatchMessage(2, 11, "hold", within), dispatchMessage(3, 12, "hold"))
		expectSliceEqual(t, "jobs started after the deadline of job 2", h.takeStartedJobIDs(), 3)
		var rejected []job.ID
		for _, m := range c.takeMessages() {
			if m.Reject != nil {
				rejected = append(rejected, m.Reject.Job)
			}
		}
		expectSliceEqual(t, "rejected jobs", rejected, 2)
		c.send(dispatchMessage(2, 13, "hold"))
		h.releaseErrCh <- nil
		expectSliceEqual(t, "jobs started after a new dispatch", h.takeStartedJobIDs(), 2)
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
		expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
		c.closeNow()
		time.Sleep(2 * time.Second)
		h.releaseErrCh <- nil
		expectSliceEqual(t, "jobs started after the deadline", h.takeStartedJobIDs())
		c = n.acceptAndWelcome()
		synctest.Wait()
		rejected := false
		for _, m := range c.takeMessages() {
			rejected = rejected || m.Reject != nil && m.Reject.Job == 2
		}
		expectEqual(t, "job rejected after reconnecting", rejected, true)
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
		expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
		return h, n, c
	}
	t.Run("queued jobs are rejected and running jobs finish before the bye", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			n.requestDrain()
			msgs := c.takeMessages()
			if len(msgs) != 2 || msgs[0].Drain == nil || msgs[1].Reject == nil || msgs[1].Reject.Job != 2 {
				t.Fatalf("got %+v", msgs)
			}
			c.send(dispatchMessage(3, 12, "hold")) // sent before the node saw the drain message
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "reject")
			h.releaseErrCh <- nil
			expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "completed")
			time.Sleep(time.Second)
			expectEqual(t, "Run returns before the acknowledgement", len(n.agentRunErrCh), 0)
			c.send(resultAckMessage(1, 10))
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
			expectSliceEqual(t, "final messages", c.takeMessageKinds(), "bye")
			expectEqual(t, "attempts in the last heartbeat", len(c.lastHeartbeat().AssignedAttempts), 0)
			expectEqual(t, "closed gracefully", c.closedGracefully, true)
			expectEqual(t, "connections", len(n.dialedConns), 0)
		})
	})
	t.Run("a handler that exceeds the drain timeout is cancelled without a result", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{DrainTimeout: 7 * time.Second})
			start := time.Now()
			n.requestDrain()
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
			expectEqual(t, "after", time.Since(start), 7*time.Second)
			expectStopCause(t, h, ErrStopped)
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "drain", "reject", "start", "bye")
			expectEqual(t, "attempts in the last heartbeat", len(c.lastHeartbeat().AssignedAttempts), 0)
		})
	})
	t.Run("a handler that ignores cancellation is abandoned", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{DrainTimeout: -1})
			h.ignoreCancel = true
			// The test needs a running handler that ignores cancellation. Job 1 started before
			// ignoreCancel was set, so finish job 1 and use job 2 instead.
			h.releaseErrCh <- nil
			c.takeOnlyResult()
			c.send(resultAckMessage(1, 10))
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 2)
			n.requestDrain()
			expectEqual(t, "Run returned ErrHandlerStuck", errors.Is(n.waitForAgentExit(), ErrHandlerStuck), true)
			expectEqual(t, "attempts in the last heartbeat", len(c.lastHeartbeat().AssignedAttempts), 1)
			h.releaseErrCh <- nil
		})
	})
	t.Run("draining continues after a reconnect", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			n.requestDrain()
			c.takeMessages()
			c.closeNow()
			l2, hello := n.nextConn()
			expectEqual(t, "draining", hello.Draining, true)
			expectEqual(t, "assigned attempts", len(hello.AssignedAttempts), 1)
			l2.send(wire.Message{Welcome: newWelcome()})
			synctest.Wait()
			h.releaseErrCh <- nil
			l2.takeOnlyResult()
			l2.send(resultAckMessage(1, 10))
			expectEqual(t, "Run", n.waitForAgentExit(), nil)
		})
	})
	t.Run("an idle, disconnected agent stops immediately", func(t *testing.T) {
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
	t.Run("a node can request a drain", func(t *testing.T) {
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
	t.Run("a node can request a restart", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, c := setup(t, Config{})
			c.send(wire.Message{Drain: &wire.Drain{Restart: true}})
			h.releaseErrCh <- nil
			c.takeOnlyResult()
			c.send(resultAckMessage(1, 10))
			expectEqual(t, "Run", n.waitForAgentExit(), ErrRestart)
		})
	})
	t.Run("Close does not wait for running jobs", func(t *testing.T) {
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
	t.Run("Run fails after Close", func(t *testing.T) {
		a, err := New(Config{Addrs: []string{"x"}})
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		if a.Run(context.Background()) == nil { //nolint:usetesting // Run returns immediately
			t.Error("Run after Close returned nil")
		}
	})
}

func TestShutdownEndsOnAStalledConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAgent(t, Config{DrainTimeout: -1}, func(a *Agent) {
			Handle(a, "noop", func(context.Context, *Job[any]) (int, error) { return 0, nil })
		})
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "noop"))
		c.takeOnlyResult()
		c.thawed.Store(new(make(chan struct{})))
		start := time.Now()
		n.requestDrain()
		expectEqual(t, "Run", n.waitForAgentExit(), nil)
		expectEqual(t, "duration", time.Since(start), 2*goodbyeTimeout)
	})
}
