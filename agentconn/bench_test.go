package agentconn

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// BenchmarkJobRoundTrip measures the four messages of a job on one connection: dispatch, ack,
// result and result ack. The simulated leader keeps a fixed number of jobs in flight.
func BenchmarkJobRoundTrip(b *testing.B) {
	for _, f := range []wire.Format{wire.Msgpack, wire.JSON} {
		for _, inFlight := range []int{1, 16, 256} {
			b.Run(fmt.Sprintf("format=%s/in_flight=%d", f, inFlight), func(b *testing.B) { benchmarkJobRoundTrip(b, f, inFlight) })
		}
	}
}

func benchmarkJobRoundTrip(b *testing.B, f wire.Format, inFlight int) {
	results := make(chan int, inFlight)
	hub := New(Config{NodeID: "n1", Log: slog.New(slog.DiscardHandler), SendToLeader: func(envs []wire.Envelope) {
		n := 0
		for i := range envs {
			for j := range envs[i].Messages {
				if envs[i].Messages[j].Result != nil {
					n++
				}
			}
			if envs[i].OpenSessionHello != nil {
				n = -1
			}
		}
		if n != 0 {
			results <- n
		}
	}})
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		hub.Run(ctx)
	}()
	srv := httptest.NewServer(hub.Handler(Authorization{}))
	defer func() {
		cancel()
		<-done
		srv.Close()
	}()
	conn := dialHubWithRetry(b, srv.URL, f)
	go runEchoAgent(conn, f)
	if <-results != -1 {
		b.Fatal("the first envelope did not open a session")
	}
	var session string
	for _, s := range hub.listSessions() {
		session = s.id
	}

	payload := job.JSON(fmt.Sprintf(`{"data":"%0188d"}`, 0))
	next := job.ID(0)
	send := func(n int) {
		msgs := make([]wire.Message, 0, 2*n)
		for range n {
			if next >= job.ID(inFlight) {
				msgs = append(msgs, wire.Message{ResultAck: &wire.ResultAck{Job: next - job.ID(inFlight) + 1, Fence: 1, Accepted: true}})
			}
			next++
			msgs = append(msgs, wire.Message{Dispatch: &wire.Dispatch{
				Job: next, Fence: 1, Type: "echo", Queue: "default", Attempt: 1, MaxAttempts: 5, Payload: payload, CreatedUnixMillis: 1,
			}})
		}
		hub.Deliver([]wire.Envelope{{Session: session, Messages: msgs}})
	}
	hub.Deliver([]wire.Envelope{{Session: session, Messages: []wire.Message{{Welcome: &wire.Welcome{}}}}})
	b.ReportAllocs()
	send(inFlight)
	ready := 0
	for b.Loop() {
		if ready == 0 {
			ready = <-results
			send(ready)
		}
		ready--
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
}

func dialHubWithRetry(b *testing.B, url string, f wire.Format) *websocket.Conn {
	for {
		conn, resp, err := websocket.Dial(b.Context(), url, &websocket.DialOptions{Subprotocols: []string{f.Subprotocol()}})
		if err == nil {
			conn.SetReadLimit(wire.MaxFrameSize)
			return conn
		}
		if resp == nil || resp.StatusCode != http.StatusServiceUnavailable { // 503 means that Run has not started yet
			b.Fatal(err)
		}
	}
}

// runEchoAgent acknowledges and completes every dispatch immediately.
func runEchoAgent(conn *websocket.Conn, f wire.Format) {
	ctx := context.Background()
	defer conn.CloseNow()
	typ := websocket.MessageText
	if f.IsBinary() {
		typ = websocket.MessageBinary
	}
	out := []wire.Message{{Hello: newHello("a1")}}
	var buf []byte
	for {
		var err error
		if buf, err = wire.AppendFrame(buf[:0], f, out); err != nil {
			return
		}
		if len(out) > 0 {
			if err := conn.Write(ctx, typ, buf); err != nil {
				return
			}
		}
		_, b, err := conn.Read(ctx)
		if err != nil {
			return
		}
		msgs, err := wire.DecodeFrame(f, b, wire.DecodeLimits{})
		if err != nil {
			return
		}
		out = out[:0]
		for _, m := range msgs {
			if d := m.Dispatch; d != nil {
				out = append(out,
					wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}},
					wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", HandlerResult: job.HandlerResult{Result: d.Payload}}})
			}
		}
	}
}

// BenchmarkIdleAgent measures the memory used per idle agent. The agent's side is a raw TCP
// connection, so that it adds little to the measurement.
func BenchmarkIdleAgent(b *testing.B) {
	const agents = 1000
	var ups atomic.Int64
	all := make(chan struct{})
	hub := New(Config{NodeID: "n1", SendToLeader: func(envs []wire.Envelope) {
		for i := range envs {
			if envs[i].OpenSessionHello != nil && ups.Add(1) == agents {
				close(all)
			}
		}
	}})
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		hub.Run(ctx)
	}()
	srv := httptest.NewServer(hub.Handler(Authorization{}))
	defer func() {
		cancel()
		<-done
		srv.Close()
	}()
	probe := dialHubWithRetry(b, srv.URL, wire.Msgpack)
	probe.CloseNow()
	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			c.Close()
		}
	}()
	before := memoryInUse()
	for i := range agents {
		conns = append(conns, dialRawTCPAgent(b, srv.Listener.Addr().String(), fmt.Sprint("agent-", i)))
	}
	<-all
	for _, s := range hub.listSessions() {
		s.sendToAgent([]wire.Message{{Welcome: &wire.Welcome{LeaseMillis: 15000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 5000}}})
	}
	buf := make([]byte, 200)
	for _, c := range conns {
		if _, err := io.ReadAtLeast(c, buf, 20); err != nil {
			b.Fatal(err)
		}
	}
	used := float64(memoryInUse() - before)
	for b.Loop() { // only memory is measured
	}
	b.ReportMetric(used/agents, "B/agent")
	b.ReportMetric(0, "ns/op")
}

// memoryInUse returns the heap and stack bytes in use after a garbage collection.
func memoryInUse() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapInuse + m.StackInuse)
}

func dialRawTCPAgent(b *testing.B, addr, id string) net.Conn {
	b.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		b.Fatal(err)
	}
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: %s\r\n\r\n", addr, wire.SubprotocolMsgpack)
	r := bufio.NewReader(c)
	resp, err := http.ReadResponse(r, nil)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		b.Fatal("WebSocket upgrade failed:", err)
	}
	resp.Body.Close()
	frame, err := wire.AppendFrame(nil, wire.Msgpack, []wire.Message{{Hello: newHello(id)}})
	if err != nil {
		b.Fatal(err)
	}
	// Write one binary WebSocket message with an all-zero masking key.
	if len(frame) > 125 {
		b.Fatal("the hello is longer than the 125 bytes that a one-byte length allows")
	}
	if _, err := c.Write(append([]byte{0x82, 0x80 | byte(len(frame)), 0, 0, 0, 0}, frame...)); err != nil {
		b.Fatal(err)
	}
	return c
}
