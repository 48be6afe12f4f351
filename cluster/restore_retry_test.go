package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
)

// newClusterWithRestoreHook starts three voters and prepares a fourth node. The leader calls hook once, just
// before it passes the first backup to Raft.
func newClusterWithRestoreHook(t *testing.T, hook func(c *dbCluster, leader int)) (c *dbCluster) {
	t.Helper()
	var called atomic.Bool
	c = newDBCluster(t, 3, 1, func(i int, cfg *Config) {
		cfg.failpoint = func(step string) error {
			if step == "restore" && !called.Swap(true) {
				hook(c, i)
			}
			return nil
		}
	})
	return c
}

// assertRestoreRejected checks that err has the given code and contains the given text in its
// message or hint. It also checks that every running node still has the given jobs.
func (c *dbCluster) assertRestoreRejected(t *testing.T, err error, code, text string, jobs []job.ID) {
	t.Helper()
	if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != code || !strings.Contains(e.Message+"; "+e.Hint, text) {
		t.Fatalf("got %#v, want the code %s and the text %q", err, code, text)
	}
	c.verifyReplicasEqual(t)
	for _, id := range jobs {
		_, err := c.node(0).machine.Job(t.Context(), id)
		mustSucceed(t, err)
	}
}

func TestRestoreRetriedAfterMembershipChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var change raft.IndexFuture
		c := newClusterWithRestoreHook(t, func(c *dbCluster, leader int) {
			c.setRaftIsolated(leader, true) // isolate the leader so that the membership change cannot commit
			change = c.node(leader).raft.Load().AddNonvoter(dbNodeID(3), raft.ServerAddress(dbNodeID(3)), 0, 0)
		})
		path, before, after := backUpBetweenSubmissions(t, c)
		c.start(t, 3)
		leader := c.awaitLeaderIndex(t)
		_, err := c.node(leader).Restore(t.Context(), path, RestoreOptions{})
		c.setRaftIsolated(leader, false)
		mustSucceed(t, change.Error())
		time.Sleep(3 * time.Second)
		c.assertRestoreRejected(t, err, "restore_unavailable", "try again in a few seconds", after)

		_, err = c.node(leader).Restore(t.Context(), path, RestoreOptions{})
		mustSucceed(t, err)
		c.submitJob(t, leader, "0")
		c.assertRestored(t, before, after)
	})
}

func TestRestoreRetriedAfterLeaderChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClusterWithRestoreHook(t, func(c *dbCluster, leader int) {
			if err := c.node(leader).raft.Load().LeadershipTransfer().Error(); err != nil {
				t.Error(err)
			}
			c.awaitLeaderIndex(t, leader)
		})
		path, before, after := backUpBetweenSubmissions(t, c)
		content, err := os.ReadFile(path)
		mustSucceed(t, err)
		old := c.awaitLeaderIndex(t)
		// Like the HTTP handler, upload stores the backup in a file that Restore is allowed to move
		// or modify.
		upload := func() error {
			file := filepath.Join(t.TempDir(), "upload.db")
			mustSucceed(t, os.WriteFile(file, content, 0o600))
			_, err := c.node(old).Restore(t.Context(), file, RestoreOptions{MayMoveFile: true})
			return err
		}
		c.assertRestoreRejected(t, upload(), "restore_interrupted", "the backup was not restored because the leader changed; try again", after)

		mustSucceed(t, upload())
		c.submitJob(t, old, "0")
		c.assertRestored(t, before, after)
	})
}

// errHookContext calls a function whenever Err is called.
type errHookContext struct {
	context.Context //nolint:containedctx // it is a context
	hook            func()
}

func (c errHookContext) Err() error {
	c.hook()
	return c.Context.Err()
}

// TestRestoreRetriedAfterRaisingOpenFileLimit cannot run in parallel with other tests, because it
// lowers the open file limit for the whole process.
func TestRestoreRetriedAfterRaisingOpenFileLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		path, before, after := backUpBetweenSubmissions(t, c)
		var limit syscall.Rlimit
		mustSucceed(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
		synctest.Wait() // let the nodes go idle, so that they open no files while the limit is lowered

		// Make SQLite run out of file descriptors. The hook lowers the limit when Restore first
		// calls ctx.Err. By then, Restore has already opened the backup and is hashing it. SQLite
		// is the next to open a file, so SQLite gets the error.
		ctx := errHookContext{t.Context(), sync.OnceFunc(func() {
			mustSucceed(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}))
		})}
		_, err := c.node(0).Restore(ctx, path, RestoreOptions{})
		mustSucceed(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
		c.assertRestoreRejected(t, err, "backup_unreadable", "the open file limit, then try again", after)

		_, err = c.node(0).Restore(t.Context(), path, RestoreOptions{})
		mustSucceed(t, err)
		c.submitJob(t, 0, "0")
		c.assertRestored(t, before, after)
	})
}
