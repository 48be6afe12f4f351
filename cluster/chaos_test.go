package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestRandomFaultsLoseNoAcknowledgedJobs submits jobs to three nodes with real databases while it
// randomly stops nodes, partitions them, compacts their logs, removes a database and transfers
// leadership. At the end, every node must have each acknowledged job exactly once, and all replicas
// must be equal. ORRERY_CHAOS_SEEDS overrides the number of seeds.
func TestRandomFaultsLoseNoAcknowledgedJobs(t *testing.T) {
	t.Parallel()
	seeds, err := strconv.ParseUint(cmp.Or(os.Getenv("ORRERY_CHAOS_SEEDS"), testenv.NormalOrLong("1", "4")), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range seeds {
		if one := os.Getenv("ORRERY_CHAOS_SEED"); one != "" && one != fmt.Sprint(seed) {
			continue
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runRandomFaults(t, seed) })
		})
	}
}

func runRandomFaults(t *testing.T, seed uint64) {
	c := newDBCluster(t, 3, 0, func(_ int, cfg *Config) {
		cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotInterval = 1, 4<<10, 2*time.Second
		cfg.LeaderWaitTimeout = time.Second
	})
	r := rand.New(rand.NewPCG(seed, 1))
	acked := map[job.ID]string{}
	var mu sync.Mutex
	ctx, stop := context.WithCancel(t.Context())
	pause := testenv.NormalOrLong(100*time.Millisecond, 10*time.Millisecond)
	var clients sync.WaitGroup
	for k := range 4 {
		clients.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				payload := fmt.Sprintf(`"%d-%d"`, k, i)
				n := c.node((k + i) % 3)
				if n == nil {
					time.Sleep(pause)
					continue
				}
				results, err := n.Propose(ctx, validSubmitItem(payload))
				if err == nil {
					mu.Lock()
					acked[results[0].Job] = payload
					mu.Unlock()
				}
				time.Sleep(pause)
			}
		})
	}
	heal := func() {
		for i := range c.nodes {
			if c.node(i) == nil {
				c.start(t, i)
			}
			c.setRaftIsolated(i, false)
		}
	}
	whole := func() bool { // reports whether all nodes are running and have recovered any lost data
		for i := range c.nodes {
			if n := c.node(i); n == nil || n.raft.Load() == nil || !n.tryLiftVoteFloor() {
				return false
			}
		}
		return true
	}
	refills := 0
	// The cluster lacks a quorum for a varying part of the test, so keep injecting faults until
	// enough jobs have been acknowledged.
	const maxFaults = 300
	minAcked := testenv.NormalOrLong(100, 500)
	enough := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(acked) >= minAcked
	}
	for faults := 0; faults < testenv.NormalOrLong(30, 60) || !enough() && faults < maxFaults; faults++ {
		i := r.IntN(3)
		n := c.node(i)
		switch action := r.IntN(7); {
		case action == 0 && n != nil:
			c.stop(t, i)
		case action <= 1 && n == nil:
			c.start(t, i)
		case action == 2:
			c.setRaftIsolated(i, true)
		case action == 3:
			heal()
		case action == 4 && n != nil && n.raft.Load() != nil:
			_ = n.takeSnapshot(n.raft.Load()) // fails if the node is shutting down
		case action == 5 && n != nil && n.IsLeader():
			n.raft.Load().LeadershipTransfer()
		case action == 6 && whole():
			// Remove only one database at a time. Losing two could lose acknowledged jobs.
			c.stop(t, i)
			if _, err := database.Quarantine(filepath.Join(c.dataDirs[i], "db")); err != nil {
				t.Fatal(err)
			}
			refills++
			c.start(t, i)
		}
		time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
	}
	heal()
	stop()
	clients.Wait()
	c.verifyReplicasEqual(t)
	for i := range c.nodes {
		n := c.node(i)
		seen := map[string]job.ID{}
		for id, payload := range acked {
			j, err := n.machine.Job(t.Context(), id)
			if err != nil || string(j.Payload) != payload {
				t.Fatalf("node %d, job %d, acknowledged as %s: %+v, %v", i, id, payload, j, err)
			}
			if again, ok := seen[payload]; ok {
				t.Fatalf("payload %s was stored twice, as jobs %d and %d", payload, again, id)
			}
			seen[payload] = id
		}
	}
	if !enough() {
		t.Errorf("too few jobs for a meaningful test: %d acknowledged, %d databases removed", len(acked), refills)
	}
	t.Logf("%d jobs acknowledged, %d databases removed", len(acked), refills)
}
