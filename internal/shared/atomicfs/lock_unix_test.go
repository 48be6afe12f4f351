//go:build unix

package atomicfs

import (
	"syscall"
	"testing"
)

// The duplicate descriptor simulates a child process that has not called exec yet.
func TestCloseReleasesLockThatAChildShares(t *testing.T) {
	dir := t.TempDir()
	first, err := LockDir(dir, "owner")
	if err != nil {
		t.Fatal(err)
	}
	shared, err := syscall.Dup(int(first.(dirLock).file.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(shared)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second, err := LockDir(dir, "owner")
	if err != nil {
		t.Fatalf("lock after Close: %v", err)
	}
	second.Close()
}
