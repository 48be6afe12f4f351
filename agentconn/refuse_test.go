package agentconn

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// dispatchOf is a dispatch with a payload of some size.
func dispatchOf(id job.ID, fence job.Fence, size int) wire.Message {
	return wire.Message{Dispatch: &wire.Dispatch{Job: id, Fence: fence, Type: "echo", PayloadBytes: make([]byte, size)}}
}

func rejectedBy(l *leader) (out []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, env := range l.envs {
		for _, m := range env.Messages {
			if m.Reject != nil && m.Reject.Reason != "" {
				out = append(out, fmt.Sprintf("%d of %d", m.Reject.Job, m.Reject.Fence))
			}
		}
	}
	l.envs = nil
	return out
}

// What the agent's queue has no room for is handed back to the leader at once.
func TestRefusedDispatches(t *testing.T) {
	t.Parallel()
	s, l := unwired(wire.Msgpack)
	s.hub.cfg.QueueBytes, s.welcomed = 1000, true
	s.track([]wire.Message{{Hello: s.hello}})
	s.deliver([]wire.Message{dispatchOf(1, 5, 600), dispatchOf(2, 5, 600), dispatchOf(3, 5, 600)})
	equal(t, "no room", rejectedBy(l), []string{"2 of 5", "3 of 5"})

	// The leader may have sent one twice, when it took the first for lost.
	s.deliver([]wire.Message{dispatchOf(1, 5, 600)})
	equal(t, "one that waits already", rejectedBy(l), nil)
	if msgs, _ := s.take(); len(msgs) != 1 {
		t.Errorf("%d messages are written", len(msgs))
	}
	s.take()
	s.deliver([]wire.Message{dispatchOf(2, 5, 10), dispatchOf(4, 6, 2000), dispatchOf(1, 5, 600)})
	equal(t, "one that was written already", rejectedBy(l), nil)
	if msgs, _ := s.take(); len(msgs) != 1 || msgs[0].Dispatch.Job != 4 {
		t.Errorf("written is %s", show(msgs))
	}

	// Until the leader has certainly heard of it, it comes before each heartbeat.
	beat := func(seq uint64) wire.Message { return wire.Message{Heartbeat: &wire.Heartbeat{Seq: seq}} }
	s.relay([]wire.Message{beat(1)})
	equal(t, "repeated", rejectedBy(l), []string{"2 of 5", "3 of 5"})
	s.deliver([]wire.Message{{Beat: &wire.Beat{Seq: 1}}})
	s.relay([]wire.Message{beat(2)})
	equal(t, "answered", rejectedBy(l), nil)
	if len(s.refusals.last) != 0 {
		t.Errorf("%d are still remembered", len(s.refusals.last))
	}
}

// A dispatch that cannot be written in the agent's format goes back, too.
func TestRefusedDispatches_that_cannot_be_written(t *testing.T) {
	t.Parallel()
	b := setup(t)
	p, up := b.connect(t, wire.JSON, "a1")
	b.to(up, wire.Message{Welcome: &wire.Welcome{}},
		wire.Message{Dispatch: &wire.Dispatch{Job: 7, Fence: 5, Payload: job.JSON("{")}}, wire.Message{Beat: &wire.Beat{Seq: 1}})
	for got := 0; got < 2; {
		got += len(p.receive(t))
	}
	env := b.leader.next(t)
	if len(env.Messages) != 1 || env.Messages[0].Reject == nil || env.Messages[0].Reject.Job != 7 {
		t.Errorf("the leader was told %s", show(env))
	}
}

// A leader that has not heard of a session's end is told again.
func TestEndedSessions(t *testing.T) {
	t.Parallel()
	b := setup(t)
	p, up := b.connect(t, wire.Msgpack, "a1")
	b.give(t, p, up, wire.Held{Job: 1, Fence: 5})
	p.conn.CloseNow()
	ended := func(what string) wire.Envelope {
		t.Helper()
		env := b.leader.next(t)
		if env.Session != up.Session || env.Down == nil {
			t.Fatalf("%s: the leader was told %s", what, show(env))
		}
		return env
	}
	first := ended("the end")
	b.hub.LeaderChanged()
	equal(t, "a new leader", ended("a new leader"), first)
	b.to(up, dispatchOf(2, 6, 10))
	equal(t, "a dispatch", ended("a dispatch"), first)
	b.to(up, wire.Message{Beat: &wire.Beat{Seq: 1}}) // crosses with the end

	b.hub.ended.list[0].at = time.Now().Add(-2 * endedFor)
	b.hub.LeaderChanged()
	b.to(up, dispatchOf(3, 6, 10))
	unknown := ended("a session that nobody knows")
	if !unknown.Again || len(unknown.Messages) != 1 || unknown.Messages[0].Reject.Job != 3 {
		t.Errorf("the leader was told %s", show(unknown))
	}
}

func TestEndedSessions_are_bounded(t *testing.T) {
	t.Parallel()
	var e endedSessions
	now := time.Now()
	for i := range 2 * maxEnded {
		e.add(wire.Envelope{Session: fmt.Sprint(i)}, now)
	}
	if all := e.all(now); len(all) != maxEnded || all[0].Session != fmt.Sprint(maxEnded) {
		t.Errorf("%d are kept, from %s on", len(all), all[0].Session)
	}
	e.add(wire.Envelope{Session: "large", Sent: make([]wire.Held, maxEndedHeld+1)}, now)
	if all := e.all(now); len(all) != 1 {
		t.Errorf("%d are kept with a large one", len(all))
	}
	if all := e.all(now.Add(2 * endedFor)); len(all) != 0 {
		t.Errorf("%d are kept for ever", len(all))
	}
}
