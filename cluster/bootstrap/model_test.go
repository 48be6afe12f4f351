package bootstrap

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testenv"
)

// TestRandomFaultsNeverBootstrapTwice injects message loss, partitions and crashes, with many
// seeds. After each bootstrap, simulation.checkAndRecordBootstrap checks that no two clusters share a node.
// With too few nodes for two clusters, at most one may form. Finally all faults are healed, and
// every node must reach a decision.
func TestRandomFaultsNeverBootstrapTwice(t *testing.T) {
	for seed := range testenv.NormalOrLong[uint64](50, 400) {
		runSynctest(t, func(t *testing.T) { runRandomFaults(t, seed) })
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func runRandomFaults(t *testing.T, seed uint64) {
	w := newSimulation(t, seed)
	draw := func(n int) int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.rng.IntN(n)
	}
	expect := 2 + draw(3)
	total := expect + draw(expect+2) // up to 2n+1 nodes: then two lists may begin
	w.forceReadyReplies = draw(2) == 0
	w.lossRate, w.tornWriteRate = float64(draw(30))/100, float64(draw(30))/100
	w.maxDelay, w.maxGossipStaleness = time.Duration(1+draw(200))*time.Millisecond, time.Duration(draw(3)*draw(2000))*time.Millisecond
	for i := range total {
		w.start(nodeID(i), expect)
	}
	for range 100 {
		id := nodeID(draw(total))
		switch draw(8) {
		case 0:
			w.kill(id)
		case 1, 2:
			w.restartIfDead(id, expect)
		case 3, 4:
			w.mu.Lock()
			w.partitionedPairs[[2]string{id, nodeID(w.rng.IntN(total))}] = true
			w.mu.Unlock()
		case 5:
			w.mu.Lock()
			clear(w.partitionedPairs)
			w.mu.Unlock()
		case 6:
			w.markMemberIfDecided(id)
		}
		time.Sleep(time.Duration(draw(1000)) * time.Millisecond)
	}
	w.mu.Lock()
	clear(w.partitionedPairs)
	w.lossRate, w.tornWriteRate, w.maxGossipStaleness, w.forceReadyReplies = 0, 0, 0, false
	w.mu.Unlock()
	time.Sleep(time.Minute) // who is dying dies
	all := make([]string, total)
	for i := range all {
		all[i] = nodeID(i)
		w.restartIfDead(all[i], expect)
	}
	w.runUntil("decided", func() bool { return w.allDecided(all...) })
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := len(w.votersByBootstrappedCluster); n < 1 || total < 2*expect && n > 1 {
		t.Errorf("%d of %d nodes each: begun %v", total, expect, w.votersByBootstrappedCluster)
	}
}

// restartIfDead begins a new life, unless the node's last one goes on well.
func (si *simulation) restartIfDead(id string, expect int) {
	si.mu.Lock()
	p := si.nodes[id]
	dead := p.bootstrapper == nil || p.err != nil
	if dead {
		p.incarnation++
	}
	stop := p.stop
	si.mu.Unlock()
	if !dead {
		return
	}
	if stop != nil {
		stop()
	}
	si.start(id, expect)
}
