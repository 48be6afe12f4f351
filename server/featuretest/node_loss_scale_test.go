//go:build long

package featuretest

import (
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

var (
	fleetSize            = flag.Int("fleet-size", 30_000, "number of agents in BenchmarkFleetFailover")
	fleetNodes           = flag.Int("fleet-nodes", 3, "number of nodes in BenchmarkFleetFailover")
	fleetMemory          = flag.Int64("fleet-memory", 2, "each node's memory budget in GiB in BenchmarkFleetFailover")
	fleetElectionTimeout = flag.Duration("fleet-election-timeout", time.Second, "election timeout in BenchmarkFleetFailover")
	fleetLease           = flag.Duration("fleet-lease", 15*time.Second, "lease duration in BenchmarkFleetFailover")
)

// agentsPerProcess keeps each child below a limit of 20,000 open files.
const agentsPerProcess = 15_000

// TestNodeLossExpiresNoLease uses a fleet that even a slow machine can reconnect within a lease.
func TestNodeLossExpiresNoLease(t *testing.T) {
	const agents = 3000
	t.Run("follower", func(t *testing.T) { loseNode(t, agents, false) })
	t.Run("leader", func(t *testing.T) { loseNode(t, agents, true) })
}

// BenchmarkFleetFailover fails if the machine is too slow for the fleet. It needs two idle cores, 6 GB
// of memory and a limit of 20,000 open files. See docs/reference/capacity.md.
func BenchmarkFleetFailover(b *testing.B) {
	for _, victim := range []string{"follower", "leader"} {
		b.Run(victim, func(b *testing.B) {
			if b.N > 1 {
				b.Fatal("use -count to repeat this benchmark")
			}
			b.ReportMetric(loseNode(b, *fleetSize, victim == "leader").Seconds(), "s/first-write")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// loseNode kills one node while every agent runs a job, and returns the time until a write succeeds.
// No lease may expire, on the leader or on an agent.
func loseNode(t testing.TB, agents int, killLeader bool) (firstWrite time.Duration) {
	if RaceEnabled || runtime.GOOS != "linux" {
		t.Skip("needs Linux, without the race detector")
	}
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(*fleetNodes, func(c *childConfig) {
		c.ElectionTimeout = *fleetElectionTimeout
		c.Memory = *fleetMemory << 30
		c.MaxConnections = max(agents*2, 20_000)
		c.LogLevel = slog.LevelWarn
		c.TuneGC = true
	})
	_, err := nodes[0].client.Settings.Patch(t.Context(), client.SettingsChange{Values: map[string]string{"lease": fleetLease.String()}})
	mustSucceed(t, err)
	fleet := c.startBusyFleet(agents)
	leader := c.waitForLeader(nodes...)
	t.Logf("the leader is %s", leader.httpAddr)
	logFleetCost(t, "before the failure", nodes, func() { time.Sleep(*fleetLease/3 + 2*time.Second) })

	victim := slices.IndexFunc(nodes, func(n *testNode) bool { return (n == leader) == killLeader })
	survivors := slices.Delete(slices.Clone(nodes), victim, victim+1)
	displaced := nodes[victim].metricValue("orrery_agentconn_sessions")
	if displaced < float64(agents / *fleetNodes / 2) {
		t.Fatalf("the node to kill has only %.0f agents", displaced)
	}
	t.Logf("killing a node with %.0f agents", displaced)
	logFleetCost(t, "during the failover", survivors, func() {
		start := time.Now()
		nodes[victim].Kill()
		c.eventually("a write succeeds", func() (bool, string) {
			_, err := survivors[0].client.SubmitBatch(t.Context(), []api.Submission{{Type: "probe"}}, client.BatchOptions{})
			return err == nil, fmt.Sprint(err)
		})
		firstWrite = time.Since(start)
		time.Sleep(*fleetLease + 3*time.Second) // a new leader starts every lease again
	})

	for _, n := range survivors {
		t.Logf("log of a remaining node:\n%.4000s", n.stderr)
		if lost := n.stderr.Count("agent lost"); lost > 0 {
			t.Errorf("%d leases expired on the leader", lost)
		}
	}
	survivors[0].waitForRunningJobs(agents, fleet)
	for _, p := range fleet {
		p.stop()
		t.Log(p.stderr)
	}
	return firstWrite
}

// startBusyFleet starts agents in child processes, and waits until each agent runs a job.
func (t *testCluster) startBusyFleet(agents int) (fleet []*childProcess) {
	var addrs []string
	for _, n := range t.nodes {
		addrs = append(addrs, "http://"+n.httpAddr)
	}
	for batch := range slices.Chunk(slices.Repeat([]api.Submission{{Type: "hold"}}, agents), 1000) {
		if _, err := t.nodes[0].client.SubmitBatch(timeoutContext(t.t), batch, client.BatchOptions{}); err != nil {
			t.t.Fatal(err)
		}
	}
	for left := agents; left > 0; left -= agentsPerProcess {
		fleet = append(fleet, startChild(t.t, withRole(fleetRole, strconv.Itoa(len(fleet)+1), strconv.Itoa(min(left, agentsPerProcess)), strings.Join(addrs, ","))))
		t.t.Logf("started a process of agents in %s", fleet[len(fleet)-1].startupTime)
	}
	t.nodes[0].waitForRunningJobs(agents, fleet)
	return fleet
}

// waitForRunningJobs waits until the default queue has that many running jobs. It stops the test if
// a process of the fleet exits.
func (n *testNode) waitForRunningJobs(want int, fleet []*childProcess) {
	n.testCluster.eventually(fmt.Sprintf("%d jobs are running", want), func() (bool, string) {
		for _, p := range fleet {
			if !p.Alive() {
				n.t.Fatal(p.stderr)
			}
		}
		q, err := n.client.Queues.Get(timeoutContext(n.t), job.DefaultQueue, false)
		return err == nil && q.Counts[job.Running] == int64(want), fmt.Sprintf("%+v, %v", q, err)
	})
}

// logFleetCost logs each node's CPU usage while f runs, and its memory afterward.
func logFleetCost(t testing.TB, phase string, nodes []*testNode, f func()) {
	var before []float64
	for _, n := range nodes {
		before = append(before, n.metricValue("process_cpu_seconds_total"))
	}
	start := time.Now()
	f()
	for i, n := range nodes {
		cores := (n.metricValue("process_cpu_seconds_total") - before[i]) / time.Since(start).Seconds()
		t.Logf("%s, %s uses %.2f cores and %.0f MB", phase, n.httpAddr, cores, n.metricValue("process_resident_memory_bytes")/1e6)
	}
}

// metricValue returns the value of a metric that has no labels.
func (n *testNode) metricValue(name string) (value float64) {
	n.t.Helper()
	resp, err := http.Get("http://" + n.httpAddr + "/metrics")
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	_, text, _ := strings.Cut(string(body), "\n"+name+" ")
	if _, err := fmt.Sscan(text, &value); err != nil {
		n.t.Fatalf("read %s: %v", name, err)
	}
	return value
}
