package featuretest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/internal/seam"
)

// newNode creates a node on a free loopback port. The node uses a temporary data directory unless
// cfg.Data is set.
func newNode(tb testing.TB, cfg server.Config) (*server.Server, seam.Components) {
	tb.Helper()
	if cfg.Data == "" {
		cfg.Data = tb.TempDir()
	}
	cfg.HTTP = "127.0.0.1:0"
	s, components, err := server.NewSimulated(cfg, seam.Overrides{})
	if err != nil {
		tb.Fatal(err)
	}
	return s, components
}

// runNode runs s until the test ends or stop is called. It returns when the node is ready.
func runNode(tb testing.TB, s *server.Server) (stop func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(tb.Context())) // keep the node running while the test's other cleanup functions run
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.Run(ctx); err != nil {
			tb.Errorf("node: %v", err)
		}
	}()
	stop = func() {
		cancel()
		select {
		case <-done:
		case <-time.After(testTimeout):
			tb.Fatal("the node did not stop")
		}
	}
	tb.Cleanup(stop)
	select {
	case <-s.Ready():
	case <-done:
		tb.Fatal("the node stopped before it was ready")
	case <-time.After(testTimeout):
		tb.Fatal("the node did not become ready")
	}
	return stop
}

// startBenchNodeAndAgent starts a node in this process, with its data on a real disk. It also
// starts an agent that has one handler and connects to the node over a real WebSocket.
func startBenchNodeAndAgent(b *testing.B, slots int, handler func(j *agent.RawJob)) *client.Client {
	b.Helper()
	s, _ := newNode(b, server.Config{Version: "bench"})
	runNode(b, s)
	runAgent(b, agent.Config{Addrs: []string{s.URL()}, ID: "bench", Slots: slots}, "noop", func(_ context.Context, j *agent.Job[job.JSON]) (struct{}, error) {
		handler(j.RawJob)
		return struct{}{}, nil
	})
	c, err := client.New(client.Config{Addr: s.URL()})
	if err != nil {
		b.Fatal(err)
	}
	return c
}

// BenchmarkIdleLatency measures the time from sending a submission over HTTP until its handler
// starts in an agent connected by WebSocket. The node is otherwise idle and uses fsync. Each job is
// submitted after the previous one has finished.
//
//	go test -run '^$' -bench IdleLatency -benchtime 3000x ./server/featuretest
func BenchmarkIdleLatency(b *testing.B) {
	started := make(chan time.Time, 1)
	c := startBenchNodeAndAgent(b, 4, func(*agent.RawJob) { started <- time.Now() })
	ctx := b.Context()
	one := func() time.Duration {
		start := time.Now()
		j, err := c.Submit(ctx, api.Submission{Type: "noop", Payload: workload.Payload()})
		if err != nil {
			b.Fatal(err)
		}
		at := <-started
		if _, err := c.Wait(ctx, j.ID); err != nil {
			b.Fatal(err)
		}
		return at.Sub(start)
	}
	for range 100 {
		one() // warm up connections and caches
	}
	var took []time.Duration
	for b.Loop() {
		took = append(took, one())
	}
	slices.Sort(took)
	at := func(q float64) float64 {
		return float64(took[min(int(q*float64(len(took))), len(took)-1)].Microseconds()) / 1000
	}
	b.ReportMetric(at(0.50), "p50-ms")
	b.ReportMetric(at(0.99), "p99-ms")
	b.ReportMetric(at(0.999), "p99.9-ms")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkEndToEnd measures jobs per second from batched HTTP submissions to no-op handlers in an
// agent connected by WebSocket.
//
//	go test -run '^$' -bench EndToEnd -benchtime 200x ./server/featuretest
func BenchmarkEndToEnd(b *testing.B) {
	const batch = 500
	var arrived atomic.Int64
	c := startBenchNodeAndAgent(b, 64, func(*agent.RawJob) { arrived.Add(1) })
	start := time.Now()
	var senders sync.WaitGroup
	tokens := make(chan struct{})
	for range 4 {
		senders.Go(func() {
			jobs := make([]api.Submission, batch)
			for range tokens {
				for i := range jobs {
					jobs[i] = api.Submission{Type: "noop", Payload: workload.Payload()}
				}
				res, err := c.SubmitBatch(b.Context(), jobs, client.BatchOptions{})
				if err != nil || res.Accepted != batch {
					b.Errorf("batch: %v, %v", res, err)
				}
			}
		})
	}
	n := 0
	for b.Loop() {
		tokens <- struct{}{}
		n += batch
	}
	close(tokens)
	senders.Wait()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for arrived.Load() < int64(n) {
		<-tick.C
	}
	b.ReportMetric(float64(n)/time.Since(start).Seconds(), "jobs/s")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkLogLines measures the throughput of job logs in lines per second. Four concurrent
// handlers each log 100 lines of 100 bytes per job. The time includes recording the lines and the
// results.
//
//	go test -run '^$' -bench LogLines -benchtime 300x ./server/featuretest
func BenchmarkLogLines(b *testing.B) {
	const count, batch = 100, 10
	c := startBenchNodeAndAgent(b, 4, func(j *agent.RawJob) {
		content := workload.New(uint64(j.ID))
		for range count {
			j.LogLine("stdout", content.LogLine())
		}
	})
	jobs := slices.Repeat([]api.Submission{{Type: "noop"}}, batch)
	start := time.Now()
	n := 0
	for b.Loop() {
		res, err := c.SubmitBatch(b.Context(), jobs, client.BatchOptions{})
		if err != nil || res.Accepted != batch {
			b.Fatalf("batch: %v, %v", res, err)
		}
		for i := range res.Items {
			if _, err := c.Wait(b.Context(), res.Items[i].ID); err != nil {
				b.Fatal(err)
			}
		}
		n += count * batch
	}
	b.ReportMetric(float64(n)/time.Since(start).Seconds(), "lines/s")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkWorkflowRuns measures runs of three sequential no-op jobs, with 64 callers per CPU.
func BenchmarkWorkflowRuns(b *testing.B) {
	c, ctx := startBenchNodeAndAgent(b, 500, func(*agent.RawJob) {}), b.Context()
	if _, err := c.Workflows.Put(ctx, "w", []byte("workflow: w\nsteps: [{job: noop}, {job: noop}, {job: noop}]"), client.Precondition{}); err != nil {
		b.Fatal(err)
	}
	b.SetParallelism(64)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			r, err := c.Runs.Start(ctx, "w", nil, client.RunOptions{})
			if err == nil {
				_, err = c.Runs.Wait(ctx, r.ID)
			}
			if err != nil {
				b.Error(err)
			}
		}
	})
}
