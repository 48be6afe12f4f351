package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// lowDiskLevel reports a disk level at which a node is not promoted to voter.
func lowDiskLevel() disk.SpaceLevel { return disk.Low }

func TestJoin(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "a node becomes a voter only after it has caught up", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		for _, p := range numberedPayloads(1, 20) {
			c.submitJob(p)
		}
		m := machinetest.New(nil)
		release := m.BlockApply()
		c.addNode("n4", func(cfg *Config) { cfg.Machine = m })
		c.start("n4")
		<-m.ApplyBlockedCh
		time.Sleep(20 * time.Second)
		c.awaitMember("n4", func(m api.Member) bool {
			return !m.Voter && m.Alive && m.Lag > 0 && m.HTTP == "http://n4" && m.Version == "v1"
		})
		if c.logOutput.Count(`member=n4 reason="it has applied 0% of the log"`) == 0 {
			t.Error("the joining node's progress was not logged")
		}
		release()
		c.awaitVoters("n1", "n2", "n3", "n4")
		c.awaitConvergence("n4")
	})

	runSynctestCase(t, "a node that is receiving a snapshot stays a non-voter and its progress is logged", func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		c.submitJob("1")
		var mu sync.Mutex
		received := api.SnapshotProgress{Bytes: 120e6, Size: 1.1e9}
		c.addNode("n2", func(cfg *Config) {
			cfg.SnapshotProgress = func() (got, size int64) { mu.Lock(); defer mu.Unlock(); return received.Bytes, received.Size }
		})
		c.start("n2")
		time.Sleep(20 * time.Second)
		c.awaitMember("n2", func(m api.Member) bool { return !m.Voter && m.Installing != nil && m.Installing.Bytes == 120e6 })
		if c.logOutput.Count(`phase=receiving bytes=120000000 total=1100000000 member=n2`) == 0 {
			t.Error("the joining node's progress was not logged")
		}
		mu.Lock()
		received = api.SnapshotProgress{}
		mu.Unlock()
		c.awaitVoters("n1", "n2")
	})

	runSynctestCase(t, "a node that is low on disk space stays a non-voter", func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		c.submitJob("1")
		var level atomic.Int32
		level.Store(int32(disk.Low))
		c.addNode("n2", func(cfg *Config) { cfg.DiskLevel = func() disk.SpaceLevel { return disk.SpaceLevel(level.Load()) } })
		c.start("n2")
		time.Sleep(20 * time.Second)
		c.awaitMember("n2", func(m api.Member) bool { return !m.Voter && strings.HasPrefix(m.DiskProblem, "low on disk space") })
		level.Store(int32(disk.OK))
		c.awaitVoters("n1", "n2")
	})

	runSynctestCase(t, "a node that stops while joining stays a non-voter and resumes after a restart", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		for _, p := range numberedPayloads(1, 20) {
			c.submitJob(p)
		}
		m := machinetest.New(nil)
		release := m.BlockApply()
		c.addNode("n4", func(cfg *Config) { cfg.Machine = m })
		c.start("n4")
		<-m.ApplyBlockedCh
		release()
		if err := c.stop("n4"); err != nil { // n4 may or may not have caught up
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		c.awaitMember("n4", func(m api.Member) bool { return !m.Voter && !m.Alive })
		c.submitJob("21")
		c.start("n4")
		c.awaitVoters("n1", "n2", "n3", "n4")
		c.awaitConvergence("n4")
	})

	runSynctestCase(t, "a flapping node stays a non-voter until it is stable", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		c.addNode("n4", nil)
		c.start("n4")
		c.await("n4 is added", func() bool { _, ok := c.member("n4"); return ok })
		for range 20 {
			c.setIsolated("n4", true)
			time.Sleep(500 * time.Millisecond)
			c.setIsolated("n4", false)
			time.Sleep(1500 * time.Millisecond)
		}
		if m, _ := c.member("n4"); m.Voter {
			t.Error("the flapping node became a voter")
		}
		c.awaitVoters("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "a node that is reachable by RPC but not by Raft stays a non-voter", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		var level atomic.Int32
		level.Store(int32(disk.Low))
		c.addNode("n4", func(cfg *Config) { cfg.DiskLevel = func() disk.SpaceLevel { return disk.SpaceLevel(level.Load()) } })
		c.start("n4")
		c.awaitMember("n4", func(m api.Member) bool { return m.Applied > 0 && m.Lag == 0 })
		setBlocked := func(blocked bool) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.raftBlockedByID["n4"] = blocked
			c.applyPartitions()
		}
		setBlocked(true)
		time.Sleep(5 * time.Second)
		level.Store(int32(disk.OK))
		time.Sleep(20 * time.Second)
		c.awaitMember("n4", func(m api.Member) bool { return !m.Voter && m.Alive && m.Lag == 0 })
		setBlocked(false)
		c.awaitVoters("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "the leader changes while a node joins", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		m := machinetest.New(nil)
		release := m.BlockApply()
		c.addNode("n4", func(cfg *Config) { cfg.Machine = m })
		c.start("n4")
		c.await("n4 is added", func() bool { _, ok := c.member("n4"); return ok })
		old := c.awaitLeader().cfg.ID
		c.setIsolated(old, true)
		l := c.awaitLeader(old)
		c.await("n4 is in the new leader's configuration", func() bool {
			_, known := membership.FindServer(membership.RaftServers(l.raft.Load()), "n4")
			return known
		})
		release()
		c.await("n4 is a voter", func() bool {
			s, _ := membership.FindServer(membership.RaftServers(c.awaitLeader(old).raft.Load()), "n4")
			return s.Voter
		})
		c.setIsolated(old, false)
		c.submitJob("2")
		c.awaitVoters("n1", "n2", "n3", "n4")
		c.awaitConvergence("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "a node is added again if the entry that added it was never committed", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		old := c.awaitLeader()
		c.addNode("n4", nil)
		c.setIsolated("n4", true)
		n := c.start("n4")
		// From now on, the old leader can reach only the new node.
		c.setPartitioned(true, old.cfg.ID, withoutID([]string{"n1", "n2", "n3"}, old.cfg.ID)...)
		c.setPartitioned(false, old.cfg.ID, "n4")
		_, err := old.Join(t.Context(), membership.JoinRequest{ID: "n4", Address: "n4:1", NeverJoined: true, MaxSchemaVersion: schema.NewestSupportedVersion})
		if err == nil {
			t.Fatal("Join succeeded on a leader without a quorum")
		}
		if _, ok := membership.FindServer(membership.RaftServers(n.raft.Load()), "n4"); !ok {
			t.Fatal("test setup failed: the configuration entry did not reach the new node")
		}
		c.awaitLeader(old.cfg.ID)
		c.setIsolated("n4", false)
		c.setIsolated(old.cfg.ID, false)
		c.awaitVoters("n1", "n2", "n3", "n4")
		c.submitJob("2")
		c.awaitConvergence("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "a node without seed nodes logs why it is waiting", func(t *testing.T) {
		c := newMemCluster(t, 0, nil)
		c.addNode("n1", func(cfg *Config) { cfg.SeedNodeIDs = nil })
		n := c.start("n1")
		time.Sleep(20 * time.Second)
		if c.logOutput.Count("specify one with --join") == 0 {
			t.Error("the advice to use --join was not logged")
		}
		list, err := n.Members(t.Context())
		if err != nil || len(list) != 1 || !list[0].Stale || list[0].Address != "n1:1" {
			t.Errorf("Members = %+v, %v; want only this node, marked as stale", list, err)
		}
		if _, err := n.Join(t.Context(), membership.JoinRequest{ID: "n2", Address: "n2:1", NeverJoined: true, MaxSchemaVersion: 1}); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("Join returned %v, want ErrNotLeader", err)
		}
	})

	runSynctestCase(t, "six nodes join at the same time", func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		c.submitJob("1")
		all := []string{"n1"}
		for i := 2; i <= 7; i++ {
			id := fmt.Sprintf("n%d", i)
			c.addNode(id, nil)
			c.start(id)
			all = append(all, id)
		}
		c.awaitVoters(all...)
		c.awaitConvergence(all...)
	})
}

