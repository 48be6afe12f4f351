package bench

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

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

func TestLateRequestKeepsItsDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := &benchmark{Config: Config{Rate: 2, Batch: 2}}, time.Now()
		time.Sleep(1500 * time.Millisecond)
		for i := range 4 {
			if _, due := b.nextRequest(t.Context(), start); due.Sub(start) != time.Duration(i)*time.Second {
				t.Errorf("request %d is due after %s", i, due.Sub(start))
			}
		}
	})
}

func TestLostJobIsReported(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		b := &benchmark{Config: Config{Batch: 2, PayloadBytes: 200, Keep: true}, client: cluster.StartStandalone().Client, queue: "q", epoch: time.Now()}
		if err := b.send(t.Context(), b.client, 2, b.epoch); err != nil {
			t.Fatal(err)
		}
		for acknowledged, ok := range map[int64]bool{2: true, 3: false} {
			b.acknowledged.Store(acknowledged)
			if err := b.finish(t.Context()); (err == nil) != ok {
				t.Errorf("the cluster has 2 of %d jobs: got error %v", acknowledged, err)
			}
		}
	})
}
