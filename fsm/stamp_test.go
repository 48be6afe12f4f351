package fsm_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

// copyDirAsAfterCrash simulates the files that a crash leaves behind. It flushes the machine, then
// copies the data directory, including the write-ahead log.
func copyDirAsAfterCrash(ha *machinetest.Harness) (dir string) {
	ha.T.Helper()
	ha.Flush()
	dir = ha.T.TempDir()
	if err := os.CopyFS(dir, os.DirFS(ha.Config.Dir)); err != nil {
		ha.T.Fatal(err)
	}
	if info, err := os.Stat(databasePathIn(ha, dir) + "-wal"); err != nil || info.Size() == 0 {
		ha.T.Fatalf("the copy has no write-ahead log: %v", err)
	}
	return dir
}

// databasePathIn returns the path of the harness's database in a copy of its directory.
func databasePathIn(ha *machinetest.Harness, dir string) string {
	return filepath.Join(dir, ha.Machine.Generation().DirName(), database.FileName)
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
	b := machinetest.New(t, fsm.Config{Dir: t.TempDir()})
	for range 60 {
		b.MustApply(machinetest.SubmitCommand(nil))
	}
	markSnapshot(b, 60)
	received := copyDatabase(b)
	early := copyDirAsAfterCrash(b)
	b.Close()
	older := fileContent(t, machinetest.FirstGenerationDBPath(b.Config.Dir))
	// Update existing rows without adding any, so that the database file keeps the same page
	// layout.
	b.Open()
	for id := job.ID(1); id <= 30; id++ {
		b.MustApply(&command.Cancel{Job: id})
	}
	b.Reopen()
	fits := fileContent(t, machinetest.FirstGenerationDBPath(b.Config.Dir))
	b.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
	want := b.VerifyAndHash()
	index := b.LastIndex
	dir := copyDirAsAfterCrash(b)
	log := fileContent(t, machinetest.FirstGenerationDBPath(dir)+"-wal")
	copied := fileContent(t, copyDatabase(b))
	backup := filepath.Join(t.TempDir(), "backup.db")
	if _, err := b.Machine.Backup(t.Context(), backup, b.Now.Time(), "test"); err != nil {
		t.Fatal(err)
	}
	other := machinetest.New(t, fsm.Config{})
	if _, err := other.Machine.InstallSnapshot(t.Context(), received, fsm.SnapshotMarker{}); err != nil {
		t.Fatal(err)
	}
	other.Replay(b.AppliedEntries[60:])
	other.Close()
	b.Close()

	for _, tt := range []struct {
		name      string
		file, log string
		rejected  bool
	}{
		{name: "matching file and log", file: fileContent(t, machinetest.FirstGenerationDBPath(dir)), log: log},
		{name: "the file as it was when the log started", file: fits, log: log},
		{name: "an older copy of the file", file: older, log: log, rejected: true},
		{name: "an older copy without a log", file: older},
		{name: "a copy from another node", file: fileContent(t, filepath.Join(other.Config.Dir, "gen-2", database.FileName)), log: log, rejected: true},
		{name: "a backup", file: fileContent(t, backup), log: log, rejected: true},
		{name: "a backup without a log", file: fileContent(t, backup), rejected: true},
		{name: "an older log of the same database", file: copied, log: fileContent(t, machinetest.FirstGenerationDBPath(early)+"-wal")},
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
			machinetest.WriteFile(t, machinetest.FirstGenerationDBPath(dir), tt.file)
			machinetest.WriteFile(t, machinetest.FirstGenerationDBPath(dir)+"-wal", tt.log)
			if tt.rejected {
				_, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
				machinetest.WantCode(t, err, "database_damaged")
				if got := fileContent(t, machinetest.FirstGenerationDBPath(dir)); got != tt.file && tt.log != "" {
					t.Error("Open modified the rejected file")
				}
				return
			}
			c := machinetest.New(t, fsm.Config{Dir: dir})
			at, _ := c.Machine.AppliedPosition()
			c.Replay(b.AppliedEntries[at:])
			if at, _ := c.Machine.AppliedPosition(); at != index {
				t.Fatalf("got applied index %d, want %d", at, index)
			}
			if at < index {
				if got := c.StateHashAt(index); string(got) != string(want) {
					t.Errorf("got hash %x, want %x", got, want)
				}
			}
			for id := job.ID(1); id <= 60; id++ {
				if cancelled := c.Job(id).State == job.Cancelled; cancelled != (id <= 30) {
					t.Fatalf("job %d has the wrong state %s", id, c.Job(id).State)
				}
			}
		})
	}
}