func TestJoinRejected(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "invalid requests return an error code", func(t *testing.T) {
		cluster := newMemCluster(t, 3, nil)
		cluster.submitJob("1")
		good := membership.JoinRequest{ID: "n9", Address: "n9:1", NeverJoined: true, Version: "v0", MaxSchemaVersion: schema.NewestSupportedVersion}
		for _, c := range []struct {
			name, code string
			change     func(*membership.JoinRequest)
		}{
			{"missing ID", "", func(j *membership.JoinRequest) { j.ID = "" }},
			{"missing address", "", func(j *membership.JoinRequest) { j.Address = "" }},
			{"a foreign cluster", "foreign_cluster", func(j *membership.JoinRequest) { j.ClusterID = "OTHER" }},
			{"an older schema", "schema_too_new", func(j *membership.JoinRequest) { j.MaxSchemaVersion = 0 }},
			{"removed before", "node_removed", func(j *membership.JoinRequest) { j.NeverJoined = false }},
			{"an address that is in use", "address_taken", func(j *membership.JoinRequest) { j.Address = "n2:1" }},
		} {
			j := good
			c.change(&j)
			_, err := cluster.runningNode("n1").Join(t.Context(), j)
			if c.code == "" {
				if job.KindOf(err) != job.Invalid {
					t.Errorf("%s: got %v, want a validation error", c.name, err)
				}
				continue
			}
			assertErrorCode(t, err, c.code)
		}
		cluster.awaitVoters("n1", "n2", "n3")
	})

	runSynctestCase(t, "a node that can never join stops with the error", func(t *testing.T) {
		cluster := newMemCluster(t, 3, nil)
		cluster.submitJob("1")
		cluster.addNode("n4", func(cfg *Config) { cfg.newestSchemaVersion = -1 })
		n := cluster.start("n4")
		<-n.lifecycle.done
		if err := cluster.stop("n4"); err == nil || !strings.Contains(err.Error(), "schema version") {
			t.Errorf("Run returned %v, want a schema version error", err)
		}
	})

	runSynctestCase(t, "a node of another cluster is rejected and logs the reason", func(t *testing.T) {
		cluster := newMemCluster(t, 3, nil)
		cluster.submitJob("1")
		foreign := []raft.Server{{ID: "n7", Address: "n7:1"}, {ID: "n8", Address: "n8:1"}}
		for _, s := range foreign {
			cluster.addNode(string(s.ID), func(cfg *Config) { cfg.InitialVoters = foreign })
			cluster.start(string(s.ID))
		}
		cluster.await("the other cluster has a leader", func() bool {
			_, err := cluster.runningNode("n7").ReadIndex(t.Context())
			return err == nil
		})
		if err := cluster.stop("n8"); err != nil {
			t.Fatal(err)
		}
		cluster.await("n7 is rejected", func() bool { return cluster.logOutput.Count("if this is the cluster that you want to keep") > 0 })
		cluster.awaitVoters("n1", "n2", "n3")
		if cluster.runningNode("n7").lifecycle.failureCtx.Err() != nil {
			t.Error("n7 stopped, although its own cluster may recover")
		}
		cluster.start("n8")
		cluster.await("n7's own cluster recovers", func() bool {
			_, err := cluster.runningNode("n7").ReadIndex(t.Context())
			return err == nil
		})
	})
}

