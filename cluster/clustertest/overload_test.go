package clustertest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
)

// slowMachine simulates a state machine on a slow disk.
type slowMachine struct {
	cluster.Machine
	stopSlowing <-chan struct{} // closed to remove the delay
}

// Apply takes 200 ms per entry, which is much slower than the leader produces entries.
func (s slowMachine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	var all [][]command.Result
	for i := range entries {
		select {
		case <-time.After(200 * time.Millisecond):
		case <-s.stopSlowing:
		}
		results, err := s.Machine.Apply(entries[i : i+1])
		if err != nil {
			return nil, err
		}
		all = append(all, results...)
	}
	return all, nil
}

// TestOverload submits jobs to three real nodes until a slow follower falls behind. The leader must
// then reject new jobs, so that the follower can catch up without a snapshot. Every accepted job
// must reach the follower.
func TestOverload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testOverload)
}

func testOverload(t *testing.T) {
	const keeps = 8 << 20
	registries := make([]*prometheus.Registry, 3)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := Start(t, Config{RealFSM: true, Configure: func(i int, cfg *cluster.Config) {
		registries[i] = prometheus.NewRegistry()
		cfg.Registerer, cfg.SnapshotThresholdBytes = registries[i], keeps
		if i == 2 {
			cfg.Machine = slowMachine{cfg.Machine, ctx.Done()}
		}
	}})
	slowNode := c.Nodes[2]
	n := c.AwaitLeader()
	if n == slowNode { // the slow node must be a follower
		if _, err := n.TransferLeadership(t.Context(), c.Nodes[0].ID); err != nil {
			t.Fatal(err)
		}
		n = c.AwaitLeader(slowNode)
	}
	payload := `"` + strings.Repeat("x", 1000) + `"`
	var mu sync.Mutex
	var accepted []job.ID
	rejected, furthest := 0, uint64(0)
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			on := c.Nodes[i%2].NodeIfRunning()
			for ctx.Err() == nil {
				results, err := on.Propose(ctx, NewSubmitItem(payload, ""))
				mu.Lock()
				switch job.KindOf(err) {
				case job.Overloaded:
					rejected++
				default:
					if err != nil && ctx.Err() == nil {
						t.Error(err)
					}
				}
				for _, r := range results {
					accepted = append(accepted, r.Job)
				}
				if job.KindOf(err) == job.Overloaded && rejected > 300 {
					cancel()
				}
				mu.Unlock()
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	all.Go(func() {
		for ctx.Err() == nil {
			leaderApplied, _ := n.RealMachine.AppliedPosition()
			followerApplied, _ := slowNode.RealMachine.AppliedPosition()
			furthest = max(furthest, leaderApplied-min(leaderApplied, followerApplied))
			time.Sleep(10 * time.Millisecond)
		}
	})
	limit := time.AfterFunc(5*time.Minute, cancel)
	all.Wait()
	limit.Stop()
	if rejected < 300 || len(accepted) == 0 {
		t.Errorf("%d jobs accepted and %d calls rejected, want at least 1 and 300", len(accepted), rejected)
	}
	for _, id := range accepted {
		if _, err := slowNode.RealMachine.Job(t.Context(), id); err != nil {
			if err := slowNode.RealMachine.WaitApplied(t.Context(), n.Status().AppliedIndex); err != nil {
				t.Fatal(err)
			}
			if _, err := slowNode.RealMachine.Job(t.Context(), id); err != nil {
				t.Fatalf("accepted job %d is missing on the slow node: %v", id, err)
			}
		}
	}
	c.AwaitConvergence()
	for i, reg := range registries {
		for _, name := range []string{"orrery_cluster_snapshot_copies_total", "orrery_cluster_snapshot_installs_total"} {
			if v := metricValue(t, reg, name); v != 0 {
				t.Errorf("%s is %v on node %d, want 0", name, v, i+1)
			}
		}
	}
	if v := metricValue(t, registries[c.NodeIndex(n)], "orrery_cluster_rejected_submissions_total"); v < float64(rejected) {
		t.Errorf("the metric counts %v rejections, want at least %d", v, rejected)
	}
	t.Logf("%d jobs accepted, %d calls rejected, maximum lag %d entries, first log index %s", len(accepted), rejected, furthest, fmt.Sprint(n.Status().FirstLogIndex))
}

// metricValue returns the value of a counter or gauge without labels.
func metricValue(t *testing.T, reg *prometheus.Registry, name string) float64 {
	t.Helper()
	all, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		if f.GetName() == name {
			m := f.GetMetric()[0]
			return m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	t.Fatalf("metric %s not found", name)
	return 0
}
