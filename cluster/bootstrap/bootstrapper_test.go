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
		w := newSimulation(t, 1)
		w.start("n-b", 3)
		w.start("n-c", 3)
		time.Sleep(time.Minute)
		if text := w.logOf("n-c"); !strings.Contains(text, "waiting for 3 nodes to begin the cluster, 2 seen: n-b at n-b:7701, n-c (this one); start the others with --bootstrap-expect 3 --join n-c:7701") ||
			strings.Count(text, "waiting for a cluster") < 6 {
			t.Errorf("while it waits a node says:\n%s", text)
		}
		w.start("n-a", 3)
		w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c") })
		cluster, initialVoters := w.assertSingleCluster()
		if !slices.Equal(initialVoters, []string{"n-a", "n-b", "n-c"}) {
			t.Errorf("founders %v", initialVoters)
		}
		for _, id := range initialVoters {
			want := "joins " + cluster
			if id == "n-a" {
				want = "begins " + cluster
			}
			p := w.nodes[id]
			if w.runResult(id) != want || p.bootstrapper.Undecided() || p.bootstrapper.ClusterID() != cluster || p.bootstrapper.WaitReason() != "" {
				t.Errorf("%s %s, want %s; fresh %v, cluster %q", id, w.runResult(id), want, p.bootstrapper.Undecided(), p.bootstrapper.ClusterID())
			}
		}
		if c := w.nodes["n-b"].bootstrapper.SeedNodeIDs(); !slices.Contains(c, "n-a") {
			t.Errorf("contacts of n-b: %v", c)
		}
	})
}

// A promise is on disk before it is given. Where that takes longer than a question may
// take at first, the founding takes longer, and not for ever.
func TestSlowDisks(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		w.onRequest = func(_, _, method string) {
			if method == methodPromise {
				time.Sleep(minRPCTimeout + time.Second)
			}
		}
		for _, id := range []string{"n-a", "n-b", "n-c"} {
			w.start(id, 3)
		}
		start := time.Now()
		w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c") })
		if took := time.Since(start); took > time.Minute {
			t.Errorf("it took %s", took)
		}
		w.assertSingleCluster()
	})
}

func TestExtraNodeJoinsAfterBootstrap(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		for i := range 4 {
			w.start(nodeID(i), 3)
		}
		w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c", "n-d") })
		cluster, initialVoters := w.assertSingleCluster()
		if slices.Contains(initialVoters, "n-d") || w.runResult("n-d") != "joins "+cluster || w.nodes["n-d"].bootstrapper.ClusterID() != "" {
			t.Errorf("founders %v, n-d %s", initialVoters, w.runResult("n-d"))
		}
	})
}

func TestOverlappingViewsFormOneCluster(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		w.partitionedPairs[[2]string{"n-a", "n-d"}] = true // {a,b,c} or {b,c,d}
		for i := range 4 {
			w.start(nodeID(i), 3)
		}
		w.runUntil("begun", func() bool { return w.allDecided("n-a", "n-b", "n-c") || w.allDecided("n-b", "n-c", "n-d") })
		w.mu.Lock()
		clear(w.partitionedPairs)
		w.mu.Unlock()
		w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c", "n-d") })
		w.assertSingleCluster()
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
				w := newSimulation(t, 1)
				for _, a := range tt.groups[0] {
					for _, b := range tt.groups[1] {
						w.partitionedPairs[[2]string{a, b}] = true
					}
				}
				all := slices.Concat(tt.groups...)
				for _, id := range all {
					w.start(id, tt.expect)
				}
				time.Sleep(time.Hour)
				w.mu.Lock()
				if len(w.votersByBootstrappedCluster) != 0 {
					t.Errorf("half of the nodes have begun: %v", w.votersByBootstrappedCluster)
				}
				clear(w.partitionedPairs)
				w.mu.Unlock()
				w.runUntil("decided", func() bool { return w.allDecided(all...) })
				w.assertSingleCluster()
			})
		})
	}
}

func TestSingleNodeBootstraps(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		w.start("n-a", 1)
		w.runUntil("decided", func() bool { return w.allDecided("n-a") })
		if _, initialVoters := w.assertSingleCluster(); !slices.Equal(initialVoters, []string{"n-a"}) {
			t.Errorf("founders %v", initialVoters)
		}
	})
}

func TestMismatchedExpectIsLogged(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		w.start("n-a", 3)
		w.start("n-b", 3)
		w.start("n-c", 5)
		w.start("n-d", 0)
		time.Sleep(time.Minute)
		want := "2 seen: n-a (this one), n-b at n-b:7701; start the others with --bootstrap-expect 3 --join n-a:7701; n-c at n-c:7701 was started with --bootstrap-expect 5, and this node with 3: start all of them with the same number"
		if text := w.logOf("n-a"); !strings.Contains(text, want) {
			t.Errorf("n-a says:\n%s", text)
		}
		if text := w.logOf("n-d"); !strings.Contains(text, "no member of a cluster answers yet at the addresses of --join") {
			t.Errorf("n-d says:\n%s", text)
		}
		w.kill("n-c")
		w.start("n-c", 3)
		w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c", "n-d") })
		if _, initialVoters := w.assertSingleCluster(); slices.Contains(initialVoters, "n-d") {
			t.Errorf("founders %v", initialVoters)
		}
	})
}

