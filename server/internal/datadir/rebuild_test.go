package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRebuildKeepsBackupInRebuildDir(t *testing.T) {
	dir := t.TempDir()
	backup, link := filepath.Join(dir, RebuildDir, "sub", "backup.db"), filepath.Join(t.TempDir(), "link.db")
	if err := errors.Join(os.MkdirAll(filepath.Dir(backup), 0o700), os.WriteFile(backup, nil, 0o600), os.Symlink(backup, link)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{backup, link} {
		if _, err := OpenForRebuild(dir, path, "test"); err == nil || !strings.Contains(err.Error(), "move the file out of the data directory") {
			t.Fatalf("OpenForRebuild(%s) = %v, want advice to move the file", path, err)
		}
	}
	if err := os.Rename(backup, link); err != nil {
		t.Fatal(err)
	}
	d, err := OpenForRebuild(dir, link, "test")
	if err != nil {
		t.Fatal(err)
	}
	_ = d.Close()
}

func TestCancelRebuildRemovesOnlyWhatItCreated(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		dir := t.TempDir()
		if interrupted {
			if err := os.Mkdir(filepath.Join(dir, RebuildDir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		d, err := OpenForRebuild(dir, "backup.db", "test")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.WriteFile(filepath.Join(dir, RebuildDir, "CURRENT"), nil, 0o600), d.CancelRebuild(), d.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(dir); err != nil {
			t.Error(err)
		}
		if d, err = Open(dir, "test"); err == nil {
			_ = d.Close()
		}
		if (err != nil) != interrupted {
			t.Errorf("earlier rebuild interrupted: %t, but Open() = %v", interrupted, err)
		}
	}
}

func TestRebuildAsRootRejectsAnotherUsersDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	dir := t.TempDir()
	if err := os.Chown(dir, 54321, -1); err != nil {
		t.Skip("cannot change the owner of a file:", err)
	}
	if _, err := OpenForRebuild(dir, "backup.db", "test"); err == nil || !strings.Contains(err.Error(), "sudo -u '#54321'") {
		t.Errorf("OpenForRebuild() = %v, want advice to run as the owner", err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("the directory contains %v (%v), want it to stay empty", entries, err)
	}
}
