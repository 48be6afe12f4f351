package fsm

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
)

func TestQuarantine(t *testing.T) {
	t.Parallel()
	t.Run("a corrupt database is moved aside and replaced by an empty one", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		file := filepath.Join(dir, "gen-1", database.FileName)
		writeFile(t, file, strings.Repeat("damaged ", 1000))
		_, err := Open(t.Context(), Config{Dir: dir})
		if !database.IsMissingOrDamaged(err) {
			t.Fatalf("Open: got error %v, want a corruption error", err)
		}
		path, err := database.Quarantine(dir)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := os.ReadFile(filepath.Join(path, "gen-1", database.FileName)); err != nil || !strings.HasPrefix(string(b), "damaged") {
			t.Errorf("the corrupt file was not preserved: %.20q, %v", b, err)
		}
		b := newHarness(t, Config{Dir: dir})
		if index, _ := b.machine.AppliedPosition(); index != 0 {
			t.Errorf("got applied index %d, want 0", index)
		}
		b.mustApply(submitCommand(nil))
		b.reopen()
		b.job(1)
	})
	t.Run("an empty or missing directory is left alone", func(t *testing.T) {
		for _, dir := range []string{t.TempDir(), filepath.Join(t.TempDir(), "none")} {
			if path, err := database.Quarantine(dir); path != "" || err != nil {
				t.Errorf("Quarantine = %q, %v; want no path and no error", path, err)
			}
		}
	})
	t.Run("an interrupted quarantine can be repeated", func(t *testing.T) {
		for _, moved := range [][]string{{}, {"CURRENT"}, {"CURRENT", "gen-1"}} {
			dir := newDataDirWithJob(t)
			if err := os.Mkdir(filepath.Join(dir, "quarantine-1"), 0o700); err != nil {
				t.Fatal(err)
			}
			for _, name := range moved {
				if err := os.Rename(filepath.Join(dir, name), filepath.Join(dir, "quarantine-1", name)); err != nil {
					t.Fatal(err)
				}
			}
			if m, err := Open(t.Context(), Config{Dir: dir}); err == nil {
				if index, _ := m.AppliedPosition(); index == 0 && len(moved) == 1 {
					t.Error("a database without a CURRENT file was opened as empty")
				}
				if err := m.Close(); err != nil {
					t.Error(err)
				}
			} else if !database.IsMissingOrDamaged(err) {
				t.Errorf("after moving %q: Open: %v", moved, err)
			}
			if _, err := database.Quarantine(dir); err != nil {
				t.Fatal(err)
			}
			b := newHarness(t, Config{Dir: dir})
			if index, _ := b.machine.AppliedPosition(); index != 0 {
				t.Errorf("after moving %q: got applied index %d, want 0", moved, index)
			}
		}
	})
}

func TestReset(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(submitCommand(nil))
	h.markSnapshot(1)
	quarantined, err := h.machine.Reset(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(quarantined, "gen-1", database.FileName)); err != nil {
		t.Error(err)
	}
	if _, err := h.machine.Job(t.Context(), 1); err == nil {
		t.Error("the job still exists after Reset")
	}
	if _, ok := h.machine.LatestSnapshotMarker(); ok {
		t.Error("the snapshot marker still exists after Reset")
	}
	for range 2 {
		h.lastIndex, h.appliedEntries = 0, nil
		h.replay(nil)
		if index, _ := h.machine.AppliedPosition(); index != 0 {
			t.Errorf("got applied index %d, want 0", index)
		}
		h.reopen()
	}
	h.mustApply(submitCommand(nil))
	h.flush()
	h.reopen()
	h.job(1)
}

func TestTimeNeverGoesBack(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	first := h.now + 1
	id := h.mustApply(submitCommand(nil)).Job
	h.now -= 1000 // simulate a new leader whose clock is one second behind
	again := h.mustApply(submitCommand(nil)).Job
	if got := h.job(again).CreatedAt; got != first || h.machine.LastEntryTime() != first {
		t.Errorf("job %d was created at %d, want the same time as the earlier job %d (%d)", again, got, id, first)
	}
	h.now += 5000
	h.mustApply(&command.PauseQueue{Queue: "q", Paused: true})
	if got := h.machine.LastEntryTime(); got != h.now || got <= first {
		t.Errorf("got last entry time %v, want the leader's current time", got)
	}
}

func TestResetKeepsEveryQuarantine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := newHarness(t, Config{Dir: dir})
	for _, name := range []string{"quarantine-2", "quarantine-9"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	h.mustApply(submitCommand(nil))
	for range 2 { // the second Reset runs on an empty database
		if _, err := h.machine.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, _ := filepath.Glob(filepath.Join(dir, "quarantine-*"))
		if want := []string{filepath.Join(dir, "quarantine-10"), filepath.Join(dir, "quarantine-2"), filepath.Join(dir, "quarantine-9")}; !slices.Equal(got, want) {
			t.Errorf("got quarantine directories %v, want %v", got, want)
		}
	}
}
