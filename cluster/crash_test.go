package cluster

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// copyDirAsAfterCrash copies a running node's data directory, to capture the state that a crash at
// this point would leave.
func copyDirAsAfterCrash(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Error(err)
	}
	return to
}

// snapshotInstallFailpoints are the points at which tests kill a node that is installing a
// snapshot:
//   - "received": the file has been received.
//   - "announced": the upcoming installation has been recorded in the log store.
//   - "swapped": the database has been replaced.
//   - "noted": the only remaining step is to delete the old log.
var snapshotInstallFailpoints = []string{"received", "announced", "swapped", "noted"}

func TestCrashDuringSnapshotInstall(t *testing.T) {
	t.Parallel()
	for _, step := range testenv.NormalOrLong([]string{"announced", "swapped"}, snapshotInstallFailpoints) {
		runSynctestCase(t, step, func(t *testing.T) {
			var armed atomic.Int32 // the index of the node to kill, plus 1; zero means no node
			var left atomic.Pointer[string]
			killed := errors.New("killed")
			var c *dbCluster
			c = newDBCluster(t, 3, 0, func(i int, cfg *Config) {
				withShortLog(i, cfg)
				cfg.failpoint = func(at string) error {
					if at != step || int(armed.Load()) != i+1 {
						return nil
					}
					armed.Store(0)
					dir := copyDirAsAfterCrash(t, c.dataDirs[i])
					left.Store(&dir)
					return killed
				}
			})
			var ids []job.ID
			add := func(through, n int) {
				for range n {
					ids = append(ids, c.submitJob(t, through, fmt.Sprint(len(ids))))
				}
			}
			add(0, 3)
			l := c.awaitLeaderIndex(t)
			offline := (l + 1) % 3
			c.stop(t, offline)
			add(l, 15)
			c.compactLogs(t)
			add(l, 5)
			armed.Store(int32(offline + 1))
			c.start(t, offline)
			n := c.node(offline)
			n.expectRunError = true
			<-n.done
			if err := n.stop(); !errors.Is(err, killed) {
				t.Fatalf("Run returned %v, want the injected error", err)
			}
			c.dataDirs[offline] = *left.Load()
			add(l, 5)
			c.start(t, offline)
			c.verifyReplicasEqual(t)
			for _, id := range ids {
				if _, err := c.node(offline).machine.Job(t.Context(), id); err != nil {
					t.Fatalf("job %d: %v", id, err)
				}
			}
			c.stop(t, offline)
			c.start(t, offline)
			if n := c.node(offline).machine.appliedEntryCount.Load(); n > 10 {
				t.Errorf("replayed %d entries, want at most 10", n)
			}
			c.verifyReplicasEqual(t)
		})
	}
}

// TestCrashDuringRestore kills the leader while it restores a backup, before the followers have
// received the snapshot.
func TestCrashDuringRestore(t *testing.T) {
	t.Parallel()
	for _, step := range testenv.NormalOrLong([]string{"received", "noted"}, append([]string{"restore"}, snapshotInstallFailpoints...)) {
		runSynctestCase(t, step, func(t *testing.T) {
			var left atomic.Pointer[string]
			var c *dbCluster
			c = newDBCluster(t, 3, 0, func(i int, cfg *Config) {
				withShortLog(i, cfg)
				cfg.failpoint = func(at string) error {
					if at == step && left.Load() == nil {
						c.setRaftIsolated(i, true)
						dir := copyDirAsAfterCrash(t, c.dataDirs[i])
						left.Store(&dir)
					}
					return nil
				}
			})
			path, before, after := backUpBetweenSubmissions(t, c)
			l := c.awaitLeaderIndex(t)
			if _, err := c.node(l).Restore(t.Context(), path, RestoreOptions{}); !errors.Is(err, job.ErrOutcomeUnknown) {
				t.Fatalf("Restore returned %v, want ErrOutcomeUnknown", err)
			}
			c.stop(t, l)
			c.dataDirs[l] = *left.Load()
			more := c.submitJob(t, c.awaitLeaderIndex(t), `"more"`) // the other nodes never received the restore, and continue with their old state
			c.start(t, l)
			// The restarted node may have completed the restore before it crashed. Its state
			// then conflicts with the new leader's log, and the node stops itself. In that
			// case, start the node again so that it resynchronizes.
			n := c.node(l)
			n.expectRunError = true
			select {
			case <-n.done:
				c.mu.Lock()
				c.nodes[l] = nil
				c.mu.Unlock()
				if err := n.stop(); err == nil {
					t.Error("Run returned nil, want an error")
				}
				c.start(t, l)
			case <-time.After(20 * time.Second):
			}
			c.verifyReplicasEqual(t)
			for _, id := range append(append(before, after...), more) {
				if _, err := c.node(l).machine.Job(t.Context(), id); err != nil {
					t.Fatalf("job %d: %v", id, err)
				}
			}
		})
	}
}

