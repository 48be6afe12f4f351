package fsm

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
)

// copyDirAsAfterCrash simulates the files that a crash leaves behind. It flushes the machine, then
// copies the data directory, including the write-ahead log.
func (ha *harness) copyDirAsAfterCrash() (dir string) {
	ha.t.Helper()
	ha.flush()
	dir = ha.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(ha.cfg.Dir)); err != nil {
		ha.t.Fatal(err)
	}
	if info, err := os.Stat(ha.databasePathIn(dir) + "-wal"); err != nil || info.Size() == 0 {
		ha.t.Fatalf("the copy has no write-ahead log: %v", err)
	}
	return dir
}

// databasePathIn returns the path of the harness's database in a copy of its directory.
func (ha *harness) databasePathIn(dir string) string {
	return filepath.Join(dir, ha.machine.dbGeneration.DirName(), database.FileName)
}

func fileContent(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestOpenDetectsMismatchedWAL pairs the write-ahead log of a crashed process with various database
// files.
func TestOpenDetectsMismatchedWAL(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{Dir: t.TempDir()})
	for range 60 {
		b.mustApply(submitCommand(nil))
	}
	b.markSnapshot(60)
	received := b.copyDatabase()
	early := b.copyDirAsAfterCrash()
	b.close()
	older := fileContent(t, firstGenerationDBPath(b.cfg.Dir))
	// Update existing rows without adding any, so that the database file keeps the same page
	// layout.
	b.open()
	for id := job.ID(1); id <= 30; id++ {
		b.mustApply(&command.Cancel{Job: id})
	}
	b.reopen()
	fits := fileContent(t, firstGenerationDBPath(b.cfg.Dir))
	b.mustApply(&command.PauseQueue{Queue: "q", Paused: true})
	want := b.verifyAndHash()
	index := b.lastIndex
	dir := b.copyDirAsAfterCrash()
	log := fileContent(t, firstGenerationDBPath(dir)+"-wal")
	copied := fileContent(t, b.copyDatabase())
	backup := filepath.Join(t.TempDir(), "backup.db")
	if _, err := b.machine.Backup(t.Context(), backup, b.now.Time(), "test"); err != nil {
		t.Fatal(err)
	}
	other := newHarness(t, Config{})
	if _, err := other.machine.InstallSnapshot(t.Context(), received, SnapshotMarker{}); err != nil {
		t.Fatal(err)
	}
	other.replay(b.appliedEntries[60:])
	other.close()
	b.close()

	for _, tt := range []struct {
		name      string
		file, log string
		rejected  bool
	}{
		{name: "matching file and log", file: fileContent(t, firstGenerationDBPath(dir)), log: log},
		{name: "the file as it was when the log started", file: fits, log: log},
		{name: "an older copy of the file", file: older, log: log, rejected: true},
		{name: "an older copy without a log", file: older},
		{name: "a copy from another node", file: fileContent(t, filepath.Join(other.cfg.Dir, "gen-2", database.FileName)), log: log, rejected: true},
		{name: "a backup", file: fileContent(t, backup), log: log, rejected: true},
		{name: "a backup without a log", file: fileContent(t, backup), rejected: true},
		{name: "an older log of the same database", file: copied, log: fileContent(t, firstGenerationDBPath(early)+"-wal")},
		{name: "a log from another database", file: copied, log: foreignWAL(t), rejected: true},
		{name: "not a database", file: "x", log: log, rejected: true},
		{name: "an invalid log", file: copied, log: "garbage, longer than the header of a write-ahead log is"},
		{name: "a log with a corrupt first page", file: copied, log: log[:100] + "damaged" + log[107:]},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(early)); err != nil { // the copied directory includes an outdated SQLite -shm file
				t.Fatal(err)
			}
			writeFile(t, firstGenerationDBPath(dir), tt.file)
			writeFile(t, firstGenerationDBPath(dir)+"-wal", tt.log)
			if tt.rejected {
				_, err := Open(t.Context(), Config{Dir: dir})
				wantCode(t, err, "database_damaged")
				if got := fileContent(t, firstGenerationDBPath(dir)); got != tt.file && tt.log != "" {
					t.Error("Open modified the rejected file")
				}
				return
			}
			c := newHarness(t, Config{Dir: dir})
			at, _ := c.machine.AppliedPosition()
			c.replay(b.appliedEntries[at:])
			if at, _ := c.machine.AppliedPosition(); at != index {
				t.Fatalf("got applied index %d, want %d", at, index)
			}
			if at < index {
				if got := c.stateHashAt(index); string(got) != string(want) {
					t.Errorf("got hash %x, want %x", got, want)
				}
			}
			for id := job.ID(1); id <= 60; id++ {
				if cancelled := c.job(id).State == job.Cancelled; cancelled != (id <= 30) {
					t.Fatalf("job %d has the wrong state %s", id, c.job(id).State)
				}
			}
		})
	}
}

