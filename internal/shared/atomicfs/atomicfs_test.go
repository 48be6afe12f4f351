//go:build unix

package atomicfs

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

func TestLockDir(t *testing.T) {
	dir := t.TempDir()
	first, err := LockDir(dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := LockDir(dir, "a"); err == nil {
		t.Error("LockDir succeeded on a directory that is already locked")
	}
	_ = first.Close()
	if _, err := LockDir(dir, "b"); err == nil {
		t.Error("LockDir succeeded for a different owner")
	}
	again, err := LockDir(dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	_ = again.Close()
}

func TestMkdirAll(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	for range 2 {
		if err := MkdirAll(dir); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(dir, "file")
	if err := WriteFile(file, nil); err != nil {
		t.Fatal(err)
	}
	if err := MkdirAll(filepath.Join(file, "c")); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("MkdirAll under a regular file: got %v, want ENOTDIR", err)
	}
}
