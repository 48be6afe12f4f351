package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/logstore"
)

// slowStableStore delays each write to the stable store by the duration of two fsyncs, which is
// what a bbolt commit needs.
type slowStableStore struct {
	logstore.Backend
	fsyncDuration time.Duration
}

func (s slowStableStore) Set(key, value []byte) error {
	time.Sleep(2 * s.fsyncDuration)
	return s.Backend.Set(key, value)
}

func (s slowStableStore) SetUint64(key []byte, value uint64) error {
	time.Sleep(2 * s.fsyncDuration)
	return s.Backend.SetUint64(key, value)
}

// A failover takes little more than one election timeout, and a shorter outage causes none.
func TestElectionTiming(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "default timeout", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		var failovers []time.Duration
		for range 9 {
			leader := c.awaitLeader()
			term := leader.raft.Load().CurrentTerm()
			c.setIsolated(leader.cfg.ID, true)
			time.Sleep(500 * time.Millisecond)
			c.setIsolated(leader.cfg.ID, false)
			time.Sleep(3 * time.Second)
			if now := c.awaitLeader().raft.Load().CurrentTerm(); now != term {
				t.Fatalf("a short outage changed the term from %d to %d", term, now)
			}

			start := time.Now()
			c.setIsolated(leader.cfg.ID, true)
			c.awaitLeader(leader.cfg.ID)
			failovers = append(failovers, time.Since(start))
			c.setIsolated(leader.cfg.ID, false)
			time.Sleep(3 * time.Second)
		}
		if slices.Sort(failovers); failovers[len(failovers)/2] > 1700*time.Millisecond {
			t.Errorf("failovers took %v, want a median of at most 1.7s", failovers)
		}
	})
}

func TestElectionOnSlowDisks(t *testing.T) {
	t.Parallel()
	for _, fsync := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond} {
		runSynctestCase(t, fsync.String(), func(t *testing.T) {
			c := newMemCluster(t, 0, nil)
			c.rpcTimeout = 3 * time.Second
			initialVoters := []raft.Server{{ID: "n1", Address: "n1:1"}, {ID: "n2", Address: "n2:1"}, {ID: "n3", Address: "n3:1"}}
			for _, s := range initialVoters {
				c.addNode(string(s.ID), func(cfg *Config) {
					cfg.InitialVoters = initialVoters
					cfg.wrapLogBackend = func(b logstore.Backend) logstore.Backend { return slowStableStore{b, fsync} }
				})
			}
			for _, s := range initialVoters {
				c.start(string(s.ID))
			}
			first := c.awaitLeader().cfg.ID
			c.submitJob("before the failover")
			c.setIsolated(first, true)
			c.awaitLeader(first)
			if warned, want := c.logOutput.Count("--election-timeout") > 0, fsync >= 100*time.Millisecond; warned != want {
				t.Errorf("logged a warning that names the flag: %v, want %v", warned, want)
			}
			// Let pending RPCs expire: the in-memory transport cannot interrupt them at shutdown.
			for _, s := range initialVoters {
				c.setIsolated(string(s.ID), true)
			}
			time.Sleep(c.rpcTimeout)
		})
	}
}
