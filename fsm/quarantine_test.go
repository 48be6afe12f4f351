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
	t.Run("a damaged database is kept, and an empty one takes its place", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		file := filepath.Join(dir, "gen-1", database.FileName)
		writeFile(t, file, strings.Repeat("damaged ", 1000))
		_, err := Open(t.Context(), Config{Dir: dir})
		if !database.IsMissingOrDamaged(err) {
			t.Fatalf("Open says %v", err)
		}
		path, err := database.Quarantine(dir)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := os.ReadFile(filepath.Join(path, "gen-1", database.FileName)); err != nil || !strings.HasPrefix(string(b), "damaged") {
			t.Errorf("it was not kept: %.20q, %v", b, err)
		}
		b := newHarness(t, Config{Dir: dir})
		if index, _ := b.machine.AppliedPosition(); index != 0 {
			t.Errorf("applied %d", index)
		}
		b.mustApply(submitCommand(nil))
		b.reopen()
		b.job(1)
	})
	t.Run("nothing is nothing", func(t *testing.T) {
		for _, dir := range []string{t.TempDir(), filepath.Join(t.TempDir(), "none")} {
			if path, err := database.Quarantine(dir); path != "" || err != nil {
				t.Errorf("moved to %q, %v", path, err)
			}
		}
	})
	t.Run("interrupted at every step", func(t *testing.T) {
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
					t.Error("a database without its CURRENT was taken for an empty one")
				}
				if err := m.Close(); err != nil {
					t.Error(err)
				}
			} else if !database.IsMissingOrDamaged(err) {
				t.Errorf("after %q: %v", moved, err)
			}
			if _, err := database.Quarantine(dir); err != nil {
				t.Fatal(err)
			}
			b := newHarness(t, Config{Dir: dir})
			if index, _ := b.machine.AppliedPosition(); index != 0 {
				t.Errorf("after %q: applied %d", moved, index)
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
		t.Error("the job is still there")
	}
	if _, ok := h.machine.LatestSnapshotMarker(); ok {
		t.Error("the marker is still there")
	}
	for range 2 {
		h.lastIndex, h.appliedEntries = 0, nil
		h.replay(nil)
		if index, _ := h.machine.AppliedPosition(); index != 0 {
			t.Errorf("applied %d", index)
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
	h.now -= 1000 // another leader's clock
	again := h.mustApply(submitCommand(nil)).Job
	if got := h.job(again).CreatedAt; got != first || h.machine.LastEntryTime() != first {
		t.Errorf("job %d was made at %d, job %d before it at %d", again, got, id, first)
	}
	h.now += 5000
	h.mustApply(&command.SetQueue{Queue: "q"})
	if got := h.machine.LastEntryTime(); got != h.now || got <= first {
		t.Errorf("the time is %v", got)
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
	for range 2 { // the second time, the database is empty
		if _, err := h.machine.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, _ := filepath.Glob(filepath.Join(dir, "quarantine-*"))
		if want := []string{filepath.Join(dir, "quarantine-10"), filepath.Join(dir, "quarantine-2"), filepath.Join(dir, "quarantine-9")}; !slices.Equal(got, want) {
			t.Errorf("kept %v, want %v", got, want)
		}
	}
}
