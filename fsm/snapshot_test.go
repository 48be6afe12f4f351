package fsm_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func markSnapshot(ha *machinetest.Harness, index uint64) fsm.SnapshotMarker {
	ha.T.Helper()
	m := fsm.SnapshotMarker{Index: index, Term: 1, ConfigurationIndex: 1, Configuration: []byte("conf")}
	if err := ha.Machine.MarkSnapshot(ha.T.Context(), m); err != nil {
		ha.T.Fatal(err)
	}
	return m
}

func copyDatabase(ha *machinetest.Harness) (path string) {
	ha.T.Helper()
	path = filepath.Join(ha.T.TempDir(), "copy.db")
	size, err := ha.Machine.CopyDatabaseTo(ha.T.Context(), path)
	if err != nil {
		ha.T.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Size() != size || size == 0 {
		ha.T.Fatalf("CopyDatabaseTo returned size %d, but Stat returned %v, %v", size, info, err)
	}
	return path
}

func TestMarkSnapshot(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	if _, ok := h.Machine.LatestSnapshotMarker(); ok {
		t.Error("a new database has a snapshot marker")
	}
	h.MustApply(machinetest.SubmitCommand(nil))
	synced := h.Machine.SyncedIndex()
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Flush()
	if h.Machine.SyncedIndex() != synced {
		t.Error("a flush without fsync advanced SyncedIndex")
	}
	h.Machine.StoreConfiguration(2, []byte("newer"))
	markSnapshot(h, 5) // mark an index beyond the applied index, as happens after a Raft barrier
	h.LastIndex = 5
	for range 2 {
		m, ok := h.Machine.LatestSnapshotMarker()
		if !ok || m.Index != 5 || m.Term != 1 || m.ConfigurationIndex != 1 || string(m.Configuration) != "conf" {
			t.Errorf("LatestSnapshotMarker = %+v, %v; want index 5", m, ok)
		}
		if index, term := h.Machine.AppliedPosition(); index != 5 || term != 1 {
			t.Errorf("got applied index %d and term %d, want 5 and 1", index, term)
		}
		if h.Machine.SyncedIndex() != 5 {
			t.Errorf("got synced index %d, want 5", h.Machine.SyncedIndex())
		}
		if i, conf := h.Machine.Configuration(); i != 2 || string(conf) != "newer" {
			t.Errorf("got configuration %d %q, want 2 \"newer\"", i, conf)
		}
		h.Reopen()
	}
	if err := h.Machine.MarkSnapshot(t.Context(), fsm.SnapshotMarker{Index: 4}); err == nil {
		t.Error("MarkSnapshot accepted an older marker")
	}
	if err := h.Machine.WaitApplied(t.Context(), 5); err != nil {
		t.Error(err)
	}
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Machine.StoreConfiguration(1, []byte("old")) // ignored because it is older
	if i, _ := h.Machine.Configuration(); i != 2 {
		t.Errorf("got configuration index %d, want 2", i)
	}
}

func TestCopyAndInstall(t *testing.T) {
	t.Parallel()
	leader := machinetest.New(t, fsm.Config{})
	work := func(n int) {
		for range n {
			id := leader.MustApply(machinetest.SubmitCommand(nil)).Job
			leader.Dispatch(id)
			leader.FinishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
		}
	}
	work(20)
	marker := markSnapshot(leader, leader.LastIndex)
	work(20) // complete more jobs, so that the database copy includes rows written after the snapshot marker
	leader.MustApply(machinetest.IdempotentSubmit("k", "h"))
	leader.ApplyItems(command.Item{Request: command.NewIdempotentRequest("r"), Command: machinetest.SubmitCommand(nil)})
	leader.Flush()
	path := copyDatabase(leader)
	work(5)
	want := leader.VerifyAndHash()

	follower := machinetest.New(t, fsm.Config{})
	follower.Replay(leader.AppliedEntries[:3]) // an existing follower that has fallen behind
	old := follower.Job(1)
	feed := follower.Machine.Feed().Subscribe(follower.Machine.Feed().LastEvent())
	got, err := follower.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{})
	if err != nil {
		t.Fatal(err)
	}
	if got.Index != marker.Index || got.Term != 1 || !bytes.Equal(got.Configuration, marker.Configuration) {
		t.Errorf("marker %+v", got)
	}
	if j := follower.Job(1); old.State != job.Completed || j.State != job.Completed {
		t.Errorf("job 1 is %s and was %s before the install, want completed for both", j.State, old.State)
	}
	applied, _ := follower.Machine.AppliedPosition()
	if applied <= marker.Index {
		t.Errorf("got applied index %d, want more than the marker's %d", applied, marker.Index)
	}
	if id, conf := follower.Machine.Configuration(); id != 1 || string(conf) != "conf" {
		t.Errorf("got configuration %d %q, want 1 \"conf\"", id, conf)
	}
	// Replay the log from the marker. Entries that the snapshot already contains are skipped.
	follower.Replay(leader.AppliedEntries[marker.Index : len(leader.AppliedEntries)-1])
	if _, err := follower.Machine.Apply(leader.AppliedEntries[len(leader.AppliedEntries)-1:]); err != nil {
		t.Fatal(err)
	}
	if got := follower.StateHashAt(leader.LastIndex); !bytes.Equal(got, want) {
		t.Errorf("got hash %x, want %x", got, want)
	}
	// A subscription created before the snapshot was installed continues without a gap.
	var seen []job.EventID
	for len(seen) == 0 || seen[len(seen)-1].Less(leader.Machine.Feed().LastEvent()) {
		events, err := feed.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			seen = append(seen, e.ID)
		}
	}
	all := leader.Machine.Feed().Subscribe(job.EventID{Index: 3})
	for i := 0; i < len(seen); {
		events, err := all.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			if i < len(seen) && seen[i] != e.ID {
				t.Fatalf("event %d is %s, want %s", i, seen[i], e.ID)
			}
			i++
		}
	}
	follower.Reopen()
	if index, _ := follower.Machine.AppliedPosition(); index != leader.LastIndex {
		t.Errorf("got applied index %d after a restart, want the leader's last index", index)
	}
	entries, err := os.ReadDir(follower.Config.Dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if !slices.Equal(names, []string{"CURRENT", "gen-2"}) {
		t.Errorf("the data directory contains %q, want CURRENT and gen-2", names)
	}
}