func TestAddressChange(t *testing.T) {
	t.Parallel()
	if raceDetector {
		t.Skip("hashicorp/raft has a harmless data race when an address changes")
	}
	// move restarts the given nodes at new addresses.
	move := func(t *testing.T, c *memCluster, to map[string]string) {
		t.Helper()
		for id := range to {
			if err := c.stop(id); err != nil {
				t.Fatal(err)
			}
		}
		for id, addr := range to {
			c.nodeByID(id).cfg.RaftAddress = addr
			c.start(id)
		}
		for id, addr := range to {
			c.awaitMember(id, func(m api.Member) bool { return m.Address == addr && m.Voter && m.Alive })
		}
		c.awaitVoters("n1", "n2", "n3")
		c.submitJob("moved")
		c.awaitConvergence("n1", "n2", "n3")
	}
	runSynctestCase(t, "one node at a time, including the leader", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		for i := range testenv.NormalOrLong(1, 3) {
			for _, id := range []string{"n1", "n2", "n3"} {
				move(t, c, map[string]string{id: fmt.Sprintf("%s:%d", id, i+2)})
			}
			l := c.awaitLeader().cfg.ID
			move(t, c, map[string]string{l: "elsewhere:" + strconv.Itoa(i)})
		}
	})
	runSynctestCase(t, "two nodes together, then all three", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		move(t, c, map[string]string{"n1": "x:1", "n2": "x:2"})
		move(t, c, map[string]string{"n1": "y:1", "n2": "y:2", "n3": "y:3"})
	})
	runSynctestCase(t, "nodes swap or rotate addresses", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		move(t, c, map[string]string{"n1": "n2:1", "n2": "n1:1"})
		move(t, c, map[string]string{"n1": "n1:1", "n2": "n3:1", "n3": "n2:1"})
	})
	runSynctestCase(t, "a non-voter stays a non-voter after moving", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		m := machinetest.New(nil)
		c.addNode("n4", func(cfg *Config) { cfg.Machine, cfg.DiskLevel = m, lowDiskLevel })
		c.start("n4")
		c.awaitMember("n4", func(m api.Member) bool { return m.Applied > 0 })
		if err := c.stop("n4"); err != nil {
			t.Fatal(err)
		}
		c.nodeByID("n4").cfg.RaftAddress = "n4:2"
		c.start("n4")
		c.awaitMember("n4", func(m api.Member) bool { return m.Address == "n4:2" && !m.Voter })
	})
	runSynctestCase(t, "a new node at the same address retires the old ID once it can vote", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		if err := c.stop("n3"); err != nil {
			t.Fatal(err)
		}
		var hasSpace atomic.Bool
		c.addNode("n4", func(cfg *Config) {
			cfg.RaftAddress = "n3:1"
			cfg.DiskLevel = func() disk.SpaceLevel {
				if hasSpace.Load() {
					return disk.OK
				}
				return disk.Low
			}
		})
		c.start("n4")
		c.awaitMember("n4", func(m api.Member) bool { return m.Applied > 0 })
		time.Sleep(20 * time.Second)
		c.awaitMember("n3", func(m api.Member) bool { return m.Voter && m.Address == "" && !m.Alive })
		if c.runningNode("n4").Status().JoinPendingReason == "" {
			t.Error("JoinPendingReason is empty although the node is not a voter")
		}
		// n4 has taken over n3's address, but is not a voter yet. Transfer leadership now, to check
		// that a new leader still removes n3.
		if _, err := c.runningNode("n1").TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		hasSpace.Store(true)
		c.awaitVoters("n1", "n2", "n4")
		c.awaitConvergence("n4")
	})
	runSynctestCase(t, "a member that moves to a stopped member's address does not retire it", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		for _, id := range []string{"n2", "n3"} {
			if err := c.stop(id); err != nil {
				t.Fatal(err)
			}
		}
		c.nodeByID("n2").cfg.RaftAddress = "n3:1"
		c.start("n2")
		c.awaitMember("n2", func(m api.Member) bool { return m.Address == "n3:1" })
		time.Sleep(20 * time.Second)
		c.nodeByID("n3").cfg.RaftAddress = "n3:2"
		c.start("n3")
		c.awaitMember("n3", func(m api.Member) bool { return m.Address == "n3:2" && m.Voter && m.Alive })
	})
	runSynctestCase(t, "a standalone node becomes a single-node cluster that others can join", func(t *testing.T) {
		c := newMemCluster(t, 0, nil)
		n := c.addNode("n1", nil)
		alone := n.cfg
		alone.Peers, alone.RaftAddress, alone.SeedNodeIDs = nil, "", nil
		node := startNode(t, alone)
		node.awaitLeadership(t)
		node.mustPropose(t, newSubmitItem("1"))
		id := node.Status().ClusterID
		if err := node.stop(); err != nil {
			t.Fatal(err)
		}
		node.machine.Flush()
		n.cfg.Machine = machinetest.New(node.machine.Disk)
		c.start("n1")
		c.awaitMember("n1", func(m api.Member) bool { return m.Address == "n1:1" && m.Voter && m.Leader })
		c.addNode("n2", nil)
		c.addNode("n3", nil)
		c.start("n2")
		c.start("n3")
		c.awaitVoters("n1", "n2", "n3")
		c.submitJob("2")
		c.awaitConvergence("n1", "n2", "n3")
		if got := c.runningNode("n3").Status().ClusterID; got != id {
			t.Errorf("got cluster ID %s, want %s", got, id)
		}
	})
}
