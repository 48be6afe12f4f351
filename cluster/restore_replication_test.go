package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/disk"
)

func TestRestoreWithoutDiskSpace(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "the leader rejects the restore", func(t *testing.T) {
		var full atomic.Int32 // 1 + the index of the node with a full disk, or 0 for none
		c := newDBCluster(t, 3, 0, func(i int, cfg *Config) {
			cfg.measureDiskFree = func(dir string) (int64, error) {
				if int(full.Load()) == i+1 {
					return 20 << 20, nil
				}
				return disk.FreeBytes(dir)
			}
			cfg.DiskLevel = func() disk.SpaceLevel {
				if int(full.Load()) == i+1 {
					return disk.Low
				}
				return disk.OK
			}
		})
		path, before, after := backUpBetweenSubmissions(t, c)
		l := c.awaitLeaderIndex(t)
		other := (l + 1) % 3
		full.Store(int32(other + 1))
		time.Sleep(time.Second) // wait until the node has reported its disk space to the leader
		_, err := c.node(l).Restore(t.Context(), path, RestoreOptions{})
		if job.KindOf(err) != job.Unavailable || !strings.Contains(err.Error(), string(dbNodeID(other))+" (20 MiB free)") {
			t.Errorf("Restore returned %v, want an error that names the node with the full disk", err)
		}
		members, err := c.node(l).Members(t.Context())
		if i := slices.IndexFunc(members, func(m api.Member) bool { return m.State == api.MemberDegraded }); err != nil || i < 0 || members[i].ID != string(dbNodeID(other)) {
			t.Errorf("Members = %+v, %v; want the node with the full disk to be degraded", members, err)
		}
		for _, id := range append(before, after...) {
			if _, err := c.node(l).machine.Job(t.Context(), id); err != nil {
				t.Errorf("job %d: %v", id, err)
			}
		}
		full.Store(0)
		time.Sleep(time.Second)
		if _, err := c.node(l).Restore(t.Context(), path, RestoreOptions{}); err != nil {
			t.Error(err)
		}
		c.assertRestored(t, before, after)
	})

	runSynctestCase(t, "the restore is abandoned if no follower can install it", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		path, before, after := backUpBetweenSubmissions(t, c)
		l := c.awaitLeaderIndex(t)
		dir := func(i int) string { return filepath.Join(c.dataDirs[i], "raft", "snapshots") }
		for i := range c.nodes {
			if i != l {
				mustSucceed(t, os.Remove(dir(i))) // makes receiving a snapshot fail
			}
		}
		old := c.node(l)
		old.expectRunError = true
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		if _, err := old.Restore(ctx, path, RestoreOptions{}); !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Fatalf("Restore returned %v, want ErrOutcomeUnknown", err)
		}
		select {
		case <-old.done:
		case <-ctx.Done():
			t.Fatal("the leader did not abandon the restore")
		}
		if err := old.stop(); !errors.Is(err, ErrRestartToResync) {
			t.Errorf("Run returned %v, want ErrRestartToResync", err)
		}
		more := c.submitJob(t, c.awaitLeaderIndex(t, l), `"more"`)
		for i := range c.nodes {
			mustSucceed(t, os.MkdirAll(dir(i), 0o700))
		}
		c.start(t, l)
		c.verifyReplicasEqual(t)
		for _, id := range append(append(before, after...), more) {
			if _, err := c.node(l).machine.Job(t.Context(), id); err != nil {
				t.Errorf("job %d: %v", id, err)
			}
		}
	})
}

func TestRestoreRespectsDiskReserveOfEveryNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var reserves [3]atomic.Int64
		c := newDBCluster(t, 3, 0, func(i int, cfg *Config) {
			cfg.measureDiskFree = func(string) (int64, error) { return 64 << 20, nil }
			cfg.DiskReserveBytes = reserves[i].Load
		})
		path, _, _ := backUpBetweenSubmissions(t, c)
		for i := range reserves {
			reserves[i].Store(4 * 64 << 20)
			time.Sleep(time.Second) // wait until the node has reported its disk space to the leader
			_, err := c.node(c.awaitLeaderIndex(t)).Restore(t.Context(), path, RestoreOptions{})
			if err == nil || !strings.Contains(err.Error(), string(dbNodeID(i))+" (64 MiB free)") {
				t.Errorf("node %d has only a quarter of its reserve free, but Restore returned %v", i, err)
			}
			reserves[i].Store(0)
		}
	})
}
