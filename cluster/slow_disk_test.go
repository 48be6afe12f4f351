package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/logstore"
)

// newFaultyDiskCluster returns a settled cluster, and its nodes with the leader first.
func newFaultyDiskCluster(t *testing.T, size int) (*memCluster, []*testNode) {
	t.Helper()
	c := newMemCluster(t, size, func(cfg *Config) {
		cfg.wrapLogBackend = func(file logstore.Backend) logstore.Backend { return &faultyLogBackend{Backend: file} }
	})
	c.submitJob("first")
	time.Sleep(3 * time.Second)
	nodes := []*testNode{c.awaitLeader()}
	for _, id := range c.otherIDs(nodes[0].cfg.ID) {
		nodes = append(nodes, c.runningNode(id))
	}
	return c, nodes
}

func faultyDisk(n *testNode) *faultyLogBackend { return n.logStore.Backend.(*faultyLogBackend) }

func TestSlowDisk(t *testing.T) {
	t.Parallel()
	const delay = int64(600 * time.Millisecond)
	for name, tc := range map[string]struct {
		slow      []int
		voterDown bool
		moves     bool
	}{
		"leader":       {slow: []int{0}, moves: true},
		"follower":     {slow: []int{1}},
		"all":          {slow: []int{0, 1, 2}},
		"two of three": {slow: []int{0, 1}},
		"voter down":   {slow: []int{0}, voterDown: true},
	} {
		runSynctestCase(t, name, func(t *testing.T) {
			c, nodes := newFaultyDiskCluster(t, 3)
			if tc.voterDown {
				mustSucceed(t, c.stop(nodes[2].cfg.ID))
			}
			for _, i := range tc.slow {
				faultyDisk(nodes[i]).writeDelay.Store(delay)
			}
			c.submitJob("the only job of an idle cluster")
			time.Sleep(40 * time.Second)
			if moved := c.awaitLeader() != nodes[0]; moved != tc.moves {
				t.Errorf("leadership moved: %t", moved)
			}
			for _, i := range tc.slow {
				if m, _ := c.member(nodes[i].cfg.ID); m.SlowDisk == 0 || m.State != api.MemberDegraded {
					t.Errorf("the slow disk is not reported: %+v", m)
				}
				faultyDisk(nodes[i]).writeDelay.Store(0)
				c.awaitMember(nodes[i].cfg.ID, func(m api.Member) bool { return m.State == api.MemberReady })
			}
		})
	}
	runSynctestCase(t, "a queued write on a slow disk is not a hang", func(t *testing.T) {
		c, nodes := newFaultyDiskCluster(t, 3)
		for _, d := range []time.Duration{time.Second, 7 * time.Second, 0} {
			faultyDisk(nodes[1]).writeDelay.Store(int64(d))
			c.submitJob("job")
			time.Sleep(20 * time.Second)
		}
		if nodes[1].lifecycle.isClosed() {
			t.Error("the node has stopped")
		}
	})
	runSynctestCase(t, "brief spike", func(t *testing.T) {
		c, nodes := newFaultyDiskCluster(t, 3)
		faultyDisk(nodes[0]).writeDelay.Store(delay)
		for range 15 {
			c.submitJob("job")
		}
		faultyDisk(nodes[0]).writeDelay.Store(0)
		time.Sleep(20 * time.Second)
		if !nodes[0].IsLeader() {
			t.Error("leadership moved")
		}
	})
	runSynctestCase(t, "slowness that follows the leader moves it once", func(t *testing.T) {
		c, nodes := newFaultyDiskCluster(t, 3)
		term := nodes[0].Status().Term
		for range 3 {
			disk := faultyDisk(c.awaitLeader())
			disk.writeDelay.Store(delay)
			c.submitJob("job")
			time.Sleep(40 * time.Second)
			disk.writeDelay.Store(0)
		}
		if elections := nodes[0].Status().Term - term; elections != 1 {
			t.Errorf("got %d elections, want 1", elections)
		}
	})
}

func TestHungDisk(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		size, hung       int
		voterDown, exits bool
	}{
		"others can take over": {size: 3, hung: 1, exits: true},
		"single node":          {size: 1, hung: 1},
		"two nodes":            {size: 2, hung: 1},
		"voter down":           {size: 3, hung: 1, voterDown: true},
		"shared storage":       {size: 3, hung: 3},
	} {
		runSynctestCase(t, name, func(t *testing.T) {
			c, nodes := newFaultyDiskCluster(t, tc.size)
			leader := nodes[0]
			if tc.voterDown {
				mustSucceed(t, c.stop(nodes[2].cfg.ID))
			}
			hold := make(chan struct{})
			for _, n := range nodes[:tc.hung] {
				faultyDisk(n).writeGate.Store(&hold)
			}
			go func() { _, _ = leader.Propose(t.Context(), newSubmitItem("hangs")) }()
			time.Sleep(30 * time.Second)
			if !tc.exits && leader.Status().StallCause == "" {
				t.Error("the hung disk is not reported")
			}
			close(hold)
			synctest.Wait()
			if tc.exits {
				if err := c.stop(leader.cfg.ID); err == nil || !strings.Contains(err.Error(), "the disk is not responding: writing the log") {
					t.Errorf("Run returned %v, want a hung disk error", err)
				}
				leader.closeLog() // Run leaves a hung log open
			} else {
				time.Sleep(5 * time.Second)
				for _, n := range nodes[:tc.hung] {
					if n.lifecycle.isClosed() || n.Status().StallCause != "" {
						t.Fatalf("%s has not recovered", n.cfg.ID)
					}
				}
			}
			c.submitJob("last")
		})
	}
}

// TestTakeOverNeedsWorkingDisk checks that idle nodes test their disks before they offer to take over.
func TestTakeOverNeedsWorkingDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, nodes := newFaultyDiskCluster(t, 3)
		leader := nodes[0]
		if !leader.membership.OthersCanTakeOver(t.Context()) {
			t.Fatal("healthy followers cannot take over")
		}

		broken := errors.New("the disk is broken")
		for _, n := range nodes[1:] {
			faultyDisk(n).writeErr.Store(&broken)
		}
		if leader.membership.OthersCanTakeOver(t.Context()) {
			t.Error("followers with broken disks can take over")
		}
	})
}
