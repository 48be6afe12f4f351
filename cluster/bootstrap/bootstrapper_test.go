package bootstrap

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// assertSingleCluster checks that exactly one cluster was bootstrapped and returns it.
func (si *simulation) assertSingleCluster() (cluster string, initialVoters []string) {
	si.t.Helper()
	si.mu.Lock()
	defer si.mu.Unlock()
	if len(si.votersByBootstrappedCluster) != 1 {
		si.t.Fatalf("bootstrapped clusters = %v, want exactly one", si.votersByBootstrappedCluster)
	}
	for c, list := range si.votersByBootstrappedCluster {
		return c, list
	}
	return "", nil
}

func (si *simulation) runResult(id string) string {
	si.mu.Lock()
	defer si.mu.Unlock()
	return si.nodes[id].runResult
}

func (si *simulation) logOf(id string) string {
	si.mu.Lock()
	defer si.mu.Unlock()
	return si.nodes[id].logs.String()
}

func TestThreeNodesAgree(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.start("n-b", 3)
		s.start("n-c", 3)
		time.Sleep(time.Minute)
		if text := s.logOf("n-c"); !strings.Contains(text, "waiting for 3 nodes to form the cluster, found 2: n-b at n-b:7701, n-c (this node); start the others with --bootstrap-expect 3 --join n-c:7701") ||
			strings.Count(text, "waiting for a cluster") < 2 {
			t.Errorf("log of a waiting node does not repeat the reason:\n%s", text)
		}
		s.start("n-a", 3)
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c") })
		cluster, initialVoters := s.assertSingleCluster()
		if !slices.Equal(initialVoters, []string{"n-a", "n-b", "n-c"}) {
			t.Errorf("initial voters = %v, want n-a, n-b and n-c", initialVoters)
		}
		for _, id := range initialVoters {
			want := "joins " + cluster
			if id == "n-a" {
				want = "begins " + cluster
			}
			n := s.nodes[id]
			if s.runResult(id) != want || n.bootstrapper.Undecided() || n.bootstrapper.ClusterID() != cluster || n.bootstrapper.WaitReason() != "" {
				t.Errorf("%s: got %q, want %q; undecided %v, cluster %q", id, s.runResult(id), want, n.bootstrapper.Undecided(), n.bootstrapper.ClusterID())
			}
		}
		if c := s.nodes["n-b"].bootstrapper.SeedNodeIDs(); !slices.Contains(c, "n-a") {
			t.Errorf("seed nodes of n-b = %v, want them to include n-a", c)
		}
	})
}

// A node writes its promise to disk before it replies. If that takes longer than the initial RPC
// timeout, bootstrapping must still finish.
func TestSlowDisks(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.onRequest = func(_, _, method string) {
			if method == methodPromise {
				time.Sleep(minRPCTimeout + time.Second)
			}
		}
		for _, id := range []string{"n-a", "n-b", "n-c"} {
			s.start(id, 3)
		}
		start := time.Now()
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c") })
		if took := time.Since(start); took > time.Minute {
			t.Errorf("bootstrapping took %s, want at most a minute", took)
		}
		s.assertSingleCluster()
	})
}

func TestExtraNodeJoinsAfterBootstrap(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		for i := range 4 {
			s.start(nodeID(i), 3)
		}
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c", "n-d") })
		cluster, initialVoters := s.assertSingleCluster()
		if slices.Contains(initialVoters, "n-d") || s.runResult("n-d") != "joins "+cluster || s.nodes["n-d"].bootstrapper.ClusterID() != "" {
			t.Errorf("initial voters = %v and n-d %s, want n-d to join later", initialVoters, s.runResult("n-d"))
		}
	})
}

func TestOverlappingViewsFormOneCluster(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.partitionedPairs[[2]string{"n-a", "n-d"}] = true // n-a cannot see n-d, so n-a would choose the voters {a,b,c} and n-d would choose {b,c,d}
		for i := range 4 {
			s.start(nodeID(i), 3)
		}
		s.runUntil("bootstrapped", func() bool { return s.allDecided("n-a", "n-b", "n-c") || s.allDecided("n-b", "n-c", "n-d") })
		s.mu.Lock()
		clear(s.partitionedPairs)
		s.mu.Unlock()
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c", "n-d") })
		s.assertSingleCluster()
	})
}

