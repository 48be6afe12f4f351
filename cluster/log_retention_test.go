package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/overload/disk"
)

// submitAndCompact runs three rounds of submissions, each followed by a compaction on the given nodes.
func (mc *memCluster) submitAndCompact(t *testing.T, firstPayload int, ids ...string) {
	t.Helper()
	for round := range 3 {
		for _, p := range numberedPayloads(firstPayload+10*round, firstPayload+10*round+9) {
			mc.submitJob(p)
		}
		mc.awaitConvergence(ids...)
		for _, id := range ids {
			n := mc.runningNode(id)
			n.machine.Flush()
			if _, err := n.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestAbsentFollowerCatchesUpFromTheLog(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name             string
		limit, laterDisk int64
		wantCopies       int
	}{
		{"with space", 1 << 20, 1 << 20, 0},
		{"over the limit", 100, 1 << 20, 1},
		{"after the disk has filled", 1 << 20, 100, 1},
	} {
		runSynctestCase(t, tt.name, func(t *testing.T) {
			var space atomic.Int64
			space.Store(1 << 20)
			c := newMemCluster(t, 3, func(cfg *Config) {
				cfg.TrailingLogs = 1
				cfg.MaxRetainedLogBytes = tt.limit
				cfg.DiskAllowance = func() disk.WriteAllowance {
					return disk.WriteAllowance{NewWorkBytes: space.Load(), AnyWriteBytes: 1 << 30}
				}
			})
			all := []string{"n1", "n2", "n3"}
			wantNothingRetained := func() {
				t.Helper()
				for _, id := range all {
					if size := c.runningNode(id).logStore.RetainedBytes(); size > 0 {
						t.Errorf("%s retains %d bytes in a healthy cluster", id, size)
					}
				}
			}
			c.submitAndCompact(t, 100, all...)
			wantNothingRetained()

			absent := c.awaitLeader().cfg.ID
			present := withoutID([]string{"n1", "n2", "n3"}, absent)
			if err := c.stop(absent); err != nil {
				t.Fatal(err)
			}
			for i, id := range present {
				c.submitAndCompact(t, 200+100*i, present...)
				if err := c.stop(id); err != nil {
					t.Fatal(err)
				}
				c.start(id)
			}
			c.submitAndCompact(t, 400, present...)
			space.Store(tt.laterDisk)
			time.Sleep(time.Second)
			space.Store(1 << 20)
			c.start(absent)
			c.awaitConvergence(all...)
			if got := c.countSnapshotCopies(present...); got != tt.wantCopies {
				t.Errorf("the database was copied %d times, want %d", got, tt.wantCopies)
			}
			time.Sleep(3 * time.Minute)
			wantNothingRetained()
		})
	}
}
