package agentconn

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestHandshake(t *testing.T) {
	t.Parallel()
	upgrade := map[string]string{
		"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
		"Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
	}
	request := func(t *testing.T, srv *httptest.Server, header map[string]string) (*http.Response, map[string]any) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		for k, v := range header {
			req.Header.Set(k, v)
		}
		resp, err := srv.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var problem map[string]any
		if strings.HasPrefix(resp.Header.Get("Content-Type"), "application/problem+json") {
			if err := json.NewDecoder(resp.Body).Decode(&problem); err != nil {
				t.Error(err)
			}
		}
		return resp, problem
	}
	with := func(more ...string) map[string]string {
		h := map[string]string{}
		maps.Copy(h, upgrade)
		for i := 0; i < len(more); i += 2 {
			h[more[i]] = more[i+1]
		}
		return h
	}
	for _, tt := range []struct {
		name   string
		header map[string]string
		status int
		code   any
	}{
		{"without an upgrade", nil, http.StatusUpgradeRequired, "websocket_required"},
		{"without a subprotocol", with(), http.StatusBadRequest, "subprotocol_required"},
		{"with other subprotocols", with("Sec-WebSocket-Protocol", "mqtt, graphql-ws"), http.StatusBadRequest, "subprotocol_required"},
		{"cross origin", with("Sec-WebSocket-Protocol", wire.SubprotocolJSON, "Origin", "https://evil.example"), http.StatusForbidden, nil},
		{"null origin", with("Sec-WebSocket-Protocol", wire.SubprotocolJSON, "Origin", "null"), http.StatusForbidden, nil},
		{"with a bad key", with("Sec-WebSocket-Protocol", wire.SubprotocolJSON, "Sec-WebSocket-Key", "x"), http.StatusBadRequest, nil},
	} {
		runSynctestCase(t, strings.ReplaceAll(tt.name, " ", "_"), func(t *testing.T) {
			resp, problem := request(t, newHubFixture(t).server, tt.header)
			if resp.StatusCode != tt.status || tt.code != nil && problem["code"] != tt.code {
				t.Errorf("got %d %v, want %d %v", resp.StatusCode, problem, tt.status, tt.code)
			}
		})
	}

	for _, removed := range []string{"Upgrade", "Connection"} {
		runSynctestCase(t, "names_a_proxy_that_removed_"+removed, func(t *testing.T) {
			resp, problem := request(t, newHubFixture(t).server, with(removed, ""))
			if detail, _ := problem["detail"].(string); resp.StatusCode != http.StatusUpgradeRequired || !strings.Contains(detail, "a proxy has removed") {
				t.Errorf("got %d %v, want 426 with advice about the proxy", resp.StatusCode, problem)
			}
		})
	}

	runSynctestCase(t, "prefers_MessagePack", func(t *testing.T) {
		srv := newHubFixture(t).server
		conn, _, err := websocket.Dial(t.Context(), srv.URL, &websocket.DialOptions{
			HTTPClient:   srv.Client(),
			Subprotocols: []string{"x", wire.SubprotocolJSON, wire.SubprotocolMsgpack},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.CloseNow()
		if got := conn.Subprotocol(); got != wire.SubprotocolMsgpack {
			t.Errorf("got subprotocol %s, want MessagePack", got)
		}
	})

	runSynctestCase(t, "is_rejected_when_the_node_is_full", func(t *testing.T) {
		f := newHubFixture(t, func(c *Config) { c.MaxSessions = 1 })
		f.connect(t, wire.JSON, "a1")
		resp, problem := request(t, f.server, with("Sec-WebSocket-Protocol", wire.SubprotocolJSON))
		if resp.StatusCode != http.StatusServiceUnavailable || problem["code"] != "too_many_agents" || resp.Header.Get("Retry-After") == "" {
			t.Errorf("got %d %v, want 503 too_many_agents with Retry-After", resp.StatusCode, problem)
		}
	})

	runSynctestCase(t, "is_rejected_when_the_hub_does_not_run", func(t *testing.T) {
		srv := nettest.StartServer(t, New(Config{NodeID: "n1", SendToLeader: func([]wire.Envelope) {}}).Handler(Authorization{}))
		resp, problem := request(t, srv, with("Sec-WebSocket-Protocol", wire.SubprotocolJSON))
		if resp.StatusCode != http.StatusServiceUnavailable || problem["code"] != "shutting_down" {
			t.Errorf("got %d %v, want 503 shutting_down", resp.StatusCode, problem)
		}
	})
}

func TestSessionLifecycle(t *testing.T) {
	t.Parallel()
	forEachFormat(t, func(t *testing.T, f wire.Format) {
		fixture := newHubFixture(t)
		a, up := fixture.connect(t, f, "a1")
		if up.Session == "" || up.Node != "n1" || up.Agent != "a1" {
			t.Errorf("got %s, want a session for agent a1 on node n1", formatAsJSON(up))
		}
		want := newHello("a1")
		want.Name, want.Queues = "a1", []string{"default"}
		assertJSONEqual(t, "hello with defaults", up.OpenSessionHello, want)

		given := &wire.Welcome{LeaseMillis: 15000, LeaseMarginMillis: 2000, HeartbeatIntervalMillis: 5000, RevokedAttempts: []wire.AssignedAttempt{{Job: 1, Fence: 2}}}
		fixture.deliverToSession(up, wire.Message{Welcome: given})
		assertJSONEqual(t, "welcome", a.mustReadFrame(t), []wire.Message{{Welcome: &wire.Welcome{
			SessionID: up.Session, NodeID: "n1", LeaseMillis: 15000, LeaseMarginMillis: 2000, HeartbeatIntervalMillis: 5000,
			NodeURLs: []string{"http://127.0.0.1:7700"}, RevokedAttempts: given.RevokedAttempts, ResendOutput: true,
		}}})
		if given.SessionID != "" {
			t.Error("the hub modified the leader's welcome in place")
		}

		// Messages that are delivered together arrive in one frame, in order.
		down := []wire.Message{
			{Dispatch: &wire.Dispatch{Job: 1, Fence: 7, Type: "echo", Queue: "default", Attempt: 1, MaxAttempts: 5, Payload: job.JSON(`{"a":"<b>"}`)}},
			{Dispatch: &wire.Dispatch{Job: 2, Fence: 7, Type: "echo", Queue: "default", Attempt: 1, MaxAttempts: 5, PayloadBytes: []byte{0, 255}}},
			{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 1}},
			{Cancel: &wire.Cancel{Job: 1, Fence: 7, GraceMillis: 10}},
		}
		fixture.deliverToSession(up, down...)
		assertJSONEqual(t, "frame", a.mustReadFrame(t), down)

		// The messages of one frame are forwarded in one envelope.
		sent := []wire.Message{
			{Ack: &wire.Ack{Job: 1, Fence: 7}},
			{Ack: &wire.Ack{Job: 2, Fence: 7}},
			{Start: &wire.AttemptStarted{Job: 1, Fence: 7, ElapsedMillis: 1000}},
			{Result: &wire.Result{Job: 1, Fence: 7, Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(`{"b":1}`)}}},
			{Reject: &wire.Reject{Job: 2, Fence: 7, Reason: "no"}},
			{Heartbeat: &wire.Heartbeat{Seq: 2, Gauges: map[string]float64{"cpu": 0.5}}},
			{Drain: &wire.Drain{Reason: "enough"}},
		}
		a.send(t, sent...)
		env := fixture.leader.nextEnvelope(t)
		assertJSONEqual(t, "envelope", env, wire.Envelope{Session: up.Session, Node: "n1", Agent: "a1", Messages: sent})

		a.send(t, wire.Message{Bye: &wire.Bye{Reason: "done"}})
		assertJSONEqual(t, "bye", fixture.leader.nextEnvelope(t).Messages, []wire.Message{{Bye: &wire.Bye{Reason: "done"}}})
		if _, status := a.waitForCloseAndLastError(t); status != websocket.StatusNormalClosure {
			t.Errorf("got close status %v, want normal closure", status)
		}
		if code := fixture.leader.waitSessionDown(t); code != "bye" {
			t.Errorf("got close code %s, want bye", code)
		}
	})

	runSynctestCase(t, "ends_when_the_agent_closes", func(t *testing.T) {
		fixture := newHubFixture(t)
		a, _ := fixture.connect(t, wire.JSON, "a1")
		a.conn.Close(websocket.StatusNormalClosure, "")
		if code := fixture.leader.waitSessionDown(t); code != "closed" {
			t.Errorf("got close code %s, want closed", code)
		}
	})

	runSynctestCase(t, "ends_when_the_connection_breaks", func(t *testing.T) {
		fixture := newHubFixture(t)
		a, _ := fixture.connect(t, wire.JSON, "a1")
		a.conn.CloseNow()
		if code := fixture.leader.waitSessionDown(t); code != "lost" {
			t.Errorf("got close code %s, want lost", code)
		}
	})

	runSynctestCase(t, "ends_after_missed_heartbeats", func(t *testing.T) {
		fixture := newHubFixture(t)
		a, up := fixture.connect(t, wire.JSON, "a1")
		fixture.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{HeartbeatIntervalMillis: 5000}})
		if e, _ := a.waitForCloseAndLastError(t); e == nil || e.Code != "heartbeat_timeout" || e.Fatal {
			t.Errorf("got %s, want a non-fatal heartbeat_timeout error", formatAsJSON(e))
		}
		if code := fixture.leader.waitSessionDown(t); code != "heartbeat_timeout" {
			t.Errorf("got close code %s, want heartbeat_timeout", code)
		}
	})

	runSynctestCase(t, "ends_without_a_hello", func(t *testing.T) {
		fixture := newHubFixture(t)
		if e, _ := fixture.dial(t, wire.JSON).waitForCloseAndLastError(t); e == nil || e.Code != "hello_timeout" || e.Fatal {
			t.Errorf("got %s, want a non-fatal hello_timeout error", formatAsJSON(e))
		}
	})

	runSynctestCase(t, "responds_to_pings", func(t *testing.T) {
		fixture := newHubFixture(t)
		a, _ := fixture.connect(t, wire.JSON, "a1")
		ctx := a.conn.CloseRead(t.Context())
		if err := a.conn.Ping(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestReplacedSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		old, first := f.connect(t, wire.Msgpack, "a1")
		now, second := f.connect(t, wire.Msgpack, "a1")
		if first.Session == second.Session {
			t.Fatal("two connections have the same session ID")
		}
		why := &wire.Error{Code: "replaced", Message: "the agent connected again", Fatal: true}
		f.hub.Deliver([]wire.Envelope{{Session: first.Session, Messages: []wire.Message{{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 3}}}, CloseSessionError: why}})
		msgs := old.mustReadFrame(t)
		if len(msgs) == 1 { // the writer can send the ack before Deliver has queued the error
			msgs = append(msgs, old.mustReadFrame(t)...)
		}
		if len(msgs) != 2 || msgs[0].HeartbeatAck == nil {
			t.Errorf("got %s, want a heartbeat ack followed by an error", formatAsJSON(msgs))
		} else {
			assertJSONEqual(t, "error", msgs[1].Error, why)
		}
		if _, err := old.readFrame(t.Context()); websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Errorf("old connection ended with %v, want a policy violation", err)
		}
		if code := f.leader.waitSessionDown(t); code != "replaced" {
			t.Errorf("got close code %s, want replaced", code)
		}
		f.deliverToSession(second, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 4}})
		assertJSONEqual(t, "frame on the new connection", now.mustReadFrame(t), []wire.Message{{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 4}}})
		f.deliverToSession(first, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 5}}) // the session is closed, so this is dropped
	})
}

func TestShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		var peers []*fakeAgent
		for i := range 20 {
			a, up := f.connect(t, wire.Format(i%2), fmt.Sprintf("a%d", i))
			f.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{HeartbeatIntervalMillis: 5000}})
			a.mustReadFrame(t) // read the welcome, so that the bye arrives in its own frame
			peers = append(peers, a)
		}
		silent := f.dial(t, wire.JSON) // never sends a hello
		go func() {
			silent.readFrame(context.Background()) //nolint:usetesting // returns when the bye arrives
			silent.conn.Close(websocket.StatusNormalClosure, "")
		}()
		subscriber := f.hub.SubscribeLog(1)
		f.stopHub()
		for _, a := range peers {
			assertJSONEqual(t, "final frame", a.mustReadFrame(t), []wire.Message{{Bye: &wire.Bye{Reason: "the node is shutting down", Reconnect: true}}})
			// Send a result after the hub has started to shut down. The hub must still forward the
			// result.
			a.send(t, wire.Message{Result: &wire.Result{Job: 1, Fence: 2, Outcome: "completed"}})
			a.conn.Close(websocket.StatusNormalClosure, "")
		}
		<-f.hubStopped
		if _, ok := <-subscriber.C; ok {
			t.Error("the log subscriber is still open after shutdown")
		}
		results, downs := 0, 0
		for range 2 * len(peers) {
			env := f.leader.nextEnvelope(t)
			if env.CloseSessionError != nil {
				downs++
				if env.CloseSessionError.Code != "shutdown" {
					t.Errorf("got close code %s, want shutdown", env.CloseSessionError.Code)
				}
			}
			results += len(env.Messages)
		}
		if downs != len(peers) || results != len(peers) {
			t.Errorf("got %d closed sessions and %d results, want %d of each", downs, results, len(peers))
		}
		if n := len(f.hub.listSessions()); n != 0 {
			t.Errorf("got %d sessions after shutdown, want 0", n)
		}
	})
}

