package fsm_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

func TestQuarantine(t *testing.T) {
	t.Parallel()
	t.Run("a corrupt database is moved aside and replaced by an empty one", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		file := filepath.Join(dir, "gen-1", database.FileName)
		machinetest.WriteFile(t, file, strings.Repeat("damaged ", 1000))
		_, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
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
		b := machinetest.New(t, fsm.Config{Dir: dir})
		if index, _ := b.Machine.AppliedPosition(); index != 0 {
			t.Errorf("got applied index %d, want 0", index)
		}
		b.MustApply(machinetest.SubmitCommand(nil))
		b.Reopen()
		b.Job(1)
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
			if m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir}); err == nil {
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
			b := machinetest.New(t, fsm.Config{Dir: dir})
			if index, _ := b.Machine.AppliedPosition(); index != 0 {
				t.Errorf("after moving %q: got applied index %d, want 0", moved, index)
			}
		}
	})
}

func TestReset(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(machinetest.SubmitCommand(nil))
	markSnapshot(h, 1)
	quarantined, err := h.Machine.Reset(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(quarantined, "gen-1", database.FileName)); err != nil {
		t.Error(err)
	}
	if _, err := h.Machine.Job(t.Context(), 1); err == nil {
		t.Error("the job still exists after Reset")
	}
	if _, ok := h.Machine.LatestSnapshotMarker(); ok {
		t.Error("the snapshot marker still exists after Reset")
	}
	for range 2 {
		h.LastIndex, h.AppliedEntries = 0, nil
		h.Replay(nil)
		if index, _ := h.Machine.AppliedPosition(); index != 0 {
			t.Errorf("got applied index %d, want 0", index)
		}
		h.Reopen()
	}
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Flush()
	h.Reopen()
	h.Job(1)
}

func TestTimeNeverGoesBack(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	first := h.Now + 1
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.Now -= 1000 // simulate a new leader whose clock is one second behind
	again := h.MustApply(machinetest.SubmitCommand(nil)).Job
	if got := h.Job(again).CreatedAt; got != first || h.Machine.LastEntryTime() != first {
		t.Errorf("job %d was created at %d, want the same time as the earlier job %d (%d)", again, got, id, first)
	}
	h.Now += 5000
	h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
	if got := h.Machine.LastEntryTime(); got != h.Now || got <= first {
		t.Errorf("got last entry time %v, want the leader's current time", got)
	}
}

func TestResetKeepsEveryQuarantine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := machinetest.New(t, fsm.Config{Dir: dir})
	for _, name := range []string{"quarantine-2", "quarantine-9"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	h.MustApply(machinetest.SubmitCommand(nil))
	for range 2 { // the second Reset runs on an empty database
		if _, err := h.Machine.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, _ := filepath.Glob(filepath.Join(dir, "quarantine-*"))
		if want := []string{filepath.Join(dir, "quarantine-10"), filepath.Join(dir, "quarantine-2"), filepath.Join(dir, "quarantine-9")}; !slices.Equal(got, want) {
			t.Errorf("got quarantine directories %v, want %v", got, want)
		}
	}
}
