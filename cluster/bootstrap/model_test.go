package bootstrap

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestRandomFaultsNeverBootstrapTwice injects message loss, partitions and crashes, with many
// seeds. It checks three properties:
//   - No two clusters share a node; see simulation.checkAndRecordBootstrap.
//   - If there are too few nodes for two clusters, at most one cluster forms.
//   - After the faults are healed, every node bootstraps or joins a cluster.
func TestRandomFaultsNeverBootstrapTwice(t *testing.T) {
	for seed := range testenv.NormalOrLong[uint64](20, 400) {
		runSynctest(t, func(t *testing.T) { runRandomFaults(t, seed) })
		if t.Failed() {
			t.Fatalf("failed with seed %d", seed)
		}
	}
}

func runRandomFaults(t *testing.T, seed uint64) {
	s := newSimulation(t, seed)
	draw := func(n int) int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.rng.IntN(n)
	}
	expect := 2 + draw(3)
	total := expect + draw(expect+2) // up to 2*expect+1 nodes, which is enough to form two clusters
	s.forceReadyReplies = draw(2) == 0
	s.lossRate, s.tornWriteRate = float64(draw(30))/100, float64(draw(30))/100
	s.maxDelay, s.maxGossipStaleness = time.Duration(1+draw(200))*time.Millisecond, time.Duration(draw(3)*draw(2000))*time.Millisecond
	for i := range total {
		s.start(nodeID(i), expect)
	}
	for range 100 {
		id := nodeID(draw(total))
		switch draw(8) {
		case 0:
			s.kill(id)
		case 1, 2:
			s.restartIfDead(id, expect)
		case 3, 4:
			s.mu.Lock()
			s.partitionedPairs[[2]string{id, nodeID(s.rng.IntN(total))}] = true
			s.mu.Unlock()
		case 5:
			s.mu.Lock()
			clear(s.partitionedPairs)
			s.mu.Unlock()
		case 6:
			s.markMemberIfDecided(id)
		}
		time.Sleep(time.Duration(draw(1000)) * time.Millisecond)
	}
	s.mu.Lock()
	clear(s.partitionedPairs)
	s.lossRate, s.tornWriteRate, s.maxGossipStaleness, s.forceReadyReplies = 0, 0, 0, false
	s.mu.Unlock()
	time.Sleep(time.Minute) // let crashing nodes finish crashing
	all := make([]string, total)
	for i := range all {
		all[i] = nodeID(i)
		s.restartIfDead(all[i], expect)
	}
	s.runUntil("decided", func() bool { return s.allDecided(all...) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.votersByBootstrappedCluster); n < 1 || total < 2*expect && n > 1 {
		t.Errorf("%d nodes that each expect %d bootstrapped the wrong number of clusters: %v", total, expect, s.votersByBootstrappedCluster)
	}
}

// restartIfDead restarts the node if it was killed or its Run failed.
func (si *simulation) restartIfDead(id string, expect int) {
	si.mu.Lock()
	n := si.nodes[id]
	dead := n.bootstrapper == nil || n.err != nil
	if dead {
		n.incarnation++
	}
	stop := n.stop
	si.mu.Unlock()
	if !dead {
		return
	}
	if stop != nil {
		stop()
	}
	si.start(id, expect)
}