func TestPartitionedNodesDoNotBootstrap(t *testing.T) {
	tests := []struct {
		name   string
		groups [][]string
		expect int
	}{
		{"one and two nodes, expecting three", [][]string{{"n-a"}, {"n-b", "n-c"}}, 3},
		{"two and two nodes, expecting three", [][]string{{"n-a", "n-d"}, {"n-b", "n-c"}}, 3},
		{"two and three nodes, expecting five", [][]string{{"n-a", "n-b"}, {"n-c", "n-d", "n-e"}}, 5},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			runSynctest(t, func(t *testing.T) {
				s := newSimulation(t, 1)
				for _, a := range tt.groups[0] {
					for _, b := range tt.groups[1] {
						s.partitionedPairs[[2]string{a, b}] = true
					}
				}
				all := slices.Concat(tt.groups...)
				for _, id := range all {
					s.start(id, tt.expect)
				}
				time.Sleep(testenv.NormalOrLong(2*time.Minute, time.Hour))
				s.mu.Lock()
				if len(s.votersByBootstrappedCluster) != 0 {
					t.Errorf("partitioned nodes bootstrapped a cluster: %v", s.votersByBootstrappedCluster)
				}
				clear(s.partitionedPairs)
				s.mu.Unlock()
				s.runUntil("decided", func() bool { return s.allDecided(all...) })
				s.assertSingleCluster()
			})
		})
	}
}

func TestSingleNodeBootstraps(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.start("n-a", 1)
		s.runUntil("decided", func() bool { return s.allDecided("n-a") })
		if _, initialVoters := s.assertSingleCluster(); !slices.Equal(initialVoters, []string{"n-a"}) {
			t.Errorf("initial voters = %v, want only n-a", initialVoters)
		}
	})
}

func TestMismatchedExpectIsLogged(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.start("n-a", 3)
		s.start("n-b", 3)
		s.start("n-c", 5)
		s.start("n-d", 0)
		time.Sleep(time.Minute)
		want := "found 2: n-a (this node), n-b at n-b:7701; start the others with --bootstrap-expect 3 --join n-a:7701; n-c at n-c:7701 was started with --bootstrap-expect 5, but this node was started with 3: start all of them with the same number"
		if text := s.logOf("n-a"); !strings.Contains(text, want) {
			t.Errorf("log of n-a does not report the mismatch:\n%s", text)
		}
		if text := s.logOf("n-d"); !strings.Contains(text, "no cluster member has responded yet at the --join addresses") {
			t.Errorf("log of n-d does not explain why it is waiting:\n%s", text)
		}
		s.kill("n-c")
		s.start("n-c", 3)
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c", "n-d") })
		if _, initialVoters := s.assertSingleCluster(); slices.Contains(initialVoters, "n-d") {
			t.Errorf("initial voters = %v, want them not to include n-d", initialVoters)
		}
	})
}

func TestNodeJoinsExistingCluster(t *testing.T) {
	for _, expect := range []int{0, 1, 3} {
		runSynctest(t, func(t *testing.T) {
			s := newSimulation(t, 1)
			s.start("n-z", 1)
			s.runUntil("decided", func() bool { return s.allDecided("n-z") })
			s.markMemberIfDecided("n-z")
			cluster, _ := s.assertSingleCluster()
			s.start("n-a", expect)
			s.runUntil("decided", func() bool { return s.allDecided("n-a") })
			if got := s.runResult("n-a"); got != "joins "+cluster {
				t.Errorf("n-a %s, want it to join the existing cluster", got)
			}
			// After a restart, the node must not bootstrap a second cluster.
			s.kill("n-z")
			s.kill("n-a")
			if expect > 0 {
				s.start("n-a", expect)
				s.runUntil("decided", func() bool { return s.allDecided("n-a") })
				s.assertSingleCluster()
			}
		})
	}
}

