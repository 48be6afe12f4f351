package database

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// preallocate creates a file and reserves size bytes for it, so that other writers cannot take the
// space. If the file system cannot reserve space, it only creates the file.
func preallocate(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	for {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, max(size, 1))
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
