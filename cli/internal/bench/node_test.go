package bench

import (
	"context"
	"encoding/pem"
	"errors"
	"math"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

// newSimulated returns a benchmark of the cluster that runs in virtual time.
func newSimulated(t *testing.T, c *simtest.Cluster, cfg Config) *benchmark {
	t.Helper()
	cfg.Addrs, cfg.Dial = c.URLs(), c.Host.DialContext
	b, err := newBenchmark(cfg)
	if err != nil {
		t.Fatal(err)
	}
	b.sleep = time.Sleep
	return b
}

func fetchQueue(t *testing.T, c *client.Client, name string) *api.Queue {
	t.Helper()
	q, err := c.Queue(t.Context(), name, true)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func TestAgentsEnrollOverTLS(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		key, keyFile, caFile := keyring.GenerateKey(), filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "ca.pem")
		ring, err := keyring.New(key)
		if err != nil {
			t.Fatal(err)
		}
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ring.HTTPSCAs()[0]})
		if err := errors.Join(os.WriteFile(keyFile, []byte(key), 0o600), os.WriteFile(caFile, ca, 0o600)); err != nil {
			t.Fatal(err)
		}
		c := cluster.StartStandalone(func(cfg *server.Config) { cfg.TLSAuto, cfg.ClusterKeyFile = true, keyFile }).Client
		join, err := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := newSimulated(t, cluster, Config{Mode: ModeEndToEnd, CAFile: caFile, AgentToken: join.Secret, AgentCount: 1, TotalJobs: 10}).run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if agents, err := c.Agents(t.Context()); err != nil || len(agents) != 1 || agents[0].Identity != "agent:default/"+agents[0].ID {
			t.Errorf("got agents %+v and error %v, want one enrolled agent", agents, err)
		}
	})
}

// TestModes runs each mode against a real node and independently compares the report with the
// node's job counts.
func TestModes(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		c := cluster.StartStandalone().Client
		for _, tt := range []struct {
			name string
			cfg  Config
			// The jobs field is the expected number of acknowledged jobs, or 0 to accept any number.
			jobs int64
			// kinds is the expected number of latency summaries.
			kinds int
		}{
			{"submit, single jobs", Config{Mode: ModeSubmit, Connections: 8, TotalJobs: 50}, 50, 1},
			{"submit, with a partial last batch", Config{Mode: ModeSubmit, Connections: 3, BatchSize: 64, TotalJobs: 200}, 200, 1},
			{"submit, for a fixed duration", Config{Mode: ModeSubmit, Connections: 4, Duration: 20 * time.Millisecond, Warmup: -1}, 0, 1},
			{"submit, at a rate", Config{Mode: ModeSubmit, Connections: 4, OpenLoopJobsPerSecond: 500, Duration: 40 * time.Millisecond, Warmup: -1}, 0, 1},
			{"process", Config{Mode: ModeProcess, TotalJobs: 200, BatchSize: 50}, 200, 0},
			{"end to end", Config{Mode: ModeEndToEnd, BatchSize: 5, MaxJobsInFlight: 20, Duration: 30 * time.Millisecond, Warmup: 10 * time.Millisecond}, 0, 3},
			{"end to end, at a rate", Config{Mode: ModeEndToEnd, BatchSize: 1, OpenLoopJobsPerSecond: 200, Duration: 30 * time.Millisecond, Warmup: -1}, 0, 3},
			{"latency", Config{Mode: ModeLatency, Duration: 20 * time.Millisecond, Warmup: -1}, 0, 3},
			{"latency at a rate", Config{Mode: ModeLatency, OpenLoopJobsPerSecond: 100, Duration: 20 * time.Millisecond, Warmup: -1}, 0, 3},
			{"a payload of 100 kB", Config{Mode: ModeEndToEnd, BatchSize: 1, PayloadBytes: 100_000, TotalJobs: 5}, 5, 3},
		} {
			t.Log(tt.name)
			rep, err := newSimulated(t, cluster, tt.cfg).run(t.Context())
			if err != nil {
				t.Fatalf("%v\n%+v", err, rep)
			}
			check := rep.CountCheck
			if !check.Consistent || check.AckedJobs == 0 || tt.jobs > 0 && check.AckedJobs != tt.jobs || check.UnknownOutcomeJobs+check.RejectedJobs != 0 {
				t.Errorf("counted %+v", check)
			}
			q := fetchQueue(t, c, rep.Queue)
			if q.Counts[job.Completed] != check.AckedJobs || len(q.Counts) != 1 || q.Paused {
				t.Errorf("got counts %v for %d acknowledged jobs (paused: %v), want all completed and not paused", q.Counts, check.AckedJobs, q.Paused)
			}
			if want := tt.cfg.Mode != ModeSubmit; want && check.RecordedResults != check.AckedJobs {
				t.Errorf("got %d recorded results, want %d", check.RecordedResults, check.AckedJobs)
			}
			if rep.MeasuredJobs == 0 || rep.JobsPerSecond <= 0 || rep.MeasuredJobs > check.AckedJobs || len(rep.ErrorsByKind) != 0 || len(rep.Caveats) != 0 {
				t.Errorf("report %+v", rep)
			}
			if tt.jobs > 0 && rep.MeasuredJobs != tt.jobs {
				t.Errorf("got %d jobs in the measured interval, want %d", rep.MeasuredJobs, tt.jobs)
			}
			if len(rep.Latency) != tt.kinds {
				t.Fatalf("latencies %+v", rep.Latency)
			}
			for _, l := range rep.Latency {
				if l.Count == 0 || l.P50Millis <= 0 || l.P50Millis > l.P90Millis || l.P90Millis > l.P99Millis || l.P99Millis > l.P999Millis || l.P999Millis > l.MaxMillis {
					t.Errorf("latency %+v", l)
				}
			}
			n := rep.NodeUsages[0]
			if !cpuWasMeasured(n) || n.EndSample.RSS == 0 || n.EndSample.DatabaseBytes == 0 || n.EndSample.WALBytes == 0 || n.EndSample.RaftLogBytes == 0 || n.EndSample.Goroutines == 0 || !n.IsLeader || math.IsNaN(rep.OwnCPUCoresUsed) {
				t.Errorf("node %+v", n)
			}
		}
	})
}

