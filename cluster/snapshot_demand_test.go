package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"
)

func TestSnapshotIsCopiedOnlyOnDemand(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "the database is copied only when the offline node returns", func(t *testing.T) {
		cluster := newMemCluster(t, 3, func(cfg *Config) {
			cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
		})
		cluster.submitJob("0")
		offline := withoutID([]string{"n1", "n2", "n3"}, cluster.awaitLeader().cfg.ID)[0]
		if err := cluster.stop(offline); err != nil {
			t.Fatal(err)
		}
		for _, p := range numberedPayloads(1, 20) {
			cluster.submitJob(p)
		}
		here := withoutID([]string{"n1", "n2", "n3"}, offline)
		cluster.awaitConvergence(here...)
		for _, id := range here {
			n := cluster.runningNode(id)
			n.machine.Flush()
			if err := n.takeSnapshot(n.raft.Load()); err != nil {
				t.Fatal(err)
			}
			if st := n.Status(); st.FirstLogIndex < 10 {
				t.Fatalf("the log of %s still starts at %d", id, st.FirstLogIndex)
			}
		}
		for i := range 20 {
			cluster.submitJob(numberedPayloads(300+i, 300+i)[0])
			time.Sleep(time.Second)
		}
		if c := cluster.countSnapshotCopies(here...); c != 0 {
			t.Errorf("the database was copied %d times while the node was offline, want 0", c)
		}
		cluster.start(offline)
		cluster.awaitConvergence(offline)
		if c := cluster.countSnapshotCopies(here...); c != 1 {
			t.Errorf("the database was copied %d times, want 1", c)
		}
		// Normal replication resumes after the snapshot.
		cluster.submitJob("400")
		cluster.awaitConvergence(offline)
	})

	runSynctestCase(t, "a node that crashed before acknowledging a snapshot catches up", func(t *testing.T) {
		var armed atomic.Pointer[string]
		cluster := newMemCluster(t, 3, func(cfg *Config) {
			cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
			id := cfg.ID
			cfg.failpoint = func(step string) error {
				if p := armed.Load(); step != "noted" || p == nil || *p != id {
					return nil
				}
				armed.Store(nil)
				return errors.New("killed")
			}
		})
		cluster.submitJob("0")
		offline := withoutID([]string{"n1", "n2", "n3"}, cluster.awaitLeader().cfg.ID)[0]
		if err := cluster.stop(offline); err != nil {
			t.Fatal(err)
		}
		for _, p := range numberedPayloads(1, 20) {
			cluster.submitJob(p)
		}
		here := withoutID([]string{"n1", "n2", "n3"}, offline)
		cluster.awaitConvergence(here...)
		for _, id := range here {
			n := cluster.runningNode(id)
			n.machine.Flush()
			if err := n.takeSnapshot(n.raft.Load()); err != nil {
				t.Fatal(err)
			}
		}
		armed.Store(&offline)
		cluster.start(offline)
		cluster.await("the node to reach the failpoint", func() bool { return armed.Load() == nil })
		if err := cluster.stop(offline); err == nil {
			t.Fatal("the node was not killed")
		}
		cluster.submitJob("300")
		cluster.start(offline)
		cluster.awaitConvergence(offline)
	})

	runSynctestCase(t, "a new node receives one snapshot", func(t *testing.T) {
		cluster := newMemCluster(t, 1, func(cfg *Config) {
			cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
		})
		for _, p := range numberedPayloads(1, singleNodeTrailingLogs+10) {
			cluster.submitJob(p)
		}
		n := cluster.runningNode("n1")
		n.machine.Flush()
		if err := n.takeSnapshot(n.raft.Load()); err != nil {
			t.Fatal(err)
		}
		cluster.addNode("n2", nil)
		cluster.start("n2")
		cluster.awaitVoters("n1", "n2")
		cluster.awaitConvergence("n2")
		if c := cluster.countSnapshotCopies("n1"); c != 1 {
			t.Errorf("the database was copied %d times, want 1", c)
		}
	})
}

func (mc *memCluster) countSnapshotCopies(ids ...string) (c int) {
	for _, id := range ids {
		m := mc.runningNode(id).machine
		m.Mu.Lock()
		c += m.DatabaseCopyCount
		m.Mu.Unlock()
	}
	return c
}

// The leader repeats the request that follows a snapshot until it is acknowledged. By then, the
// follower's snapshot marker may have moved past the entry that the request builds on.
func TestLostAcknowledgmentAfterSnapshot(t *testing.T) {
	t.Parallel()
	for name, advanceMarker := range map[string]func(*memCluster, string) error{
		"restart": func(cluster *memCluster, id string) error {
			defer cluster.start(id)
			return cluster.stop(id)
		},
		"local snapshot": func(cluster *memCluster, id string) error {
			n := cluster.runningNode(id)
			n.machine.Flush()
			return n.takeSnapshot(n.raft.Load())
		},
	} {
		runSynctestCase(t, name, func(t *testing.T) {
			cluster := newMemCluster(t, 3, func(cfg *Config) {
				cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 10, 1<<40, time.Hour
			})
			cluster.submitJob("0")
			leader := cluster.awaitLeader()
			follower := cluster.otherIDs(leader.cfg.ID)[0]
			if err := cluster.stop(follower); err != nil {
				t.Fatal(err)
			}

			for _, p := range numberedPayloads(1, 30) {
				cluster.submitJob(p)
			}
			leader.machine.Flush()
			if err := leader.takeSnapshot(leader.raft.Load()); err != nil {
				t.Fatal(err)
			}
			cluster.submitJob("100")

			cluster.losesAcks.Store(&follower)
			n := cluster.start(follower)
			cluster.await("the entry after the snapshot", func() bool { return n.logStore.LastPosition() == leader.logStore.LastPosition() })
			cluster.awaitConvergence(follower)
			if err := advanceMarker(cluster, follower); err != nil {
				t.Fatal(err)
			}

			cluster.losesAcks.Store(nil)
			cluster.submitJob("200")
			time.Sleep(time.Minute)
			if got, want := cluster.runningNode(follower).logStore.LastPosition(), leader.logStore.LastPosition(); got != want {
				t.Fatalf("the follower's log ends at %v, want %v", got, want)
			}
			cluster.awaitConvergence(follower)
		})
	}
}
