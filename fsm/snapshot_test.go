package fsm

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
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func (ha *harness) markSnapshot(index uint64) SnapshotMarker {
	ha.t.Helper()
	m := SnapshotMarker{Index: index, Term: 1, ConfigurationIndex: 1, Configuration: []byte("conf")}
	if err := ha.machine.MarkSnapshot(ha.t.Context(), m); err != nil {
		ha.t.Fatal(err)
	}
	return m
}

func (ha *harness) copyDatabase() (path string) {
	ha.t.Helper()
	path = filepath.Join(ha.t.TempDir(), "copy.db")
	size, err := ha.machine.CopyDatabaseTo(ha.t.Context(), path)
	if err != nil {
		ha.t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Size() != size || size == 0 {
		ha.t.Fatalf("CopyDatabaseTo returned size %d, but Stat returned %v, %v", size, info, err)
	}
	return path
}

func (ha *harness) verifyAndHash() []byte {
	ha.t.Helper()
	return ha.stateHashAt(ha.mustApply(&command.VerifyState{}).Index)
}

func (ha *harness) stateHashAt(index uint64) []byte {
	ha.t.Helper()
	sum, err := ha.machine.WaitForStateHash(ha.t.Context(), index)
	if err != nil || len(sum) == 0 {
		ha.t.Fatalf("WaitForStateHash = %x, %v", sum, err)
	}
	if found := ha.machine.Anomalies(index); found.Count > 0 && !ha.allowAnomalies {
		ha.t.Fatalf("anomalies: %+v", found)
	}
	return sum
}

// replay applies log entries from another harness.
func (ha *harness) replay(log []Entry) {
	ha.t.Helper()
	if _, err := ha.machine.Apply(log); err != nil {
		ha.t.Fatal(err)
	}
	if len(log) > 0 {
		ha.lastIndex = log[len(log)-1].Index
	}
}

func TestMarkSnapshot(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	if _, ok := h.machine.LatestSnapshotMarker(); ok {
		t.Error("a new database has a snapshot marker")
	}
	h.mustApply(submitCommand(nil))
	synced := h.machine.SyncedIndex()
	h.mustApply(submitCommand(nil))
	h.flush()
	if h.machine.SyncedIndex() != synced {
		t.Error("a flush without fsync advanced SyncedIndex")
	}
	h.machine.StoreConfiguration(2, []byte("newer"))
	h.markSnapshot(5) // mark an index beyond the applied index, as happens after a Raft barrier
	h.lastIndex = 5
	for range 2 {
		m, ok := h.machine.LatestSnapshotMarker()
		if !ok || m.Index != 5 || m.Term != 1 || m.ConfigurationIndex != 1 || string(m.Configuration) != "conf" {
			t.Errorf("LatestSnapshotMarker = %+v, %v; want index 5", m, ok)
		}
		if index, term := h.machine.AppliedPosition(); index != 5 || term != 1 {
			t.Errorf("got applied index %d and term %d, want 5 and 1", index, term)
		}
		if h.machine.SyncedIndex() != 5 {
			t.Errorf("got synced index %d, want 5", h.machine.SyncedIndex())
		}
		if i, conf := h.machine.Configuration(); i != 2 || string(conf) != "newer" {
			t.Errorf("got configuration %d %q, want 2 \"newer\"", i, conf)
		}
		h.reopen()
	}
	if err := h.machine.MarkSnapshot(t.Context(), SnapshotMarker{Index: 4}); err == nil {
		t.Error("MarkSnapshot accepted an older marker")
	}
	if err := h.machine.WaitApplied(t.Context(), 5); err != nil {
		t.Error(err)
	}
	h.mustApply(submitCommand(nil))
	h.machine.StoreConfiguration(1, []byte("old")) // ignored because it is older
	if i, _ := h.machine.Configuration(); i != 2 {
		t.Errorf("got configuration index %d, want 2", i)
	}
}

func TestCopyAndInstall(t *testing.T) {
	t.Parallel()
	leader := newHarness(t, Config{})
	work := func(n int) {
		for range n {
			id := leader.mustApply(submitCommand(nil)).Job
			leader.dispatch(id)
			leader.finishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
		}
	}
	work(20)
	marker := leader.markSnapshot(leader.lastIndex)
	work(20) // complete more jobs, so that the database copy includes rows written after the snapshot marker
	leader.mustApply(idempotentSubmit("k", "h"))
	leader.applyItems(command.Item{Request: command.NewIdempotentRequest("r"), Command: submitCommand(nil)})
	leader.flush()
	path := leader.copyDatabase()
	work(5)
	want := leader.verifyAndHash()

	follower := newHarness(t, Config{})
	follower.replay(leader.appliedEntries[:3]) // an existing follower that has fallen behind
	old := follower.job(1)
	feed := follower.machine.Feed().Subscribe(follower.machine.Feed().LastEvent())
	got, err := follower.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{})
	if err != nil {
		t.Fatal(err)
	}
	if got.Index != marker.Index || got.Term != 1 || !bytes.Equal(got.Configuration, marker.Configuration) {
		t.Errorf("marker %+v", got)
	}
	if j := follower.job(1); old.State != job.Completed || j.State != job.Completed {
		t.Errorf("job 1 is %s and was %s before the install, want completed for both", j.State, old.State)
	}
	applied, _ := follower.machine.AppliedPosition()
	if applied <= marker.Index {
		t.Errorf("got applied index %d, want more than the marker's %d", applied, marker.Index)
	}
	if id, conf := follower.machine.Configuration(); id != 1 || string(conf) != "conf" {
		t.Errorf("got configuration %d %q, want 1 \"conf\"", id, conf)
	}
	// Replay the log from the marker. Entries that the snapshot already contains are skipped.
	follower.replay(leader.appliedEntries[marker.Index : len(leader.appliedEntries)-1])
	if _, err := follower.machine.Apply(leader.appliedEntries[len(leader.appliedEntries)-1:]); err != nil {
		t.Fatal(err)
	}
	if got := follower.stateHashAt(leader.lastIndex); !bytes.Equal(got, want) {
		t.Errorf("got hash %x, want %x", got, want)
	}
	// A subscription created before the snapshot was installed continues without a gap.
	var seen []job.EventID
	for len(seen) == 0 || seen[len(seen)-1].Less(leader.machine.Feed().LastEvent()) {
		events, err := feed.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			seen = append(seen, e.ID)
		}
	}
	all := leader.machine.Feed().Subscribe(job.EventID{Index: 3})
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
	follower.reopen()
	if index, _ := follower.machine.AppliedPosition(); index != leader.lastIndex {
		t.Errorf("got applied index %d after a restart, want the leader's last index", index)
	}
	entries, err := os.ReadDir(follower.cfg.Dir)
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
	leader := newHarness(t, Config{})
	leader.mustApply(submitCommand(nil))
	unmarked := leader.copyDatabase()
	leader.markSnapshot(1)
	old := leader.copyDatabase()
	leader.mustApply(submitCommand(nil))
	leader.mustApply(submitCommand(nil))
	leader.markSnapshot(3)
	good := leader.copyDatabase()
	variant := func(t *testing.T, change string) string {
		path := filepath.Join(t.TempDir(), "variant.db")
		content, err := os.ReadFile(good)
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, path, string(content))
		if change != "" {
			execSQLOnFile(t, path, change)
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
			writeFile(t, path, "hello hello hello hello")
			return path
		}, "database_damaged"},
		{"empty", func(t *testing.T) string {
			path := filepath.Join(t.TempDir(), "x")
			writeFile(t, path, "")
			return path
		}, "database_foreign"},
	}
	h := newHarness(t, Config{})
	h.replay(leader.appliedEntries[:2])
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := h.machine.InstallSnapshot(t.Context(), tt.path(t), SnapshotMarker{})
			wantCode(t, err, tt.code)
			if index, _ := h.machine.AppliedPosition(); index != 2 {
				t.Errorf("got applied index %d, want 2", index)
			}
			if _, err := h.machine.Job(t.Context(), 2); err != nil {
				t.Error(err)
			}
		})
	}
	h.reopen()
	if _, err := h.machine.InstallSnapshot(t.Context(), filepath.Join(t.TempDir(), "none"), SnapshotMarker{}); err == nil {
		t.Error("InstallSnapshot returned no error for a missing file")
	}
	if _, err := h.machine.InstallSnapshot(t.Context(), good, SnapshotMarker{}); err != nil {
		t.Error(err)
	}
	if index, _ := h.machine.AppliedPosition(); index != 3 {
		t.Errorf("got applied index %d, want 3", index)
	}
}

