package bench

import (
	"testing"
	"time"
)

// TestCalls runs the calls benchmark in several configurations and checks that it creates no jobs.
func TestCalls(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	for name, cfg := range map[string]Config{
		"one agent per call": {AgentCount: 5, Connections: 3},
		"all":                {AgentCount: 20, CallAllAgents: true},
		"open loop":          {AgentCount: 2, OpenLoopJobsPerSecond: 100},
		"shared":             {AgentCount: 5, Connections: 8, SharedCallConnections: 2},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.Mode, cfg.Addrs, cfg.Duration, cfg.Warmup = ModeCalls, c.Addrs(), 200*time.Millisecond, -1
			rep, err := Run(t.Context(), cfg)
			for err == nil && rep.MeasuredJobs == 0 && cfg.Duration < time.Minute { // a slow machine may finish no calls in time, so retry with a longer duration
				cfg.Duration *= 4
				rep, err = Run(t.Context(), cfg)
			}
			if err != nil {
				t.Fatalf("%v\n%+v", err, rep)
			}
			replies := rep.MeasuredJobs
			if cfg.CallAllAgents {
				replies *= int64(cfg.AgentCount)
			}
			if len(rep.Latency) != 2 || rep.Latency[0].Count == 0 || rep.Latency[1].Count < replies || len(rep.ErrorsByKind) > 0 {
				t.Errorf("%+v", rep)
			}
			if len(rep.NodeUsages) != 1 || !cpuWasMeasured(rep.NodeUsages[0]) {
				t.Errorf("got node usage %+v, want one node with measured CPU usage", rep.NodeUsages)
			}
		})
	}
	queues, err := c.Queues(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range queues {
		if len(q.Counts) > 0 {
			t.Errorf("queue %s has jobs %v, want none", q.Name, q.Counts)
		}
	}
}
