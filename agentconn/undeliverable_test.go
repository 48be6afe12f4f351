package agentconn

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// dispatchMessage returns a dispatch with a payload of size bytes.
func dispatchMessage(id job.ID, fence job.Fence, size int) wire.Message {
	return wire.Message{Dispatch: &wire.Dispatch{Job: id, Fence: fence, Type: "echo", PayloadBytes: make([]byte, size)}}
}

func takeRejectSummaries(l *fakeLeader) (out []string) {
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

// A dispatch that does not fit in the agent's send queue is returned to the leader immediately.
func TestDispatchIsRejectedWhenQueueIsFull(t *testing.T) {
	t.Parallel()
	s, l := newDetachedSession(wire.Msgpack)
	s.hub.cfg.MaxSendQueueBytes, s.welcomeSent = 1000, true
	s.trackAttempts([]wire.Message{{Hello: s.announcedHello}})
	s.sendToAgent([]wire.Message{dispatchMessage(1, 5, 600), dispatchMessage(2, 5, 600), dispatchMessage(3, 5, 600)})
	assertJSONEqual(t, "queue is full", takeRejectSummaries(l), []string{"2 of 5", "3 of 5"})

	// The leader resends a dispatch if it suspects that the dispatch was lost. The node must not
	// reject a duplicate of a dispatch that is already queued.
	s.sendToAgent([]wire.Message{dispatchMessage(1, 5, 600)})
	assertJSONEqual(t, "duplicate of a queued dispatch", takeRejectSummaries(l), nil)
	if msgs, _ := s.takeSendQueue(); len(msgs) != 1 {
		t.Errorf("got %d messages to write, want 1", len(msgs))
	}
	s.takeSendQueue()
	s.sendToAgent([]wire.Message{dispatchMessage(2, 5, 10), dispatchMessage(4, 6, 2000), dispatchMessage(1, 5, 600)})
	assertJSONEqual(t, "duplicate of a written dispatch", takeRejectSummaries(l), nil)
	if msgs, _ := s.takeSendQueue(); len(msgs) != 1 || msgs[0].Dispatch.Job != 4 {
		t.Errorf("got %s to write, want only the dispatch of job 4", formatAsJSON(msgs))
	}

	// The rejects are resent before each heartbeat until the leader acknowledges one of those
	// heartbeats.
	beat := func(seq uint64) wire.Message { return wire.Message{Heartbeat: &wire.Heartbeat{Seq: seq}} }
	s.handleMessages([]wire.Message{beat(1)})
	assertJSONEqual(t, "repeated", takeRejectSummaries(l), []string{"2 of 5", "3 of 5"})
	s.sendToAgent([]wire.Message{{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 1}}})
	s.handleMessages([]wire.Message{beat(2)})
	assertJSONEqual(t, "acknowledged", takeRejectSummaries(l), nil)
	if len(s.undeliverableDispatches.heartbeatSeqAtReject) != 0 {
		t.Errorf("%d rejected dispatches are still tracked, want 0", len(s.undeliverableDispatches.heartbeatSeqAtReject))
	}
}

// A dispatch that cannot be encoded in the agent's format is returned to the leader.
func TestUnencodableDispatchIsRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		a, up := f.connect(t, wire.JSON, "a1")
		f.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{}},
			wire.Message{Dispatch: &wire.Dispatch{Job: 7, Fence: 5, Payload: job.JSON("{")}}, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 1}})
		for got := 0; got < 2; {
			got += len(a.mustReadFrame(t))
		}
		env := f.leader.nextEnvelope(t)
		if len(env.Messages) != 1 || env.Messages[0].Reject == nil || env.Messages[0].Reject.Job != 7 {
			t.Errorf("leader received %s, want a reject for job 7", formatAsJSON(env))
		}
	})
}

// The hub resends a session's final envelope, because the leader may have missed it.
func TestClosedSessionsAreReannounced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		a, up := f.connect(t, wire.Msgpack, "a1")
		f.assignAttempts(t, a, up, wire.HeldAttempt{Job: 1, Fence: 5})
		a.conn.CloseNow()
		ended := func(label string) wire.Envelope {
			t.Helper()
			env := f.leader.nextEnvelope(t)
			if env.Session != up.Session || env.CloseSessionError == nil {
				t.Fatalf("%s: leader received %s, want the session's CloseSessionError", label, formatAsJSON(env))
			}
			return env
		}
		first := ended("after the disconnect")
		f.hub.readLoopWG.Wait() // the hub removes the session only after it has sent the final envelope
		f.hub.ReannounceSessions(t.Context())
		assertJSONEqual(t, "after a leader change", ended("after a leader change"), first)
		f.deliverToSession(up, dispatchMessage(2, 6, 10))
		assertJSONEqual(t, "after a late dispatch", ended("after a late dispatch"), first)
		f.deliverToSession(up, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 1}}) // the session is closed and this is not a dispatch, so the hub ignores it

		f.hub.closedSessions.sessions[0].closedAt = time.Now().Add(-2 * closedSessionTTL)
		f.hub.ReannounceSessions(t.Context())
		f.deliverToSession(up, dispatchMessage(3, 6, 10))
		unknown := ended("after the cache entry expired")
		if !unknown.Reannounced || len(unknown.Messages) != 1 || unknown.Messages[0].Reject.Job != 3 {
			t.Errorf("leader received %s, want Reannounced and a reject for job 3", formatAsJSON(unknown))
		}
	})
}

func TestClosedSessionCacheIsBounded(t *testing.T) {
	t.Parallel()
	var c closedSessionCache
	now := time.Now()
	for i := range 2 * maxClosedSessions {
		c.add(wire.Envelope{Session: fmt.Sprint(i)}, now)
	}
	if all := c.finalEnvelopes(now); len(all) != maxClosedSessions || all[0].Session != fmt.Sprint(maxClosedSessions) {
		t.Errorf("got %d sessions starting at %s, want the newest maxClosedSessions", len(all), all[0].Session)
	}
	c.add(wire.Envelope{Session: "large", UnackedDispatches: make([]wire.HeldAttempt, maxClosedSessionAttempts+1)}, now)
	if all := c.finalEnvelopes(now); len(all) != 1 {
		t.Errorf("got %d sessions after adding an oversized one, want 1", len(all))
	}
	if all := c.finalEnvelopes(now.Add(2 * closedSessionTTL)); len(all) != 0 {
		t.Errorf("got %d sessions after the TTL, want 0", len(all))
	}
}
