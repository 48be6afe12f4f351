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
	"github.com/orrery-io/orrery/internal/disk"
)

// lowDiskLevel is a disk with so little room that its node gets no vote.
func lowDiskLevel() disk.Level { return disk.Low }

func TestJoin(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "a node gets its vote only when it has caught up", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		for _, p := range numberedPayloads(1, 50) {
			w.submitJob(p)
		}
		m := machinetest.New(nil)
		release := m.BlockApply()
		w.addNode("n4", func(cfg *Config) { cfg.Machine = m })
		w.start("n4")
		<-m.ApplyBlockedCh
		time.Sleep(time.Minute)
		w.awaitMember("n4", func(m api.Member) bool {
			return !m.Voter && m.Alive && m.Lag > 0 && m.HTTP == "http://n4" && m.Version == "v1"
		})
		if w.logOutput.count(`member=n4 reason="applied 0 %"`) == 0 {
			t.Error("the log doesn't tell how far the node is")
		}
		release()
		w.awaitVoters("n1", "n2", "n3", "n4")
		w.awaitConvergence("n4")
	})

	runSynctestCase(t, "a node that receives the database has no vote, and the log says how far it is", func(t *testing.T) {
		w := newMemCluster(t, 1, nil)
		w.submitJob("1")
		var mu sync.Mutex
		received := api.SnapshotProgress{Bytes: 120e6, Size: 1.1e9}
		w.addNode("n2", func(cfg *Config) {
			cfg.SnapshotProgress = func() (got, size int64) { mu.Lock(); defer mu.Unlock(); return received.Bytes, received.Size }
		})
		w.start("n2")
		time.Sleep(time.Minute)
		w.awaitMember("n2", func(m api.Member) bool { return !m.Voter && m.Installing != nil && m.Installing.Bytes == 120e6 })
		if w.logOutput.count(`member=n2 reason="120 MB of 1.1 GB received"`) == 0 {
			t.Error("the log doesn't tell how far the node is")
		}
		mu.Lock()
		received = api.SnapshotProgress{}
		mu.Unlock()
		w.awaitVoters("n1", "n2")
	})

	runSynctestCase(t, "a node whose disk is in trouble gets no vote", func(t *testing.T) {
		w := newMemCluster(t, 1, nil)
		w.submitJob("1")
		var level atomic.Int32
		level.Store(int32(disk.Low))
		w.addNode("n2", func(cfg *Config) { cfg.DiskLevel = func() disk.Level { return disk.Level(level.Load()) } })
		w.start("n2")
		time.Sleep(20 * time.Second)
		w.awaitMember("n2", func(m api.Member) bool { return !m.Voter && strings.HasPrefix(m.DiskProblem, "low on disk space") })
		level.Store(int32(disk.OK))
		w.awaitVoters("n1", "n2")
	})

	runSynctestCase(t, "a node that dies half-way gets no vote, and goes on when it is back", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		for _, p := range numberedPayloads(1, 20) {
			w.submitJob(p)
		}
		m := machinetest.New(nil)
		release := m.BlockApply()
		w.addNode("n4", func(cfg *Config) { cfg.Machine = m })
		w.start("n4")
		<-m.ApplyBlockedCh
		release()
		if err := w.stop("n4"); err != nil { // whatever it has by now
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.awaitMember("n4", func(m api.Member) bool { return !m.Voter && !m.Alive })
		w.submitJob("21")
		w.start("n4")
		w.awaitVoters("n1", "n2", "n3", "n4")
		w.awaitConvergence("n4")
	})

	runSynctestCase(t, "a node that comes and goes gets no vote before it stays", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		w.addNode("n4", nil)
		w.start("n4")
		w.await("n4 is added", func() bool { _, ok := w.member("n4"); return ok })
		for range 20 {
			w.setIsolated("n4", true)
			time.Sleep(500 * time.Millisecond)
			w.setIsolated("n4", false)
			time.Sleep(1500 * time.Millisecond)
		}
		if m, _ := w.member("n4"); m.Voter {
			t.Error("it got a vote")
		}
		w.awaitVoters("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "a node that answers, but that raft doesn't reach, gets no vote", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		var level atomic.Int32
		level.Store(int32(disk.Low))
		w.addNode("n4", func(cfg *Config) { cfg.DiskLevel = func() disk.Level { return disk.Level(level.Load()) } })
		w.start("n4")
		w.awaitMember("n4", func(m api.Member) bool { return m.Applied > 0 && m.Lag == 0 })
		setBlocked := func(blocked bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.raftBlockedByID["n4"] = blocked
			w.applyPartitions()
		}
		setBlocked(true)
		time.Sleep(5 * time.Second)
		level.Store(int32(disk.OK))
		time.Sleep(time.Minute)
		w.awaitMember("n4", func(m api.Member) bool { return !m.Voter && m.Alive && m.Lag == 0 })
		setBlocked(false)
		w.awaitVoters("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "the leader changes while a node joins", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		m := machinetest.New(nil)
		release := m.BlockApply()
		w.addNode("n4", func(cfg *Config) { cfg.Machine = m })
		w.start("n4")
		w.await("n4 is added", func() bool { _, ok := w.member("n4"); return ok })
		old := w.awaitLeader().cfg.ID
		w.setIsolated(old, true)
		l := w.awaitLeader(old)
		w.await("the new leader knows it", func() bool {
			_, known := membership.FindServer(membership.Servers(l.raft.Load()), "n4")
			return known
		})
		release()
		w.await("n4 is a voter", func() bool {
			s, _ := membership.FindServer(membership.Servers(w.awaitLeader(old).raft.Load()), "n4")
			return s.Voter
		})
		w.setIsolated(old, false)
		w.submitJob("2")
		w.awaitVoters("n1", "n2", "n3", "n4")
		w.awaitConvergence("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "a node that was added by a leader who lost, and then forgotten, is added again", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		old := w.awaitLeader()
		w.addNode("n4", nil)
		w.setIsolated("n4", true)
		n := w.start("n4")
		// From now on only the new node hears the old leader.
		w.setPartitioned(true, old.cfg.ID, withoutID([]string{"n1", "n2", "n3"}, old.cfg.ID)...)
		w.setPartitioned(false, old.cfg.ID, "n4")
		_, err := old.Join(t.Context(), membership.JoinRequest{ID: "n4", Address: "n4:1", NeverJoined: true, MaxSchemaVersion: schema.NewestSupportedVersion})
		if err == nil {
			t.Fatal("a leader without a majority has admitted a node")
		}
		if _, ok := membership.FindServer(membership.Servers(n.raft.Load()), "n4"); !ok {
			t.Fatal("the entry that admits it has not reached the new node: the test doesn't test")
		}
		w.awaitLeader(old.cfg.ID)
		w.setIsolated("n4", false)
		w.setIsolated(old.cfg.ID, false)
		w.awaitVoters("n1", "n2", "n3", "n4")
		w.submitJob("2")
		w.awaitConvergence("n1", "n2", "n3", "n4")
	})

	runSynctestCase(t, "a node without others says what it waits for", func(t *testing.T) {
		w := newMemCluster(t, 0, nil)
		w.addNode("n1", func(cfg *Config) { cfg.SeedNodeIDs = nil })
		n := w.start("n1")
		time.Sleep(time.Minute)
		if w.logOutput.count("name one with --join") == 0 {
			t.Error("the log doesn't say so")
		}
		list, err := n.Members(t.Context())
		if err != nil || len(list) != 1 || !list[0].Stale || list[0].Address != "n1:1" {
			t.Errorf("members %+v, %v", list, err)
		}
		if _, err := n.Join(t.Context(), membership.JoinRequest{ID: "n2", Address: "n2:1", NeverJoined: true, MaxSchemaVersion: 1}); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("Join: %v", err)
		}
	})

	runSynctestCase(t, "several hundred milliseconds between two new nodes are enough", func(t *testing.T) {
		w := newMemCluster(t, 1, nil)
		w.submitJob("1")
		all := []string{"n1"}
		for i := 2; i <= 7; i++ {
			id := fmt.Sprintf("n%d", i)
			w.addNode(id, nil)
			w.start(id)
			all = append(all, id)
		}
		w.awaitVoters(all...)
		w.awaitConvergence(all...)
	})
}

