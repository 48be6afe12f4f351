package link

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// BenchmarkCall measures the throughput of 300-byte requests over a loopback socket.
//
//	go test -run '^$' -bench Call -benchtime 2s ./cluster/link
func BenchmarkCall(b *testing.B) {
	for _, callers := range []int{1, 64, 1024} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			x, y := newTCPMeshPair(b)
			y.Handle("echo", func(_ context.Context, _ string, body []byte) ([]byte, error) { return body[:8], nil })
			ctx, cancel := context.WithCancel(b.Context())
			var nodes sync.WaitGroup
			nodes.Go(func() { _ = x.Run(ctx) })
			nodes.Go(func() { _ = y.Run(ctx) })
			defer nodes.Wait()
			defer cancel()
			body := make([]byte, 300)
			if _, err := x.Call(ctx, "b", "echo", body); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			b.ResetTimer()
			var left atomic.Int64
			left.Store(int64(b.N))
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() {
					for left.Add(-1) >= 0 {
						if _, err := x.Call(ctx, "b", "echo", body); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "calls/s")
		})
	}
}

// BenchmarkSend measures the throughput of 300-byte one-way messages.
func BenchmarkSend(b *testing.B) {
	x, y := newTCPMeshPair(b)
	var got atomic.Int64
	all := make(chan struct{}, 1)
	want := int64(b.N)
	y.HandleSend("note", func(string, []byte) {
		if got.Add(1) == want {
			all <- struct{}{}
		}
	})
	ctx, cancel := context.WithCancel(b.Context())
	var nodes sync.WaitGroup
	nodes.Go(func() { _ = x.Run(ctx) })
	nodes.Go(func() { _ = y.Run(ctx) })
	defer nodes.Wait()
	defer cancel()
	_, _ = x.Call(ctx, "b", "nothing", nil)
	body := make([]byte, 300)
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		for !x.Send("b", "note", body) { // spin while the queue is full
		}
	}
	<-all
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "sends/s")
}

// newTCPMeshPair returns two meshes that are connected by loopback sockets.
func newTCPMeshPair(tb testing.TB) (a, b *Mesh) {
	tb.Helper()
	l, err := (&net.ListenConfig{}).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = l.Close() })
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", l.Addr().String())
	}
	ca := Config{NodeID: "a", Dial: dial, HeartbeatInterval: 10 * time.Second}
	cb := Config{NodeID: "b", Listener: l, PeerID: func(net.Conn) string { return "a" }, HeartbeatInterval: 10 * time.Second}
	return New(ca), New(cb)
}
