package database

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// preallocate makes a new file that has so many bytes of the disk to itself, so that nothing
// else takes the room while it is written. On a file system that knows no such thing the
// file is only made.
func preallocate(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	for {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, max(size, 1)) //nolint:gosec // a file descriptor
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		err = nil
	}
	if errors.Is(err, unix.ENOSPC) {
		err = errDiskFull(path)
	}
	return errors.Join(err, f.Close())
}