func TestJoinRejected(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "with a sentence", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		good := membership.JoinRequest{ID: "n9", Address: "n9:1", NeverJoined: true, Version: "v0", MaxSchemaVersion: schema.NewestSupportedVersion}
		for _, c := range []struct {
			name, code string
			change     func(*membership.JoinRequest)
		}{
			{"no id", "", func(j *membership.JoinRequest) { j.ID = "" }},
			{"no address", "", func(j *membership.JoinRequest) { j.Address = "" }},
			{"a foreign cluster", "foreign_cluster", func(j *membership.JoinRequest) { j.ClusterID = "OTHER" }},
			{"an older schema", "schema_too_new", func(j *membership.JoinRequest) { j.MaxSchemaVersion = 0 }},
			{"removed before", "node_removed", func(j *membership.JoinRequest) { j.NeverJoined = false }},
			{"an address that is in use", "address_taken", func(j *membership.JoinRequest) { j.Address = "n2:1" }},
		} {
			j := good
			c.change(&j)
			_, err := w.runningNode("n1").Join(t.Context(), j)
			if c.code == "" {
				if job.KindOf(err) != job.Invalid {
					t.Errorf("%s: %v", c.name, err)
				}
				continue
			}
			assertErrorCode(t, err, c.code)
		}
		w.awaitVoters("n1", "n2", "n3")
	})

	runSynctestCase(t, "and a node that can never join ends with it", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		w.addNode("n4", func(cfg *Config) { cfg.newestSchemaVersion = -1 })
		n := w.start("n4")
		<-n.lifecycle.done
		if err := w.stop("n4"); err == nil || !strings.Contains(err.Error(), "schema version") {
			t.Errorf("it ended with %v", err)
		}
	})

	runSynctestCase(t, "a node of another cluster stays out, and says why", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		foreign := []raft.Server{{ID: "n7", Address: "n7:1"}, {ID: "n8", Address: "n8:1"}}
		for _, s := range foreign {
			w.addNode(string(s.ID), func(cfg *Config) { cfg.InitialVoters = foreign })
			w.start(string(s.ID))
		}
		w.await("the other cluster works", func() bool {
			_, err := w.runningNode("n7").ReadIndex(t.Context())
			return err == nil
		})
		if err := w.stop("n8"); err != nil {
			t.Fatal(err)
		}
		w.await("n7 is refused", func() bool { return w.logOutput.count("if this is the cluster that you want to keep") > 0 })
		w.awaitVoters("n1", "n2", "n3")
		if w.runningNode("n7").lifecycle.failureCtx.Err() != nil {
			t.Error("it ended, although its cluster may come back")
		}
		w.start("n8")
		w.await("its own cluster goes on", func() bool {
			_, err := w.runningNode("n7").ReadIndex(t.Context())
			return err == nil
		})
	})
}