// foreignWAL returns the write-ahead log of an unrelated, nonempty database.
func foreignWAL(t *testing.T) string {
	t.Helper()
	h := machinetest.New(t, fsm.Config{Dir: t.TempDir()}) // copies of the default database share their file ID
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Reopen()
	h.MustApply(machinetest.SubmitCommand(nil))
	return fileContent(t, machinetest.FirstGenerationDBPath(copyDirAsAfterCrash(h))+"-wal")
}

// TestGenerationsHaveDistinctStamps checks that one generation's write-ahead log is never applied
// to another, even after a crash during the switch.
func TestGenerationsHaveDistinctStamps(t *testing.T) {
	t.Parallel()
	source := machinetest.New(t, fsm.Config{})
	for range 20 {
		source.MustApply(machinetest.SubmitCommand(nil))
	}
	markSnapshot(source, 20)
	fresh := func(t *testing.T) (h *machinetest.Harness, received string) {
		h = machinetest.New(t, fsm.Config{Dir: t.TempDir()})
		h.Replay(source.AppliedEntries[:10])
		return h, copyDatabase(source)
	}
	whole := func(t *testing.T, dir string, jobs uint64) {
		t.Helper()
		h := machinetest.New(t, fsm.Config{Dir: dir})
		if at, _ := h.Machine.AppliedPosition(); at != jobs {
			t.Fatalf("got applied index %d, want %d", at, jobs)
		}
		h.Replay(source.AppliedEntries[jobs:])
		for id := job.ID(1); id <= 20; id++ {
			h.Job(id)
		}
	}
	t.Run("crash before an install commits", func(t *testing.T) {
		h, received := fresh(t)
		dir := copyDirAsAfterCrash(h)
		if _, err := (database.Generation{DataDir: dir, Number: 1}).MoveIntoNextGeneration(received); err != nil {
			t.Fatal(err)
		}
		machinetest.WriteFile(t, filepath.Join(dir, "gen-2", database.FileName+"-wal"), fileContent(t, machinetest.FirstGenerationDBPath(dir)+"-wal"))
		whole(t, dir, 10)
		if _, err := os.Stat(filepath.Join(dir, "gen-2")); err == nil {
			t.Error("the uncommitted generation was not deleted")
		}
	})
	t.Run("install after an interrupted install", func(t *testing.T) {
		h, received := fresh(t)
		log := fileContent(t, machinetest.FirstGenerationDBPath(copyDirAsAfterCrash(h))+"-wal")
		if err := os.Mkdir(filepath.Join(h.Config.Dir, "gen-2"), 0o700); err != nil {
			t.Fatal(err)
		}
		machinetest.WriteFile(t, filepath.Join(h.Config.Dir, "gen-2", database.FileName+"-wal"), log)
		if _, err := h.Machine.InstallSnapshot(t.Context(), received, fsm.SnapshotMarker{}); err != nil {
			t.Fatal(err)
		}
		whole(t, copyDirAsAfterCrash(h), 20)
	})
	t.Run("crash after an install commits", func(t *testing.T) {
		h, received := fresh(t)
		dir := copyDirAsAfterCrash(h)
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
		machinetest.WriteFile(t, received+"-wal", foreignWAL(t))
		_, err := h.Machine.InstallSnapshot(t.Context(), received, fsm.SnapshotMarker{})
		machinetest.WantCode(t, err, "database_damaged")
	})
	t.Run("quarantine includes the log", func(t *testing.T) {
		h, _ := fresh(t)
		dir := copyDirAsAfterCrash(h)
		quarantined, err := database.Quarantine(dir)
		if err != nil {
			t.Fatal(err)
		}
		whole(t, dir, 0)
		whole(t, quarantined, 10) // the quarantined database is intact
	})
	t.Run("crash after a reset", func(t *testing.T) {
		h, _ := fresh(t)
		h.Flush()
		if _, err := h.Machine.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		h.Replay(source.AppliedEntries[:5])
		whole(t, copyDirAsAfterCrash(h), 5)
	})
}