// TestInstallSnapshotWithDamagedIndex installs a database with an index that is missing rows.
// Queries that use the index must be correct afterward.
func TestInstallSnapshotWithDamagedIndex(t *testing.T) {
	t.Parallel()
	leader := newHarness(t, Config{})
	leader.mustApply(submitCommand(nil))
	leader.markSnapshot(1)
	path := leader.copyDatabase()
	for _, change := range []string{
		`PRAGMA writable_schema = on; UPDATE sqlite_schema SET sql = replace(sql, 'state = 2', 'state = 1') WHERE name = 'jobs_ready'`,
		`REINDEX jobs_ready`,
		`PRAGMA writable_schema = on; UPDATE sqlite_schema SET sql = replace(sql, 'state = 1', 'state = 2') WHERE name = 'jobs_ready'`,
	} {
		execSQLOnFile(t, path, change)
	}
	h := newHarness(t, Config{})
	if _, err := h.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{}); err != nil {
		t.Fatal(err)
	}
	if jobs, err := h.machine.Query().ReadyJobs(t.Context(), query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 10); err != nil || len(jobs) != 1 {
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
		writeFile(t, filepath.Join(dir, "gen-2", database.FileName), "half a file")
		writeFile(t, filepath.Join(dir, "CURRENT.new"), "gen-")
		h := newHarness(t, Config{Dir: dir})
		h.job(1)
		if _, err := os.Stat(filepath.Join(dir, "gen-2")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("gen-2 was not deleted: %v", err)
		}
	})
	t.Run("after CURRENT was renamed", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		if err := os.CopyFS(filepath.Join(dir, "gen-2"), os.DirFS(filepath.Join(dir, "gen-1"))); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(dir, database.CurrentFileName), "gen-2\n")
		h := newHarness(t, Config{Dir: dir})
		h.job(1)
		if _, err := os.Stat(filepath.Join(dir, "gen-1")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("gen-1 was not deleted: %v", err)
		}
	})
}

