//go:build unix

package datadir

import (
	"io/fs"
	"os"
	"syscall"
)

const (
	lockShared    = syscall.LOCK_SH
	lockExclusive = syscall.LOCK_EX
)

// tryLock locks f, or returns EWOULDBLOCK if another process holds a conflicting lock.
func tryLock(f *os.File, mode int) error { return syscall.Flock(int(f.Fd()), mode|syscall.LOCK_NB) }

// ownerID returns the user ID of a file's owner, or 0 if the file system does not report one.
func ownerID(info fs.FileInfo) int {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(stat.Uid)
	}
	return 0
}
