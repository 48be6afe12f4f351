package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// seedsEnv names the environment variable that selects the seeds for TestRandomMembershipChanges.
// For example, "20" runs 20 seeds, and "20:100" runs 20 seeds starting at seed 100.
const seedsEnv = "ORRERY_TEST_SEEDS"

// TestRandomMembershipChanges randomly adds, removes, stops, moves and partitions nodes. It then
// checks that the cluster converges and has every acknowledged job.
func TestRandomMembershipChanges(t *testing.T) {
	t.Parallel()
	seeds, first := testenv.NormalOrLong(1, 4), 1
	if s := os.Getenv(seedsEnv); s != "" {
		if _, err := fmt.Sscanf(s+":1", "%d:%d", &seeds, &first); err != nil {
			t.Fatal(err)
		}
	}
	for seed := first; seed < first+seeds; seed++ {
		runSynctestCase(t, fmt.Sprintf("seed %d", seed), func(t *testing.T) { testRandomMembershipChanges(t, uint64(seed)) })
	}
}

// membershipFuzzer applies random membership changes and faults to a memCluster.
type membershipFuzzer struct {
	*memCluster
	rnd                *rand.Rand
	removedNodes       map[string]bool
	addressChangeCount int
	ackedPayloads      []string
	submittedCount     int
	configure          func(*Config)
}

func testRandomMembershipChanges(t *testing.T, seed uint64) {
	short := func(cfg *Config) {
		cfg.TrailingLogs, cfg.SnapshotInterval, cfg.SnapshotLogRetention = 8, 3*time.Second, 2*time.Second
	}
	f := &membershipFuzzer{memCluster: newMemCluster(t, 3, short), rnd: rand.New(rand.NewPCG(seed, 0)), removedNodes: map[string]bool{}, configure: short}
	f.submitJob("start")
	for range testenv.NormalOrLong(30, 60) {
		f.randomAction()
		for range f.rnd.IntN(4) {
			f.submitToRandomNode()
		}
		time.Sleep(time.Duration(f.rnd.IntN(4000)) * time.Millisecond)
	}
	f.healAndVerify()
}

func (f *membershipFuzzer) pickRandomNode(is func(*memNode) bool) string {
	var ids []string
	for _, id := range f.otherIDs("") {
		if is(f.nodeByID(id)) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return ids[f.rnd.IntN(len(ids))]
}

func isRunning(n *memNode) bool {
	return n.runningNode != nil && n.runningNode.lifecycle.failureCtx.Err() == nil
}

func (f *membershipFuzzer) randomAction() {
	f.t.Helper()
	id := f.pickRandomNode(isRunning)
	if id == "" {
		f.restartRandomNode()
		return
	}
	n := f.runningNode(id)
	ctx, cancel := context.WithTimeout(f.t.Context(), 8*time.Second)
	defer cancel()
	switch f.rnd.IntN(9) {
	case 0:
		if len(f.otherIDs("")) < 9 {
			fresh := fmt.Sprintf("n%d", len(f.otherIDs(""))+1)
			f.addNode(fresh, f.configure)
			f.start(fresh)
		}
	case 1:
		f.stopNode(id)
	case 2, 3:
		f.restartRandomNode()
	case 4:
		f.stopNode(id)
		if f.addressChangeCount++; !raceDetector {
			f.nodeByID(id).cfg.RaftAddress = "moved:" + strconv.Itoa(f.addressChangeCount)
		}
		f.start(id)
	case 5:
		f.setIsolated(id, true)
	case 6:
		f.healPartitions()
	case 7:
		to := f.pickRandomNode(isRunning)
		if _, err := n.TransferLeadership(ctx, to); err != nil {
			f.t.Logf("transfer to %s: %v", to, err)
		}
	case 8:
		victim := f.pickRandomNode(func(node *memNode) bool { return !f.removedNodes[node.cfg.ID] })
		err := n.Remove(ctx, victim, false)
		f.t.Logf("%s removes %s: %v", id, victim, err)
		if err == nil {
			f.removedNodes[victim] = true
		}
	}
}

func (f *membershipFuzzer) stopNode(id string) {
	f.t.Helper()
	if err := f.stop(id); err != nil && !errors.Is(err, ErrRemoved) {
		f.t.Errorf("%s: %v", id, err)
	}
}

// restartRandomNode starts a random stopped node that has not been removed.
func (f *membershipFuzzer) restartRandomNode() {
	f.t.Helper()
	id := f.pickRandomNode(func(n *memNode) bool { return n.runningNode == nil && !f.wasRemoved(n) })
	if id != "" {
		f.start(id)
	}
}

// wasRemoved reports whether a stopped node has recorded on disk that it was removed from the
// cluster.
func (f *membershipFuzzer) wasRemoved(node *memNode) bool {
	f.t.Helper()
	n, err := New(node.cfg)
	if errors.Is(err, ErrRemoved) {
		return true
	}
	if err != nil {
		f.t.Fatal(err)
	}
	n.Close()
	return false
}

func (f *membershipFuzzer) healPartitions() {
	for _, id := range f.otherIDs("") {
		f.setIsolated(id, false)
	}
}

// submitToRandomNode submits a job through a random running node, and records it if it is
// acknowledged.
func (f *membershipFuzzer) submitToRandomNode() {
	id := f.pickRandomNode(isRunning)
	if id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
	defer cancel()
	f.submittedCount++
	payload := strconv.Itoa(f.submittedCount)
	if _, err := f.runningNode(id).Propose(ctx, newSubmitItem(payload)); err == nil {
		f.ackedPayloads = append(f.ackedPayloads, payload)
	}
}

// healAndVerify heals all partitions, restarts the stopped nodes and checks the invariants.
func (f *membershipFuzzer) healAndVerify() {
	t := f.t
	t.Helper()
	f.healPartitions()
	for _, id := range f.otherIDs("") {
		if n := f.nodeByID(id); n.runningNode != nil && !isRunning(n) {
			f.stopNode(id)
		}
		if n := f.nodeByID(id); n.runningNode == nil && !f.wasRemoved(n) {
			f.start(id)
		}
	}
	f.submitJob("end")
	var here []string
	f.await("all running nodes are voters at their current addresses", func() bool {
		here = nil
		for _, id := range f.otherIDs("") {
			if isRunning(f.nodeByID(id)) {
				here = append(here, id)
			}
		}
		list, err := f.awaitLeader().Members(t.Context())
		if err != nil || len(list) != len(here) {
			return false
		}
		for _, m := range list {
			if !m.Voter || !m.Alive || m.Stale || !slices.Contains(here, m.ID) || m.Address != f.nodeByID(m.ID).cfg.RaftAddress {
				return false
			}
		}
		return true
	})
	for id := range f.removedNodes {
		if slices.Contains(here, id) {
			t.Errorf("%s was removed but is still a member", id)
		}
	}
	f.awaitConvergence(here...)
	have := map[string]int{}
	for _, p := range f.awaitLeader().machine.JobPayloads() {
		have[p]++
	}
	for _, p := range f.ackedPayloads {
		if have[p] != 1 {
			t.Errorf("acknowledged job %s is stored %d times, want 1", p, have[p])
		}
	}
	for _, id := range f.otherIDs("") {
		if f.nodeByID(id).runningNode != nil {
			f.stopNode(id)
		}
	}
	t.Logf("%d of %d jobs acknowledged; members: %s; %d nodes removed", len(f.ackedPayloads), f.submittedCount, here, len(f.removedNodes))
}
