package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm/database"
)

func (c *threeNodeCluster) stopNode(t *testing.T, i int) {
	t.Helper()
	if err := c.nodes[i].stop(); err != nil {
		t.Fatal(err)
	}
	c.nodes[i] = nil
}

// stoppedClusterWithLaggard returns a stopped three-node cluster in which one follower is behind.
// The other results are the indexes of the nodes:
//   - a is a follower that has all jobs.
//   - b is a follower that lacks the latest 20 jobs, because it was isolated.
//   - offline is the node that was the leader.
func stoppedClusterWithLaggard(t *testing.T, change func(*Config)) (c *threeNodeCluster, a, b, offline int) {
	t.Helper()
	c = newThreeNodeCluster(t, change)
	offline = c.submitJob(t, "first")
	a, b = (offline+1)%3, (offline+2)%3
	c.awaitCaughtUpTo(t, b, offline)
	c.isolate(b)
	for _, p := range numberedPayloads(1, 20) {
		if got := c.submitJob(t, p, b); got != offline {
			t.Fatalf("the leader changed from %d to %d", offline, got)
		}
	}
	c.awaitCaughtUpTo(t, a, offline)
	for i := range c.nodes {
		c.stopNode(t, i)
	}
	return c, a, b, offline
}

// assertNoLeader checks that no node becomes the leader for the duration d.
func (c *threeNodeCluster) assertNoLeader(t *testing.T, d time.Duration) {
	t.Helper()
	for range d / (10 * time.Millisecond) {
		time.Sleep(10 * time.Millisecond)
		for _, n := range c.nodes {
			if n != nil && n.raft.Load() != nil && n.raft.Load().State() == raft.Leader {
				t.Fatalf("%s was elected, want no leader", n.cfg.ID)
			}
		}
	}
}

func TestVoteFloor(t *testing.T) {
	t.Parallel()

	runSynctestCase(t, "a node that lost its database does not vote for a lagging node", func(t *testing.T) {
		c, a, b, offline := stoppedClusterWithLaggard(t, nil)
		c.cfg[a].Machine = machinetest.New(nil) // the database is lost
		editLog(t, c.cfg[a].LogDir, func(log *offlineLog) {
			if err := log.rawBackend.SetUint64(logstore.KeyHighestMarkerIndex, 5); err != nil { // the lost database had a snapshot marker
				t.Fatal(err)
			}
		})
		c.start(t, a)
		c.start(t, b)
		c.assertNoLeader(t, time.Minute)
		if c.nodes[a].tryLiftVoteFloor() {
			t.Error("the vote floor was lifted although the node received no entries")
		}
		if st := c.nodes[a].Status(); !st.AwaitingLostDatabase {
			t.Errorf("AwaitingLostDatabase is not set: %+v", st)
		}
		c.start(t, offline)
		l := c.submitJob(t, "last")
		c.awaitCaughtUpTo(t, a, l)
		c.awaitCaughtUpTo(t, b, l)
		for i, n := range c.nodes {
			if got := n.machine.JobPayloads(); !slices.Equal(got, append(append([]string{"first"}, numberedPayloads(1, 20)...), "last")) {
				t.Errorf("node %d has jobs %s, want all acknowledged jobs in order", i, got)
			}
		}
		for !c.nodes[a].tryLiftVoteFloor() {
			time.Sleep(time.Second)
		}
		// The recovered node counts toward the quorum again.
		c.stopNode(t, offline)
		c.submitJob(t, "more")
	})

	runSynctestCase(t, "a node below its vote floor cannot become the leader", func(t *testing.T) {
		// Give node a an unreachable vote floor.
		c, a, b, offline := stoppedClusterWithLaggard(t, nil)
		c.cfg[a].Machine = machinetest.New(nil)
		editLog(t, c.cfg[a].LogDir, func(log *offlineLog) {
			if err := log.rawBackend.SetUint64(logstore.KeyHighestMarkerIndex, 5); err != nil {
				t.Fatal(err)
			}
			never := binary.BigEndian.AppendUint64(nil, 1<<20)
			if err := log.rawBackend.Set(logstore.KeyVoteFloor, append(never, never...)); err != nil {
				t.Fatal(err)
			}
		})
		c.start(t, a)
		c.start(t, b)
		c.start(t, offline)
		l := c.submitJob(t, "x")
		for i := range c.nodes {
			c.awaitCaughtUpTo(t, i, l)
		}
		// Try to transfer leadership to node a. The node has caught up with the leader, but the
		// test set its vote floor far beyond the end of the log. The transfer must therefore fail.
		err := c.nodes[l].raft.Load().LeadershipTransferToServer(raft.ServerID(c.cfg[a].ID), raft.ServerAddress(c.cfg[a].ID)).Error()
		if err == nil {
			t.Error("leadership was transferred to a node below its vote floor")
		}
		l = c.awaitLeaderIndex(t)
		other := 3 - a - l
		c.stopNode(t, l)
		c.stopNode(t, other)
		c.assertNoLeader(t, time.Minute)
		c.start(t, l)
		c.assertNoLeader(t, time.Minute) // node a neither grants nor requests votes
		c.start(t, other)
		c.submitJob(t, "y")
	})

	runSynctestCase(t, "the reset survives a crash at every step", func(t *testing.T) {
		steps := []string{"floor", "quarantine", "log", string(logstore.KeyInstalledSnapshotIndex), string(logstore.KeyHighestMarkerIndex), string(logstore.KeyDiscardDatabase)}
		c, a, b, offline := stoppedClusterWithLaggard(t, nil)
		var want logstore.Position
		editLog(t, c.cfg[a].LogDir, func(log *offlineLog) {
			want = log.LastPosition()
			if err := log.rawBackend.SetUint64(logstore.KeyHighestMarkerIndex, 5); err != nil {
				t.Fatal(err)
			}
		})
		disk := &machinetest.DurableState{}
		disk.State.AppliedIndex, disk.State.AppliedTerm = 2, 1 // simulate an outdated copy of the database
		disk.State.JobPayloads = []string{"wrong"}
		killed := errors.New("killed")
		for _, at := range steps {
			cfg := c.cfg[a]
			cfg.Machine, cfg.Log = machinetest.New(disk), newTestLogger(t)
			cfg.failpoint = func(step string) error {
				if step == at {
					return killed
				}
				return nil
			}
			n, err := New(cfg)
			if err != nil {
				t.Fatalf("New before step %q: %v", at, err)
			}
			if err := n.Run(t.Context()); !errors.Is(err, killed) && at != string(logstore.KeyDiscardDatabase) {
				t.Fatalf("Run returned the wrong error at step %q: %v", at, err)
			}
			editLog(t, c.cfg[a].LogDir, func(log *offlineLog) {
				if floor, err := log.VoteFloor(); err != nil || floor != want {
					t.Errorf("after step %q: VoteFloor = %v, %v; want %v", at, floor, err, want)
				}
			})
			if at == string(logstore.KeyHighestMarkerIndex) {
				break // the next start needs no reset
			}
		}
		c.cfg[a].Machine = machinetest.New(disk)
		c.start(t, a)
		c.start(t, b)
		c.assertNoLeader(t, 10*time.Second)
		c.start(t, offline)
		l := c.submitJob(t, "last")
		c.awaitCaughtUpTo(t, a, l)
		if got := c.nodes[a].machine.JobPayloads(); len(got) != 22 || slices.Contains(got, "wrong") {
			t.Errorf("got jobs %s, want the leader's 22 jobs", got)
		}
	})

	runSynctestCase(t, "corruption found at run time is repaired at the next start", func(t *testing.T) {
		c := newThreeNodeCluster(t, nil)
		l := c.submitJob(t, "1")
		a := (l + 1) % 3
		c.awaitCaughtUpTo(t, a, l)
		m := c.nodes[a].machine
		m.Mu.Lock()
		m.ApplyErr = job.Errorf(job.Unavailable, "database_damaged", "injected corruption")
		m.Mu.Unlock()
		c.submitJob(t, "2")
		<-c.nodes[a].lifecycle.done
		if err := c.nodes[a].stop(); err == nil {
			t.Error("Run returned nil, want an error")
		}
		c.nodes[a] = nil
		disk := &machinetest.DurableState{}
		disk.State = m.Disk.State.Clone() // the damaged database can still be opened
		c.cfg[a].Machine = machinetest.New(disk)
		c.start(t, a)
		c.awaitCaughtUpTo(t, a, c.submitJob(t, "3"))
	})

	runSynctestCase(t, "a node that has lost its log fails to start", func(t *testing.T) {
		c, a, _, _ := stoppedClusterWithLaggard(t, nil)
		for _, m := range []Machine{c.cfg[a].Machine, machinetest.New(nil)} {
			cfg := c.cfg[a]
			cfg.LogDir, cfg.Machine, cfg.JoinedBefore = t.TempDir(), m, true
			n, err := New(cfg)
			if err == nil {
				n.Close()
				t.Fatal("New succeeded, want an error")
			}
			if !strings.Contains(err.Error(), "log") || !strings.Contains(err.Error(), "if the other nodes are healthy") {
				t.Errorf("got error %q, want advice for a lost log", err)
			}
		}
	})
}

