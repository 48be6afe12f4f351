package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/logstore"
)

// stopNode stops node i.
func (c *threeNodeCluster) stopNode(t *testing.T, i int) {
	t.Helper()
	if err := c.nodes[i].stop(); err != nil {
		t.Fatal(err)
	}
	c.nodes[i] = nil
}

// stoppedClusterWithLaggard makes three nodes of which the first two leaders' entries are on a and c
// only: b was cut off before they were recorded. All are stopped then.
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

// assertNoLeader lets time pass in which nobody may lead.
func (c *threeNodeCluster) assertNoLeader(t *testing.T, d time.Duration) {
	t.Helper()
	for range d / (10 * time.Millisecond) {
		time.Sleep(10 * time.Millisecond)
		for _, n := range c.nodes {
			if n != nil && n.raft.Load() != nil && n.raft.Load().State() == raft.Leader {
				t.Fatalf("%s was elected", n.cfg.ID)
			}
		}
	}
}

func TestVoteFloor(t *testing.T) {
	t.Parallel()
	run := func(name string, test func(t *testing.T)) {
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}

	run("two of three, one with its database lost, elect nobody who lacks what was acknowledged", func(t *testing.T) {
		c, a, b, offline := stoppedClusterWithLaggard(t, nil)
		c.cfg[a].Machine = machinetest.New(nil) // the database is lost
		editLog(t, c.cfg[a].LogDir, func(log *offlineLog) {
			if err := log.rawBackend.SetUint64(logstore.KeyHighestMarkerIndex, 5); err != nil { // there was one
				t.Fatal(err)
			}
		})
		c.start(t, a)
		c.start(t, b)
		c.assertNoLeader(t, time.Minute)
		if c.nodes[a].tryLiftVoteFloor() {
			t.Error("the floor is gone, although nothing came")
		}
		if st := c.nodes[a].Status(); !st.AwaitingLostDatabase {
			t.Errorf("its status does not say so: %+v", st)
		}
		c.start(t, offline)
		l := c.submitJob(t, "last")
		c.awaitCaughtUpTo(t, a, l)
		c.awaitCaughtUpTo(t, b, l)
		for i, n := range c.nodes {
			if got := n.machine.JobPayloads(); !slices.Equal(got, append(append([]string{"first"}, numberedPayloads(1, 20)...), "last")) {
				t.Errorf("node %d has %s", i, got)
			}
		}
		for !c.nodes[a].tryLiftVoteFloor() {
			time.Sleep(time.Second)
		}
		// It counts again as any other.
		c.stopNode(t, offline)
		c.submitJob(t, "more")
	})

	run("it is not elected itself before it has what it had", func(t *testing.T) {
		// The others know of a as much as b does: only a and c had the entries.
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
		// a has everything in its log; only the floor is in the way.
		err := c.nodes[l].raft.Load().LeadershipTransferToServer(raft.ServerID(c.cfg[a].ID), raft.ServerAddress(c.cfg[a].ID)).Error()
		if err == nil {
			t.Error("the leadership was given to it")
		}
		l = c.awaitLeaderIndex(t)
		other := 3 - a - l
		c.stopNode(t, l)
		c.stopNode(t, other)
		c.assertNoLeader(t, time.Minute)
		c.start(t, l)
		c.assertNoLeader(t, time.Minute) // no vote from a, and none for it
		c.start(t, other)
		c.submitJob(t, "y")
	})

	run("killed at every step of giving up its database", func(t *testing.T) {
		steps := []string{"floor", "quarantine", "log", string(logstore.KeyInstalledSnapshotIndex), string(logstore.KeyHighestMarkerIndex), string(logstore.KeyDiscardDatabase)}
		c, a, b, offline := stoppedClusterWithLaggard(t, nil)
		var want logstore.Position
		editLog(t, c.cfg[a].LogDir, func(log *offlineLog) {
			want = log.LastPosition()
			if err := log.rawBackend.SetUint64(logstore.KeyHighestMarkerIndex, 5); err != nil {
				t.Fatal(err)
			}
		})
		disk := &machinetest.Disk{}
		disk.State.AppliedIndex, disk.State.AppliedTerm = 2, 1 // an old one was put in place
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
				t.Fatalf("before %q: %v", at, err)
			}
			if err := n.Run(t.Context()); !errors.Is(err, killed) && at != string(logstore.KeyDiscardDatabase) {
				t.Fatalf("at %q: %v", at, err)
			}
			editLog(t, c.cfg[a].LogDir, func(log *offlineLog) {
				if floor, err := log.VoteFloor(); err != nil || floor != want {
					t.Errorf("after %q the floor is %v, %v; want %v", at, floor, err, want)
				}
			})
			if at == string(logstore.KeyHighestMarkerIndex) {
				break // what follows is an ordinary start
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
			t.Errorf("it has %s", got)
		}
	})

	run("damage that shows while it runs is mended at the next start", func(t *testing.T) {
		c := newThreeNodeCluster(t, nil)
		l := c.submitJob(t, "1")
		a := (l + 1) % 3
		c.awaitCaughtUpTo(t, a, l)
		m := c.nodes[a].machine
		m.Mu.Lock()
		m.ApplyErr = job.Errorf(job.Unavailable, "database_damaged", "a page is wrong")
		m.Mu.Unlock()
		c.submitJob(t, "2")
		<-c.nodes[a].lifecycle.done
		if err := c.nodes[a].stop(); err == nil {
			t.Error("it says nothing")
		}
		c.nodes[a] = nil
		disk := &machinetest.Disk{}
		disk.State = m.Disk.State.Clone() // as far as it can be read
		c.cfg[a].Machine = machinetest.New(disk)
		c.start(t, a)
		c.awaitCaughtUpTo(t, a, c.submitJob(t, "3"))
	})

	run("a node that has lost its log is refused", func(t *testing.T) {
		c, a, _, _ := stoppedClusterWithLaggard(t, nil)
		for _, m := range []Machine{c.cfg[a].Machine, machinetest.New(nil)} {
			cfg := c.cfg[a]
			cfg.LogDir, cfg.Machine, cfg.JoinedBefore = t.TempDir(), m, true
			n, err := New(cfg)
			if err == nil {
				n.Close()
				t.Fatal("it started")
			}
			if !strings.Contains(err.Error(), "log") || !strings.Contains(err.Error(), "if the other nodes are healthy") {
				t.Errorf("it says %q", err)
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
				t.Errorf("it says %v", got)
			}
			if conflictsWithMarker(&tt.req, logstore.Position{}) {
				t.Error("nothing is contradicted")
			}
		})
	}
}
