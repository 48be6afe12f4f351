package agentconn

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// dispatchMessage returns a dispatch with a payload of size bytes.
func dispatchMessage(id job.ID, fence job.Fence, size int) wire.Message {
	return wire.Message{Dispatch: &wire.Dispatch{Job: id, Fence: fence, Type: "echo", PayloadBytes: make([]byte, size)}}
}

// The hub resends a session's final envelope, because the leader may have missed it.
func TestClosedSessionsAreReannounced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		a, up := f.connect(t, wire.Msgpack, "a1")
		f.assignAttempts(t, a, up, wire.AssignedAttempt{Job: 1, Fence: 5})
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
	if all := c.finalEnvelopes(now.Add(2 * closedSessionTTL)); len(all) != 0 {
		t.Errorf("got %d sessions after the TTL, want 0", len(all))
	}
}
