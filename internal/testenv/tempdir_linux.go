package testenv

import (
	"os"
	"syscall"
)

// KeepTempDirsInMemory makes t.TempDir use a memory file system. Call it from TestMain if the tests
// create many databases but do not depend on the speed of a disk. A disk's file system adds about a
// quarter to the CPU time of such tests.
//
// It does nothing in a long test run, if TMPDIR is set, or if /dev/shm is missing, read-only or
// small.
func KeepTempDirsInMemory() {
	const dir, minFreeBytes, writable = "/dev/shm", 4 << 30, 2
	var s syscall.Statfs_t
	if IsLongRun() || os.Getenv("TMPDIR") != "" || syscall.Access(dir, writable) != nil || syscall.Statfs(dir, &s) != nil {
		return
	}
	if int64(s.Bavail)*int64(s.Bsize) < minFreeBytes { //nolint:gosec,unconvert // the types differ between systems
		return
	}
	if err := os.Setenv("TMPDIR", dir); err != nil {
		panic(err)
	}
}
