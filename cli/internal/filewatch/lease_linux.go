package filewatch

import (
	"errors"

	"golang.org/x/sys/unix"
)

// zfsSuperMagic is the file system type of OpenZFS, which is not part of Linux.
const zfsSuperMagic = 0x2fc12fc1

// isOpenForWriting reports whether the kernel refuses a read lease on a file because it has a writer. See
// F_SETLEASE in fcntl(2). It returns false if it cannot find out: only the file's owner and root may take a lease.
func isOpenForWriting(path string) bool {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)

	if !hasLocalLeases(fd) {
		return false
	}
	_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK)
	if err == nil {
		// Closing is not enough, because a process that is being started may have a copy of the descriptor.
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK)
	}
	return errors.Is(err, unix.EAGAIN)
}

// hasLocalLeases excludes file systems such as NFS and SMB, which also refuse a lease on a file without a writer.
func hasLocalLeases(fd int) bool {
	var stat unix.Statfs_t
	if unix.Fstatfs(fd, &stat) != nil {
		return false
	}
	switch uint32(stat.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, zfsSuperMagic:
		return true
	}
	return false
}
