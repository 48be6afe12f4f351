package bench

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestRate(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		cluster.StartStandalone()
		for name, cfg := range map[string]Config{
			"open loop":            {Rate: 20, Batch: 2, Slots: 4},
			"limited by slots":     {InFlight: 8, Batch: 2, Slots: 2, Work: 100 * time.Millisecond},
			"limited by in-flight": {InFlight: 4, Batch: 1, Slots: 50, Work: 200 * time.Millisecond},
			"partial last batch":   {Jobs: 20, InFlight: 9, Batch: 3, Slots: 2, Work: 100 * time.Millisecond},
		} {
			cfg.Client = client.Config{Addrs: cluster.URLs(), Dial: cluster.Host.DialContext}
			cfg.Connections, cfg.Agents, cfg.PayloadBytes = 2, 1, 200
			cfg.Warmup, cfg.Duration = 350*time.Millisecond, time.Second
			r, err := Run(t.Context(), cfg)
			if err != nil || math.Abs(r.JobsPerSecond-20) > 2 || len(r.Latency) != 3 {
				t.Errorf("%s: got %+v and error %v, want 20 jobs per second and three latencies", name, r, err)
			}
		}
	})
}

func TestWrongCountIsReturnedWithTheReport(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		c := cluster.StartStandalone().Client
		time.AfterFunc(500*time.Millisecond, func() {
			for j, err := range c.Jobs.List(t.Context(), client.ListOptions{}) {
				if err == nil {
					_, err = c.Jobs.Cancel(t.Context(), j.ID, "")
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
		r, err := Run(t.Context(), Config{
			Client:      client.Config{Addrs: cluster.URLs(), Dial: cluster.Host.DialContext},
			Connections: 1, Batch: 1, Rate: 1, Jobs: 2, PayloadBytes: 200, Keep: true,
		})
		if err == nil || !strings.Contains(err.Error(), "acknowledged 2 jobs") {
			t.Errorf("got error %v, want a wrong count", err)
		}
		if r == nil || r.Jobs != 2 {
			t.Errorf("got %+v, want a report of 2 jobs", r)
		}
	})
}

func TestDroppedAttemptIsAwaitedAndCountedOnce(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		c := cluster.StartStandalone().Client
		b, err := newBenchmark(Config{
			Client:       client.Config{Addrs: cluster.URLs(), Dial: cluster.Host.DialContext},
			Connections:  1,
			Batch:        1,
			Jobs:         1,
			Agents:       1,
			PayloadBytes: 200,
			Work:         time.Second,
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer b.background.Wait()
		defer stop()
		if err := errors.Join(b.connectAgents(ctx, ctx, 1, 1), b.submit(ctx, ctx)); err != nil {
			t.Fatal(err)
		}

		// Report a dropped attempt, as an agent's hook does. The running attempt stands for its retry.
		for j, err := range c.Jobs.List(ctx, client.ListOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			b.countResult(&agent.RawJob{ID: j.ID})
		}
		if n := b.recorded.Load(); n != 1 {
			t.Fatalf("counted %d jobs before the retry finished, want 1", n)
		}

		if err := b.finish(ctx); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * b.Work) // let the agent report the retry
		if n := b.recorded.Load(); n != 1 {
			t.Errorf("counted %d jobs after the retry finished, want 1", n)
		}
	})
}

func TestLatencyIncludesJobsThatFinishLate(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		cluster.StartStandalone()
		r, err := Run(t.Context(), Config{
			Client:      client.Config{Addrs: cluster.URLs(), Dial: cluster.Host.DialContext},
			Connections: 1, Batch: 1, InFlight: 1, Agents: 1, Slots: 1, PayloadBytes: 200,
			Duration: time.Second, Work: 3 * time.Second,
		})
		if err != nil || len(r.Latency) != 3 || r.Latency[2].Max < 3000 {
			t.Errorf("got %+v and error %v, want a result latency of 3 seconds", r, err)
		}
	})
}

func TestUnknownNamespaceIsReported(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		cluster.StartStandalone()
		cfg := client.Config{Addrs: cluster.URLs(), Dial: cluster.Host.DialContext, Namespace: "typo"}
		if _, err := Run(t.Context(), Config{Client: cfg, Agents: 1, Slots: 1}); err == nil || !strings.Contains(err.Error(), "typo") {
			t.Errorf("got error %v, want it to name the namespace", err)
		}
	})
}

func TestInterruptAtAQuota(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		if _, err := cluster.StartStandalone().Client.Namespaces.SetQuotas(t.Context(), "default", api.QuotaLimits{PendingJobs: 3}); err != nil {
			t.Fatal(err)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(6*time.Second, interrupt)
		var throttled atomic.Bool
		status, start := "", time.Now()
		r, err := Run(ctx, Config{
			Client:      client.Config{Addrs: cluster.URLs(), Dial: cluster.Host.DialContext, OnThrottled: func(*client.Error) { throttled.Store(true) }},
			Connections: 1, Batch: 1, Jobs: 10, PayloadBytes: 200, OnStatus: func(line string) { status = line },
		})
		if elapsed := time.Since(start); r == nil || !errors.Is(err, context.Canceled) || elapsed > 9*time.Second {
			t.Errorf("got %+v and error %v after %s, want a report soon after the interrupt", r, err, elapsed)
		}
		if !throttled.Load() || !strings.HasPrefix(status, "5s: 3 jobs submitted") {
			t.Errorf("got status %q and throttled=%t, want both to be reported", status, throttled.Load())
		}
	})
}