func TestInstallRejectsBadFiles(t *testing.T) {
	t.Parallel()
	leader := machinetest.New(t, fsm.Config{})
	leader.MustApply(machinetest.SubmitCommand(nil))
	unmarked := copyDatabase(leader)
	markSnapshot(leader, 1)
	old := copyDatabase(leader)
	leader.MustApply(machinetest.SubmitCommand(nil))
	leader.MustApply(machinetest.SubmitCommand(nil))
	markSnapshot(leader, 3)
	good := copyDatabase(leader)
	variant := func(t *testing.T, change string) string {
		path := filepath.Join(t.TempDir(), "variant.db")
		content, err := os.ReadFile(good)
		if err != nil {
			t.Fatal(err)
		}
		machinetest.WriteFile(t, path, string(content))
		if change != "" {
			machinetest.ExecSQLOnFile(t, path, change)
		}
		return path
	}
	tests := []struct {
		name string
		path func(t *testing.T) string
		code string
	}{
		{"no marker", func(*testing.T) string { return unmarked }, "snapshot_unmarked"},
		{"older than the local state", func(*testing.T) string { return old }, "snapshot_older"},
		{"applied index below the marker", func(t *testing.T) string { return variant(t, "UPDATE meta SET marker_index = 9") }, "snapshot_behind"},
		{"a newer schema", func(t *testing.T) string { return variant(t, "PRAGMA user_version = 50") }, "schema_too_new"},
		{"another program's database", func(t *testing.T) string { return variant(t, "PRAGMA application_id = 1") }, "database_foreign"},
		{"truncated", func(t *testing.T) string {
			path := variant(t, "")
			if err := os.Truncate(path, 20000); err != nil {
				t.Fatal(err)
			}
			return path
		}, "database_damaged"},
		{"not a database", func(t *testing.T) string {
			path := filepath.Join(t.TempDir(), "x")
			machinetest.WriteFile(t, path, "hello hello hello hello")
			return path
		}, "database_damaged"},
		{"empty", func(t *testing.T) string {
			path := filepath.Join(t.TempDir(), "x")
			machinetest.WriteFile(t, path, "")
			return path
		}, "database_foreign"},
	}
	h := machinetest.New(t, fsm.Config{})
	h.Replay(leader.AppliedEntries[:2])
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := h.Machine.InstallSnapshot(t.Context(), tt.path(t), fsm.SnapshotMarker{})
			machinetest.WantCode(t, err, tt.code)
			if index, _ := h.Machine.AppliedPosition(); index != 2 {
				t.Errorf("got applied index %d, want 2", index)
			}
			if _, err := h.Machine.Job(t.Context(), 2); err != nil {
				t.Error(err)
			}
		})
	}
	h.Reopen()
	if _, err := h.Machine.InstallSnapshot(t.Context(), filepath.Join(t.TempDir(), "none"), fsm.SnapshotMarker{}); err == nil {
		t.Error("InstallSnapshot returned no error for a missing file")
	}
	if _, err := h.Machine.InstallSnapshot(t.Context(), good, fsm.SnapshotMarker{}); err != nil {
		t.Error(err)
	}
	if index, _ := h.Machine.AppliedPosition(); index != 3 {
		t.Errorf("got applied index %d, want 3", index)
	}
}

