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
		l := n.acceptAndWelcome()
		l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"), dispatchMessage(3, 12, "hold"))
		expectAll(t, "messages", l.messageKinds(), "ack", "ack", "ack")
		expect(t, "begun", len(h.startedJobs()), 2)
		time.Sleep(maxSlotWait - time.Second/2)
		for _, m := range l.takeMessages() {
			if m.Reject != nil {
				t.Fatalf("job %d was handed back before anything took long", m.Reject.Job)
			}
		}
		time.Sleep(time.Second)
		var rejected []job.ID
		for _, m := range l.takeMessages() {
			if m.Reject != nil {
				rejected = append(rejected, m.Reject.Job)
			}
		}
		expectAll(t, "handed back behind long jobs", rejected, 3)
		h.release <- nil
		expect(t, "outcome", l.result().Outcome, "completed")
		expect(t, "begun after a slot came free", len(h.startedJobs()), 0)
		h.release <- nil
		expect(t, "outcome", l.result().Outcome, "completed")
	})
}

// TestStartDeadline plays a node that holds back a job whose starts have a rate.
func TestStartDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
		l := n.acceptAndWelcome()
		within := func(d *wire.Dispatch) { d.StartWithin = 3000 }
		time.Sleep(time.Second) // since the first heartbeat
		l.send(dispatchMessage(1, 10, "hold", within))
		expectAll(t, "begun in time", h.startedJobs(), 1)
		time.Sleep(2100 * time.Millisecond)
		l.send(dispatchMessage(2, 11, "hold", within), dispatchMessage(3, 12, "hold"))
		expectAll(t, "begun when it is late for one of them", h.startedJobs(), 3)
		var rejected []job.ID
		for _, m := range l.takeMessages() {
			if m.Reject != nil {
				rejected = append(rejected, m.Reject.Job)
			}
		}
		expectAll(t, "handed back", rejected, 2)
		l.send(dispatchMessage(2, 13, "hold"))
		h.release <- nil
		expectAll(t, "begun the next time", h.startedJobs(), 2)
		h.release <- nil
		h.release <- nil
	})
}

func TestStartDeadlineWhileDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
		l := n.acceptAndWelcome()
		l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold", func(d *wire.Dispatch) { d.StartWithin = 1000 }))
		expectAll(t, "begun", h.startedJobs(), 1)
		l.closeNow()
		time.Sleep(2 * time.Second)
		h.release <- nil
		expectAll(t, "begun too late", h.startedJobs())
		l = n.acceptAndWelcome()
		synctest.Wait()
		rejected := false
		for _, m := range l.takeMessages() {
			rejected = rejected || m.Reject != nil && m.Reject.Job == 2
		}
		expect(t, "handed back over the next connection", rejected, true)
	})
}

func TestDrain(t *testing.T) {
	setup := func(t *testing.T, cfg Config) (*blockingHandler, *fakeNode, *fakeConn) {
		h := newBlockingHandler()
		cfg.Slots = 1
		n := startAgent(t, cfg, func(a *Agent) { Handle(a, "hold", h.run) })
		l := n.acceptAndWelcome()
		l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"))
		expectAll(t, "messages", l.messageKinds(), "ack", "ack")
		expectAll(t, "begun", h.startedJobs(), 1)
		return h, n, l
	}
	t.Run("what waits is handed back, what runs is finished, then goodbye", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, l := setup(t, Config{})
			n.stop()
			msgs := l.takeMessages()
			if len(msgs) != 2 || msgs[0].Drain == nil || msgs[1].Reject == nil || msgs[1].Reject.Job != 2 {
				t.Fatalf("got %+v", msgs)
			}
			l.send(dispatchMessage(3, 12, "hold")) // crossed the drain
			expectAll(t, "messages", l.messageKinds(), "reject")
			h.release <- nil
			expect(t, "outcome", l.result().Outcome, "completed")
			time.Sleep(time.Second)
			expect(t, "left before the acknowledgement", len(n.runResult), 0)
			l.send(resultAckMessage(1, 10))
			expect(t, "Run", n.waitForRun(), nil)
			expectAll(t, "last words", l.messageKinds(), "bye")
			expect(t, "held at last", len(l.lastHeartbeat().Held), 0)
			expect(t, "closed in order", l.closedGracefully, true)
			expect(t, "connections", len(n.conns), 0)
		})
	})
	t.Run("what takes too long is told to stop and not reported", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, l := setup(t, Config{DrainTimeout: 7 * time.Second})
			start := time.Now()
			n.stop()
			expect(t, "Run", n.waitForRun(), nil)
			expect(t, "after", time.Since(start), 7*time.Second)
			expectCause(t, h, ErrStopped)
			expectAll(t, "messages", l.messageKinds(), "drain", "reject", "start", "bye")
			expect(t, "held at last", len(l.lastHeartbeat().Held), 0)
		})
	})
	t.Run("a handler that doesn't listen is left behind", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, l := setup(t, Config{DrainTimeout: -1})
			h.ignoreCancel = true
			// Another one, because the first looks at its context.
			h.release <- nil
			l.result()
			l.send(resultAckMessage(1, 10))
			expectAll(t, "begun", h.startedJobs(), 2)
			n.stop()
			expect(t, "Run", n.waitForRun(), nil)
			expect(t, "held at last", len(l.lastHeartbeat().Held), 1)
			h.release <- nil
		})
	})
	t.Run("draining goes on over a new connection", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, l := setup(t, Config{})
			n.stop()
			l.takeMessages()
			l.closeNow()
			l2, hello := n.nextConn()
			expect(t, "draining", hello.Draining, true)
			expect(t, "held", len(hello.Held), 1)
			l2.send(wire.Message{Welcome: newWelcome()})
			synctest.Wait()
			h.release <- nil
			l2.result()
			l2.send(resultAckMessage(1, 10))
			expect(t, "Run", n.waitForRun(), nil)
		})
	})
	t.Run("without a connection and without work it ends at once", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(*Agent) {})
			l := n.acceptAndWelcome()
			n.failDialsWith(errors.New("no route"))
			l.closeNow()
			synctest.Wait()
			n.stop()
			start := time.Now()
			expect(t, "Run", n.waitForRun(), nil)
			expect(t, "after", time.Since(start), 0)
		})
	})
	t.Run("a node can ask for it", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, l := setup(t, Config{})
			l.send(wire.Message{Drain: &wire.Drain{Reason: "maintenance"}})
			expectAll(t, "messages", l.messageKinds(), "drain", "reject")
			h.release <- nil
			l.result()
			l.send(resultAckMessage(1, 10))
			expect(t, "Run", n.waitForRun(), nil)
		})
	})
	t.Run("a node can have it begin anew", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, l := setup(t, Config{})
			l.send(wire.Message{Drain: &wire.Drain{Restart: true}})
			h.release <- nil
			l.result()
			l.send(resultAckMessage(1, 10))
			expect(t, "Run", n.waitForRun(), ErrRestart)
		})
	})
	t.Run("Close doesn't wait for the work", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, n, l := setup(t, Config{})
			n.stop()
			synctest.Wait()
			if err := n.agent.Close(); err != nil {
				t.Fatal(err)
			}
			expectCause(t, h, ErrStopped)
			expect(t, "Run", n.waitForRun(), nil)
			expectAll(t, "messages", l.messageKinds(), "drain", "reject", "bye")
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