// TestLostDatabase damages the database of one of three nodes in various ways, and checks that the
// node recovers it from the leader.
func TestLostDatabase(t *testing.T) {
	t.Parallel()
	// The name of the database's gen-* directory depends on whether the node has installed a
	// snapshot, so search for the file.
	file := func(t *testing.T, db string) string {
		files, err := filepath.Glob(filepath.Join(db, "gen-*", "state.db"))
		if err != nil || len(files) != 1 {
			t.Fatalf("got database files %v, %v; want one file", files, err)
		}
		return files[0]
	}
	for i, tt := range []struct {
		name  string
		spoil func(t *testing.T, db string)
	}{
		{"removed", func(t *testing.T, db string) { mustSucceed(t, os.RemoveAll(db)) }},
		{"file removed", func(t *testing.T, db string) { mustSucceed(t, os.Remove(file(t, db))) }},
		{"overwritten", func(t *testing.T, db string) {
			mustSucceed(t, os.WriteFile(file(t, db), make([]byte, 100_000), 0o600))
		}},
		{"truncated", func(t *testing.T, db string) { mustSucceed(t, os.Truncate(file(t, db), 9000)) }},
		{"empty", func(t *testing.T, db string) { mustSucceed(t, os.Truncate(file(t, db), 0)) }},
		{"CURRENT removed", func(t *testing.T, db string) { mustSucceed(t, os.Remove(filepath.Join(db, "CURRENT"))) }},
		{"CURRENT overwritten", func(t *testing.T, db string) {
			mustSucceed(t, os.WriteFile(filepath.Join(db, "CURRENT"), []byte("x"), 0o600))
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if i%3 != 0 {
				testenv.RequireLong(t, "the default run tries every third kind of damage")
			}
			synctest.Test(t, func(t *testing.T) {
				c := newDBCluster(t, 3, 0, withShortLog)
				var ids []job.ID
				for i := range 5 {
					ids = append(ids, c.submitJob(t, 0, fmt.Sprint(i)))
				}
				c.compactLogs(t)
				l := c.awaitLeaderIndex(t)
				lost := (l + 1) % 3
				c.stop(t, lost)
				tt.spoil(t, filepath.Join(c.dataDirs[lost], "db"))
				ids = append(ids, c.submitJob(t, l, "5"))
				c.start(t, lost)
				c.verifyReplicasEqual(t)
				for _, id := range ids {
					if _, err := c.node(lost).machine.Job(t.Context(), id); err != nil {
						t.Fatalf("job %d: %v", id, err)
					}
				}
				for !c.node(lost).tryLiftVoteFloor() {
					time.Sleep(time.Second)
				}
				c.stop(t, lost)
				c.start(t, lost)
				c.verifyReplicasEqual(t)
			})
		})
	}

	runSynctestCase(t, "a reader detects a flipped bit in a row", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, withShortLog)
		id := c.submitJob(t, 0, "1")
		c.compactLogs(t)
		l := c.awaitLeaderIndex(t)
		lost := (l + 1) % 3
		c.stop(t, lost)
		flipBitInJobRow(t, filepath.Join(c.dataDirs[lost], "db", "gen-1", "state.db"))
		c.start(t, lost)
		n := c.node(lost)
		_, err := n.machine.Job(t.Context(), id)
		if !database.IsMissingOrDamaged(err) {
			t.Fatalf("reading the job returned %v, want a corruption error", err)
		}
		n.expectRunError = true
		n.ReportCorruption(err)
		n.ReportCorruption(err) // simulate a second reader reporting the same corruption
		if err := n.stop(); !database.IsMissingOrDamaged(err) {
			t.Errorf("Run returned %v, want a corruption error", err)
		}
		if !n.canResync() {
			t.Error("a read that fails during shutdown would report that there is no other node")
		}
		c.start(t, lost)
		c.verifyReplicasEqual(t)
		if _, err := c.node(lost).machine.Job(t.Context(), id); err != nil {
			t.Error(err)
		}
	})

	runSynctestCase(t, "a standalone node fails to start and keeps the damaged file", func(t *testing.T) {
		dir := t.TempDir()
		w := startDBNode(t, dir, nil)
		w.awaitLeadership(t)
		if _, err := w.Propose(t.Context(), validSubmitItem("1")); err != nil {
			t.Fatal(err)
		}
		mustSucceed(t, w.stop())
		file := filepath.Join(dir, "db", "gen-1", "state.db")
		mustSucceed(t, os.WriteFile(file, make([]byte, 100_000), 0o600))
		for _, alone := range []bool{true, false} {
			m, err := OpenOrQuarantineMachine(t.Context(), fsm.Config{Dir: filepath.Join(dir, "db")}, filepath.Join(dir, "raft"), "n1", alone)
			if err == nil {
				mustSucceed(t, m.Close())
				t.Fatal("opening a damaged database succeeded")
			}
			if !database.IsMissingOrDamaged(err) {
				t.Errorf("got %v, want a corruption error", err)
			}
			if _, err := os.Stat(file); err != nil {
				t.Error(err)
			}
		}
	})
}

// flipBitInJobRow flips one bit in the row of job 1. The database must be closed.
func flipBitInJobRow(t *testing.T, file string) {
	t.Helper()
	db, err := sql.Open("sqlite", file)
	mustSucceed(t, err)
	defer db.Close()
	var doc []byte
	mustSucceed(t, db.QueryRowContext(t.Context(), "SELECT doc FROM jobs WHERE id = 1").Scan(&doc))
	doc[len(doc)/2] ^= 4
	_, err = db.ExecContext(t.Context(), "UPDATE jobs SET doc = ? WHERE id = 1", doc)
	mustSucceed(t, err)
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