func TestAddressChange(t *testing.T) {
	t.Parallel()
	if raceDetector {
		t.Skip("raft has a harmless race when an address changes")
	}
	// move restarts nodes at other addresses.
	move := func(t *testing.T, w *memCluster, to map[string]string) {
		t.Helper()
		for id := range to {
			if err := w.stop(id); err != nil {
				t.Fatal(err)
			}
		}
		for id, addr := range to {
			w.nodeByID(id).cfg.RaftAddress = addr
			w.start(id)
		}
		for id, addr := range to {
			w.awaitMember(id, func(m api.Member) bool { return m.Address == addr && m.Voter && m.Alive })
		}
		w.awaitVoters("n1", "n2", "n3")
		w.submitJob("moved")
		w.awaitConvergence("n1", "n2", "n3")
	}
	runSynctestCase(t, "one after the other, the leader too", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		for i := range 3 {
			for _, id := range []string{"n1", "n2", "n3"} {
				move(t, w, map[string]string{id: fmt.Sprintf("%s:%d", id, i+2)})
			}
			l := w.awaitLeader().cfg.ID
			move(t, w, map[string]string{l: "elsewhere:" + strconv.Itoa(i)})
		}
	})
	runSynctestCase(t, "two at once, and all at once", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		move(t, w, map[string]string{"n1": "x:1", "n2": "x:2"})
		move(t, w, map[string]string{"n1": "y:1", "n2": "y:2", "n3": "y:3"})
	})
	runSynctestCase(t, "two take each other's address, or all in a ring", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		move(t, w, map[string]string{"n1": "n2:1", "n2": "n1:1"})
		move(t, w, map[string]string{"n1": "n1:1", "n2": "n3:1", "n3": "n2:1"})
	})
	runSynctestCase(t, "a node without a vote gets none by moving", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		m := machinetest.New(nil)
		w.addNode("n4", func(cfg *Config) { cfg.Machine, cfg.DiskLevel = m, lowDiskLevel })
		w.start("n4")
		w.awaitMember("n4", func(m api.Member) bool { return m.Applied > 0 })
		if err := w.stop("n4"); err != nil {
			t.Fatal(err)
		}
		w.nodeByID("n4").cfg.RaftAddress = "n4:2"
		w.start("n4")
		w.awaitMember("n4", func(m api.Member) bool { return m.Address == "n4:2" && !m.Voter })
	})
	runSynctestCase(t, "a new node at the same address retires the old ID once it can vote", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		if err := w.stop("n3"); err != nil {
			t.Fatal(err)
		}
		var hasSpace atomic.Bool
		w.addNode("n4", func(cfg *Config) {
			cfg.RaftAddress = "n3:1"
			cfg.DiskLevel = func() disk.Level {
				if hasSpace.Load() {
					return disk.OK
				}
				return disk.Low
			}
		})
		w.start("n4")
		w.awaitMember("n4", func(m api.Member) bool { return m.Applied > 0 })
		time.Sleep(time.Minute)
		w.awaitMember("n3", func(m api.Member) bool { return m.Voter && m.Address == "" && !m.Alive })
		if w.runningNode("n4").Status().JoinPendingReason == "" {
			t.Error("a node without a vote has finished joining")
		}
		// The next leader must know whom n4 replaces.
		if _, err := w.runningNode("n1").TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		hasSpace.Store(true)
		w.awaitVoters("n1", "n2", "n4")
		w.awaitConvergence("n4")
	})
	runSynctestCase(t, "a member that moves to a stopped member's address does not retire it", func(t *testing.T) {
		w := newMemCluster(t, 3, nil)
		w.submitJob("1")
		for _, id := range []string{"n2", "n3"} {
			if err := w.stop(id); err != nil {
				t.Fatal(err)
			}
		}
		w.nodeByID("n2").cfg.RaftAddress = "n3:1"
		w.start("n2")
		w.awaitMember("n2", func(m api.Member) bool { return m.Address == "n3:1" })
		time.Sleep(time.Minute)
		w.nodeByID("n3").cfg.RaftAddress = "n3:2"
		w.start("n3")
		w.awaitMember("n3", func(m api.Member) bool { return m.Address == "n3:2" && m.Voter && m.Alive })
	})
	runSynctestCase(t, "a node that was alone becomes a cluster of one, and others join it", func(t *testing.T) {
		w := newMemCluster(t, 0, nil)
		h := w.addNode("n1", nil)
		alone := h.cfg
		alone.Peers, alone.RaftAddress, alone.SeedNodeIDs = nil, "", nil
		r := startNode(t, alone)
		r.awaitLeadership(t)
		r.mustPropose(t, newSubmitItem("1"))
		id := r.Status().ClusterID
		if err := r.stop(); err != nil {
			t.Fatal(err)
		}
		r.machine.Flush()
		h.cfg.Machine = machinetest.New(r.machine.Disk)
		w.start("n1")
		w.awaitMember("n1", func(m api.Member) bool { return m.Address == "n1:1" && m.Voter && m.Leader })
		w.addNode("n2", nil)
		w.addNode("n3", nil)
		w.start("n2")
		w.start("n3")
		w.awaitVoters("n1", "n2", "n3")
		w.submitJob("2")
		w.awaitConvergence("n1", "n2", "n3")
		if got := w.runningNode("n3").Status().ClusterID; got != id {
			t.Errorf("cluster id %s, want %s", got, id)
		}
	})
}
