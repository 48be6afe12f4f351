package scheduler

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestReconnect(t *testing.T) {
	t.Parallel()
	t.Run("an agent resumes what it runs, over a new session", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			d := x.acceptOnlyDispatch()
			x.disconnect()
			if row, _ := b.machine.Agent("x"); row.Status != job.AgentDisconnected {
				t.Errorf("the agent is %s", row.Status)
			}
			b.advanceClock(10 * time.Second)
			if w := x.connect(); len(w.RevokedAttempts) != 0 || w.LeaseMillis != 15_000 || w.HeartbeatIntervalMillis != 5000 || w.LeaseMarginMillis != 3000 {
				t.Errorf("got %+v", w)
			}
			b.advanceClock(time.Minute)
			x.completeAttempt(d)
			if j := b.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("took %d attempts", len(j.Attempts))
			}
		})
	})

	t.Run("a result in the outbox is waited for", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			d := x.acceptOnlyDispatch()
			x.disconnect()
			x.releaseAttempt(id)
			x.hello.UnackedResults = []wire.HeldAttempt{{Job: id, Fence: d.Fence}}
			x.connect()
			b.advanceClock(6 * time.Second)
			b.wantJobState(id, job.Dispatched)
			x.completeAttempt(d)
			b.wantJobState(id, job.Completed)
		})
	})

	t.Run("what it no longer has is lost at once", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.acceptOnlyDispatch()
			x.disconnect()
			x.heldList = nil
			x.connect()
			if at := b.getJob(id).Attempts[0]; at.Outcome != job.OutcomeLost {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("a dispatch that never reached it is taken back at once", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			x.takeDispatches()
			x.disconnect()
			x.connect()
			if at := b.getJob(id).Attempts[0]; at.Outcome != job.OutcomeRevoked {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("what another agent has by now it has to drop", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{})
			d := x.acceptOnlyDispatch()
			x.disconnect()
			b.advanceClock(20 * time.Second)
			b.wantJobState(id, job.Pending)
			w := x.connect()
			if len(w.RevokedAttempts) != 1 || w.RevokedAttempts[0].Fence != d.Fence {
				t.Errorf("got %+v", w.RevokedAttempts)
			}
		})
	})

	t.Run("a second live connection replaces the first", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			twin := &fakeAgent{harness: b, id: "x", hello: x.hello}
			b.agents = append(b.agents, twin)
			twin.connect()
			if x.closeErr == nil || x.closeErr.Code != "replaced" {
				t.Errorf("the first: %+v", x.closeErr)
			}
			b.submitJob(job.Spec{})
			twin.completeAttempt(twin.acceptOnlyDispatch())
			// The end of the old connection is of no interest any more.
			x.disconnect()
			id := b.submitJob(job.Spec{})
			b.wantJobState(id, job.Dispatched)
		})
	})

	t.Run("one that leaves in order gives back at once what it does not have", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 2)
			kept, aborted := b.submitJob(job.Spec{}), b.submitJob(job.Spec{})
			for _, d := range x.takeDispatches() {
				x.holdAttempt(d)
				x.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			}
			x.releaseAttempt(aborted)
			x.sendHeartbeat()
			x.sendMessages(wire.Message{Bye: &wire.Bye{}})
			x.disconnect()
			b.wantJobState(kept, job.Dispatched)
			b.wantJobState(aborted, job.Pending)
			b.advanceClock(time.Minute)
			b.wantJobState(kept, job.Pending)
			if row, _ := b.machine.Agent("x"); row.Status != job.AgentLeft {
				t.Errorf("the agent is %s", row.Status)
			}
		})
	})
}

// TestRevokedAttemptIsNotSent: what is being taken back because it could not be sent is not sent any more.
func TestRevokedAttemptIsNotSent(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(b *harness) {
		x := b.connectAgent("x", 1)
		b.restartTerm()
		b.setProposeHook(func(items []command.Item) error {
			if items[0].Command.Kind() == command.KindFinish {
				return job.ErrNotLeader
			}
			return nil
		})
		// The leader before has decided this, and the agent has not come yet.
		id := b.submitJob(job.Spec{MaxAttempts: 1})
		b.mustApply(&command.Dispatch{Job: id, Assign: command.Assign{Agent: "x", Session: x.sessionID, Node: "n1"}})
		x.announceSession()
		if ds := x.takeDispatches(); len(ds) != 0 {
			t.Errorf("it was sent: %+v", ds[0])
		}
		b.setProposeHook(nil)
		b.advanceClock(time.Second)
		x.completeAttempt(x.acceptOnlyDispatch())
		b.wantJobState(id, job.Completed)
	})
}

// TestDuplicateAgentID is about two processes with one id.
func TestDuplicateAgentID(t *testing.T) {
	t.Parallel()
	var logs logBuffer
	runWithHarness(t, Config{Log: slog.New(slog.NewTextHandler(&logs, nil))}, func(b *harness) {
		one := b.connectAgent("x", 1)
		two := &fakeAgent{harness: b, id: "x", hello: one.hello}
		b.agents = append(b.agents, two)
		two.connect() // a connection that broke on one side looks the same
		if logs.contains("two processes") {
			t.Error("the first time may be an accident")
		}
		b.advanceClock(10 * time.Second)
		one.connect()
		if !logs.contains("two processes") || two.closeErr == nil || two.closeErr.Code != "replaced" {
			t.Errorf("closed with %+v; the log: %s", two.closeErr, logs.b)
		}
	})
}

// logBuffer is a log that the test reads.
type logBuffer struct {
	mu sync.Mutex
	b  []byte
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.b = append(l.b, p...)
	return len(p), nil
}

func (l *logBuffer) contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(string(l.b), text)
}
