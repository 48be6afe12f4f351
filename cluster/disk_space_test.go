package cluster

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/job"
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

func TestCleanupCommandsCannotFillTheDisk(t *testing.T) {
	t.Parallel()
	inBubble(t, "one node", func(t *testing.T) {
		var level atomic.Int32
		w := newMemCluster(t, 1, func(cfg *Config) {
			cfg.DiskLevel = func() disk.Level { return disk.Level(level.Load()) }
		})
		w.record("1")
		propose := func(c command.Command) error {
			_, err := w.leader().Propose(t.Context(), command.Item{Command: c})
			return err
		}
		setLevel := func(l disk.Level) {
			level.Store(int32(l))
			time.Sleep(time.Second)
		}
		typeRetention := &command.SetType{Name: "t", Spec: job.TypeSpec{Retention: &job.Retention{}}}
		setLevel(disk.Low)
		if err := propose(typeRetention); err != nil {
			t.Errorf("setting a type's retention on a low disk returned %v", err)
		}
		for _, c := range []command.Command{
			&command.SetRetention{Queue: "q"}, &command.SetSettings{}, &command.StartOperation{Action: job.BulkDelete}, typeRetention,
		} {
			setLevel(disk.Critical)
			setLevel(disk.Full)
			accepted := 0
			for accepted <= cleanupAllowance/cleanupOverhead && propose(c) == nil {
				accepted++
			}
			if err := propose(c); accepted < 100 || !errors.Is(err, errCleanupLimit) {
				t.Errorf("%s: %d were accepted, and the next one returned %v", c.Kind(), accepted, err)
			}
			if err := propose(&command.Cancel{Job: 1}); err != nil {
				t.Errorf("a cancellation returned %v", err)
			}
		}
	})
}