// TestInstallSnapshotWithDamagedIndex installs a database with an index that is missing rows.
// Queries that use the index must be correct afterward.
func TestInstallSnapshotWithDamagedIndex(t *testing.T) {
	t.Parallel()
	leader := machinetest.New(t, fsm.Config{})
	leader.MustApply(machinetest.SubmitCommand(nil))
	markSnapshot(leader, 1)
	path := copyDatabase(leader)
	for _, change := range []string{
		`PRAGMA writable_schema = on; UPDATE sqlite_schema SET sql = replace(sql, 'state = 2', 'state = 1') WHERE name = 'jobs_ready'`,
		`REINDEX jobs_ready`,
		`PRAGMA writable_schema = on; UPDATE sqlite_schema SET sql = replace(sql, 'state = 1', 'state = 2') WHERE name = 'jobs_ready'`,
	} {
		machinetest.ExecSQLOnFile(t, path, change)
	}
	h := machinetest.New(t, fsm.Config{})
	if _, err := h.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{}); err != nil {
		t.Fatal(err)
	}
	if jobs, err := h.Machine.Query().ReadyJobs(t.Context(), query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 10); err != nil || len(jobs) != 1 {
		t.Errorf("ReadyJobs = %v, %v; want 1 job", jobs, err)
	}
}

func TestInstallInterrupted(t *testing.T) {
	t.Parallel()
	t.Run("before CURRENT was renamed", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		if err := os.Mkdir(filepath.Join(dir, "gen-2"), 0o700); err != nil {
			t.Fatal(err)
		}
		machinetest.WriteFile(t, filepath.Join(dir, "gen-2", database.FileName), "half a file")
		machinetest.WriteFile(t, filepath.Join(dir, "CURRENT.new"), "gen-")
		h := machinetest.New(t, fsm.Config{Dir: dir})
		h.Job(1)
		if _, err := os.Stat(filepath.Join(dir, "gen-2")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("gen-2 was not deleted: %v", err)
		}
	})
	t.Run("after CURRENT was renamed", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		if err := os.CopyFS(filepath.Join(dir, "gen-2"), os.DirFS(filepath.Join(dir, "gen-1"))); err != nil {
			t.Fatal(err)
		}
		machinetest.WriteFile(t, filepath.Join(dir, database.CurrentFileName), "gen-2\n")
		h := machinetest.New(t, fsm.Config{Dir: dir})
		h.Job(1)
		if _, err := os.Stat(filepath.Join(dir, "gen-1")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("gen-1 was not deleted: %v", err)
		}
	})
}

