package agentconn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/prometheus/client_golang/prometheus"
)

// hubFixture is a running hub behind an in-memory HTTP server, with a fake leader. It must be used
// in a synctest bubble.
type hubFixture struct {
	hub        *Hub
	leader     *fakeLeader
	server     *httptest.Server
	stopHub    context.CancelFunc
	hubStopped chan struct{} // closed when Run returns
}

func newHubFixture(t testing.TB, change ...func(*Config)) *hubFixture {
	t.Helper()
	fixture := &hubFixture{leader: newFakeLeader(), hubStopped: make(chan struct{})}
	cfg := Config{
		NodeID:       "n1",
		SendToLeader: fixture.leader.recordEnvelopes,
		NodeURLs:     func() []string { return []string{"http://127.0.0.1:7700"} },
		Registerer:   prometheus.NewRegistry(),
	}
	for _, f := range change {
		f(&cfg)
	}
	fixture.hub = New(cfg)
	network := nettest.New(1)
	network.SetBufferSize(1 << 20) // blocks writes to an agent that does not read
	fixture.server = network.Host("127.0.0.1").StartServer(t, fixture.hub.Handler(Authorization{}))
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // cancelled in the cleanup, before the server closes
	fixture.stopHub = cancel
	go func() {
		defer close(fixture.hubStopped)
		if err := fixture.hub.Run(ctx); err != nil {
			t.Errorf("Hub.Run: %v", err)
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-fixture.hubStopped
	})
	<-fixture.hub.runStarted
	return fixture
}

// fakeLeader records the envelopes that the hub sends to the leader.
type fakeLeader struct {
	mu              sync.Mutex
	envs            []wire.Envelope
	envelopeArrived chan struct{}
}

func newFakeLeader() *fakeLeader { return &fakeLeader{envelopeArrived: make(chan struct{}, 1)} }

func (l *fakeLeader) recordEnvelopes(envs []wire.Envelope) {
	l.mu.Lock()
	l.envs = append(l.envs, envs...)
	l.mu.Unlock()
	select {
	case l.envelopeArrived <- struct{}{}:
	default:
	}
}

// nextEnvelope waits for the next recorded envelope and returns it.
func (l *fakeLeader) nextEnvelope(t testing.TB) wire.Envelope {
	t.Helper()
	for {
		l.mu.Lock()
		if len(l.envs) > 0 {
			env := l.envs[0]
			l.envs = l.envs[1:]
			l.mu.Unlock()
			return env
		}
		l.mu.Unlock()
		select {
		case <-l.envelopeArrived:
		case <-time.After(20 * time.Second):
			t.Fatal("timed out waiting for an envelope to the leader")
		}
	}
}

// waitSessionUp returns the next envelope, which must open a session. It skips heartbeats.
func (l *fakeLeader) waitSessionUp(t testing.TB) wire.Envelope {
	t.Helper()
	env := l.nextEnvelope(t)
	for env.OpenSessionHello == nil && len(env.Messages) == 1 && env.Messages[0].Heartbeat != nil {
		env = l.nextEnvelope(t)
	}
	if env.OpenSessionHello == nil {
		t.Fatalf("got %s, want an envelope that opens a session", formatAsJSON(env))
	}
	return env
}

// waitSessionDown waits for the session's CloseSessionError and returns its code.
func (l *fakeLeader) waitSessionDown(t testing.TB) string {
	t.Helper()
	for {
		if env := l.nextEnvelope(t); env.CloseSessionError != nil {
			if env.CloseSessionError.Message == "" {
				t.Error("CloseSessionError has no message")
			}
			return env.CloseSessionError.Code
		}
	}
}

// fakeAgent is a WebSocket client that sends only the messages that a test specifies.
type fakeAgent struct {
	conn   *websocket.Conn
	format wire.Format
}

func (hf *hubFixture) dial(t testing.TB, f wire.Format) *fakeAgent {
	t.Helper()
	conn, _, err := websocket.Dial(t.Context(), hf.server.URL, &websocket.DialOptions{HTTPClient: hf.server.Client(), Subprotocols: []string{f.Subprotocol()}})
	if err != nil {
		t.Fatal(err)
	}
	conn.SetReadLimit(wire.MaxFrameSize)
	t.Cleanup(func() { conn.CloseNow() })
	return &fakeAgent{conn, f}
}