// TestCopyWhileWriting checks that a copy is consistent even while entries are being applied and
// flushed.
func TestCopyWhileWriting(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{FlushInterval: 1})
	b.markSnapshot(1)
	b.lastIndex = 1
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond): // keeps the database small
				b.apply(submitCommand(nil), submitCommand(nil))
			}
		}
	}()
	for range testenv.NormalOrLong(2, 5) { // each copy is larger than the last
		path := b.copyDatabase()
		f := newHarness(t, Config{})
		if _, err := f.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{}); err != nil {
			t.Fatal(err)
		}
		applied, _ := f.machine.AppliedPosition()
		if n, _, err := f.machine.Query().CountJobsWithin(t.Context(), model.JobFilter{Types: []string{"email.send"}}, 0); err != nil || uint64(n) != 2*(applied-1) {
			t.Errorf("inconsistent copy: applied index %d with %d jobs, error %v", applied, n, err)
		}
		if q, _ := f.machine.Queue("default"); uint64(q.CountsByState[job.Pending]) != 2*(applied-1) {
			t.Errorf("inconsistent copy: applied index %d with a queue count of %d", applied, q.CountsByState[job.Pending])
		}
		f.close()
	}
	close(stop)
	<-done
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	path := filepath.Join(t.TempDir(), "cancelled")
	if _, err := b.machine.CopyDatabaseTo(ctx, path); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled copy: got error %v, want context.Canceled", err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the cancelled copy left a file (Stat error: %v)", err)
	}
}

func TestClose(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(submitCommand(nil))
	m := h.machine
	h.close()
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
	if _, err := m.Apply([]Entry{{Index: 100}}); !errors.Is(err, job.ErrClosed) {
		t.Errorf("Apply: got error %v, want ErrClosed", err)
	}
	if err := m.Flush(t.Context()); !errors.Is(err, job.ErrClosed) {
		t.Errorf("Flush: got error %v, want ErrClosed", err)
	}
	if _, err := m.InstallSnapshot(t.Context(), "x", SnapshotMarker{}); !errors.Is(err, job.ErrClosed) {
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
	leader := newHarness(t, Config{})
	leader.mustApply(&command.SetAgent{Agent: model.Agent{ID: "a", Session: "s"}})
	leader.mustApply(submitCommand(nil))
	leader.markSnapshot(leader.lastIndex)
	received := leader.copyDatabase()
	flipBit(t, received, "agents")

	h := newHarness(t, Config{})
	first := h.mustApply(submitCommand(nil)).Job
	want := h.logicalRows()
	if _, err := h.machine.InstallSnapshot(t.Context(), received, SnapshotMarker{}); !database.IsMissingOrDamaged(err) {
		t.Fatalf("InstallSnapshot: got error %v, want a corruption error", err)
	}
	if got := h.logicalRows(); !slices.Equal(got, want) {
		t.Error("the failed install changed the rows")
	}
	if next := h.mustApply(submitCommand(nil)).Job; next != first+1 {
		t.Errorf("got job ID %d, want the next ID in the original sequence", next)
	}
	h.reopen()
	if h.job(first).State != job.Pending {
		t.Error("the original job is no longer pending")
	}
	if left, err := filepath.Glob(filepath.Join(h.cfg.Dir, database.GenerationPrefix+"*")); err != nil || len(left) != 1 {
		t.Errorf("got generations %q, %v; want 1", left, err)
	}
}