// foreignWAL returns the write-ahead log of an unrelated, nonempty database.
func foreignWAL(t *testing.T) string {
	t.Helper()
	h := newHarness(t, Config{Dir: t.TempDir()}) // copies of the default database share their file ID
	h.mustApply(submitCommand(nil))
	h.reopen()
	h.mustApply(submitCommand(nil))
	return fileContent(t, firstGenerationDBPath(h.copyDirAsAfterCrash())+"-wal")
}

// TestGenerationsHaveDistinctStamps checks that one generation's write-ahead log is never applied
// to another, even after a crash during the switch.
func TestGenerationsHaveDistinctStamps(t *testing.T) {
	t.Parallel()
	source := newHarness(t, Config{})
	for range 20 {
		source.mustApply(submitCommand(nil))
	}
	source.markSnapshot(20)
	fresh := func(t *testing.T) (h *harness, received string) {
		h = newHarness(t, Config{Dir: t.TempDir()})
		h.replay(source.appliedEntries[:10])
		return h, source.copyDatabase()
	}
	whole := func(t *testing.T, dir string, jobs uint64) {
		t.Helper()
		h := newHarness(t, Config{Dir: dir})
		if at, _ := h.machine.AppliedPosition(); at != jobs {
			t.Fatalf("got applied index %d, want %d", at, jobs)
		}
		h.replay(source.appliedEntries[jobs:])
		for id := job.ID(1); id <= 20; id++ {
			h.job(id)
		}
	}
	t.Run("crash before an install commits", func(t *testing.T) {
		h, received := fresh(t)
		dir := h.copyDirAsAfterCrash()
		if _, err := (database.Generation{DataDir: dir, Number: 1}).MoveIntoNextGeneration(received); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(dir, "gen-2", database.FileName+"-wal"), fileContent(t, firstGenerationDBPath(dir)+"-wal"))
		whole(t, dir, 10)
		if _, err := os.Stat(filepath.Join(dir, "gen-2")); err == nil {
			t.Error("the uncommitted generation was not deleted")
		}
	})
	t.Run("install after an interrupted install", func(t *testing.T) {
		h, received := fresh(t)
		log := fileContent(t, firstGenerationDBPath(h.copyDirAsAfterCrash())+"-wal")
		if err := os.Mkdir(filepath.Join(h.cfg.Dir, "gen-2"), 0o700); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(h.cfg.Dir, "gen-2", database.FileName+"-wal"), log)
		if _, err := h.machine.InstallSnapshot(t.Context(), received, SnapshotMarker{}); err != nil {
			t.Fatal(err)
		}
		whole(t, h.copyDirAsAfterCrash(), 20)
	})
	t.Run("crash after an install commits", func(t *testing.T) {
		h, received := fresh(t)
		dir := h.copyDirAsAfterCrash()
		next, err := (database.Generation{DataDir: dir, Number: 1}).MoveIntoNextGeneration(received)
		if err != nil {
			t.Fatal(err)
		}
		if err := next.MakeCurrent(); err != nil {
			t.Fatal(err)
		}
		whole(t, dir, 20)
	})
	t.Run("a received file with a foreign log", func(t *testing.T) {
		h, received := fresh(t)
		writeFile(t, received+"-wal", foreignWAL(t))
		_, err := h.machine.InstallSnapshot(t.Context(), received, SnapshotMarker{})
		wantCode(t, err, "database_damaged")
	})
	t.Run("quarantine includes the log", func(t *testing.T) {
		h, _ := fresh(t)
		dir := h.copyDirAsAfterCrash()
		quarantined, err := database.Quarantine(dir)
		if err != nil {
			t.Fatal(err)
		}
		whole(t, dir, 0)
		whole(t, quarantined, 10) // the quarantined database is intact
	})
	t.Run("crash after a reset", func(t *testing.T) {
		h, _ := fresh(t)
		h.flush()
		if _, err := h.machine.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		h.replay(source.appliedEntries[:5])
		whole(t, h.copyDirAsAfterCrash(), 5)
	})
}