// TestCopyWhileWriting checks that a copy is consistent even while entries are being applied and
// flushed.
func TestCopyWhileWriting(t *testing.T) {
	t.Parallel()
	b := machinetest.New(t, fsm.Config{FlushInterval: 1})
	markSnapshot(b, 1)
	b.LastIndex = 1
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond): // keeps the database small
				b.Apply(machinetest.SubmitCommand(nil), machinetest.SubmitCommand(nil))
			}
		}
	}()
	for range testenv.NormalOrLong(2, 5) { // each copy is larger than the last
		path := copyDatabase(b)
		f := machinetest.New(t, fsm.Config{})
		if _, err := f.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{}); err != nil {
			t.Fatal(err)
		}
		applied, _ := f.Machine.AppliedPosition()
		if n, _, err := f.Machine.Query().CountJobsWithin(t.Context(), model.JobFilter{Types: []string{"email.send"}}, 0); err != nil || uint64(n) != 2*(applied-1) {
			t.Errorf("inconsistent copy: applied index %d with %d jobs, error %v", applied, n, err)
		}
		if q, _ := f.Machine.Queue("default"); uint64(q.CountsByState[job.Pending]) != 2*(applied-1) {
			t.Errorf("inconsistent copy: applied index %d with a queue count of %d", applied, q.CountsByState[job.Pending])
		}
		f.Close()
	}
	close(stop)
	<-done
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	path := filepath.Join(t.TempDir(), "cancelled")
	if _, err := b.Machine.CopyDatabaseTo(ctx, path); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled copy: got error %v, want context.Canceled", err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the cancelled copy left a file (Stat error: %v)", err)
	}
}

func TestClose(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(machinetest.SubmitCommand(nil))
	m := h.Machine
	h.Close()
	if err := m.Close(); err != nil {
		t.Errorf("second Close: %v", err)
	}
	if _, err := m.Job(t.Context(), 12); !errors.Is(err, job.ErrClosed) {
		t.Errorf("Job: got error %v, want ErrClosed", err)
	}
	if _, _, err := m.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{}, 0, 10); !errors.Is(err, job.ErrClosed) {
		t.Errorf("ListJobs: got error %v, want ErrClosed", err)
	}
	if err := m.WaitApplied(t.Context(), 100); !errors.Is(err, job.ErrClosed) {
		t.Errorf("WaitApplied: got error %v, want ErrClosed", err)
	}
	if _, err := m.Feed().Subscribe(m.Feed().LastEvent()).Next(t.Context()); !errors.Is(err, job.ErrClosed) {
		t.Errorf("Next: got error %v, want ErrClosed", err)
	}
	if _, err := m.Apply([]fsm.Entry{{Index: 100}}); !errors.Is(err, job.ErrClosed) {
		t.Errorf("Apply: got error %v, want ErrClosed", err)
	}
	if err := m.Flush(t.Context()); !errors.Is(err, job.ErrClosed) {
		t.Errorf("Flush: got error %v, want ErrClosed", err)
	}
	if _, err := m.InstallSnapshot(t.Context(), "x", fsm.SnapshotMarker{}); !errors.Is(err, job.ErrClosed) {
		t.Errorf("InstallSnapshot: got error %v, want ErrClosed", err)
	}
	if _, err := m.CopyDatabaseTo(t.Context(), filepath.Join(t.TempDir(), "x")); !errors.Is(err, job.ErrClosed) {
		t.Errorf("CopyDatabaseTo: got error %v, want ErrClosed", err)
	}
}

// TestInstallThatCannotBeOpenedChangesNothing installs a damaged snapshot. The install must fail
// and leave the current database in use, unchanged.
func TestInstallThatCannotBeOpenedChangesNothing(t *testing.T) {
	t.Parallel()
	leader := machinetest.New(t, fsm.Config{})
	leader.MustApply(&command.SetAgent{Agent: model.Agent{ID: "a", Session: "s"}})
	leader.MustApply(machinetest.SubmitCommand(nil))
	markSnapshot(leader, leader.LastIndex)
	received := copyDatabase(leader)
	flipBit(t, received, "agents")

	h := machinetest.New(t, fsm.Config{})
	first := h.MustApply(machinetest.SubmitCommand(nil)).Job
	want := logicalRows(h)
	if _, err := h.Machine.InstallSnapshot(t.Context(), received, fsm.SnapshotMarker{}); !database.IsMissingOrDamaged(err) {
		t.Fatalf("InstallSnapshot: got error %v, want a corruption error", err)
	}
	if got := logicalRows(h); !slices.Equal(got, want) {
		t.Error("the failed install changed the rows")
	}
	if next := h.MustApply(machinetest.SubmitCommand(nil)).Job; next != first+1 {
		t.Errorf("got job ID %d, want the next ID in the original sequence", next)
	}
	h.Reopen()
	if h.Job(first).State != job.Pending {
		t.Error("the original job is no longer pending")
	}
	if left, err := filepath.Glob(filepath.Join(h.Config.Dir, database.GenerationPrefix+"*")); err != nil || len(left) != 1 {
		t.Errorf("got generations %q, %v; want 1", left, err)
	}
}