// connect opens a connection, sends a hello, and waits until the session is announced to the
// leader.
func (hf *hubFixture) connect(t testing.TB, f wire.Format, id string) (*fakeAgent, wire.Envelope) {
	t.Helper()
	a := hf.dial(t, f)
	a.send(t, wire.Message{Hello: newHello(id)})
	return a, hf.leader.waitSessionUp(t)
}

func newHello(id string) *wire.Hello {
	return &wire.Hello{ProtocolVersion: 1, ID: id, Capabilities: []job.Capability{{Type: "echo"}}, Slots: 2}
}

func (a *fakeAgent) send(t testing.TB, msgs ...wire.Message) {
	t.Helper()
	b, err := wire.AppendFrame(nil, a.format, msgs)
	if err != nil {
		t.Fatal(err)
	}
	a.sendRaw(t, a.format.IsBinary(), b)
}

func (a *fakeAgent) sendRaw(t testing.TB, binary bool, b []byte) {
	t.Helper()
	typ := websocket.MessageText
	if binary {
		typ = websocket.MessageBinary
	}
	if err := a.conn.Write(t.Context(), typ, b); err != nil {
		t.Fatal(err)
	}
}

// mustReadFrame returns the messages of the next frame.
func (a *fakeAgent) mustReadFrame(t testing.TB) []wire.Message {
	t.Helper()
	msgs, err := a.readFrame(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return msgs
}

func (a *fakeAgent) readFrame(ctx context.Context) ([]wire.Message, error) {
	typ, b, err := a.conn.Read(ctx)
	if err != nil {
		return nil, err
	}
	if (typ == websocket.MessageBinary) != a.format.IsBinary() {
		return nil, errors.New("the WebSocket message type does not match the negotiated format")
	}
	return wire.DecodeFrame(a.format, b, wire.DecodeLimits{})
}

// waitForCloseAndLastError reads until the connection closes. It returns the last error message
// received and the close status.
func (a *fakeAgent) waitForCloseAndLastError(t testing.TB) (*wire.Error, websocket.StatusCode) {
	t.Helper()
	var last *wire.Error
	for {
		msgs, err := a.readFrame(t.Context())
		if err != nil {
			return last, websocket.CloseStatus(err)
		}
		for _, m := range msgs {
			if m.Error != nil {
				last = m.Error
			}
		}
	}
}

func formatAsJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v)
	}
	return string(b)
}

func assertJSONEqual(t testing.TB, label string, got, want any) {
	t.Helper()
	if g, w := formatAsJSON(got), formatAsJSON(want); g != w {
		t.Errorf("%s:\n got %s\nwant %s", label, g, w)
	}
}

// runSynctestCase runs a subtest in a synctest bubble.
func runSynctestCase(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// forEachFormat runs a subtest in a synctest bubble for each wire format.
func forEachFormat(t *testing.T, run func(t *testing.T, f wire.Format)) {
	for _, f := range []wire.Format{wire.Msgpack, wire.JSON} {
		runSynctestCase(t, f.String(), func(t *testing.T) { run(t, f) })
	}
}

// assignAttempts sends the agent a welcome and a dispatch for each attempt, and waits until the
// agent has received them.
func (hf *hubFixture) assignAttempts(t testing.TB, agent *fakeAgent, env wire.Envelope, attempts ...wire.AssignedAttempt) {
	t.Helper()
	msgs := []wire.Message{{Welcome: &wire.Welcome{LeaseMillis: 15000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 5000}}}
	for _, a := range attempts {
		msgs = append(msgs, wire.Message{Dispatch: &wire.Dispatch{Job: a.Job, Fence: a.Fence, Type: "echo", Queue: "default", Attempt: 1}})
	}
	hf.deliverToSession(env, msgs...)
	for n := len(msgs); n > 0; {
		n -= len(agent.mustReadFrame(t))
	}
}

// deliverToSession delivers messages to the session of env.
func (hf *hubFixture) deliverToSession(env wire.Envelope, msgs ...wire.Message) {
	hf.hub.Deliver([]wire.Envelope{{Session: env.Session, Node: env.Node, Agent: env.Agent, Messages: msgs}})
}
