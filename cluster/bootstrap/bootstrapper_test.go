package bootstrap

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

// assertSingleCluster returns the one cluster that has begun.
func (si *simulation) assertSingleCluster() (cluster string, initialVoters []string) {
	si.t.Helper()
	si.mu.Lock()
	defer si.mu.Unlock()
	if len(si.votersByBootstrappedCluster) != 1 {
		si.t.Fatalf("begun: %v", si.votersByBootstrappedCluster)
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
		if text := s.logOf("n-c"); !strings.Contains(text, "waiting for 3 nodes to begin the cluster, 2 seen: n-b at n-b:7701, n-c (this one); start the others with --bootstrap-expect 3 --join n-c:7701") ||
			strings.Count(text, "waiting for a cluster") < 6 {
			t.Errorf("while it waits a node says:\n%s", text)
		}
		s.start("n-a", 3)
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c") })
		cluster, initialVoters := s.assertSingleCluster()
		if !slices.Equal(initialVoters, []string{"n-a", "n-b", "n-c"}) {
			t.Errorf("founders %v", initialVoters)
		}
		for _, id := range initialVoters {
			want := "joins " + cluster
			if id == "n-a" {
				want = "begins " + cluster
			}
			n := s.nodes[id]
			if s.runResult(id) != want || n.bootstrapper.Undecided() || n.bootstrapper.ClusterID() != cluster || n.bootstrapper.WaitReason() != "" {
				t.Errorf("%s %s, want %s; fresh %v, cluster %q", id, s.runResult(id), want, n.bootstrapper.Undecided(), n.bootstrapper.ClusterID())
			}
		}
		if c := s.nodes["n-b"].bootstrapper.SeedNodeIDs(); !slices.Contains(c, "n-a") {
			t.Errorf("contacts of n-b: %v", c)
		}
	})
}

// A promise is on disk before it is given. Where that takes longer than a question may
// take at first, the founding takes longer, and not for ever.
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
			t.Errorf("it took %s", took)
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
			t.Errorf("founders %v, n-d %s", initialVoters, s.runResult("n-d"))
		}
	})
}

func TestOverlappingViewsFormOneCluster(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		s := newSimulation(t, 1)
		s.partitionedPairs[[2]string{"n-a", "n-d"}] = true // {a,b,c} or {b,c,d}
		for i := range 4 {
			s.start(nodeID(i), 3)
		}
		s.runUntil("begun", func() bool { return s.allDecided("n-a", "n-b", "n-c") || s.allDecided("n-b", "n-c", "n-d") })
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
		{"one and two of three", [][]string{{"n-a"}, {"n-b", "n-c"}}, 3},
		{"two and two", [][]string{{"n-a", "n-d"}, {"n-b", "n-c"}}, 3},
		{"two and three of five", [][]string{{"n-a", "n-b"}, {"n-c", "n-d", "n-e"}}, 5},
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
				time.Sleep(time.Hour)
				s.mu.Lock()
				if len(s.votersByBootstrappedCluster) != 0 {
					t.Errorf("half of the nodes have begun: %v", s.votersByBootstrappedCluster)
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
			t.Errorf("founders %v", initialVoters)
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
		want := "2 seen: n-a (this one), n-b at n-b:7701; start the others with --bootstrap-expect 3 --join n-a:7701; n-c at n-c:7701 was started with --bootstrap-expect 5, and this node with 3: start all of them with the same number"
		if text := s.logOf("n-a"); !strings.Contains(text, want) {
			t.Errorf("n-a says:\n%s", text)
		}
		if text := s.logOf("n-d"); !strings.Contains(text, "no member of a cluster answers yet at the addresses of --join") {
			t.Errorf("n-d says:\n%s", text)
		}
		s.kill("n-c")
		s.start("n-c", 3)
		s.runUntil("decided", func() bool { return s.allDecided("n-a", "n-b", "n-c", "n-d") })
		if _, initialVoters := s.assertSingleCluster(); slices.Contains(initialVoters, "n-d") {
			t.Errorf("founders %v", initialVoters)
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
				t.Errorf("n-a %s", got)
			}
			// And it never founds another one.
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

// TestProposerCrash kills the proposer when its first message of a kind arrives.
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
					t.Errorf("begun: %v", s.votersByBootstrappedCluster)
				}
				bound := s.nodes["n-b"].disk.state.PromisedProposal != nil || s.nodes["n-c"].disk.state.PromisedProposal != nil
				s.mu.Unlock()
				if text := s.logOf("n-b") + s.logOf("n-c"); bound && !(strings.Contains(text, "waits for n-a to begin it, which has not answered for 9m") && strings.Contains(text, "start it again; if it is gone for good and the cluster has never started, stop this node, move its data directory aside")) {
					t.Errorf("who waits for the dead says:\n%s", text)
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
			t.Errorf("%s, %s, %s", s.runResult("n-a"), s.runResult("n-b"), s.runResult("n-c"))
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
		// n-a is gone for good; the operator empties the folders that wait for it.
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
		s.start("n-a", 5) // even if it is told something else
		s.runUntil("decided", func() bool { return s.allDecided("n-a") })
		if got := s.runResult("n-a"); got != "begins "+cluster {
			t.Errorf("n-a %s", got)
		}
		s.start("n-b", 3)
		s.runUntil("decided", func() bool { return s.allDecided("n-b") })
		if got := s.runResult("n-b"); got != "joins "+cluster {
			t.Errorf("n-b %s", got)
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
			t.Errorf("begun without the promise of all: %v", s.votersByBootstrappedCluster)
		}
	})
}
