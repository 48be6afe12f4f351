package bench

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/server/simtest"
)

// TestCalls runs the calls benchmark in several configurations and checks that it creates no jobs.
func TestCalls(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		c := cluster.StartStandalone().Client
		for name, cfg := range map[string]Config{
			"one agent per call": {AgentCount: 5, Connections: 3},
			"all":                {AgentCount: 20, CallAllAgents: true},
			"open loop":          {AgentCount: 2, OpenLoopJobsPerSecond: 100},
			"shared":             {AgentCount: 5, Connections: 8, SharedCallConnections: 2},
		} {
			t.Log(name)
			cfg.Mode, cfg.Duration, cfg.Warmup = ModeCalls, 30*time.Millisecond, -1
			rep, err := newSimulated(t, cluster, cfg).run(t.Context())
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
	})
}
