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
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			x.drop()
			if row, _ := b.machine.Agent("x"); row.Status != job.AgentDisconnected {
				t.Errorf("the agent is %s", row.Status)
			}
			b.pass(10 * time.Second)
			if w := x.connect(); len(w.Drop) != 0 || w.Lease != 15_000 || w.Heartbeat != 5000 || w.Margin != 3000 {
				t.Errorf("got %+v", w)
			}
			b.pass(time.Minute)
			x.complete(d)
			if j := b.is(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("took %d attempts", len(j.Attempts))
			}
		})
	})

	t.Run("a result in the outbox is waited for", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			x.drop()
			x.release(id)
			x.hello.Outbox = []wire.Held{{Job: id, Fence: d.Fence}}
			x.connect()
			b.pass(6 * time.Second)
			b.is(id, job.Dispatched)
			x.complete(d)
			b.is(id, job.Completed)
		})
	})

	t.Run("what it no longer has is lost at once", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.take()
			x.drop()
			x.held = nil
			x.connect()
			if at := b.job(id).Attempts[0]; at.Outcome != job.OutcomeLost {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("a dispatch that never reached it is taken back at once", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			x.dispatches()
			x.drop()
			x.connect()
			if at := b.job(id).Attempts[0]; at.Outcome != job.OutcomeRevoked {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("what another agent has by now it has to drop", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			x.drop()
			b.pass(20 * time.Second)
			b.is(id, job.Pending)
			w := x.connect()
			if len(w.Drop) != 1 || w.Drop[0].Fence != d.Fence {
				t.Errorf("got %+v", w.Drop)
			}
		})
	})

	t.Run("a second live connection replaces the first", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			twin := &player{b: b, id: "x", hello: x.hello}
			b.all = append(b.all, twin)
			twin.connect()
			if x.closed == nil || x.closed.Code != "replaced" {
				t.Errorf("the first: %+v", x.closed)
			}
			b.submit(job.Spec{})
			twin.complete(twin.take())
			// The end of the old connection is of no interest any more.
			x.drop()
			id := b.submit(job.Spec{})
			b.is(id, job.Dispatched)
		})
	})

	t.Run("one that leaves in order gives back at once what it does not have", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 2)
			kept, aborted := b.submit(job.Spec{}), b.submit(job.Spec{})
			for _, d := range x.dispatches() {
				x.hold(d)
				x.say(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			}
			x.release(aborted)
			x.beat()
			x.say(wire.Message{Bye: &wire.Bye{}})
			x.drop()
			b.is(kept, job.Dispatched)
			b.is(aborted, job.Pending)
			b.pass(time.Minute)
			b.is(kept, job.Pending)
			if row, _ := b.machine.Agent("x"); row.Status != job.AgentLeft {
				t.Errorf("the agent is %s", row.Status)
			}
		})
	})
}

// TestTakenBack: what is being taken back because it could not be sent is not sent any more.
func TestTakenBack(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		x := b.agent("x", 1)
		b.leadAgain()
		b.refusing(func(items []command.Item) error {
			if items[0].Command.Kind() == command.KindFinish {
				return job.ErrNotLeader
			}
			return nil
		})
		// The leader before has decided this, and the agent has not come yet.
		id := b.submit(job.Spec{MaxAttempts: 1})
		b.record(&command.Dispatch{Job: id, Assign: command.Assign{Agent: "x", Session: x.session, Node: "n1"}})
		x.up()
		if ds := x.dispatches(); len(ds) != 0 {
			t.Errorf("it was sent: %+v", ds[0])
		}
		b.refusing(nil)
		b.pass(time.Second)
		x.complete(x.take())
		b.is(id, job.Completed)
	})
}

// TestRivals is about two processes with one id.
func TestRivals(t *testing.T) {
	t.Parallel()
	var said lines
	play(t, Config{Log: slog.New(slog.NewTextHandler(&said, nil))}, func(b *bundle) {
		one := b.agent("x", 1)
		two := &player{b: b, id: "x", hello: one.hello}
		b.all = append(b.all, two)
		two.connect() // a connection that broke on one side looks the same
		if said.has("two processes") {
			t.Error("the first time may be an accident")
		}
		b.pass(10 * time.Second)
		one.connect()
		if !said.has("two processes") || two.closed == nil || two.closed.Code != "replaced" {
			t.Errorf("closed with %+v; the log: %s", two.closed, said.b)
		}
	})
}

// lines is a log that the test reads.
type lines struct {
	mu sync.Mutex
	b  []byte
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.b = append(l.b, p...)
	return len(p), nil
}

func (l *lines) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(string(l.b), text)
}