func TestShutdownDoesNotWaitForUnresponsiveAgent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		f.connect(t, wire.JSON, "a1") // this agent never reads
		a, _ := f.connect(t, wire.JSON, "a2")
		f.stopHub()
		assertJSONEqual(t, "final message", a.mustReadFrame(t)[0].Bye, &wire.Bye{Reason: "the node is shutting down", Reconnect: true})
		if _, err := a.readFrame(t.Context()); websocket.CloseStatus(err) != websocket.StatusGoingAway {
			t.Errorf("connection ended with %v, want status GoingAway", err)
		}
		<-f.hubStopped
		for range 2 {
			if code := f.leader.waitSessionDown(t); code != "shutdown" {
				t.Errorf("got close code %s, want shutdown", code)
			}
		}
	})
}

// A stopping leader needs the report while it can still revoke the dispatch.
func TestShutdownReportsUndeliveredDispatchBeforeReturning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		_, up := f.connect(t, wire.JSON, "a1") // this agent never reads
		f.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{}})

		time.AfterFunc(time.Millisecond, func() {
			f.deliverToSession(up, wire.Message{Dispatch: &wire.Dispatch{Job: 1, Fence: 1}})
		})
		f.hub.Shutdown(t.Context())

		returnedAt := time.Now()
		final := f.leader.nextEnvelope(t)
		if late := time.Since(returnedAt); late > 0 {
			t.Errorf("the session ended %s after Shutdown returned", late)
		}
		if final.CloseSessionError == nil || len(final.UnackedDispatches) != 0 {
			t.Errorf("got %s, want a closed session without dispatches", formatAsJSON(final))
		}
	})
}

func TestShutdownIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		f.connect(t, wire.JSON, "a1") // this agent never reads
		f.dial(t, wire.JSON)          // this agent never sends a hello
		start := time.Now()
		f.stopHub()
		<-f.hubStopped
		if took := time.Since(start); took > time.Second {
			t.Errorf("the hub stopped after %s, want at most 1s", took)
		}
		if code := f.leader.waitSessionDown(t); code != "shutdown" {
			t.Errorf("got close code %s, want shutdown", code)
		}
	})
}

func TestShutdownDoesNotWaitForASlowAgent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		_, up := f.connect(t, wire.Msgpack, "a1") // this agent never reads
		f.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{}})
		for range 10 {
			f.deliverToSession(up, wire.Message{Dispatch: &wire.Dispatch{Job: 1, Fence: 1, PayloadBytes: make([]byte, job.MaxPayloadBytes)}})
		}
		start := time.Now()
		f.stopHub()
		<-f.hubStopped
		if took := time.Since(start); took > time.Second {
			t.Errorf("the hub stopped after %s, want at most 1s", took)
		}
		if code := f.leader.waitSessionDown(t); code != "shutdown" {
			t.Errorf("got close code %s, want shutdown", code)
		}
	})
}

func TestLargeFrameExtendsReadDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		a, up := f.connect(t, wire.Msgpack, "a1")
		f.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{HeartbeatIntervalMillis: 1600}})
		a.mustReadFrame(t)
		frame, err := wire.AppendFrame(nil, wire.Msgpack, []wire.Message{{Result: &wire.Result{
			Job: 1, Fence: 2, Outcome: "completed", HandlerResult: job.HandlerResult{ResultBytes: make([]byte, job.MaxPayloadBytes)},
		}}})
		if err != nil {
			t.Fatal(err)
		}
		// Simulate a slow link. Sending the whole frame takes longer than three heartbeat intervals,
		// but the gap between its parts is much shorter than one interval.
		w, err := a.conn.Writer(t.Context(), websocket.MessageBinary)
		if err != nil {
			t.Fatal(err)
		}
		tick := time.NewTicker(400 * time.Millisecond)
		defer tick.Stop()
		for len(frame) > 0 {
			n := min(len(frame), 80<<10)
			if _, err := w.Write(frame[:n]); err != nil {
				t.Fatal(err)
			}
			frame = frame[n:]
			<-tick.C
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if env := f.leader.nextEnvelope(t); len(env.Messages) != 1 {
			t.Errorf("got %s, want a single result", formatAsJSON(env))
		}
	})
}