func TestNodeJoinsExistingCluster(t *testing.T) {
	for _, expect := range []int{0, 1, 3} {
		runSynctest(t, func(t *testing.T) {
			w := newSimulation(t, 1)
			w.start("n-z", 1)
			w.runUntil("decided", func() bool { return w.allDecided("n-z") })
			w.markMemberIfDecided("n-z")
			cluster, _ := w.assertSingleCluster()
			w.start("n-a", expect)
			w.runUntil("decided", func() bool { return w.allDecided("n-a") })
			if got := w.runResult("n-a"); got != "joins "+cluster {
				t.Errorf("n-a %s", got)
			}
			// And it never founds another one.
			w.kill("n-z")
			w.kill("n-a")
			if expect > 0 {
				w.start("n-a", expect)
				w.runUntil("decided", func() bool { return w.allDecided("n-a") })
				w.assertSingleCluster()
			}
		})
	}
}

// TestProposerCrash kills the proposer when its first message of a kind arrives.
func TestProposerCrash(t *testing.T) {
	for _, method := range []string{methodCheckReady, methodPromise} {
		t.Run("at "+method, func(t *testing.T) {
			runSynctest(t, func(t *testing.T) {
				w := newSimulation(t, 1)
				died := make(chan struct{}, 1)
				killed := false
				w.onRequest = func(from, to, m string) {
					w.mu.Lock()
					now := m == method && !killed
					killed = killed || now
					w.mu.Unlock()
					if now {
						w.kill("n-a")
						died <- struct{}{}
					}
				}
				for i := range 3 {
					w.start(nodeID(i), 3)
				}
				<-died
				time.Sleep(10 * time.Minute)
				w.mu.Lock()
				if len(w.votersByBootstrappedCluster) != 0 {
					t.Errorf("begun: %v", w.votersByBootstrappedCluster)
				}
				bound := w.nodes["n-b"].disk.state.PromisedProposal != nil || w.nodes["n-c"].disk.state.PromisedProposal != nil
				w.mu.Unlock()
				if text := w.logOf("n-b") + w.logOf("n-c"); bound && !(strings.Contains(text, "waits for n-a to begin it, which has not answered for 9m") && strings.Contains(text, "start it again; if it is gone for good and the cluster has never started, stop this node, move its data directory aside")) {
					t.Errorf("who waits for the dead says:\n%s", text)
				}
				w.start("n-a", 3)
				w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c") })
				w.assertSingleCluster()
			})
		})
	}
}

func TestProposerCrashAfterCommit(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		for i := range 3 {
			w.start(nodeID(i), 3)
		}
		for w.runResult("n-a") == "" {
			time.Sleep(time.Microsecond)
		}
		w.kill("n-a")
		cluster, _ := w.assertSingleCluster()
		time.Sleep(10 * time.Minute)
		w.start("n-a", 3)
		w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c") })
		if w.runResult("n-a") != "begins "+cluster || w.runResult("n-b") != "joins "+cluster || w.runResult("n-c") != "joins "+cluster {
			t.Errorf("%s, %s, %s", w.runResult("n-a"), w.runResult("n-b"), w.runResult("n-c"))
		}
	})
}

func TestReplacedDataDirDoesNotReleasePromises(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		w.onRequest = func(from, _, m string) {
			if m == methodPromise {
				w.kill(from)
			}
		}
		for i := range 3 {
			w.start(nodeID(i), 3)
		}
		w.runUntil("promised", func() bool {
			return w.nodes["n-b"].disk.state.PromisedProposal != nil || w.nodes["n-c"].disk.state.PromisedProposal != nil
		})
		w.mu.Lock()
		w.onRequest = nil
		w.mu.Unlock()
		time.Sleep(time.Minute)
		// n-a is gone for good; the operator empties the folders that wait for it.
		for _, id := range []string{"n-b", "n-c"} {
			w.kill(id)
			w.mu.Lock()
			delete(w.nodes, id)
			w.mu.Unlock()
		}
		for _, id := range []string{"n-e", "n-f", "n-g"} {
			w.start(id, 3)
		}
		w.runUntil("decided", func() bool { return w.allDecided("n-e", "n-f", "n-g") })
		w.assertSingleCluster()
	})
}

func TestRunIsRepeatableAfterRestart(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		for i := range 3 {
			w.start(nodeID(i), 3)
		}
		w.runUntil("decided", func() bool { return w.allDecided("n-a", "n-b", "n-c") })
		cluster, _ := w.assertSingleCluster()
		for i := range 3 {
			w.kill(nodeID(i))
		}
		w.start("n-a", 5) // even if it is told something else
		w.runUntil("decided", func() bool { return w.allDecided("n-a") })
		if got := w.runResult("n-a"); got != "begins "+cluster {
			t.Errorf("n-a %s", got)
		}
		w.start("n-b", 3)
		w.runUntil("decided", func() bool { return w.allDecided("n-b") })
		if got := w.runResult("n-b"); got != "joins "+cluster {
			t.Errorf("n-b %s", got)
		}
	})
}

func TestDiskErrorEndsRun(t *testing.T) {
	runSynctest(t, func(t *testing.T) {
		w := newSimulation(t, 1)
		full := errors.New("no space left on device")
		for i := range 3 {
			p := w.start(nodeID(i), 3)
			if i == 1 {
				p.disk.mu.Lock()
				p.disk.saveErr = full
				p.disk.mu.Unlock()
			}
		}
		w.runUntil("failed", func() bool { return errors.Is(w.nodes["n-b"].err, full) })
		time.Sleep(time.Minute)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.votersByBootstrappedCluster) != 0 {
			t.Errorf("begun without the promise of all: %v", w.votersByBootstrappedCluster)
		}
	})
}