// TestProposerCrash kills the proposer as soon as another node receives the proposer's first
// request for a given RPC method.
func TestProposerCrash(t *testing.T) {
	for _, method := range []string{methodCheckReady, methodPromise} {
		t.Run("at "+method, func(t *testing.T) {
			runSynctest(t, func(t *testing.T) {
				s := newSimulation(t, 1)
				died := make(chan struct{}, 1)
				killed := false
				s.onRequest = func(from, to, m string) {
					s.mu.Lock()
					now := m == method && !killed
					killed = killed || now
					s.mu.Unlock()
					if now {
						s.kill("n-a")
						died <- struct{}{}
					}
				}
				for i := range 3 {
					s.start(nodeID(i), 3)
				}
				<-died
				time.Sleep(10 * time.Minute)
				s.mu.Lock()
				if len(s.votersByBootstrappedCluster) != 0 {
					t.Errorf("a cluster was bootstrapped without its proposer: %v", s.votersByBootstrappedCluster)
				}
				bound := s.nodes["n-b"].disk.state.PromisedProposal != nil || s.nodes["n-c"].disk.state.PromisedProposal != nil
				s.mu.Unlock()
				if text := s.logOf("n-b") + s.logOf("n-c"); bound && !(strings.Contains(text, "waiting for n-a to bootstrap it, but that node has not responded for 9m") && strings.Contains(text, "start it again; if it is permanently lost and the cluster has never started, stop this node, move its data directory aside")) {
					t.Errorf("logs do not explain the wait for the dead proposer:\n%s", text)
				}
				s.start("n-a", 3)
				s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c") })
				s.assertSingleCluster()
			})
		})
	}
}

func TestProposerCrashAfterCommit(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		for i := range 3 {
			s.start(nodeID(i), 3)
		}
		for s.runResult("n-a") == "" {
			time.Sleep(time.Microsecond)
		}
		s.kill("n-a")
		cluster, _ := s.assertSingleCluster()
		time.Sleep(10 * time.Minute)
		s.start("n-a", 3)
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c") })
		if s.runResult("n-a") != "begins "+cluster || s.runResult("n-b") != "joins "+cluster || s.runResult("n-c") != "joins "+cluster {
			t.Errorf("n-a %s, n-b %s, n-c %s; want the cluster that was committed before the crash", s.runResult("n-a"), s.runResult("n-b"), s.runResult("n-c"))
		}
	})
}

func TestReplacedDataDirDoesNotReleasePromises(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.onRequest = func(from, _, m string) {
			if m == methodPromise {
				s.kill(from)
			}
		}
		for i := range 3 {
			s.start(nodeID(i), 3)
		}
		s.runUntil("promised", func() bool {
			return s.nodes["n-b"].disk.state.PromisedProposal != nil || s.nodes["n-c"].disk.state.PromisedProposal != nil
		})
		s.mu.Lock()
		s.onRequest = nil
		s.mu.Unlock()
		time.Sleep(time.Minute)
		// n-a is permanently lost, so the operator replaces the data directories of the nodes that
		// are waiting for it.
		for _, id := range []string{"n-b", "n-c"} {
			s.kill(id)
			s.mu.Lock()
			delete(s.nodes, id)
			s.mu.Unlock()
		}
		for _, id := range []string{"n-e", "n-f", "n-g"} {
			s.start(id, 3)
		}
		s.runUntil("decided", func() bool { return s.allDecided("n-e", "n-f", "n-g") })
		s.assertSingleCluster()
	})
}

func TestRunIsRepeatableAfterRestart(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		for i := range 3 {
			s.start(nodeID(i), 3)
		}
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c") })
		cluster, _ := s.assertSingleCluster()
		for i := range 3 {
			s.kill(nodeID(i))
		}
		s.start("n-a", 5) // a different --bootstrap-expect must not change the result
		s.runUntil("decided", func() bool { return s.allDecided("n-a") })
		if got := s.runResult("n-a"); got != "begins "+cluster {
			t.Errorf("n-a %s, want it to bootstrap the same cluster again", got)
		}
		s.start("n-b", 3)
		s.runUntil("decided", func() bool { return s.allDecided("n-b") })
		if got := s.runResult("n-b"); got != "joins "+cluster {
			t.Errorf("n-b %s, want it to join the same cluster again", got)
		}
	})
}

func TestDiskErrorEndsRun(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		full := errors.New("no space left on device")
		for i := range 3 {
			n := s.start(nodeID(i), 3)
			if i == 1 {
				n.disk.mu.Lock()
				n.disk.saveErr = full
				n.disk.mu.Unlock()
			}
		}
		s.runUntil("failed", func() bool { return errors.Is(s.nodes["n-b"].err, full) })
		time.Sleep(time.Minute)
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.votersByBootstrappedCluster) != 0 {
			t.Errorf("a cluster was bootstrapped without a promise from every node: %v", s.votersByBootstrappedCluster)
		}
	})
}
