package fsm_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// newDataDirWithJob returns a data directory that contains one job.
func newDataDirWithJob(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	h := machinetest.New(t, fsm.Config{Dir: dir})
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Close()
	return dir
}

func TestOpenRejectsBadDatabases(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		damage func(t *testing.T, dir string)
		code   string
	}{
		{"not a database", func(t *testing.T, dir string) {
			machinetest.WriteFile(t, machinetest.FirstGenerationDBPath(dir), strings.Repeat("this is not a database\n", 1000))
		}, "database_damaged"},
		{"corrupt pages", func(t *testing.T, dir string) {
			b, err := os.ReadFile(machinetest.FirstGenerationDBPath(dir))
			if err != nil {
				t.Fatal(err)
			}
			for i := 4096; i < len(b); i++ {
				b[i] ^= 0x5a
			}
			machinetest.WriteFile(t, machinetest.FirstGenerationDBPath(dir), string(b))
		}, "database_damaged"},
		{"truncated file", func(t *testing.T, dir string) {
			if err := os.Truncate(machinetest.FirstGenerationDBPath(dir), 8192); err != nil {
				t.Fatal(err)
			}
		}, "database_damaged"},
		{"another program's database", func(t *testing.T, dir string) {
			machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(dir), "PRAGMA application_id = 7")
		}, "database_foreign"},
		{"extra trigger", func(t *testing.T, dir string) {
			machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(dir), "CREATE TRIGGER x AFTER INSERT ON jobs BEGIN DELETE FROM jobs; END")
		}, "database_damaged"},
		{"flipped bit in the schema", func(t *testing.T, dir string) {
			machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(dir), "PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, 'priority', 'pbiority') WHERE name = 'jobs'")
		}, "database_damaged"},
		{"applied index below the marker", func(t *testing.T, dir string) {
			machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(dir), "UPDATE meta SET marker_index = 50")
		}, "database_damaged"},
		{"newer schema", func(t *testing.T, dir string) {
			machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(dir), "PRAGMA user_version = 99")
		}, "schema_too_new"},
		{"missing database file", func(t *testing.T, dir string) {
			if err := os.Remove(machinetest.FirstGenerationDBPath(dir)); err != nil {
				t.Fatal(err)
			}
		}, "database_missing"},
		{"missing CURRENT file", func(t *testing.T, dir string) {
			if err := os.Remove(filepath.Join(dir, database.CurrentFileName)); err != nil {
				t.Fatal(err)
			}
		}, "current_missing"},
		{"missing CURRENT file with a later generation", func(t *testing.T, dir string) {
			if err := errors.Join(os.Remove(filepath.Join(dir, database.CurrentFileName)), os.Rename(filepath.Join(dir, "gen-1"), filepath.Join(dir, "gen-4"))); err != nil {
				t.Fatal(err)
			}
		}, "current_missing"},
		{"invalid CURRENT file", func(t *testing.T, dir string) {
			machinetest.WriteFile(t, filepath.Join(dir, database.CurrentFileName), "../../etc")
		}, "current_damaged"},
		{"empty CURRENT file", func(t *testing.T, dir string) {
			machinetest.WriteFile(t, filepath.Join(dir, database.CurrentFileName), "")
		}, "current_damaged"},
		{"the database file is a directory", func(t *testing.T, dir string) {
			if err := errors.Join(os.Remove(machinetest.FirstGenerationDBPath(dir)), os.Mkdir(machinetest.FirstGenerationDBPath(dir), 0o700)); err != nil {
				t.Fatal(err)
			}
		}, "database_unreadable"},
		{"the data directory is a file", func(t *testing.T, dir string) {
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
			machinetest.WriteFile(t, dir, "")
		}, "data_unreadable"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := newDataDirWithJob(t)
			tt.damage(t, dir)
			m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
			if err == nil {
				m.Close()
				t.Fatal("Open succeeded, want an error")
			}
			machinetest.WantCode(t, err, tt.code)
			if text := err.Error(); !strings.Contains(text, dir) && tt.code != "schema_too_new" || strings.Contains(text, "\n") {
				t.Errorf("got error %q, want a single line that includes the path", text)
			}
		})
	}
}

func TestOpenUnreadable(t *testing.T) {
	t.Parallel()
	dir := newDataDirWithJob(t)
	path := machinetest.FirstGenerationDBPath(dir)
	if err := os.Chmod(path, 0o400); err != nil {
		t.Fatal(err)
	}
	if os.Getuid() == 0 { // root ignores permissions, so make the file unopenable with a symlink loop instead
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(filepath.Base(path), path); err != nil {
			t.Fatal(err)
		}
	}
	_, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
	machinetest.WantCode(t, err, "database_unreadable")
}

func TestOpenContinuesAnInterruptedFirstStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := machinetest.New(t, fsm.Config{Dir: dir})
	h.Close()
	if err := os.Remove(filepath.Join(dir, database.CurrentFileName)); err != nil {
		t.Fatal(err)
	}
	h.Open()
	if _, err := os.Stat(filepath.Join(dir, database.CurrentFileName)); err != nil {
		t.Error(err)
	}
}

