package fsm

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
)

// copyDirAsAfterCrash is a folder as it is when the process is killed now, with everything flushed.
func (ha *harness) copyDirAsAfterCrash() (dir string) {
	ha.t.Helper()
	ha.flush()
	dir = ha.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(ha.cfg.Dir)); err != nil {
		ha.t.Fatal(err)
	}
	if info, err := os.Stat(ha.databasePathIn(dir) + "-wal"); err != nil || info.Size() == 0 {
		ha.t.Fatalf("no write-ahead log was left: %v", err)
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

// TestOpenDetectsMismatchedWAL puts another database beside the write-ahead log of a process
// that was killed.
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
	// In place, so that the pages look alike.
	b.open()
	for id := job.ID(1); id <= 30; id++ {
		b.mustApply(&command.Cancel{Job: id})
	}
	b.reopen()
	fits := fileContent(t, firstGenerationDBPath(b.cfg.Dir))
	b.mustApply(&command.SetQueue{Queue: "q", Paused: true})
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
		refused   bool
	}{
		{name: "nothing was swapped", file: fileContent(t, firstGenerationDBPath(dir)), log: log},
		{name: "the file from when its log began", file: fits, log: log},
		{name: "an older copy of itself", file: older, log: log, refused: true},
		{name: "an older copy without a log", file: older},
		{name: "a copy from another node", file: fileContent(t, filepath.Join(other.cfg.Dir, "gen-2", database.FileName)), log: log, refused: true},
		{name: "a backup", file: fileContent(t, backup), log: log, refused: true},
		{name: "a backup without a log", file: fileContent(t, backup), refused: true},
		{name: "an older log of itself", file: copied, log: fileContent(t, firstGenerationDBPath(early)+"-wal")},
		{name: "a log of another database", file: copied, log: foreignWAL(t), refused: true},
		{name: "another file", file: "x", log: log, refused: true},
		{name: "a log that is none", file: copied, log: "garbage, longer than the header of a write-ahead log is"},
		{name: "a log with a damaged first page", file: copied, log: log[:100] + "damaged" + log[107:]},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(early)); err != nil { // with an old -shm
				t.Fatal(err)
			}
			writeFile(t, firstGenerationDBPath(dir), tt.file)
			writeFile(t, firstGenerationDBPath(dir)+"-wal", tt.log)
			if tt.refused {
				_, err := Open(t.Context(), Config{Dir: dir})
				wantCode(t, err, "database_damaged")
				if got := fileContent(t, firstGenerationDBPath(dir)); got != tt.file && tt.log != "" {
					t.Error("the file was changed")
				}
				return
			}
			c := newHarness(t, Config{Dir: dir})
			at, _ := c.machine.AppliedPosition()
			c.replay(b.appliedEntries[at:])
			if at, _ := c.machine.AppliedPosition(); at != index {
				t.Fatalf("applied %d, want %d", at, index)
			}
			if at < index {
				if got := c.stateHashAt(index); string(got) != string(want) {
					t.Errorf("it has other rows: %x, want %x", got, want)
				}
			}
			for id := job.ID(1); id <= 60; id++ {
				if cancelled := c.job(id).State == job.Cancelled; cancelled != (id <= 30) {
					t.Fatalf("job %d is %s", id, c.job(id).State)
				}
			}
		})
	}
}

// foreignWAL is the write-ahead log of a database that is not new.
func foreignWAL(t *testing.T) string {
	t.Helper()
	h := newHarness(t, Config{})
	h.mustApply(submitCommand(nil))
	h.reopen()
	h.mustApply(submitCommand(nil))
	return fileContent(t, firstGenerationDBPath(h.copyDirAsAfterCrash())+"-wal")
}

// TestGenerationsHaveDistinctStamps looks for the write-ahead log of one generation in the next
// one, also after a kill between the steps of changing over.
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
			t.Fatalf("applied %d, want %d", at, jobs)
		}
		h.replay(source.appliedEntries[jobs:])
		for id := job.ID(1); id <= 20; id++ {
			h.job(id)
		}
	}
	t.Run("an install that was killed before its commit", func(t *testing.T) {
		h, received := fresh(t)
		dir := h.copyDirAsAfterCrash()
		if _, err := (database.Generation{DataDir: dir, Number: 1}).MoveIntoNextGeneration(received); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(dir, "gen-2", database.FileName+"-wal"), fileContent(t, firstGenerationDBPath(dir)+"-wal"))
		whole(t, dir, 10)
		if _, err := os.Stat(filepath.Join(dir, "gen-2")); err == nil {
			t.Error("the other generation is still there")
		}
	})
	t.Run("an install after one that was killed", func(t *testing.T) {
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
	t.Run("an install that was killed after its commit", func(t *testing.T) {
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
	t.Run("a received file beside a log", func(t *testing.T) {
		h, received := fresh(t)
		writeFile(t, received+"-wal", foreignWAL(t))
		_, err := h.machine.InstallSnapshot(t.Context(), received, SnapshotMarker{})
		wantCode(t, err, "database_damaged")
	})
	t.Run("quarantined with its log", func(t *testing.T) {
		h, _ := fresh(t)
		dir := h.copyDirAsAfterCrash()
		quarantined, err := database.Quarantine(dir)
		if err != nil {
			t.Fatal(err)
		}
		whole(t, dir, 0)
		whole(t, quarantined, 10) // it is kept whole
	})
	t.Run("reset and killed", func(t *testing.T) {
		h, _ := fresh(t)
		h.flush()
		if _, err := h.machine.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		h.replay(source.appliedEntries[:5])
		whole(t, h.copyDirAsAfterCrash(), 5)
	})
}
