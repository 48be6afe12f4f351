package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/overload/disk"
)

func TestSnapshotWithoutDiskSpace(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "the leader backs off and both nodes report the cause", func(t *testing.T) {
		var reserve atomic.Int64
		c := newMemCluster(t, 3, func(cfg *Config) {
			cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 1, 1<<40, time.Hour
			cfg.DiskReserveBytes = reserve.Load
		})
		c.submitJob("0")
		all := []string{"n1", "n2", "n3"}
		offline := withoutID([]string{"n1", "n2", "n3"}, c.awaitLeader().cfg.ID)[0]
		mustSucceed(t, c.stop(offline))
		for _, p := range numberedPayloads(1, 20) {
			c.submitJob(p)
		}
		leader := c.awaitLeader()
		leader.machine.Flush()
		mustSucceed(t, leader.takeSnapshot(leader.raft.Load()))

		failCopies := func(err error) {
			leader.machine.Mu.Lock()
			defer leader.machine.Mu.Unlock()
			leader.machine.CopyErr = err
		}
		failCopies(&disk.CopySpaceError{FreeBytes: 30 << 20, WriteBytes: 100 << 20, MinFreeBytes: 16 << 20})
		c.start(offline)
		time.Sleep(20 * time.Second)
		if n := c.countSnapshotCopies(leader.cfg.ID); n < 2 || n > 5 {
			t.Errorf("the leader tried to copy the database %d times in 20 seconds, want 2 to 5", n)
		}
		if got := leader.statusReport().DiskProblem; !strings.Contains(got, "(30 MiB free, 116 MiB needed); add disk space") {
			t.Errorf("the leader's DiskProblem is %q, want the free and required space", got)
		}

		reserve.Store(1 << 60)
		failCopies(nil)
		time.Sleep(10 * time.Second)
		if got := c.runningNode(offline).statusReport().DiskProblem; !strings.Contains(got, "this node cannot catch up") {
			t.Errorf("the follower's DiskProblem is %q, want a message that it cannot catch up", got)
		}

		reserve.Store(0)
		time.Sleep(15 * time.Second)
		c.awaitConvergence(offline)
		for _, id := range all {
			if got := c.runningNode(id).statusReport().DiskProblem; got != "" {
				t.Errorf("%s still reports %q", id, got)
			}
		}
	})
}