// TestFullDisk simulates a full disk during a flush. The machine must stop, and the database must
// be intact afterward.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	h := &machinetest.Harness{T: t, Machine: m, Now: 1}
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Flush()
	var pages int
	if err := m.Internals().Live().DB.ScanPool.QueryRowContext(t.Context(), "PRAGMA page_count").Scan(&pages); err != nil {
		t.Fatal(err)
	}
	limit := func(tx *database.Tx) error { return tx.Exec(fmt.Sprintf("PRAGMA max_page_count = %d", pages+2)) }
	if err := m.Internals().Live().DB.Write(database.WriteOptions{}, limit); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- m.Run(t.Context()) }()
	big := machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = job.JSON(`"` + strings.Repeat("x", 100_000) + `"`) })
	e := command.Entry{LeaderTime: 5, Items: []command.Item{{Command: big}}}
	data, err := e.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply([]fsm.Entry{{Index: 2, Term: 1, Data: data}}); err != nil {
		t.Fatal(err)
	}
	err = <-done
	machinetest.WantCode(t, err, "disk_full")
	if !strings.Contains(err.Error(), "free some space") {
		t.Errorf("error %q does not suggest a fix", err)
	}
	if _, again := m.Apply([]fsm.Entry{{Index: 3, Term: 1, Data: data}}); !errors.Is(again, err) {
		t.Errorf("Apply returned %v, want the original error", again)
	}
	if again := m.Flush(t.Context()); !errors.Is(again, err) {
		t.Errorf("Flush returned %v, want the original error", again)
	}
	if err := m.Close(); err != nil {
		t.Error(err)
	}
	h = machinetest.New(t, fsm.Config{Dir: dir})
	if index, _ := h.Machine.AppliedPosition(); index != 1 {
		t.Errorf("got applied index %d after the restart, want 1 so that the unflushed entry is replayed", index)
	}
	if err := database.IntegrityCheck(t.Context(), h.Live().DB.ScanPool, dir); err != nil {
		t.Error(err)
	}
}

func TestPathsWithOddCharacters(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "a b?c#d%20'e")
	h := machinetest.New(t, fsm.Config{Dir: dir})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.Reopen()
	h.Job(id)
	if _, err := os.Stat(machinetest.FirstGenerationDBPath(dir)); err != nil {
		t.Error(err)
	}
}

func TestApplyStopsInsteadOfDiverging(t *testing.T) {
	t.Parallel()
	entry := func(t *testing.T, index, term uint64, c command.Command) fsm.Entry {
		e := command.Entry{LeaderTime: 1, WriterVersion: "v9", Items: []command.Item{{Command: c}}}
		data, err := e.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		return fsm.Entry{Index: index, Term: term, Data: data}
	}
	open := func(t *testing.T) *fsm.Machine {
		m, err := fsm.Open(t.Context(), fsm.Config{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close() })
		return m
	}
	t.Run("an unknown command kind", func(t *testing.T) {
		m := open(t)
		e := entry(t, 1, 1, &command.VerifyState{})
		e.Data[len(e.Data)-3] = 127 // the command kind is the third byte from the end, before an empty request ID and an empty map
		_, err := m.Apply([]fsm.Entry{e})
		if unknown, ok := errors.AsType[*command.UnknownKindError](err); !ok || unknown.Kind != 127 || unknown.WriterVersion != "v9" {
			t.Fatalf("got error %v, want an UnknownKindError", err)
		}
		if _, again := m.Apply([]fsm.Entry{entry(t, 2, 1, &command.VerifyState{})}); !errors.Is(again, err) {
			t.Errorf("the next Apply returned %v, want the original error", again)
		}
		if again := m.Run(t.Context()); !errors.Is(again, err) {
			t.Errorf("Run returned %v, want the original error", again)
		}
	})
	t.Run("a corrupt entry", func(t *testing.T) {
		m := open(t)
		if _, err := m.Apply([]fsm.Entry{{Index: 1, Term: 1, Data: []byte{1, 2, 3}}}); err == nil {
			t.Error("Apply accepted a corrupt entry")
		}
	})
	t.Run("a decreasing term", func(t *testing.T) {
		m := open(t)
		if _, err := m.Apply([]fsm.Entry{entry(t, 1, 5, machinetest.SubmitCommand(nil))}); err != nil {
			t.Fatal(err)
		}
		if _, err := m.Apply([]fsm.Entry{entry(t, 2, 4, machinetest.SubmitCommand(nil))}); err == nil {
			t.Error("Apply accepted an entry with a lower term")
		}
	})
	t.Run("an unsupported schema version", func(t *testing.T) {
		m := open(t)
		_, err := m.Apply([]fsm.Entry{entry(t, 1, 1, &command.Migrate{ToVersion: 99})})
		machinetest.WantCode(t, err, "schema_too_new")
	})
	t.Run("an already applied entry is skipped", func(t *testing.T) {
		m := open(t)
		e := entry(t, 3, 1, machinetest.SubmitCommand(nil))
		for i := range 2 {
			results, err := m.Apply([]fsm.Entry{e})
			if err != nil || len(results) != 1 || (len(results[0]) == 0) != (i == 1) {
				t.Errorf("call %d: Apply = %v, %v; want results only from the first call", i, results, err)
			}
		}
		if n := m.Stats().Jobs[job.Pending]; n != 1 {
			t.Errorf("got %d jobs, want 1", n)
		}
	})
}
