package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestSwappedDatabase replaces the database file of a killed node, both with and without the old
// SQLite write-ahead log. A cluster member must recover the correct state, and a standalone node
// must fail to start.
func TestSwappedDatabase(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		for _, swap := range []string{"an older copy of itself", "a copy of another node", "a backup"} {
			for _, log := range []string{"with the old WAL", "without a WAL"} {
				if nodes == 1 && swap == "a copy of another node" {
					continue
				}
				if nodes == 3 && log == "without a WAL" && !testenv.IsLongRun() {
					continue
				}
				t.Run(fmt.Sprintf("%d nodes/%s/%s", nodes, swap, log), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { testSwappedDatabase(t, nodes, swap, log == "with the old WAL") })
				})
			}
		}
	}
}

func testSwappedDatabase(t *testing.T, nodes int, swap string, log bool) {
	c := newDBCluster(t, nodes, 0, nil)
	var ids []job.ID
	for i := range 10 {
		ids = append(ids, c.submitJob(t, 0, fmt.Sprint(i)))
	}
	l := c.awaitLeaderIndex(t)
	i := (l + nodes - 1) % nodes // a follower, if there is one
	file := func(dir string) string { return filepath.Join(dir, "db", "gen-1", "state.db") }
	c.stop(t, i)
	older, err := os.ReadFile(file(c.dataDirs[i]))
	mustSucceed(t, err)
	c.start(t, i)
	for _, id := range ids[:5] { // modify existing rows
		_, err := c.node(i).Propose(t.Context(), command.Item{Command: &command.Cancel{Job: id}})
		mustSucceed(t, err)
	}
	c.stop(t, i) // resets SQLite's write-ahead log
	c.start(t, i)
	ids = append(ids, c.submitJob(t, i, "60"))
	mustSucceed(t, c.node(i).machine.Flush(t.Context()))
	backup := filepath.Join(t.TempDir(), "backup.db")
	_, err = c.node(i).Backup(t.Context(), backup)
	mustSucceed(t, err)
	synctest.Wait() // no file may change during the copy
	dir := copyDirAsAfterCrash(t, c.dataDirs[i])
	c.stop(t, i)
	c.dataDirs[i] = dir
	if info, err := os.Stat(file(dir) + "-wal"); err != nil || info.Size() == 0 {
		t.Fatalf("the database's write-ahead log is missing or empty: %v", err)
	}
	switch swap {
	case "an older copy of itself":
		mustSucceed(t, os.WriteFile(file(dir), older, 0o600))
	case "a copy of another node":
		other := (i + 1) % nodes
		c.stop(t, other)
		b, err := os.ReadFile(file(c.dataDirs[other]))
		mustSucceed(t, err)
		mustSucceed(t, os.WriteFile(file(dir), b, 0o600))
		c.start(t, other)
	case "a backup":
		b, err := os.ReadFile(backup)
		mustSucceed(t, err)
		mustSucceed(t, os.WriteFile(file(dir), b, 0o600))
	}
	if !log {
		mustSucceed(t, os.Remove(file(dir)+"-wal"))
	}
	if nodes == 1 {
		if err := singleNodeStartError(t, dir); err == nil || !strings.Contains(err.Error(), "`orrery ") {
			t.Errorf("got %v, want an error that advises an orrery command", err)
		}
		return
	}
	c.start(t, i)
	ids = append(ids, c.submitJob(t, i, "61"))
	c.verifyReplicasEqual(t)
	for k, id := range ids {
		j, err := c.node(i).machine.Job(t.Context(), id)
		mustSucceed(t, err)
		if (j.State == job.Cancelled) != (k < 5) {
			t.Fatalf("job %d is in unexpected state %s", id, j.State)
		}
	}
}

// singleNodeStartError returns the error from opening a standalone node on the data directory dir.
func singleNodeStartError(t *testing.T, dir string) error {
	t.Helper()
	m, err := OpenOrQuarantineMachine(t.Context(), fsm.Config{Dir: filepath.Join(dir, "db")}, filepath.Join(dir, "raft"), "n1", true)
	if err != nil {
		return err
	}
	defer m.Close()
	n, err := New(Config{ID: "n1", LogDir: filepath.Join(dir, "raft"), Machine: m})
	if err == nil {
		n.Close()
	}
	return err
}
