package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"
)

func TestSnapshotIsCopiedOnlyOnDemand(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "no copy is made for a node that is away, one when it is back", func(t *testing.T) {
		w := newMemCluster(t, 3, func(cfg *Config) {
			cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
		})
		w.submitJob("0")
		offline := withoutID([]string{"n1", "n2", "n3"}, w.awaitLeader().cfg.ID)[0]
		if err := w.stop(offline); err != nil {
			t.Fatal(err)
		}
		for _, p := range numberedPayloads(1, 200) {
			w.submitJob(p)
		}
		here := withoutID([]string{"n1", "n2", "n3"}, offline)
		w.awaitConvergence(here...)
		for _, id := range here {
			n := w.runningNode(id)
			n.machine.Flush()
			if err := n.takeSnapshot(n.raft.Load()); err != nil {
				t.Fatal(err)
			}
			if st := n.Status(); st.FirstLogIndex < 100 {
				t.Fatalf("the log of %s still starts at %d", id, st.FirstLogIndex)
			}
		}
		for i := range 60 {
			w.submitJob(numberedPayloads(300+i, 300+i)[0])
			time.Sleep(time.Second)
		}
		if c := w.countSnapshotCopies(here...); c != 0 {
			t.Errorf("%d copies were made for nobody", c)
		}
		w.start(offline)
		w.awaitConvergence(offline)
		if c := w.countSnapshotCopies(here...); c != 1 {
			t.Errorf("%d copies were made", c)
		}
		// And it joins in again for good.
		w.submitJob("400")
		w.awaitConvergence(offline)
	})

	runSynctestCase(t, "a node gets on that has installed one and ended before it could say so", func(t *testing.T) {
		var armed atomic.Pointer[string]
		w := newMemCluster(t, 3, func(cfg *Config) {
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
		w.submitJob("0")
		offline := withoutID([]string{"n1", "n2", "n3"}, w.awaitLeader().cfg.ID)[0]
		if err := w.stop(offline); err != nil {
			t.Fatal(err)
		}
		for _, p := range numberedPayloads(1, 200) {
			w.submitJob(p)
		}
		here := withoutID([]string{"n1", "n2", "n3"}, offline)
		w.awaitConvergence(here...)
		for _, id := range here {
			n := w.runningNode(id)
			n.machine.Flush()
			if err := n.takeSnapshot(n.raft.Load()); err != nil {
				t.Fatal(err)
			}
		}
		armed.Store(&offline)
		w.start(offline)
		w.await("the end of the node", func() bool { return armed.Load() == nil })
		if err := w.stop(offline); err == nil {
			t.Fatal("the node was not killed")
		}
		w.submitJob("300")
		w.start(offline)
		w.awaitConvergence(offline)
	})

	runSynctestCase(t, "a new node gets one", func(t *testing.T) {
		w := newMemCluster(t, 1, func(cfg *Config) {
			cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
		})
		for _, p := range numberedPayloads(1, 200) {
			w.submitJob(p)
		}
		n := w.runningNode("n1")
		n.machine.Flush()
		if err := n.takeSnapshot(n.raft.Load()); err != nil {
			t.Fatal(err)
		}
		w.addNode("n2", nil)
		w.start("n2")
		w.awaitVoters("n1", "n2")
		w.awaitConvergence("n2")
		if c := w.countSnapshotCopies("n1"); c != 1 {
			t.Errorf("%d copies were made", c)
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