func TestConflictsWithMarker(t *testing.T) {
	t.Parallel()
	entries := func(term uint64, indexes ...uint64) (logs []*raft.Log) {
		for _, i := range indexes {
			logs = append(logs, &raft.Log{Index: i, Term: term})
		}
		return logs
	}
	p := logstore.Position{Term: 3, Index: 10}
	for i, tt := range []struct {
		req  raft.AppendEntriesRequest
		want bool
	}{
		{raft.AppendEntriesRequest{}, false}, // a heartbeat
		{raft.AppendEntriesRequest{PrevLogEntry: 10, PrevLogTerm: 3, Entries: entries(4, 11)}, false},
		{raft.AppendEntriesRequest{PrevLogEntry: 10, PrevLogTerm: 4}, true},
		{raft.AppendEntriesRequest{PrevLogEntry: 8, PrevLogTerm: 3, Entries: entries(3, 9, 10, 11)}, false},
		{raft.AppendEntriesRequest{PrevLogEntry: 8, PrevLogTerm: 3, Entries: entries(4, 9, 10, 11)}, true},
		{raft.AppendEntriesRequest{PrevLogEntry: 7, PrevLogTerm: 3, Entries: entries(4, 8, 9)}, false},
		{raft.AppendEntriesRequest{PrevLogEntry: 11, PrevLogTerm: 4, Entries: entries(4, 12)}, false},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			if got := conflictsWithMarker(&tt.req, p); got != tt.want {
				t.Errorf("conflictsWithMarker = %v, want %v", got, tt.want)
			}
			if conflictsWithMarker(&tt.req, logstore.Position{}) {
				t.Error("the request conflicts with the zero marker")
			}
		})
	}
}

func TestCorruptDatabaseErrorGivesOneFix(t *testing.T) {
	t.Parallel()
	err := new(Node).corruptDatabaseError(database.DamagedError("state.db", "bad checksum"))
	const want = "this node's database is damaged: the database state.db is damaged (bad checksum); check the disk, then restart the node to fetch a new copy from the leader"
	if err.Error() != want || !database.IsMissingOrDamaged(err) {
		t.Errorf("got %q, want %q", err, want)
	}
}