func TestIdleAgents(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		c := cluster.StartStandalone().Client
		b := newSimulated(t, cluster, Config{Mode: ModeIdleAgents, AgentCount: 30, Connections: 7, Duration: time.Second})
		b.cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if f, err := os.Open(os.DevNull); err == nil { // an in-memory connection has no file descriptor
				t.Cleanup(func() { _ = f.Close() })
			}
			return cluster.Host.DialContext(ctx, network, addr)
		}
		rep, err := b.run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if i := rep.IdleAgentCost; i.SessionsAtEnd != 30 || i.LostConnections != 0 || i.FDsPerAgent < 0.9 || i.ConnectsPerSecond <= 0 {
			t.Errorf("got idle agent cost %+v, want 30 sessions with one file descriptor each and none lost", i)
		}
		time.Sleep(time.Second)
		agents, err := c.Agents(t.Context())
		if err != nil || len(agents) != 30 {
			t.Fatalf("got %d agents and error %v, want 30 agents", len(agents), err)
		}
		for _, a := range agents {
			if a.Status == job.AgentReady {
				t.Errorf("agent %s is still connected", a.ID)
			}
		}
	})
}

// TestInterrupt checks that an interrupted benchmark leaves no unfinished jobs behind.
func TestInterrupt(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		c := cluster.StartStandalone().Client
		cause := errors.New("Ctrl-C")
		for _, mode := range []Mode{ModeSubmit, ModeProcess, ModeEndToEnd} {
			t.Log(string(mode))
			ctx, cancel := context.WithCancelCause(t.Context())
			cfg := Config{Mode: mode, BatchSize: 20, Connections: 2, Duration: time.Hour, Warmup: -1}
			if mode == ModeProcess {
				cfg.TotalJobs = 10_000_000
			}
			b := newSimulated(t, cluster, cfg)
			go func() {
				for b.counters.ackedJobs.Load() < 100 {
					time.Sleep(time.Millisecond)
				}
				cancel(cause)
			}()
			rep, err := b.run(ctx)
			if !errors.Is(err, cause) || errors.Is(err, ErrCountMismatch) {
				t.Errorf("got error %v, want the context's cause and no count mismatch", err)
			}
			if (rep == nil) != (mode == ModeProcess) {
				t.Errorf("report %+v", rep)
			}
			if rep != nil && (!rep.Interrupted || !rep.CountCheck.Consistent || rep.CountCheck.AckedJobs < 100) {
				t.Errorf("report %+v", rep)
			}
			if q := fetchQueue(t, c, b.queueName); q.Paused || len(q.Counts) != 1 || q.Counts[job.Completed] != b.counters.ackedJobs.Load() {
				t.Errorf("got counts %v (paused: %v), want %d completed jobs and not paused", q.Counts, q.Paused, b.counters.ackedJobs.Load())
			}
		}
	})
}

func TestKeepJobs(t *testing.T) {
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		c := cluster.StartStandalone().Client
		rep, err := newSimulated(t, cluster, Config{Mode: ModeSubmit, TotalJobs: 50, BatchSize: 10, KeepJobs: true}).run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if q := fetchQueue(t, c, rep.Queue); q.Counts[job.Pending] != 50 {
			t.Errorf("got counts %v, want 50 pending jobs", q.Counts)
		}
	})
}

// cpuWasMeasured reports whether n has the node's CPU usage. The kernel reports CPU time in steps
// of 10 ms, so a short benchmark can correctly take two equal samples and report no usage.
func cpuWasMeasured(n NodeUsage) bool {
	start, end := n.StartSample, n.EndSample
	return n.CPUCoresUsed > 0 || end.CPUSeconds > 0 && end.CPUSeconds == start.CPUSeconds && end.OffsetSeconds > start.OffsetSeconds
}
