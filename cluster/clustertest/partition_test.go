package clustertest

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestPartitions injects random network faults, crashes and restarts under load. ORRERY_TEST_SEEDS
// sets the number of seeds.
func TestPartitions(t *testing.T) {
	t.Parallel()
	seeds := uint64(1)
	if n, err := strconv.ParseUint(os.Getenv("ORRERY_TEST_SEEDS"), 10, 32); err == nil {
		seeds = n
	}
	for seed := range seeds {
		for _, nodes := range testenv.NormalOrLong([]int{3}, []int{3, 5}) {
			t.Run(fmt.Sprintf("nodes=%d/seed=%d", nodes, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { runPartitions(t, nodes, seed) })
			})
		}
	}
}

func runPartitions(t *testing.T, nodes int, seed uint64) {
	h := newHistory(t)
	h.startCluster(Config{NodeCount: nodes, NetworkSeed: seed, Log: slog.New(slog.DiscardHandler)})
	h.c.AwaitLeader()
	h.runWithClients(seed, 4, 4, func(r *rand.Rand) {
		for end := time.Now().Add(testenv.NormalOrLong(10*time.Second, 30*time.Second)); time.Now().Before(end); {
			injectRandomFault(h.c, r)
			time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
		}
		h.c.Net.Heal()
		start := time.Now()
		h.c.MustProposeWithRetry(h.c.AwaitLeader(), NewSubmitItem("healed", ""))
		if took := time.Since(start); took > 5*time.Second { // measured on synctest's virtual clock
			t.Errorf("the first commit after healing took %s, want at most 5s", took)
		}
	})
	h.checkAckedJobsRecordedOnce()
}

// injectRandomFault injects one random fault, waits and then heals it.
func injectRandomFault(c *Cluster, r *rand.Rand) {
	n := c.Nodes[r.IntN(len(c.Nodes))]
	if l := c.currentLeader(); l != nil && r.IntN(2) == 0 {
		n = l
	}
	other := c.Nodes[(c.NodeIndex(n)+1+r.IntN(len(c.Nodes)-1))%len(c.Nodes)]
	wait := func() { time.Sleep(time.Duration(100+r.IntN(3000)) * time.Millisecond) }
	defer c.Net.Heal()
	switch r.IntN(9) {
	case 0:
		c.Net.Isolate(n.ID)
		wait()
	case 1:
		c.Net.Cut(n.ID, other.ID)
		wait()
	case 2:
		for _, to := range c.Nodes {
			c.Net.CutOneWay(n.ID, to.ID)
		}
		wait()
	case 3:
		for _, from := range c.Nodes {
			c.Net.CutOneWay(from.ID, n.ID)
		}
		wait()
	case 4:
		var halves [2][]string
		for _, x := range c.Nodes {
			i := r.IntN(2)
			halves[i] = append(halves[i], x.ID)
		}
		c.Net.Partition(halves[0], halves[1])
		wait()
	case 5:
		c.Net.SetAllLinkFaults(LinkFaults{Delay: time.Millisecond, Jitter: time.Duration(1+r.IntN(400)) * time.Millisecond, LossRate: r.Float64() / 3, DuplicateRate: r.Float64()})
		wait()
	case 6:
		for range 2 + r.IntN(8) {
			c.Net.Isolate(n.ID)
			time.Sleep(time.Duration(50+r.IntN(600)) * time.Millisecond)
			c.Net.EndIsolation(n.ID)
			time.Sleep(time.Duration(50+r.IntN(300)) * time.Millisecond)
		}
	case 7:
		n.Crash()
		wait()
		c.StartNode(c.NodeIndex(n))
	case 8:
		if err := n.Stop(); err != nil {
			c.t.Errorf("stop %s: %v", n.ID, err)
		}
		wait()
		c.StartNode(c.NodeIndex(n))
	}
}

func TestRollingRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testRollingRestart)
}

// testRollingRestart restarts the nodes one at a time under load. Calls to a running node must
// succeed. A call to a node that is shutting down may fail, but a single retry on another node must
// then succeed.
func testRollingRestart(t *testing.T) {
	c := Start(t, Config{Log: slog.New(slog.DiscardHandler)})
	c.AwaitFollowers()
	c.Net.SetAllLinkFaults(LinkFaults{Delay: time.Millisecond, Jitter: time.Millisecond})
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	var mu sync.Mutex
	calls, again := 0, 0
	for client := range 9 {
		all.Go(func() {
			at := client % 3
			for i := 0; ctx.Err() == nil; i++ {
				id := fmt.Sprintf("c%d-%d", client, i)
				node := c.Nodes[at].NodeIfRunning()
				err := c.submitAndRead(at, id)
				if err != nil {
					first := err
					if node != nil && node == c.Nodes[at].NodeIfRunning() && !c.Nodes[at].stopping.Load() {
						t.Errorf("request %s failed on a running node: %v", id, err)
					}
					at = (at + 1) % 3
					mu.Lock()
					again++
					mu.Unlock()
					if err = c.submitAndRead(at, id); err != nil {
						t.Errorf("request %s failed with %v, and its retry on another node with %v", id, first, err)
					}
				}
				mu.Lock()
				calls++
				mu.Unlock()
				time.Sleep(testenv.NormalOrLong(20*time.Millisecond, 2*time.Millisecond))
			}
		})
	}
	for round := range 1 {
		for i, n := range c.Nodes {
			start := time.Now()
			if err := n.Stop(); err != nil {
				t.Errorf("stop %s: %v", n.ID, err)
			}
			if took := time.Since(start); took > 2*time.Second { // measured on synctest's virtual clock
				t.Errorf("round %d: %s took %s to stop, want at most 2s", round, n.ID, took)
			}
			time.Sleep(500 * time.Millisecond)
			c.StartNode(i)
			c.AwaitFollowers()
			time.Sleep(testenv.NormalOrLong(200*time.Millisecond, time.Second))
		}
	}
	cancel()
	all.Wait()
	c.AwaitConvergence()
	times := map[string]int{}
	for _, p := range c.AwaitLeader().FakeMachine.JobPayloads() {
		times[p]++
	}
	for p, n := range times {
		if n > 1 {
			t.Errorf("job %s was created %d times, want 1", p, n)
		}
	}
	t.Logf("%d calls, %d retries", calls, again)
}

// submitAndRead submits a job through node i and checks that the job is then visible on that node.
func (c *Cluster) submitAndRead(i int, id string) error {
	n := c.Nodes[i]
	up, m := n.NodeIfRunning(), n.loadFakeMachine()
	if up == nil {
		return job.Errorf(job.Unavailable, "connection_refused", "connection refused")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if _, err := up.Propose(ctx, NewSubmitItem(id, id)); err != nil {
		return err
	}
	if !m.HasRequestID(id) && up == n.NodeIfRunning() {
		c.t.Errorf("%s does not see its own write", n.ID)
	}
	return nil
}
