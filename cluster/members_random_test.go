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

	"github.com/orrery-io/orrery/internal/testenv"
)

// seedsEnv makes TestRandomMembershipChanges run more often, or from another seed on: N or
// N:FIRST.
const seedsEnv = "ORRERY_TEST_SEEDS"

// TestRandomMembershipChanges lets nodes join, leave, stop, move and lose touch in any order,
// and looks whether the cluster finds together again, with everything that it has
// acknowledged.
func TestRandomMembershipChanges(t *testing.T) {
	t.Parallel()
	seeds, first := testenv.ShortOrLong(1, 4), 1
	if s := os.Getenv(seedsEnv); s != "" {
		if _, err := fmt.Sscanf(s+":1", "%d:%d", &seeds, &first); err != nil {
			t.Fatal(err)
		}
	}
	for seed := first; seed < first+seeds; seed++ {
		runSynctestCase(t, fmt.Sprintf("seed %d", seed), func(t *testing.T) { testRandomMembershipChanges(t, uint64(seed)) }) //nolint:gosec // small
	}
}

// membershipFuzzer is a cluster whose nodes come, go and move at random.
type membershipFuzzer struct {
	*memCluster
	rnd            *rand.Rand
	removed        map[string]bool // were removed
	addressChanges int
	acked          []string
	submitted      int
	configure      func(*Config)
}

func testRandomMembershipChanges(t *testing.T, seed uint64) {
	short := func(cfg *Config) {
		cfg.TrailingLogs, cfg.SnapshotInterval, cfg.SnapshotLogRetention = 8, 3*time.Second, 2*time.Second
	}
	w := &membershipFuzzer{memCluster: newMemCluster(t, 3, short), rnd: rand.New(rand.NewPCG(seed, 0)), removed: map[string]bool{}, configure: short} //nolint:gosec // a test
	w.submitJob("start")
	for range 60 {
		w.randomAction()
		for range w.rnd.IntN(4) {
			w.submitToRandomNode()
		}
		time.Sleep(time.Duration(w.rnd.IntN(4000)) * time.Millisecond)
	}
	w.healAndVerify()
}

func (w *membershipFuzzer) pickRandomNode(is func(*memNode) bool) string {
	var ids []string
	for _, id := range w.otherIDs("") {
		if is(w.memNode(id)) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return ids[w.rnd.IntN(len(ids))]
}

func isRunning(h *memNode) bool { return h.node != nil && h.node.lifecycle.failureCtx.Err() == nil }

// randomAction does one thing.
func (w *membershipFuzzer) randomAction() {
	w.t.Helper()
	id := w.pickRandomNode(isRunning)
	if id == "" {
		w.restartRandomNode()
		return
	}
	n := w.node(id)
	ctx, cancel := context.WithTimeout(w.t.Context(), 8*time.Second)
	defer cancel()
	switch w.rnd.IntN(9) {
	case 0:
		if len(w.otherIDs("")) < 9 {
			fresh := fmt.Sprintf("n%d", len(w.otherIDs(""))+1)
			w.addNode(fresh, w.configure)
			w.start(fresh)
		}
	case 1:
		w.stopNode(id)
	case 2, 3:
		w.restartRandomNode()
	case 4:
		w.stopNode(id)
		if w.addressChanges++; !raceDetector {
			w.memNode(id).cfg.Address = "moved:" + strconv.Itoa(w.addressChanges)
		}
		w.start(id)
	case 5:
		w.setIsolated(id, true)
	case 6:
		w.healPartitions()
	case 7:
		to := w.pickRandomNode(isRunning)
		if _, err := n.TransferLeadership(ctx, to); err != nil {
			w.t.Logf("transfer to %s: %v", to, err)
		}
	case 8:
		victim := w.pickRandomNode(func(h *memNode) bool { return !w.removed[h.cfg.ID] })
		err := n.Remove(ctx, victim, false)
		w.t.Logf("%s removes %s: %v", id, victim, err)
		if err == nil {
			w.removed[victim] = true
		}
	}
}

// stopNode stops a node.
func (w *membershipFuzzer) stopNode(id string) {
	w.t.Helper()
	if err := w.stop(id); err != nil && !errors.Is(err, ErrRemoved) {
		w.t.Errorf("%s: %v", id, err)
	}
}

// restartRandomNode starts a node that has stopped, if it wasn't removed.
func (w *membershipFuzzer) restartRandomNode() {
	w.t.Helper()
	id := w.pickRandomNode(func(h *memNode) bool { return h.node == nil && !w.wasRemoved(h) })
	if id != "" {
		w.start(id)
	}
}

// wasRemoved reports whether a node that is stopped knows that it was removed.
func (w *membershipFuzzer) wasRemoved(h *memNode) bool {
	w.t.Helper()
	n, err := New(h.cfg)
	if errors.Is(err, ErrRemoved) {
		return true
	}
	if err != nil {
		w.t.Fatal(err)
	}
	n.Close()
	return false
}

func (w *membershipFuzzer) healPartitions() {
	for _, id := range w.otherIDs("") {
		w.setIsolated(id, false)
	}
}

// submitToRandomNode records something at any node.
func (w *membershipFuzzer) submitToRandomNode() {
	id := w.pickRandomNode(isRunning)
	if id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	w.submitted++
	payload := strconv.Itoa(w.submitted)
	if _, err := w.node(id).Propose(ctx, newSubmitItem(payload)); err == nil {
		w.acked = append(w.acked, payload)
	}
}

// healAndVerify brings everybody back, and checks what must be true then.
func (w *membershipFuzzer) healAndVerify() {
	t := w.t
	t.Helper()
	w.healPartitions()
	for _, id := range w.otherIDs("") {
		if h := w.memNode(id); h.node != nil && !isRunning(h) {
			w.stopNode(id)
		}
		if h := w.memNode(id); h.node == nil && !w.wasRemoved(h) {
			w.start(id)
		}
	}
	w.submitJob("end")
	var here []string
	w.await("those who run are the voters, at their addresses", func() bool {
		here = nil
		for _, id := range w.otherIDs("") {
			if isRunning(w.memNode(id)) {
				here = append(here, id)
			}
		}
		list, err := w.leader().Members(t.Context())
		if err != nil || len(list) != len(here) {
			return false
		}
		for _, m := range list {
			if !m.Voter || !m.Alive || m.Stale || !slices.Contains(here, m.ID) || m.Address != w.memNode(m.ID).cfg.Address {
				return false
			}
		}
		return true
	})
	for id := range w.removed {
		if slices.Contains(here, id) {
			t.Errorf("%s was removed and is a member", id)
		}
	}
	w.awaitConvergence(here...)
	have := map[string]int{}
	for _, p := range w.leader().machine.RecordedJobs() {
		have[p]++
	}
	for _, p := range w.acked {
		if have[p] != 1 {
			t.Errorf("%s was acknowledged and is there %d times", p, have[p])
		}
	}
	for _, id := range w.otherIDs("") {
		if w.memNode(id).node != nil {
			w.stopNode(id)
		}
	}
	t.Logf("%d of %d acknowledged, members %s, removed %d", len(w.acked), w.submitted, here, len(w.removed))
}
