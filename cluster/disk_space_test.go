package cluster

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/internal/disk"
)

func TestDiskLevelFollowsTheMajority(t *testing.T) {
	t.Parallel()
	inBubble(t, "three nodes", func(t *testing.T) {
		var levels sync.Map
		w := newMemCluster(t, 3, func(cfg *Config) {
			id := cfg.ID
			cfg.DiskLevel = func() disk.Level {
				level, _ := levels.LoadOrStore(id, disk.OK)
				return level.(disk.Level)
			}
		})
		w.record("1")
		leader := w.leader()
		followers := remove([]string{"n1", "n2", "n3"}, leader.cfg.ID)
		expect := func(when string, want disk.Level) {
			t.Helper()
			time.Sleep(3 * time.Second)
			_, err := leader.Propose(t.Context(), submit(when))
			if got := leader.DiskLevel(); got != want || errors.Is(err, errDiskLow) != (want != disk.OK) {
				t.Errorf("%s: the level is %d and a submission returned %v, want level %d", when, got, err, want)
			}
			if _, err := leader.Propose(t.Context(), command.Item{Command: &command.Cancel{Job: 1}}); err != nil {
				t.Errorf("%s: a cancellation returned %v", when, err)
			}
		}
		levels.Store(followers[0], disk.Critical)
		expect("one node is full", disk.OK)
		levels.Store(leader.cfg.ID, disk.Low)
		expect("two nodes are short of space", disk.Low)
		levels.Store(leader.cfg.ID, disk.OK)
		expect("the leader has space again", disk.OK)
		if err := w.stop(followers[1]); err != nil {
			t.Fatal(err)
		}
		expect("the full node is needed for the quorum", disk.Critical)
	})
}
