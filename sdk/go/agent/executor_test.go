package agent

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// BenchmarkJobs measures a no-op job over a WebSocket, from its dispatch to the acknowledgement of
// its result. The node and the agent share one process and its CPUs.
func BenchmarkJobs(b *testing.B) {
	for _, format := range []wire.Format{wire.Msgpack, wire.JSON} {
		for _, bb := range []struct {
			name   string
			window int
		}{{"one at a time", 1}, {"256 concurrently", 256}} {
			b.Run(format.String()+"/"+bb.name, func(b *testing.B) { runJobBenchmark(b, format, bb.window) })
		}
	}
}

func runJobBenchmark(b *testing.B, format wire.Format, window int) {
	credits := make(chan struct{}, window)
	work := make(chan job.ID, window)
	for range window {
		credits <- struct{}{}
	}
	ready := make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serveFakeBenchmarkNode(b, w, r, format, ready, work, credits)
	}))
	defer node.Close()

	a, err := New(Config{Addrs: []string{node.URL}, ID: "a", Format: format, Slots: 64, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	Handle(a, "noop", func(_ context.Context, j *Job[greetingPayload]) (greetingPayload, error) { return j.Args, nil })
	done := make(chan error, 1)
	ctx, cancel := context.WithCancel(b.Context())
	go func() { done <- a.Run(ctx) }()
	<-ready

	b.ReportAllocs()
	id := job.ID(0)
	for b.Loop() {
		<-credits
		id++
		work <- id
	}
	for range window {
		<-credits
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
	cancel()
	if err := <-done; err != nil {
		b.Error(err)
	}
	close(work)
}

// serveFakeBenchmarkNode acts as the node, sending dispatches and acknowledging results
// concurrently.
func serveFakeBenchmarkNode(b *testing.B, w http.ResponseWriter, r *http.Request, format wire.Format, ready chan struct{}, work chan job.ID, credits chan struct{}) {
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{format.Subprotocol()}})
	if err != nil {
		b.Error(err)
		return
	}
	defer ws.CloseNow()
	ws.SetReadLimit(wire.MaxFrameSize)
	ctx := context.Background() //nolint:usetesting // must outlive the agent's shutdown
	typ := websocket.MessageText
	if format.IsBinary() {
		typ = websocket.MessageBinary
	}
	out := make(chan []wire.Message, 1000)
	go func() {
		var buf []byte
		for msgs := range out {
			for more := true; more && len(msgs) < 1000; {
				select {
				case m := <-out:
					msgs = append(msgs, m...)
				default:
					more = false
				}
			}
			if buf, err = wire.AppendFrame(buf[:0], format, msgs); err != nil {
				b.Error(err)
			}
			_ = ws.Write(ctx, typ, buf)
		}
	}()
	go func() {
		for id := range work {
			d := dispatchMessage(id, 1, "noop", withPayload(`{"name":"Ann","age":42}`))
			d.Dispatch.Tags = []string{"bench"}
			out <- []wire.Message{d}
		}
	}()
	for {
		_, frame, err := ws.Read(ctx)
		if err != nil {
			return
		}
		msgs, err := wire.DecodeFrame(format, frame, wire.DecodeLimits{})
		if err != nil {
			b.Error(err)
		}
		var acks []wire.Message
		results := 0
		for _, m := range msgs {
			switch {
			case m.Hello != nil:
				out <- []wire.Message{{Welcome: newWelcome()}}
				close(ready)
			case m.Heartbeat != nil:
				acks = append(acks, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: m.Heartbeat.Seq}})
			case m.Result != nil:
				acks = append(acks, resultAckMessage(m.Result.Job, m.Result.Fence))
				results++
			}
		}
		if len(acks) > 0 {
			out <- acks
		}
		for range results {
			credits <- struct{}{}
		}
	}
}

// TestOutbox checks that the outbox stays bounded while results go unacknowledged, and that the
// agent resumes once they are acknowledged.
func TestOutbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, given = 8, 200
		large := job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)
		n := startAgent(t, Config{Slots: slots}, func(a *Agent) {
			Handle(a, "large", func(context.Context, *Job[job.JSON]) (job.JSON, error) { return large, nil })
		})
		c := n.acceptAndWelcome()
		for i := range given {
			c.send(dispatchMessage(job.ID(i+1), 10, "large"))
		}
		synctest.Wait()
		done, peak := map[job.ID]bool{}, 0
		rejected := 0
		for until := time.Now().Add(time.Minute); len(done)+rejected < given && time.Now().Before(until); time.Sleep(time.Second) {
			e := n.agent.executor
			e.mu.Lock()
			peak = max(peak, e.outbox.retainedBytes)
			e.mu.Unlock()
			var acks []wire.Message
			for _, m := range c.takeMessages() {
				switch {
				case m.Reject != nil:
					rejected++
				case m.Result != nil && time.Until(until) < 30*time.Second: // acknowledge nothing for the first 30 seconds
					done[m.Result.Job] = true
					acks = append(acks, resultAckMessage(m.Result.Job, 10))
				}
			}
			if len(acks) > 0 {
				c.send(acks...)
			}
		}
		if peak > maxOutboxBytes+slots*(job.MaxPayloadBytes+1024) || peak < maxOutboxBytes {
			t.Errorf("the outbox peaked at %d MiB, want just over maxOutboxBytes", peak>>20)
		}
		if len(done)+rejected != given || rejected == 0 {
			t.Errorf("got %d results and %d rejections, want %d in total and at least one rejection", len(done), rejected, given)
		}
		synctest.Wait()
		expectEqual(t, "final outbox size", n.agent.executor.outbox.retainedBytes, 0)
	})
}