func TestSlowAgentIsDisconnected(t *testing.T) {
	t.Parallel()
	big := wire.Message{Dispatch: &wire.Dispatch{Job: 1, Fence: 1, PayloadBytes: make([]byte, job.MaxPayloadBytes)}}
	runSynctestCase(t, "write_timeout", func(t *testing.T) {
		f := newHubFixture(t)
		_, up := f.connect(t, wire.Msgpack, "a1")
		f.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{}})
		for range 10 { // more than the socket buffers hold
			f.deliverToSession(up, big)
		}
		time.Sleep(writeTimeout)
		if code := f.leader.waitSessionDown(t); code != "slow_agent" {
			t.Errorf("got close code %s, want slow_agent", code)
		}
	})

	runSynctestCase(t, "too_many_queued_messages", func(t *testing.T) {
		f := newHubFixture(t)
		_, up := f.connect(t, wire.Msgpack, "a1")
		f.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{}})
		for range 10 {
			f.deliverToSession(up, big)
		}
		for range maxSendQueueMessages + 100 {
			f.deliverToSession(up, wire.Message{HeartbeatAck: &wire.HeartbeatAck{}})
		}
		if code := f.leader.waitSessionDown(t); code != "slow_agent" {
			t.Errorf("got close code %s, want slow_agent", code)
		}
	})
}

// revokedWriter upgrades to a connection whose token is revoked once the flag is set. Its writes
// then fail, but its reads still block, so that the session's writer notices first.
type revokedWriter struct {
	http.ResponseWriter

	revoked *atomic.Bool
}

func (w revokedWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	raw, buffers, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	conn := revokedConn{raw, w.revoked}
	buffers.Writer.Reset(conn)
	return conn, buffers, nil
}

type revokedConn struct {
	net.Conn
	revoked *atomic.Bool
}

func (c revokedConn) TokenRevoked() bool { return c.revoked.Load() }

func (c revokedConn) Write(b []byte) (int, error) {
	if c.TokenRevoked() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func TestFailedWriteReportsRevokedToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hf, revoked := newHubFixture(t), new(atomic.Bool)
		hf.server = nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			hf.hub.Handler(Authorization{})(revokedWriter{w, revoked}, r)
		}))

		_, env := hf.connect(t, wire.JSON, "a")
		revoked.Store(true)
		hf.deliverToSession(env, wire.Message{Welcome: &wire.Welcome{}})
		if code := hf.leader.waitSessionDown(t); code != "token_revoked" {
			t.Errorf("the session closed with the code %q, want token_revoked", code)
		}
	})
}
